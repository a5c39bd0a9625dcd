//! The procedures of `docs/recovery.md` for each kind of loss. The commands come from that page.

use std::fs;

use super::site::Site;

const PAGE: &str = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/recovery.md"));

/// The commands in the console blocks of a section, with the names of the hosts of the lab.
fn commands(section: &str) -> Vec<String> {
    let text = PAGE.split("\n## ").find(|it| it.starts_with(section)).expect("it has this section");
    let lines = text.lines().filter_map(|line| line.strip_prefix("# "));
    lines.map(|line| line.replace(" node2", " iscsi2")).collect()
}

/// Runs each command of a section once. `adapt` replaces the arguments that are examples.
#[track_caller]
fn run_section(site: &Site<'_>, host: usize, section: &str, adapt: impl Fn(&str) -> String) {
    let commands = commands(section);
    assert!(!commands.is_empty(), "{section}");
    for line in commands {
        let ran = site.run(host, &adapt(&line));
        assert_eq!(ran.code, Some(0), "{line}: {ran:?}");
    }
}

/// Waits until the status of a host has this text and the remedy, and runs the procedure in this
/// section. Returns the loss that was shown.
#[track_caller]
pub(super) fn follow(site: &Site<'_>, host: usize, problem: &str, section: &str) -> String {
    site.wait(problem, || {
        let status = site.run(host, "cluster status --full");
        let has = |text| status.stdout.contains(text);
        status.code == Some(1) && has(problem) && has("cluster accept-loss")
    });
    let commands = commands(section);
    let [look, consent] = &commands[..] else { panic!("{section}: {commands:?}") };
    let version = || site.run(host, "cman_tool version").stdout;
    let (before, mut shown) = (version(), String::new());
    site.wait("the loss is shown", || {
        let ran = site.run(host, look);
        shown = ran.stdout;
        ran.code == Some(3) && ran.stderr.contains("cluster accept-loss --force")
    });
    assert_eq!(version(), before);
    let ran = site.run(host, consent);
    assert_eq!(ran.code, Some(0), "{ran:?}\n{}", site.state());
    let again = site.run(host, look);
    assert_eq!((again.code, &*again.stdout), (Some(0), "nothing waits for a consent\n"));
    shown
}

#[track_caller]
pub(super) fn push(site: &Site<'_>, host: usize, name: &str) {
    fs::write(site.file(host, name), name).expect("the lab owns it");
    site.until(host, "cluster-files push");
}

#[track_caller]
pub(super) fn until_primary(site: &Site<'_>, host: usize) {
    site.wait("the survivor is the primary", || site.primary() == Some(host));
}

/// A command that changes the configuration.
pub(super) fn set_token(millis: u32) -> String {
    format!("VISUAL='sed -i s/token=.1.../token=\"{millis}/' cluster config edit")
}

pub(super) fn has_token(site: &Site<'_>, host: usize, millis: u32) -> bool {
    let text = fs::read_to_string(site.lab.home(host).config()).unwrap_or_default();
    text.contains(&format!("token=\"{millis}\""))
}

/// The first host continues alone with a push and this many changes of the configuration, and is
/// lost. The second one starts.
fn leave_second_host_behind(site: &Site<'_>, changes: u32) {
    site.set_up(1);
    push(site, 0, "common");
    site.wait("both hosts have the file", || site.file(1, "common").exists());
    site.off(1);
    push(site, 0, "lost");
    until_primary(site, 0);
    (1..=changes).for_each(|change| site.until(0, &set_token(1100 + change)));
    site.off(0);
    site.on(1);
}

/// The second host must keep its configuration and its files when the first one returns.
pub(super) fn give_up_first_host(site: &Site<'_>, changes: u32) {
    leave_second_host_behind(site, changes);
    let problem = if site.layout.has_witness { "the witness refuses" } else { "no quorum here" };
    let shown = follow(site, 1, problem, "The survivor is outdated");
    for part in ["all that only iscsi1 has", "files web", "the copy on iscsi2"] {
        assert!(shown.contains(part), "{shown}");
    }
    until_primary(site, 1);
    site.until(1, &set_token(1200));
    push(site, 1, "kept");
    if site.layout.has_witness {
        site.off(1);
    }
    site.until_healthy();
    site.wait("the first host follows", || {
        has_token(site, 0, 1200) && site.file(0, "kept").exists()
    });
    push(site, 0, "later");
    assert!(has_token(site, 1, 1200));
    assert_eq!(Vec::from_iter(site.files(1)), ["common", "kept", "later"]);
}

mod long {
    use super::super::site::{PAIR, Site, THREE, WITNESSED_PAIR, with_site};
    use super::{
        follow, give_up_first_host, has_token, push, run_section, set_token, until_primary,
    };

    #[test]
    #[ignore = "root"]
    fn a_given_up_configuration_with_as_many_changes_does_not_return() {
        with_site("same-version", WITNESSED_PAIR, |site| give_up_first_host(site, 1));
    }

    #[test]
    #[ignore = "root"]
    fn an_outdated_node_of_a_pair_continues_with_one_consent() {
        with_site("outdated", PAIR, |site| give_up_first_host(site, 2));
    }

    #[test]
    #[ignore = "root"]
    fn one_of_three_nodes_continues_with_one_consent() {
        with_site("majority", THREE, |site| {
            site.set_up(1);
            push(site, 0, "before");
            (1..3).for_each(|host| site.off(host));
            let shown = follow(site, 0, "no quorum here", "The majority is lost");
            assert!(shown.contains("all that only iscsi2 and iscsi3 have"), "{shown}");
            push(site, 0, "after");
            until_primary(site, 0);
            site.on(1);
            site.wait("a lost host follows", || site.file(1, "after").exists());
        });
    }

    #[test]
    #[ignore = "root"]
    fn a_lost_majority_is_removed_for_good() {
        with_site("shrink", THREE, |site| {
            site.set_up(1);
            push(site, 0, "before");
            (1..3).for_each(|host| site.off(host));
            follow(site, 0, "no quorum here", "The majority is lost");
            until_primary(site, 0);
            let refused = site.run(0, "cluster remove iscsi2 2>&1").stdout;
            let remedy = refused.lines().find_map(|line| line.split_once("first, or: "));
            let ran = site.run(0, remedy.expect(&refused).1);
            // The check at its end cannot see the agents, which only the managers of a site have.
            assert!(ran.stdout.contains("iscsi2 and iscsi3 are not in cluster"), "{ran:?}");
            site.off(0);
            site.on(0);
            push(site, 0, "after");
            until_primary(site, 0);
        });
    }

    #[test]
    #[ignore = "root"]
    fn a_consent_that_fails_names_its_parts_and_is_completed() {
        with_site("half", THREE, |site| {
            site.set_up(1);
            push(site, 0, "before");
            (1..3).for_each(|host| site.off(host));
            site.until(0, "cluster accept-loss 2>&1 | grep 'only iscsi2 and iscsi3 have'");
            // The command runs `ssh` between finding the loss and its first step.
            let home = site.home(0).display();
            let script = format!("mv {home}/files.sock {home}/hidden.sock; exit 255");
            std::fs::write(site.path("ssh"), script).expect("the lab owns it");
            let ssh = format!("CLUSTER_SSH='sh {}'", site.path("ssh").display());
            for (prefix, applied) in [
                (&*ssh, "the votes, the configuration, the register and service db"),
                ("", "the configuration"),
            ] {
                let ran = site.run(0, &format!("{prefix} cluster accept-loss --force"));
                let parts =
                    format!("applied to {applied}; possibly applied to the groups of files");
                assert!(ran.code == Some(1) && ran.stderr.contains(&parts), "{ran:?}");
                let shown = site.run(0, "cluster accept-loss");
                assert!(shown.code == Some(3) && shown.stdout.contains("unknown"), "{shown:?}");
            }
            site.shell("mv iscsi1/hidden.sock iscsi1/files.sock");
            site.until(0, "cluster accept-loss | grep 'files web'");
            let again = site.run(0, "cluster accept-loss --force && cluster accept-loss");
            assert!(again.stdout.ends_with("\nnothing waits for a consent\n"), "{again:?}");
            push(site, 0, "after");
        });
    }

    #[test]
    #[ignore = "root"]
    fn nodes_that_have_lost_all_state_continue_with_one_consent() {
        with_site("state", THREE, |site| {
            site.set_up(1);
            push(site, 0, "before");
            site.hosts().for_each(|host| site.off(host));
            site.hosts().for_each(|host| site.wipe(host, "lib"));
            site.until_complete();
            assert_eq!(site.primary(), None);
            let shown = follow(site, 0, "have lost their state", "The stored state is lost");
            assert!(shown.contains("no known copy") && shown.contains("no version"), "{shown}");
            super::super::past::choose_primary(site, 1);
            push(site, 0, "after");
            site.until_healthy();
        });
    }

    #[test]
    #[ignore = "root"]
    fn hosts_that_are_all_restored_continue_with_one_consent() {
        with_site("restored", THREE, |site| {
            site.set_up(1);
            push(site, 0, "saved");
            site.hosts().for_each(|host| site.off(host));
            for host in site.hosts() {
                site.back_up(host, "backup");
                site.restore_all(host, "backup");
            }
            site.until_complete();
            let shown = follow(site, 0, "have lost their state", "The stored state is lost");
            for part in ["all changes that the members have lost", "files web", "the copy on"] {
                assert!(shown.contains(part), "{shown}");
            }
            push(site, 0, "after");
            site.until_healthy();
            assert_eq!(Vec::from_iter(site.files(2)), ["after", "saved"]);
        });
    }

    #[test]
    #[ignore = "root"]
    fn a_wrong_configuration_is_undone_and_a_lost_node_is_confirmed() {
        with_site("confirmed", PAIR, |site| {
            site.set_up(1);
            site.until(0, &set_token(1001));
            run_section(site, 0, "A wrong configuration", |it| {
                it.replace("restore 7", "restore 1")
            });
            site.wait("it is undone", || site.hosts().all(|host| has_token(site, host, 1000)));
            site.until(0, "cluster service move db iscsi2");
            site.until_healthy();
            site.rack.set_device(Some("fails=1"));
            site.off(1);
            site.until(0, "cluster status --full | grep 'could not be fenced'");
            assert_eq!(site.primary(), None);
            run_section(site, 0, "A node cannot be fenced", str::to_owned);
            until_primary(site, 0);
            push(site, 0, "after");
        });
    }

    #[test]
    #[ignore = "root"]
    fn a_clone_without_a_known_copy_needs_a_choice() {
        with_site("choice", PAIR, |site| {
            site.set_up(1);
            site.hosts().for_each(|host| site.off(host));
            site.shell("mv iscsi2/boot boot; grep -v 'start rgmanager' boot >iscsi2/boot");
            site.wipe(0, "lib");
            site.wipe(1, "lib");
            site.wait("the first host is the only copy", || {
                site.hosts().for_each(|host| site.on(host));
                site.run(0, "cluster wait -t 2 && cluster accept-loss --force").code == Some(0)
            });
            site.wait("it is the primary", || {
                site.run(0, "cluster service promote db iscsi1 -t 10");
                site.primary() == Some(0)
            });
            site.hosts().for_each(|host| site.off(host));
            site.shell("mv boot iscsi2/boot");
            site.on(1);
            let shown = follow(site, 1, "no quorum here", "The survivor is outdated");
            assert!(shown.contains("no known copy") && site.primary().is_none(), "{shown}");
            site.until(1, "cluster service show db | grep 'cluster service promote'");
            run_section(site, 1, "No instance is promoted", str::to_owned);
            until_primary(site, 1);
        });
    }

    #[test]
    #[ignore = "root"]
    fn a_damaged_record_is_reported_and_set_aside() {
        with_site("damage", THREE, |site| {
            site.set_up(1);
            site.off(2);
            site.until(
                0,
                "cluster wait --gone iscsi3 && cluster status | grep 'iscsi3 was stopped'",
            );
            site.shell("echo damage >iscsi3/lib/register");
            site.until_complete();
            site.until(0, "cluster status --json | grep -q register_damaged");
            let checked = site.run(2, "cluster check --here").stdout;
            for part in ["WARNING iscsi3: iscsi3 is without the", "register: damaged on iscsi3\n"] {
                assert!(checked.contains(part), "{checked}");
            }
            site.until(0, "cluster check --json | grep '\"current\":..iscsi1.]'");
            let version = site.run(2, "cman_tool version").stdout;
            follow(site, 2, "its record is damaged", "A record is damaged");
            assert_eq!(site.run(2, "cman_tool version").stdout, version);
            push(site, 2, "after");
            site.until(0, "! cluster status --json | grep -q register_damaged");
        });
    }

    #[test]
    #[ignore = "root"]
    fn one_of_two_histories_is_chosen_with_one_consent() {
        with_site("histories", PAIR, |site| {
            super::leave_second_host_behind(site, 0);
            follow(site, 1, "no quorum here", "The survivor is outdated");
            push(site, 1, "kept");
            site.off(1);
            // The host that was given up starts alone, against the manual.
            site.on(0);
            push(site, 0, "forked");
            site.off(0);
            site.on(1);
            site.until(1, "cluster wait -t 2 --register iscsi2");
            site.until_complete();
            follow(site, 1, "has another history than iscsi1", "Two histories meet");
            push(site, 1, "later");
            assert_eq!(Vec::from_iter(site.files(1)), ["common", "kept", "later"]);
        });
    }

    #[test]
    #[ignore = "root"]
    fn the_primary_of_a_history_stops_before_that_is_given_up() {
        with_site("other-primary", PAIR, |site| {
            super::leave_second_host_behind(site, 0);
            follow(site, 1, "no quorum here", "The survivor is outdated");
            site.off(1);
            site.on(0);
            push(site, 0, "kept");
            add_services(site, 0, "a", "b");
            site.off(0);
            site.on(1);
            until_primary(site, 1);
            add_services(site, 1, "b", "a");
            site.until_complete();
            site.until(0, "cluster service enable b");
            site.until(0, "cluster accept-loss 2>&1 | grep 'cluster service disable service:db'");
            assert_eq!(site.run(0, "cluster accept-loss --force").code, Some(3));
            site.until(0, "cluster service disable db && cluster service disable a");
            site.until(0, "cluster service freeze b");
            site.until(0, "cluster accept-loss 2>&1 | grep 'unfreeze it, or end the maintenance'");
            site.until(0, "cluster service unfreeze b");
            disable_as_advised(site, 0, "b");
            site.until(0, "cluster service freeze a");
            let ran = site.run(0, "cluster accept-loss --force");
            let shown = &ran.stdout;
            assert_eq!(ran.code, Some(0), "{ran:?}");
            assert!(shown.contains("version 2, from before the histories met"), "{shown}");
            assert!(shown.contains("are undone: autostart"), "{shown}");
            site.until(0, "cluster service show b | grep disabled");
            let remedies = ran.stderr.lines().filter_map(|it| it.split_once("afterwards: "));
            remedies.for_each(|(_, remedy)| site.until(0, remedy));
            site.until(0, "cluster service show a | grep started");
            until_primary(site, 0);
        });
    }

    /// Adds a service that starts by itself, and one that does not.
    fn add_services(site: &Site<'_>, host: usize, on: &str, off: &str) {
        let services = format!("<service name='{on}'/><service name='{off}' autostart='0'/>");
        let editor = site.path("editor");
        let script = format!("sed -i \"s,<rm>,&{services},\" \"$1\"");
        std::fs::write(&editor, script).expect("the lab owns it");
        site.until(host, &format!("EDITOR='sh {}' cluster config edit -f", editor.display()));
    }

    /// The consent must be refused for this service, with a remedy that works.
    fn disable_as_advised(site: &Site<'_>, host: usize, name: &str) {
        let remedy = format!("cluster service disable service:{name}");
        site.until(host, &format!("cluster accept-loss 2>&1 | grep 'the consent: {remedy}'"));
        assert_eq!(site.run(host, "cluster accept-loss --force").code, Some(3));
        site.until(host, &remedy);
    }

    #[test]
    #[ignore = "root"]
    fn a_service_of_a_given_up_history_with_the_lower_version_stops() {
        with_site("lower-version", PAIR, |site| {
            super::leave_second_host_behind(site, 0);
            follow(site, 1, "no quorum here", "The survivor is outdated");
            add_services(site, 1, "a", "b");
            site.off(1);
            site.on(0);
            push(site, 0, "forked");
            add_services(site, 0, "b", "a");
            site.off(0);
            site.on(1);
            site.until(1, "cluster wait -t 2 --register iscsi2");
            site.until_complete();
            // The managers continue the state of either side.
            site.until(1, "clusvcadm -e b; cluster service show b | grep started");
            disable_as_advised(site, 1, "b");
            follow(site, 1, "has another history than iscsi1", "Two histories meet");
            site.until(0, "cluster service show b | grep disabled");
            push(site, 1, "later");
        });
    }

    /// The first host meets the history of the two others, which has the later consent and runs
    /// the service `b`. Then these are switched off.
    fn leave_first_host_alone(site: &Site<'_>) {
        site.set_up(1);
        push(site, 0, "common");
        add_services(site, 0, "a", "b");
        (1..3).for_each(|host| site.off(host));
        follow(site, 0, "no quorum here", "The majority is lost");
        push(site, 0, "kept");
        site.off(0);
        site.on(1);
        follow(site, 1, "no quorum here", "The majority is lost");
        push(site, 1, "forked");
        site.until(1, "cluster service enable b");
        site.until(1, &set_token(1200));
        site.off(1);
        // With the third host, the second one would continue its history before they meet.
        site.wait("the histories meet", || {
            (0..2).for_each(|host| site.on(host));
            site.run(0, "cluster status --full | grep 'has another history'").code == Some(0)
        });
        site.until_complete();
        site.until(0, "cluster service show b | grep started");
        (1..3).for_each(|host| site.off(host));
    }

    #[test]
    #[ignore = "root"]
    fn a_history_is_kept_with_its_configuration_by_a_node_without_quorum() {
        with_site("lonely-history", THREE, |site| {
            leave_first_host_alone(site);
            site.until(0, "cluster accept-loss | grep 'The expected votes become 1'");
            let ran = site.run(0, "cluster accept-loss --force");
            let remedy = "cluster service disable service:b";
            assert!(ran.code == Some(1) && ran.stderr.contains(remedy), "{ran:?}");
            site.until(0, remedy);
            site.until(0, "cluster accept-loss --force");
            assert!(has_token(site, 0, 1000));
            push(site, 0, "later");
            assert_eq!(Vec::from_iter(site.files(0)), ["common", "kept", "later"]);
        });
    }

    #[test]
    #[ignore = "root"]
    fn a_configuration_that_cannot_be_restored_is_corrected_or_given_up() {
        for keeps_own in [true, false] {
            with_site("unrestored", PAIR, |site| {
                super::leave_second_host_behind(site, 0);
                follow(site, 1, "no quorum here", "The survivor is outdated");
                site.until(1, &set_token(1200));
                site.off(1);
                site.on(0);
                push(site, 0, "kept");
                site.off(0);
                site.on(1);
                until_primary(site, 1);
                site.until_complete();
                site.until(0, "cluster service disable db && mv $CLUSTER_CONF.1 $CLUSTER_CONF.x");
                let refused = site.run(0, "cluster accept-loss --force 2>&1").stdout;
                let remedy = refused.lines().find_map(|it| it.split_once("text instead: "));
                let remedy = remedy.expect(&refused).1;
                if keeps_own {
                    // The daemon refuses a text without this node.
                    site.until(0, "sed s/iscsi1/iscsi3/ $CLUSTER_CONF.x >$CLUSTER_CONF.1");
                    for _ in 0..2 {
                        let ran = site.run(0, "cluster accept-loss --force");
                        assert!(ran.code != Some(0) && ran.stderr.contains(remedy), "{ran:?}");
                    }
                }
                site.until(
                    0,
                    if keeps_own { "mv $CLUSTER_CONF.x $CLUSTER_CONF.1" } else { remedy },
                );
                follow(site, 0, "has another history than iscsi2", "Two histories meet");
                assert_eq!(has_token(site, 0, 1000), keeps_own);
                site.until(0, "cluster service enable db");
                push(site, 0, "later");
                until_primary(site, 0);
            });
        }
    }

    #[test]
    #[ignore = "root"]
    fn the_history_without_the_first_consent_can_be_chosen_too() {
        with_site("other-history", PAIR, |site| {
            super::leave_second_host_behind(site, 0);
            follow(site, 1, "no quorum here", "The survivor is outdated");
            push(site, 1, "forked");
            site.off(1);
            site.on(0);
            push(site, 0, "kept");
            // The first host fences the second one before it promotes.
            until_primary(site, 0);
            site.on(1);
            site.until(0, "cluster status --full | grep 'iscsi2 is not admitted'");
            let raise =
                "sed -i 's/config_version=.1./config_version=\"2000000000\"/' $CLUSTER_CONF";
            run_section(site, 0, "A node has another", |it| format!("{raise} && {it}"));
            site.until_complete();
            follow(site, 0, "has another history than iscsi2", "Two histories meet");
            push(site, 0, "later");
            assert_eq!(Vec::from_iter(site.files(0)), ["common", "kept", "later", "lost"]);
        });
    }

    #[test]
    #[ignore = "root"]
    fn a_node_continues_with_one_consent_without_its_peer_and_its_witness() {
        with_site("witness", WITNESSED_PAIR, |site| {
            site.set_up(1);
            site.lab.cut(2);
            site.off(1);
            site.until(0, "cluster accept-loss | grep 'no witness is asked'");
            site.until(0, "cluster accept-loss --force");
            push(site, 0, "after");
            until_primary(site, 0);
        });
    }

    #[test]
    #[ignore = "root"]
    fn a_witness_that_returns_after_a_consent_refuses_the_given_up_host() {
        with_site("late-witness", WITNESSED_PAIR, |site| {
            super::leave_second_host_behind(site, 0);
            site.lab.cut(2);
            site.until(1, "cluster accept-loss | grep 'no witness is asked'");
            site.until(1, "cluster accept-loss --force");
            push(site, 1, "kept");
            site.lab.heal(2);
            site.until(1, "cluster status | grep 'votes; current: iscsi2$'");
            site.off(1);
            site.on(0);
            site.until(0, "cluster status | grep 'the witness refuses'");
            assert_eq!(site.primary(), None);
            site.until_healthy();
            site.wait("the first host follows", || site.file(0, "kept").exists());
        });
    }

    #[test]
    #[ignore = "root"]
    fn a_register_that_waits_refuses_changes_but_no_repair() {
        with_site("changes", PAIR, |site| {
            site.set_up(1);
            site.rack.set_device(Some("fails=1"));
            site.off(1);
            site.until(0, "cluster status --full | grep 'waits for a proof that iscsi2 is off'");
            let refused = site.run(0, &set_token(1001));
            assert!(refused.stderr.contains("the register waits"), "{refused:?}");
            assert!(refused.code == Some(3) && has_token(site, 0, 1000), "{refused:?}");
            let repair = "VISUAL='sed -i s/agent=/lasts=\"0\"\\tagent=/' cluster config edit 2>&1";
            for line in [
                &format!("! {repair} | grep 'the register waits'"),
                "cluster maintenance on && cluster maintenance off",
                &format!("{} --force", set_token(1001)),
                "cluster fence confirm iscsi2 && cluster wait --register iscsi1",
                &set_token(1002),
            ] {
                let ran = site.run(0, line);
                assert_eq!(ran.code, Some(0), "{line}: {ran:?}");
            }
        });
    }
}
