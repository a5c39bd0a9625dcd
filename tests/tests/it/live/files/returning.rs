//! Hosts that return with an old, foreign or lost state.

use std::fs;
use std::path::{Path, PathBuf};

use lab::programs;

use super::Hosts;

impl Hosts {
    /// Starts with the files `a`, `b` and `old` as the first version.
    pub(super) fn with_version() -> Self {
        let hosts = Self::start();
        hosts.push_first();
        hosts
    }

    pub(super) fn push_first(&self) {
        self.change(0, "echo 1 | tee a b old");
    }

    /// Runs a command in the directory of the group, and pushes.
    pub(super) fn change(&self, host: usize, line: &str) {
        self.ok(host, &format!("cd {} && {line} && cluster-files push", self.path(host, "")));
    }

    pub(super) fn stop_all(&mut self) {
        self.daemons.fill_with(|| None);
    }

    /// Starts a daemon that is the only one.
    pub(super) fn start_alone(&mut self, host: usize, programs: &Path) {
        self.stop_all();
        self.launch(host, programs);
    }

    pub(super) fn state(&self, host: usize) -> PathBuf {
        self.lab.home(host).dir().join("lib/files")
    }

    pub(super) fn wipe(&mut self, host: usize) {
        drop(self.daemons[host].take());
        fs::remove_dir_all(self.state(host)).expect("the directory is ours");
    }

    /// Waits until the status of a host offers the consent, and gives it there.
    pub(super) fn consent(&self, host: usize, reason: &str) {
        self.until(host, "cluster-files status", |ran| {
            ran.stdout.lines().any(|it| it.contains(reason) && it.contains(": cluster accept-loss"))
        });
        self.ok(host, "cluster accept-loss --force");
    }

    /// Waits until all nodes have the same version.
    pub(super) fn converge(&self) {
        self.until(0, "cluster-files status --json", |ran| {
            let status: serde_json::Value = serde_json::from_str(&ran.stdout).unwrap_or_default();
            let group = &status["status"]["groups"][0];
            let has_it = |host: usize| group["nodes"][host]["version"] == group["version"];
            group["version"].is_u64() && (0..3).all(has_it) && !ran.stdout.contains("not agreed")
        });
    }

    pub(super) fn has_everywhere(&self, files: &[(&str, &str)]) {
        self.converge();
        for (name, content) in files {
            assert_eq!(self.contents(name), [*content; 3], "{name}\n{}", self.logs());
        }
    }
}

#[test]
#[ignore = "root"]
fn a_node_that_was_away_and_starts_first_rolls_nothing_back() {
    let mut hosts = Hosts::with_version();
    drop(hosts.daemons[2].take());
    hosts.change(0, "echo 2 | tee a new && rm old");
    hosts.start_alone(2, &programs());
    let reason =
        "lacks version 2, which no present node has. Start cluster-files on iscsi1, iscsi2";
    hosts.expect(2, "cluster-files push --force", 3, reason);
    (0..2).for_each(|host| hosts.restart(host));
    hosts.has_everywhere(&[("a", "2\n"), ("new", "2\n"), ("old", "")]);
    hosts.change(2, "echo 3 >a");
    hosts.expect(2, "cluster-files log", 0, "web version 3");
}

#[test]
#[ignore = "root"]
fn a_consent_gives_up_the_version_of_absent_nodes_and_it_never_returns() {
    let mut hosts = Hosts::with_version();
    drop(hosts.daemons[2].take());
    (2..4).for_each(|it| hosts.change(0, &format!("echo {it} | tee a new")));
    hosts.start_alone(2, &programs());
    hosts.consent(2, "lacks version 3");
    hosts.change(2, "rm old");
    (0..2).for_each(|host| hosts.restart(host));
    hosts.has_everywhere(&[("b", "1\n")]);
    for name in ["a", "new"] {
        assert_eq!(hosts.contents(name)[..2], ["3\n"; 2]);
    }
    assert_eq!(["a", "new", "old"].map(|it| hosts.contents(it).remove(2)), ["1\n", "", ""]);
    hosts.expect(2, "cluster-files status", 1, "iscsi1: keeps its own edit");
    hosts.expect(0, "cluster-files push", 3, "was changed on other nodes");
    hosts.until(0, "cluster-files log", |ran| ran.stdout.starts_with("web version 2"));
    hosts.ok(2, &format!("cluster-files push --force {}", hosts.path(2, "a")));
    hosts.has_everywhere(&[("a", "1\n")]);
}

/// Only the owner of the state shows that the host has been elsewhere.
#[test]
#[ignore = "root"]
fn a_host_of_another_cluster_distributes_nothing_and_its_state_is_set_aside() {
    let policy = "name=\"web\" auto_push=\"yes\" conflicts=\"bigger\"";
    let mut hosts = Hosts::start_with(|it| it.replace("name=\"web\"", policy));
    hosts.push_first();
    drop(hosts.daemons[2].take());
    let owner = r#"{"name":"test","uuid":null,"origin":1}"#;
    fs::write(hosts.state(2).join("cluster.json"), owner).expect("the directory is ours");
    ["a", "sudoers"].iter().for_each(|name| hosts.write(2, name, "test\n"));
    hosts.restart(2);
    let status = || hosts.run(0, "cluster status --full").stdout;
    hosts.until(0, "true", |_| status().contains("iscsi3 has files of another cluster"));
    hosts.converge();
    hosts.write(2, "edit", "2\n");
    hosts.until(0, "true", |_| hosts.contents("edit") == ["2\n"; 3]);
    assert_eq!(hosts.contents("a"), ["1\n", "1\n", "test\n"]);
    assert_eq!(hosts.contents("sudoers"), ["", "", "test\n"]);
    let printed = hosts.expect(0, "cluster-files status", 1, "set aside in ").stdout;
    let aside = printed.split_once("set aside in ").and_then(|it| it.1.split_once(':'));
    hosts.ok(2, &format!("test -s {0}/*/installed && rm -r {0}", aside.expect("a path").0));
    hosts.until(0, "cluster-files status", |ran| !ran.stdout.contains("set aside"));
}

#[test]
#[ignore = "root"]
fn the_old_files_of_a_refilled_disk_are_no_edits() {
    let policy = "name=\"web\" conflicts=\"younger\"";
    let hosts = Hosts::start_with(|it| it.replace("name=\"web\"", policy));
    hosts.change(0, "mkdir disk && echo 1 | tee a disk/a disk/old");
    hosts.change(0, "rm disk/old");
    let disk = hosts.path(2, "disk");
    let fill = format!("cd {disk} && echo past | tee a old stray");
    hosts.beside(2, &format!("mount -t tmpfs -o mode=755 test {disk} && {fill}"));
    hosts.ok(2, &format!("cluster-files refill {disk}"));
    for name in ["a", "old"] {
        let text = format!("disk/{name} was changed on other nodes");
        hosts.expect(2, &format!("cluster-files push {disk}/{name}"), 3, &text);
    }
    hosts.expect(2, "cluster-files push -n --force", 0, "stray, which is a leftover");
    assert_eq!(hosts.contents("disk/a")[..2], ["1\n"; 2]);
}

#[test]
#[ignore = "root"]
fn accepting_a_directory_of_a_new_machine_leaves_its_leftovers_out() {
    let mut hosts = Hosts::with_version();
    hosts.change(0, "rm old");
    hosts.wipe(2);
    ["b", "old", "stray"].iter().for_each(|name| hosts.write(2, name, "package\n"));
    hosts.restart(2);
    hosts.converge();
    let above = format!("cluster-files push -n --force $(dirname {})", hosts.path(2, ""));
    hosts.expect(2, &above, 0, "stray, which is a leftover");
    hosts.write(2, "a", "2\n");
    let line = format!("cluster-files accept iscsi3 {}", hosts.path(0, ""));
    let printed = hosts.expect(0, &line, 0, "stray, which is a leftover on iscsi3").stdout;
    assert_eq!([hosts.contents("a"), hosts.contents("stray")], [["2\n"; 3], ["", "", "package\n"]]);
    assert_eq!([&hosts.contents("b")[0], &hosts.contents("old")[0]], ["1\n", ""]);
    hosts.ok(0, printed.rsplit_once("To distribute it: ").expect("it has a command").1);
    assert_eq!(hosts.contents("stray"), ["package\n"; 3]);
    for name in ["b", "old"] {
        let line = format!("cluster-files push {}", hosts.path(2, name));
        let refused = hosts.expect(2, &line, 3, "was changed on other nodes").stdout;
        let remedy = refused.split_once("Use that of a node:").expect("it has a command").1;
        hosts.ok(2, &remedy.lines().next().unwrap_or_default().replace("NODE", "iscsi1"));
    }
    hosts.has_everywhere(&[("b", "1\n"), ("old", "")]);
    hosts.ok(2, "cluster-files status");
}

#[test]
#[ignore = "root"]
fn a_new_machine_pushes_nothing_that_it_had_and_adopt_removes_the_removed_files() {
    let policy = "name=\"web\" auto_push=\"yes\"";
    let mut hosts = Hosts::start_with(|it| it.replace("name=\"web\"", policy));
    hosts.push_first();
    hosts.change(0, "rm old");
    hosts.wipe(2);
    ["old", "stray"].iter().for_each(|name| hosts.write(2, name, "package\n"));
    hosts.start_alone(2, &programs());
    (0..2).for_each(|host| hosts.restart(host));
    hosts.converge();
    hosts.restart(2);
    hosts.write(2, "edit", "2\n");
    hosts.until(0, "true", |_| hosts.contents("edit") == ["2\n"; 3]);
    for name in ["old", "stray"] {
        assert_eq!(hosts.contents(name), ["", "", "package\n"], "{name}");
    }
    hosts.expect(2, "cluster-files push", 3, "old was changed on other nodes");
    hosts.expect(2, "cluster-files push -n --force", 0, "old, which is a leftover");
    hosts.write(2, "../own/network", "3\n");
    hosts.until(2, "cluster-files adopt -n", |ran| ran.code == Some(0));
    // It is refused while the automatic push is being installed.
    hosts.until(2, "cluster-files adopt", |ran| ran.code == Some(0));
    assert_eq!(hosts.contents("old"), [""; 3]);
    let printed = hosts.expect(2, "cluster-files push", 0, "stray, which is a leftover").stdout;
    assert_eq!(hosts.contents("stray"), ["", "", "package\n"]);
    hosts.ok(2, printed.split_once("To distribute it: ").expect("it has a command").1);
    assert_eq!(hosts.contents("stray"), ["package\n"; 3]);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "root"]
    fn a_first_push_needs_no_other_daemon() {
        let mut hosts = Hosts::start();
        hosts.ok(0, "cluster-files push -n");
        hosts.start_alone(0, &programs());
        hosts.push_first();
        (1..3).for_each(|host| hosts.restart(host));
        hosts.has_everywhere(&[("a", "1\n")]);
        hosts.ok(0, "cluster-files status");
    }

    #[test]
    #[ignore = "root"]
    fn wiped_nodes_distribute_nothing() {
        let policy = "name=\"web\" conflicts=\"bigger\"";
        let mut hosts = Hosts::start_with(|it| it.replace("name=\"web\"", policy));
        hosts.push_first();
        hosts.change(0, "rm old");
        hosts.stop_all();
        for host in 1..3 {
            hosts.wipe(host);
            ["a", "old", "stray"].iter().for_each(|name| hosts.write(host, name, "package\n"));
            hosts.restart(host);
        }
        hosts.expect(1, "cluster-files push", 3, "Start cluster-files on iscsi1.");
        hosts.restart(0);
        hosts.has_everywhere(&[("b", "1\n")]);
        for host in 1..3 {
            hosts.expect(host, "cluster-files push", 3, "a was changed on other nodes");
        }
        hosts.expect(2, "cluster-files push -n --force", 0, "stray, which is a leftover");
        assert_eq!(["a", "old", "stray"].map(|it| hosts.contents(it).remove(0)), ["1\n", "", ""]);
        for host in 1..3 {
            hosts.until(host, "cluster-files adopt -n", |ran| ran.code == Some(0));
            hosts.ok(host, "cluster-files adopt");
        }
        hosts.has_everywhere(&[("a", "1\n"), ("old", "")]);
    }

    #[test]
    #[ignore = "root"]
    fn a_push_after_a_loss_of_the_history_leaves_the_old_files_of_its_node_out() {
        let mut hosts = Hosts::with_version();
        hosts.stop_all();
        (0..3).for_each(|host| drop(fs::remove_dir_all(hosts.state(host).join("groups/web"))));
        hosts.write(2, "sudoers", "test\n");
        (0..3).for_each(|host| hosts.restart(host));
        hosts.consent(0, "which no node has");
        hosts.ok(0, "cluster files push");
        hosts.change(2, "echo 2 >edit");
        assert_eq!(hosts.contents("edit"), ["2\n"; 3]);
        assert_eq!(hosts.contents("sudoers"), ["", "", "test\n"]);
    }

    #[test]
    #[ignore = "root"]
    fn no_automatic_push_chooses_among_nodes_that_have_lost_the_history() {
        let policy = "name=\"web\" auto_push=\"yes\"";
        let mut hosts = Hosts::start_with(|it| it.replace("name=\"web\"", policy));
        hosts.push_first();
        hosts.stop_all();
        (0..3).for_each(|host| drop(fs::remove_dir_all(hosts.state(host).join("groups/web"))));
        hosts.write(2, "sudoers", "test\n");
        (0..3).for_each(|host| hosts.restart(host));
        hosts.consent(0, "which no node has");
        let refusal = "iscsi3 cannot push automatically: ";
        hosts.until(0, "cluster status --full | tr -s ' \\n' ' '", |ran| {
            assert_eq!(hosts.contents("sudoers"), ["", "", "test\n"]);
            ran.stdout.contains(refusal) && ran.stdout.contains("run: cluster files push")
        });
        hosts.ok(0, "cluster files push");
        hosts.write(2, "edit", "2\n");
        hosts.until(0, "true", |_| hosts.contents("edit") == ["2\n"; 3]);
        assert_eq!(hosts.contents("sudoers"), ["", "", "test\n"]);
        hosts.until(0, "cluster status --full", |ran| !ran.stdout.contains("cannot push"));
    }

    #[test]
    #[ignore = "root"]
    fn the_old_files_in_a_directory_that_a_group_gains_are_no_edits() {
        let policy = "name=\"web\" auto_push=\"yes\"";
        let mut hosts = Hosts::start_with(|it| it.replace("name=\"web\"", policy));
        hosts.push_first();
        drop(hosts.daemons[2].take());
        for host in 0..3 {
            hosts.ok(host, &format!("mkdir {0} && echo 1 >{0}/a", hosts.path(host, "../more")));
        }
        (1..3).for_each(|host| hosts.write(host, &format!("../more/old{host}"), "1\n"));
        hosts.reconfigure(2, "<exclude ", "<include path=\"%root%/more\"/><exclude ");
        hosts.until(0, "cluster status --full", |ran| {
            ran.stdout.contains("cannot push automatically")
        });
        hosts.ok(0, "cluster files push");
        hosts.restart(2);
        hosts.converge();
        for (host, name) in [(1, "second"), (2, "third")] {
            hosts.write(host, name, "2\n");
            hosts.until(0, "true", |_| hosts.contents(name) == ["2\n"; 3]);
            assert_eq!(hosts.contents(&format!("../more/old{host}"))[0], "");
        }
    }

    #[test]
    #[ignore = "root"]
    fn the_files_that_a_group_gains_while_their_node_is_away_are_leftovers() {
        let mut hosts = Hosts::with_version();
        drop(hosts.daemons[2].take());
        ["old~", "../single"].iter().for_each(|name| hosts.write(2, name, "1\n"));
        hosts.reconfigure(2, "<exclude path=\"*~\"/>", "<include path=\"%root%/single\"/>");
        hosts.restart(2);
        hosts.converge();
        hosts.change(2, "echo 2 >a");
        hosts.has_everywhere(&[("a", "2\n")]);
        for name in ["old~", "../single"] {
            assert_eq!(hosts.contents(name), ["", "", "1\n"], "{name}");
        }
    }

    #[test]
    #[ignore = "root"]
    fn the_files_that_a_group_gains_while_their_node_is_cut_off_are_leftovers() {
        let hosts = Hosts::with_version();
        hosts.lab.cut(2);
        hosts.lab.agree(&[0, 1]);
        hosts.write(2, "old~", "1\n");
        hosts.reconfigure(2, "<exclude path=\"*~\"/>", "");
        hosts.lab.heal(2);
        hosts.lab.agree(&[0, 1, 2]);
        hosts.converge();
        hosts.change(2, "echo 2 >a");
        hosts.has_everywhere(&[("a", "2\n")]);
        assert_eq!(hosts.contents("old~"), ["", "", "1\n"]);
    }

    #[test]
    #[ignore = "root"]
    fn a_leftover_stays_one_through_an_exclusion_a_merge_and_a_rename() {
        const CRON: &str = "<group name=\"cron\"><include path=\"%root%/etc/cron\"/></group>";
        const EXCLUDE: &str = "<exclude path=\"%root%/etc/cron\"/>";
        let mut hosts = Hosts::start_with(|it| {
            let groups = it.replace("<exclude ", &format!("{EXCLUDE}<exclude "));
            groups.replace("</files>", &format!("{CRON}</files>"))
        });
        hosts.change(0, "mkdir cron && echo 1 | tee a old cron/a");
        hosts.change(0, "rm old");
        hosts.wipe(2);
        ["old", "stray", "cron/stray"].iter().for_each(|name| hosts.write(2, name, "past\n"));
        hosts.restart(2);
        hosts.until(2, "cluster-files push -n --force", |ran| {
            ["etc/stray, which", "cron/stray, which"].iter().all(|it| ran.stdout.contains(it))
        });
        let hidden = "<exclude path=\"old\"/><exclude path=\"stray\"/>";
        for (version, old, new) in [
            (2, "<run ", &*format!("{hidden}<run ")),
            (3, hidden, ""),
            (4, CRON, ""),
            (5, EXCLUDE, ""),
            (6, "name=\"web\"", "name=\"other\""),
        ] {
            hosts.reconfigure(version, old, new);
            let (edit, group) =
                (format!("edit{version}"), if version < 6 { "web" } else { "other" });
            hosts.write(2, &edit, "2\n");
            let push = format!("cluster-files push --group {group}");
            hosts.until(2, &push, |_| hosts.contents(&edit) == ["2\n"; 3]);
            for name in ["old", "stray", "cron/stray"] {
                assert_eq!(hosts.contents(name), ["", "", "past\n"], "{name} in {version}");
            }
        }
    }

    #[test]
    #[ignore = "root"]
    fn a_file_that_an_overlapping_group_installs_is_no_edit() {
        let inner = "<group name=\"inner\"><include path=\"%root%/etc/inner\"/></group></files>";
        let mut hosts = Hosts::start_with(|it| it.replace("</files>", inner));
        hosts.change(0, "mkdir inner && echo 1 | tee inner/a inner/old");
        let [a, old] = ["inner/a", "inner/old"].map(|name| hosts.path(0, name));
        hosts.ok(
            0,
            &format!("rm {old} && echo 2 >{a} && cluster-files push --group inner {a} {old}"),
        );
        // The other group still has the file, and a new node gets it in this way.
        hosts.wipe(2);
        hosts.restart(2);
        hosts.until(2, "cluster-files status", |_| hosts.contents("inner/old")[2] == "1\n");
        hosts.write(2, "inner/new", "2\n");
        hosts.until(2, "cluster-files push -n --force --group inner", |ran| {
            ["old, which is in two", "new, which is in two"]
                .iter()
                .all(|it| ran.stdout.contains(it))
        });
        hosts.ok(2, &format!("cluster-files push {}", hosts.path(2, "inner/new")));
        assert_eq!(hosts.contents("inner/new"), ["2\n"; 3]);
        hosts.until(2, "cluster-files push --group inner", |ran| ran.code.is_some());
        assert_eq!(hosts.contents("inner/old")[..2], [""; 2]);
        assert_eq!(
            hosts.contents("inner/a")[..2],
            ["2\n"; 2],
            "the other group has an old content"
        );

        hosts.reconfigure(2, "<exclude ", "<exclude path=\"%root%/etc/inner\"/><exclude ");
        // An edit that the node finds together with the new patterns is held back too.
        let edit =
            format!("date +%N >{} && cluster-files push --group inner", hosts.path(2, "inner/new"));
        hosts.until(2, &edit, |_| hosts.contents("inner/new")[0] != "2\n");
        assert_eq!(hosts.contents("inner/a")[..2], ["2\n"; 2], "after the end of the overlap");
        assert_eq!(hosts.contents("inner/old")[..2], [""; 2], "after the end of the overlap");
        // The excluded files leave the other group.
        hosts.until(0, "cluster-files push --group web", |ran| {
            ran.code == Some(0) && !ran.stdout.contains("leftover")
        });
    }

    fn miss_the_end_of_an_overlap(while_down: impl FnOnce(&Hosts)) {
        let inner = "<group name=\"inner\"><include path=\"%root%/etc/inner\"/></group></files>";
        let mut hosts = Hosts::start_with(|it| it.replace("</files>", inner));
        hosts.change(0, "mkdir inner && echo 1 | tee inner/a inner/b inner/c");
        // The third node has an older content and a removal, as if the other group had made them.
        hosts.write(2, "inner/a", "0\n");
        hosts.ok(2, &format!("rm {}", hosts.path(2, "inner/b")));
        hosts.daemons[2] = None;
        hosts.reconfigure(2, "<exclude ", "<exclude path=\"%root%/etc/inner\"/><exclude ");
        while_down(&hosts);
        hosts.restart(2);
        let edit = format!("date +%N >{} && cluster-files push", hosts.path(2, "inner/c"));
        hosts.until(2, &edit, |_| hosts.contents("inner/c")[0] != "1\n");
        for name in ["inner/a", "inner/b"] {
            assert_eq!(hosts.contents(name)[..2], ["1\n"; 2], "{name}");
        }
    }

    #[test]
    #[ignore = "root"]
    fn a_node_that_misses_the_end_of_an_overlap_undoes_no_push() {
        miss_the_end_of_an_overlap(|_| ());
    }

    #[test]
    #[ignore = "root"]
    fn a_state_without_stored_rules_undoes_no_push_after_an_overlap() {
        let forget = "find $CLUSTER_LIB_DIR -name rules -print -delete | grep inner";
        miss_the_end_of_an_overlap(|hosts| drop(hosts.ok(2, forget)));
    }

    #[test]
    #[ignore = "root"]
    fn a_file_that_was_excluded_when_its_host_joined_is_no_edit_later() {
        const EXCLUDE: &str = "<exclude path=\"stray\"/>";
        let mut hosts = Hosts::start_with(|it| it.replace("<run ", &format!("{EXCLUDE}<run ")));
        hosts.push_first();
        hosts.wipe(2);
        hosts.write(2, "stray", "past\n");
        hosts.restart(2);
        hosts.converge();
        hosts.reconfigure(2, EXCLUDE, "");
        hosts.until(2, "cluster-files push -n", |ran| ran.stdout.contains("stray, which is a"));
        hosts.write(2, "edit", "2\n");
        hosts.ok(2, "cluster-files push");
        assert_eq!(hosts.contents("stray"), ["", "", "past\n"]);
    }

    #[test]
    #[ignore = "root"]
    fn a_node_that_can_read_no_file_is_not_called_identical() {
        let hosts = Hosts::with_version();
        hosts.beside(2, &format!("mount -t tmpfs test {}", hosts.path(2, "")));
        let status = hosts.expect(0, "cluster-files status", 1, "iscsi3: can read none").stdout;
        assert!(!status.contains("identical"), "{status}");
    }

    #[test]
    #[ignore = "root"]
    fn the_files_of_a_new_machine_win_by_no_rule_for_conflicts() {
        let policy = "name=\"web\" conflicts=\"bigger\"";
        let mut hosts = Hosts::start_with(|it| it.replace("name=\"web\"", policy));
        hosts.push_first();
        hosts.wipe(2);
        ["a", "stray"].iter().for_each(|name| hosts.write(2, name, "package\n"));
        hosts.restart(2);
        hosts.converge();
        hosts.expect(2, "cluster-files push", 3, "a was changed on other nodes");
        drop(hosts.daemons[2].take());
        hosts.change(0, "echo 2 | tee a stray");
        hosts.restart(2);
        hosts.converge();
        for name in ["a", "stray"] {
            let line = format!("cluster-files push {}", hosts.path(2, name));
            hosts.expect(2, &line, 3, "was changed on other nodes");
            hosts.write(2, name, "an edit\n");
            hosts.ok(2, &line);
            assert_eq!(hosts.contents(name), ["an edit\n"; 3]);
        }
    }

    #[test]
    #[ignore = "root"]
    fn a_restored_host_that_starts_alone_undoes_nothing() {
        let mut hosts = Hosts::with_version();
        drop(hosts.daemons[2].take());
        let (state, etc) = (hosts.state(2).display().to_string(), hosts.path(2, ""));
        hosts.ok(2, &format!("cp -a {state} {state}.copy && cp -a {etc} {etc}.copy"));
        hosts.restart(2);
        hosts.change(2, "echo 2 >a && rm old");
        hosts.stop_all();
        hosts.ok(2, &format!("for it in {state} {etc}; do rm -r $it && mv $it.copy $it; done"));
        hosts.restart(2);
        hosts.expect(2, "cluster-files push", 3, "lacks version 2");
        (0..2).for_each(|host| hosts.restart(host));
        hosts.has_everywhere(&[("a", "2\n"), ("old", "")]);
        hosts.ok(0, "cluster-files status");
    }

    #[test]
    #[ignore = "root"]
    fn a_version_that_no_node_has_any_more_needs_a_consent() {
        let mut hosts = Hosts::with_version();
        hosts.stop_all();
        (0..3).for_each(|host| drop(fs::remove_dir_all(hosts.state(host).join("groups/web"))));
        (0..3).for_each(|host| hosts.restart(host));
        hosts.consent(0, "lacks version 1, which no node has");
        hosts.change(0, "echo 2 >new");
        hosts.has_everywhere(&[("a", "1\n"), ("new", "2\n")]);
    }
}
