use std::collections::BTreeSet;

use confdb::cluster::identity::Uuid;

use super::change::{add, add_witness, remove, remove_witness, replace};
use super::config::{NewCluster, cluster_conf};
use super::setup::setup;
use super::{lines, shell_quote};
use crate::cluster::access::inventory::erase;
use crate::cluster::command::{Checked, Step};
use crate::cluster::finding::Finding;
use crate::cluster::host_report::{Daemon, Host, HostReport, KeyFile, QdeviceState};

fn new_cluster(nodes: usize) -> NewCluster {
    let nodes = (1..=nodes).map(|node| format!("iscsi{node}")).collect();
    NewCluster { name: "san".to_owned(), nodes, ..NewCluster::default() }
}

fn blank(number: usize) -> Host {
    let found = HostReport { root: true, device: QdeviceState::NoCa, ..HostReport::default() };
    Host { name: format!("iscsi{number}"), clock_offset: 0, report: found }
}

/// Configured nodes. The first `running` are members.
fn nodes(count: usize, running: usize, conf: &str) -> Vec<Host> {
    let members: BTreeSet<String> = (1..=running).map(|node| format!("iscsi{node}")).collect();
    let daemon = Daemon { cluster: "san".to_owned(), members, quorate: true, ..Daemon::default() };
    let node = |number: usize| {
        let mut host = blank(number);
        host.report.conf = Some(conf.to_owned());
        host.report.key = Some(KeyFile { fingerprint: "a".to_owned(), open: false });
        host.report.daemon = (number <= running).then(|| daemon.clone());
        host
    };
    (1..=count).map(node).collect()
}

fn conf(count: usize) -> String {
    cluster_conf(&new_cluster(count)).expect("plain names")
}

/// The text of each step. For a new version of the configuration, that is its valid text.
#[track_caller]
pub(in crate::cluster) fn texts(planned: Checked<Vec<Step>>) -> Vec<String> {
    let text = |step| {
        if let Step::Activate(editor) = step {
            let read = confdb::load::configuration("", editor.text().as_bytes());
            assert_eq!(read.err(), None);
            return vec![editor.text().replace('\n', "")];
        }
        let Step::Tasks(tasks) = step else { panic!("another kind of step") };
        lines(&tasks)
    };
    planned.expect("nothing speaks against it").into_iter().flat_map(text).collect()
}

/// The first line of each step.
#[track_caller]
fn done(planned: Checked<Vec<Step>>) -> Vec<String> {
    texts(planned).iter().map(|it| it.lines().next().unwrap_or_default().to_owned()).collect()
}

#[track_caller]
pub(in crate::cluster) fn objections(planned: Checked<Vec<Step>>) -> Vec<Finding> {
    planned.err().expect("something speaks against it")
}

const TWO_NODE: &str = r#"two_node="1" expected_votes="1" wait_for_all="1""#;

#[track_caller]
fn refused(planned: Checked<Vec<Step>>) -> String {
    objections(planned).iter().map(|it| format!("{}: {}", it.nodes.join(" "), it.what)).collect()
}

#[test]
fn setup_copies_key_and_configuration_and_starts_the_daemons() {
    let hosts = [blank(1), blank(2)];
    assert_eq!(
        done(setup(&new_cluster(2), &hosts)),
        [
            "iscsi1: cman_keygen",
            "iscsi1: write /etc/cluster/cluster.conf, mode 640:",
            "iscsi2: write /etc/cluster/key, mode 400, as on iscsi1",
            "iscsi2: write /etc/cluster/cluster.conf, mode 640, as on iscsi1",
            "iscsi1 iscsi2: cman_tool -t 60 -w join",
            "iscsi1 iscsi2: cluster wait -t 90 -- iscsi1 iscsi2",
        ]
    );
}

const ASIDE: &str = "set the stored state of a former cluster aside";

#[test]
fn a_new_cluster_gets_its_uuid_and_one_founder_only_once() {
    let with = |uuid| NewCluster { uuid: Some(Uuid(uuid)), ..new_cluster(2) };
    let steps = texts(setup(&with(7), &[blank(1), blank(2)]));
    assert_eq!(steps[0], format!("iscsi1 iscsi2: {ASIDE}"));
    assert_eq!(steps[2], "iscsi1: permit the first register");
    assert!(steps[3].contains(&format!(" uuid=\"{}\"", Uuid(7))), "{steps:?}");

    let mut hosts = nodes(2, 0, &cluster_conf(&with(7)).unwrap());
    hosts[1] = blank(2);
    let steps = texts(setup(&with(8), &hosts)).concat();
    assert!(
        !steps.contains("register") && !steps.contains(ASIDE) && !steps.contains("uuid"),
        "{steps}"
    );
}

#[test]
fn a_joining_host_keeps_its_state_only_if_it_may_be_that_of_this_cluster() {
    let text = |uuid| cluster_conf(&NewCluster { uuid: Some(Uuid(uuid)), ..new_cluster(3) });
    let here = nodes(3, 2, &text(7).unwrap()).remove(0);
    for (number, uuid, is_moved) in
        [(3, None, false), (3, Some(7), false), (3, Some(8), true), (4, None, true)]
    {
        let mut host = blank(number);
        host.report.conf = uuid.map(|it| text(it).unwrap());
        let steps = done(replace(&here, "iscsi3", &host, true));
        assert_eq!(steps[0].ends_with(ASIDE), is_moved, "{steps:?}");
    }
}

/// Steps that were done before the interruption are left out.
#[test]
fn interrupted_setup_is_resumed() {
    let all = nodes(3, 3, &conf(3));
    for (key, file, start) in [(1, 0, 0), (1, 1, 0), (2, 1, 0), (3, 2, 0), (3, 3, 1), (3, 3, 3)] {
        let mut hosts = all.clone();
        for (number, host) in (1..).zip(&mut hosts) {
            host.report.key = host.report.key.take().filter(|_| number <= key);
            host.report.conf = host.report.conf.take().filter(|_| number <= file);
            host.report.daemon = host.report.daemon.take().filter(|_| number <= start);
        }
        let steps = done(setup(&new_cluster(3), &hosts));
        let count = |text: &str| steps.iter().filter(|line| line.contains(text)).count();
        assert_eq!(count("cman_keygen"), 0, "the key that is there is taken: {steps:?}");
        assert_eq!(count("write /etc/cluster/key") > 0, key < 3, "{steps:?}");
        assert_eq!(count("write /etc/cluster/cluster.conf") > 0, file < 3, "{steps:?}");
        assert_eq!(count("-w join") > 0, start < 3, "{steps:?}");
    }
}

#[test]
fn foreign_configuration_is_replaced_only_with_overwrite() {
    let mut hosts = vec![blank(1), blank(2)];
    for strange in [0, 1] {
        hosts[strange].report.conf = Some(conf(2).replace("san", "other"));
        let reason = refused(setup(&new_cluster(2), &hosts));
        assert!(reason.starts_with(&format!("iscsi{}: it has a", strange + 1)), "{reason}");
        let asked = NewCluster { overwrite: true, ..new_cluster(2) };
        assert!(!done(setup(&asked, &hosts)).is_empty());
        hosts[strange].report.conf = None;
    }
    let reason = refused(setup(
        &NewCluster { name: "a name that is too long".to_owned(), ..new_cluster(2) },
        &hosts,
    ));
    assert!(reason.contains("15 characters"), "{reason}");
}

#[test]
fn the_configuration_of_a_running_node_is_not_overwritten() {
    let asked = NewCluster { overwrite: true, ..new_cluster(2) };
    let reason = refused(setup(&asked, &nodes(3, 1, &conf(3))[..2]));
    assert_eq!(reason, "iscsi1: it is a running node of cluster san");
    assert!(!done(setup(&asked, &nodes(3, 0, &conf(3))[..2])).is_empty());
}

#[test]
fn only_a_generated_file_has_a_short_token_timeout_and_its_witness_keeps_its_time() {
    let seconds = |new_cluster: &NewCluster| {
        let cluster = super::setup::make(new_cluster).expect("it is valid").1.cluster;
        let token = cluster.ring.timers.token;
        [token, cluster.voting.device_timeout.unwrap_or(token)].map(|it| it.as_secs())
    };
    assert_eq!(seconds(&new_cluster(3)), [4, 10]);
    assert_eq!(seconds(&NewCluster { witness: Some("w".to_owned()), ..new_cluster(2) }), [4, 10]);
    let text = Some(crate::scratch::LISTING1.to_owned());
    assert_eq!(seconds(&NewCluster { text, ..new_cluster(2) }), [10, 10]);
}

#[test]
fn two_nodes_get_wait_for_all_or_a_witness() {
    let alone = conf(2);
    assert!(alone.contains("two_node=\"1\" expected_votes=\"1\" wait_for_all=\"1\""), "{alone}");
    let requested = NewCluster { witness: Some("tea & biscuits".to_owned()), ..new_cluster(2) };
    let witnessed = cluster_conf(&requested).expect("XML can carry it");
    assert!(!witnessed.contains("two_node") && witnessed.contains("tea &amp; biscuits"));
    let read = |text: &str| confdb::load::configuration("", text.as_bytes()).expect("it is valid");
    assert_eq!(read(&witnessed).cluster.voting.expected_votes, 3);
    let requested = NewCluster { witness: Some("witness".to_owned()), ..new_cluster(2) };
    let steps = done(setup(&requested, &[blank(1), blank(2)])).join("\n");
    let order = [
        "net-certutil -i",
        "net-certutil -r",
        "qnetd-certutil -s",
        "-C NONE -o",
        "iscsi2: corosync-qdevice-net-certutil -m",
        "join",
        "corosync-qdevice\n",
        "--witness",
    ];
    let places: Vec<usize> = order
        .iter()
        .map(|text| steps.find(text).unwrap_or_else(|| panic!("{text}: {steps}")))
        .collect();
    assert!(places.is_sorted(), "{places:?}: {steps}");
}

#[test]
fn adding_nodes_adapts_the_two_node_mode() {
    let here = |count: usize| nodes(count, count, &conf(count)).remove(0);
    let steps = done(add(&here(2), &[blank(3)], false));
    assert!(steps[1].contains(r#"<clusternode name="iscsi3" nodeid="3" votes="1"/>"#), "{steps:?}");
    assert!(
        steps[1].contains(r#"<cman keyfile="/etc/cluster/key" quorum_dev_poll="10000"/>"#),
        "{steps:?}"
    );
    let pair = done(add(&here(1), &[blank(2)], false));
    assert!(pair[1].contains(TWO_NODE), "{pair:?}");
    // The node is configured already, and only lacks its files.
    let again = done(add(&here(3), &[blank(3)], false));
    assert!(!again.iter().any(|line| line.contains("<cluster")), "{again:?}");
    let reason = refused(add(&here(2), &[blank(3), blank(4), blank(5)], false));
    assert!(reason.contains("needs 3 votes and has 2"), "{reason}");
    let survivor = nodes(2, 1, &conf(2)).remove(0);
    let findings = objections(add(&survivor, &[blank(3)], false));
    assert!(findings[0].remedy.ends_with("or cluster replace iscsi2 iscsi3"), "{findings:?}");
}

#[test]
fn removing_a_node_keeps_quorum() {
    let mut all = nodes(3, 3, &conf(3));
    let steps = done(remove(&all[0], &[("iscsi3", all.get(2))]));
    assert_eq!(
        steps[..2],
        ["iscsi3: cman_tool -t 60 -w leave", "iscsi1: cluster wait --gone -- iscsi3"]
    );
    assert!(steps[2].contains(TWO_NODE) && !steps[2].contains("iscsi3"), "{steps:?}");
    // A node that cannot be reached is removed by the others.
    all = nodes(3, 2, &conf(3));
    assert!(done(remove(&all[0], &[("iscsi3", None)]))[0].contains(TWO_NODE));
    let reason = refused(remove(&all[0], &[("iscsi2", all.get(1))]));
    assert!(reason.contains("would lose quorum"), "{reason}");
    assert!(refused(remove(&all[0], &[("iscsi1", all.first())])).contains("itself"));
    // After a consent, a minority is quorate.
    all = nodes(5, 2, &conf(5));
    let reason = refused(remove(&all[0], &[("iscsi3", None)]));
    assert!(reason.contains("2 of 3 needed votes"), "{reason}");
    let lost = ["iscsi3", "iscsi4", "iscsi5"].map(|it| (it, None));
    assert!(done(remove(&all[0], &lost))[0].contains(TWO_NODE));
}

#[test]
fn a_removed_node_leaves_its_failover_domains_and_keeps_no_password() {
    let domain = "<failoverdomain name=\"d\"><failoverdomainnode name=\"iscsi1\"/>\
                  <failoverdomainnode name=\"iscsi3\"/></failoverdomain>";
    let more = format!(
        "<fencedevices><fencedevice name=\"f\" agent=\"a\" password=\"hunter2\"/></fencedevices>\
         <rm><failoverdomains>{domain}</failoverdomains></rm>"
    );
    let all = nodes(3, 3, &conf(3).replace("<fencedevices/>", &more));
    let steps = texts(remove(&all[0], &[("iscsi3", all.get(2))]));
    assert!(
        steps[2].contains(r#"<failoverdomainnode name="iscsi1"/></failoverdomain>"#),
        "{steps:?}"
    );
    let erasure = erase(&all[2], &all[2].conf().unwrap().cluster, true);
    let steps = texts(Ok(Step::stages(erasure).collect()));
    assert!(steps.last().unwrap().contains("remove /etc/cluster/cluster.conf,"), "{steps:?}");
    let steps = steps.concat();
    assert!(steps.contains("password=\"(hidden)\"") && !steps.contains("hunter2"), "{steps}");
}

#[test]
fn a_host_without_the_client_of_the_witness_is_refused_before_any_change() {
    let own = NewCluster { witness: Some("witness".to_owned()), ..new_cluster(3) };
    let members = nodes(3, 3, &cluster_conf(&own).expect("plain names"));
    let mut new = blank(4);
    new.report.device = QdeviceState::NotInstalled;
    assert!(refused(add(&members[0], &[new], false)).contains("corosync-qdevice is not installed"));
}

#[test]
fn replace_sets_up_a_new_machine() {
    let all = nodes(3, 2, &conf(3));
    let steps = done(replace(&all[0], "iscsi3", &blank(3), false));
    assert!(steps[0].starts_with("iscsi3: write /etc/cluster/key"), "{steps:?}");
    assert!(steps.last().expect("there are some").ends_with("-- iscsi1 iscsi2 iscsi3"));
    let renamed = done(replace(&all[0], "iscsi3", &blank(9), false));
    assert!(renamed[1].contains(r#"name="iscsi9" nodeid="3""#), "{renamed:?}");
    assert!(refused(replace(&all[0], "iscsi2", &blank(2), false)).contains("still running"));
    assert!(refused(replace(&all[0], "nobody", &blank(9), false)).contains("not a node of san"));
}

/// The daemon runs with the old key and cannot reach the others.
#[test]
fn replace_updates_key_and_configuration_and_restarts() {
    let mut all = nodes(3, 3, &conf(3).replace("config_version=\"1\"", "config_version=\"3\""));
    all[2].report.conf = Some(conf(3));
    all[2].report.key = Some(KeyFile { fingerprint: "old".to_owned(), open: false });
    let members = |host: &mut Host, names: &[&str], quorate: bool| {
        let daemon = host.report.daemon.as_mut().expect("it runs");
        daemon.members = names.iter().map(|name| (*name).to_owned()).collect();
        daemon.quorate = quorate;
    };
    members(&mut all[0], &["iscsi1", "iscsi2"], true);
    members(&mut all[2], &["iscsi3"], false);
    let files = [
        "iscsi3: write /etc/cluster/key, mode 400, as on iscsi1",
        "iscsi3: write /etc/cluster/cluster.conf, mode 640, as on iscsi1",
        "iscsi3: cman_tool -t 60 -w leave force && cman_tool -t 60 -w join",
    ];
    let steps = done(replace(&all[0], "iscsi3", &all[2], false));
    assert_eq!(steps[..3], files);
    assert_eq!(steps[3..], ["iscsi3: cluster wait -t 90 -- iscsi1 iscsi2 iscsi3"]);
    // The cluster may lack quorum without this node.
    members(&mut all[0], &["iscsi1"], false);
    let steps = done(replace(&all[0], "iscsi3", &all[2], false));
    assert_eq!(steps[..3], files);
    assert_eq!(steps[3..], ["iscsi1: cluster wait -t 90 --without-quorum -- iscsi3"]);
    // During a key change, the node needs both keys.
    let conf = all[0].report.conf.as_mut().expect("it has one");
    *conf = conf.replace(" keyfile=", " next_keyfile=\"/etc/cluster/next\" keyfile=");
    let steps = done(replace(&all[0], "iscsi3", &all[2], false));
    assert_eq!(steps[1], "iscsi3: write /etc/cluster/next, mode 400, as on iscsi1");
}

#[test]
fn shell_quote_keeps_every_name_one_word() {
    assert_eq!(shell_quote("iscsi1.example-2_a"), "iscsi1.example-2_a");
    assert_eq!(shell_quote("a;rm -rf '$x'"), "'a;rm -rf '\\''$x'\\'''");
    assert_eq!(shell_quote(""), "''");
}

#[test]
fn a_witness_replaces_two_node_mode_and_back() {
    let members = nodes(2, 2, &conf(2));
    let steps = done(add_witness(&members[0], &members, "witness"));
    let at =
        steps.iter().position(|it| it.contains(r#"<net host="witness""#)).expect("it is added");
    assert!(!steps[at].contains("two_node") && steps[at + 1].ends_with("qdevice"), "{steps:?}");
    assert!(refused(remove_witness(&members[0], &members)).contains("has no witness"));

    let own = NewCluster { witness: Some("witness".to_owned()), ..new_cluster(2) };
    let text = cluster_conf(&own).expect("plain names");
    let members = nodes(2, 2, &text);
    let steps = done(remove_witness(&members[0], &members));
    assert!(steps[1].contains(TWO_NODE) && !steps[1].contains("<quorum"), "{steps:?}");
    assert!(refused(add_witness(&members[0], &members, "other")).contains("has the witness"));
    let one = nodes(2, 1, &text);
    assert!(refused(remove_witness(&one[0], &one)).contains("iscsi2 is not a member"));
}

#[test]
fn a_joining_host_gets_the_file_that_the_configuration_names() {
    let files = r#"<files file="web.conf"><group name="a"><include path="/srv"/></group></files>"#;
    let all = nodes(3, 2, &conf(3).replace("</cluster>", &format!("{files}</cluster>")));
    let steps = done(replace(&all[0], "iscsi3", &blank(3), false));
    let write = "iscsi3: write /etc/cluster/web.conf, mode 640:".to_owned();
    assert!(steps.contains(&write), "{steps:?}");
}

#[test]
fn a_new_cluster_does_not_get_the_key_of_a_former_one() {
    for former in [conf(2).replace("/etc/cluster/key", "/etc/cluster/key2"), conf(3)] {
        let new = NewCluster { overwrite: true, ..new_cluster(2) };
        let steps = done(setup(&new, &nodes(2, 0, &former)));
        assert!(steps[0].contains("cman_keygen -f"), "{steps:?}");
        assert!(steps.iter().any(|it| it.contains("iscsi2") && it.contains("/key")), "{steps:?}");
    }
}

#[test]
fn a_repeated_setup_copies_nothing_from_a_host_that_has_missed_a_version() {
    let mut hosts = nodes(3, 0, &conf(3).replace("config_version=\"1\"", "config_version=\"7\""));
    hosts[0].report.conf = Some(conf(3));
    hosts[0].report.key = Some(KeyFile { fingerprint: "revoked".to_owned(), open: false });
    let steps = done(setup(&new_cluster(3), &hosts));
    assert_eq!(steps[0], "iscsi1: write /etc/cluster/key, mode 400, as on iscsi2");
    assert!(!steps.iter().any(|it| it.ends_with("as on iscsi1")), "{steps:?}");
    hosts[0].report.daemon = nodes(1, 1, "").remove(0).report.daemon;
    let reason = refused(setup(&new_cluster(3), &hosts));
    assert!(reason.starts_with("iscsi2 iscsi3: it has a later"), "{reason}");
    // The later version also counts if it has other nodes.
    let later = conf(4).replace("config_version=\"1\"", "config_version=\"7\"");
    hosts[1..].iter_mut().for_each(|it| it.report.conf = Some(later.clone()));
    let asked = NewCluster { overwrite: true, ..new_cluster(3) };
    assert!(refused(setup(&asked, &hosts)).contains("it has a later"));
    // Without quorum, no version proves anything: the others may have begun again at 1.
    hosts[1..].iter_mut().for_each(|it| it.report.conf = Some(conf(4)));
    hosts[0].report.daemon.iter_mut().for_each(|it| it.quorate = false);
    assert_eq!(refused(setup(&asked, &hosts)), "iscsi1: it is a running node of cluster san");
    hosts[0].report.daemon = None;
    let first_steps =
        ["iscsi1: cman_keygen -f", "iscsi1: write /etc/cluster/cluster.conf, mode 640:"];
    assert_eq!(done(setup(&asked, &hosts))[..2], first_steps);
    // A changed text is neither lost nor copied.
    hosts[0].report.conf = Some(conf(3).replace("config_version=\"1\"", "config_version=\"5\""));
    assert!(refused(setup(&asked, &hosts)).starts_with("iscsi1: it has no quorum"));
    hosts[0].report.conf = None;
    assert_eq!(done(setup(&asked, &hosts))[..2], first_steps);
}

#[test]
fn a_new_cluster_takes_no_key_from_a_host_that_has_missed_a_change() {
    for stale in [None, Some(conf(2))] {
        let mut hosts = nodes(2, 0, &conf(3));
        hosts[1].report.conf = stale;
        let steps = done(setup(&NewCluster { overwrite: true, ..new_cluster(2) }, &hosts));
        assert!(steps[0].ends_with("cman_keygen -f"), "{steps:?}");
    }
}

#[test]
fn setup_sets_each_former_state_aside_in_the_directory_that_the_host_reports() {
    let scratch = tempfile::tempdir().unwrap();
    let (directory, mut host) = (scratch.path().join("the state"), blank(1));
    host.report.state_dir = Some(directory.display().to_string());
    host.report.has_history = true;
    let cluster = NewCluster { uuid: Some(Uuid(7)), ..new_cluster(1) };
    let steps = setup(&cluster, &[host]).unwrap();
    let [Step::Warn(warning), Step::Tasks(tasks), ..] = &steps[..] else { panic!("no warning") };
    assert!(warning.what.ends_with("/the state/former.*"), "{warning:?}");
    let super::Action::Script { line, .. } = &tasks[0].action else { panic!("it is no script") };
    let run = |script: String| {
        let mut shell = std::process::Command::new("sh");
        let ran = shell.args(["-c", &script]).current_dir(scratch.path()).output().unwrap();
        assert!(ran.status.success(), "{script}: {ran:?}");
        String::from_utf8(ran.stdout).unwrap()
    };
    run(line.clone());
    for text in ["first", "second"] {
        run(format!("mkdir -p 'the state/files' && cd the* && echo {text} | tee files/a register"));
        run(format!("touch 'the state/ringid_1' && {line}"));
    }
    run(line.clone());
    let left = run("cd the* && ls | cut -d . -f 1 && sort former.*/files/a".to_owned());
    assert_eq!(left, "former\nformer\nringid_1\nfirst\nsecond\n");
}

#[test]
fn setup_does_not_copy_the_remains_of_an_erased_cluster() {
    let mut hosts = [blank(1), blank(2), nodes(3, 0, &conf(3)).remove(2)];
    assert!(setup(&new_cluster(3), &hosts).is_ok(), "an interrupted run has no register");
    hosts[2].report.has_register = true;
    let reason = refused(setup(&new_cluster(3), &hosts));
    assert!(reason.starts_with("iscsi3: ") && reason.ends_with("most hosts have lost"), "{reason}");
}
