//! Hosts that return with an old, diverged or lost state.

use std::fs;
use std::path::{Path, PathBuf};

use lab::programs;
use rustix::process::Signal;

use super::Hosts;

impl Hosts {
    /// Starts with the files `a`, `b` and `old` as the first version.
    fn with_version() -> Self {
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

    fn stop_all(&mut self) {
        self.daemons.fill_with(|| None);
    }

    /// Starts a daemon that is the only one, and waits until it has begun a term.
    pub(super) fn start_alone(&mut self, host: usize, programs: &Path) {
        self.stop_all();
        self.launch(host, programs);
        self.ok(host, "cluster-files push -n --force");
    }

    fn state(&self, host: usize) -> PathBuf {
        self.lab.home(host).dir().join("lib/files")
    }

    pub(super) fn wipe(&mut self, host: usize) {
        drop(self.daemons[host].take());
        fs::remove_dir_all(self.state(host)).expect("the directory is ours");
    }

    /// Waits until all nodes have the same version.
    pub(super) fn converge(&self) {
        self.until(0, "cluster-files status --json", |ran| {
            let status: serde_json::Value = serde_json::from_str(&ran.stdout).unwrap_or_default();
            let group = &status["status"]["groups"][0];
            let has_it = |host: usize| group["nodes"][host]["version"] == group["version"];
            group["version"].is_u64() && (0..3).all(has_it) && !ran.stdout.contains("diverged")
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
    (0..2).for_each(|host| hosts.restart(host));
    hosts.has_everywhere(&[("a", "2\n"), ("new", "2\n"), ("old", "")]);
    hosts.change(2, "echo 3 >a");
    hosts.expect(2, "cluster-files log", 0, "web version 3");
}

#[test]
#[ignore = "root"]
fn diverged_versions_are_merged_and_a_file_of_both_is_a_conflict() {
    let mut hosts = Hosts::with_version();
    let programs = programs();
    hosts.start_alone(0, &programs);
    hosts.change(0, "echo one | tee a both && rm old");
    hosts.start_alone(1, &programs);
    hosts.change(1, "echo two >b");
    hosts.change(1, "echo two >both");
    [0, 2].into_iter().for_each(|host| hosts.restart(host));
    hosts.until(0, "true", |_| hosts.contents("a") == ["one\n"; 3]);
    hosts.has_everywhere(&[("b", "two\n"), ("old", "")]);
    assert_eq!(hosts.contents("both"), ["one\n", "two\n", "two\n"]);
    hosts.expect(1, "cluster-files status", 1, "iscsi1: keeps its own edit");
    let log = |host| hosts.ok(host, "cluster-files log").replace(&hosts.path(host, ""), "");
    assert!(log(0).contains("merge of the diverged version 2"), "{}", log(0));
    assert_eq!([log(1), log(2)], [log(0), log(0)]);
    hosts.restart(0);
    hosts.expect(0, "cluster-files push", 3, "was changed on other nodes");
    hosts.ok(0, "cluster-files push --force && cluster-files status");
    hosts.ok(0, "cluster-files revert 2");
    hosts.has_everywhere(&[("a", "1\n"), ("b", "two\n"), ("old", "1\n"), ("both", "")]);
}

/// Two wiped nodes make this many versions while the third one is away with version 2.
fn wiped_nodes_distribute_nothing(versions: u8) {
    let policy = "name=\"web\" conflicts=\"bigger\"";
    let mut hosts = Hosts::start_with(|it| it.replace("name=\"web\"", policy));
    hosts.push_first();
    hosts.change(0, "rm old");
    hosts.stop_all();
    (1..3).for_each(|host| hosts.wipe(host));
    (1..3).for_each(|host| hosts.restart(host));
    hosts.write(2, "unpushed", "package\n");
    for version in 0..versions {
        hosts.change(1, &format!("echo package {version} | tee a old stray"));
    }
    hosts.restart(0);
    hosts.has_everywhere(&[("b", "1\n")]);
    for host in 1..3 {
        hosts.expect(host, "cluster-files push", 3, "a was changed on other nodes");
    }
    hosts.expect(2, "cluster-files push -n --force", 0, "unpushed, which is a leftover");
    for (name, content) in [("a", "1\n"), ("old", ""), ("stray", "")] {
        let found = hosts.contents(name);
        assert!(found[0] == content && found[2].starts_with("package"), "{name}: {found:?}");
    }
    for host in 1..3 {
        hosts.until(host, "cluster-files adopt -n", |ran| ran.code == Some(0));
        hosts.ok(host, "cluster-files adopt");
    }
    hosts.has_everywhere(&[("a", "1\n"), ("old", "")]);
}

#[test]
#[ignore = "root"]
fn wiped_nodes_with_a_higher_version_distribute_nothing() {
    wiped_nodes_distribute_nothing(3);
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
    fn a_push_of_a_directory_does_not_change_its_other_files_for_a_merge() {
        let mut hosts = Hosts::with_version();
        let programs = programs();
        hosts.start_alone(0, &programs);
        hosts.change(0, "echo one >a");
        hosts.start_alone(1, &programs);
        for content in ["2\n", "3\n"] {
            hosts.write(1, "b", content);
            hosts.ok(1, &format!("cluster-files push {}", hosts.path(1, "")));
        }
        [0, 2].into_iter().for_each(|host| hosts.restart(host));
        hosts.has_everywhere(&[("a", "one\n"), ("b", "3\n")]);
    }

    #[test]
    #[ignore = "root"]
    fn a_first_push_needs_no_other_daemon() {
        let mut hosts = Hosts::start();
        hosts.start_alone(0, &programs());
        hosts.push_first();
        (1..3).for_each(|host| hosts.restart(host));
        hosts.has_everywhere(&[("a", "1\n")]);
        hosts.ok(0, "cluster-files status");
    }

    #[test]
    #[ignore = "root"]
    fn wiped_nodes_with_a_lower_version_distribute_nothing() {
        wiped_nodes_distribute_nothing(1);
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
    fn a_restored_host_that_pushes_alone_undoes_nothing() {
        let mut hosts = Hosts::with_version();
        drop(hosts.daemons[2].take());
        let (state, etc) = (hosts.state(2).display().to_string(), hosts.path(2, ""));
        hosts.ok(2, &format!("cp -a {state} {state}.copy && cp -a {etc} {etc}.copy"));
        hosts.restart(2);
        hosts.change(2, "echo 2 >a && rm old");
        hosts.stop_all();
        hosts.ok(2, &format!("for it in {state} {etc}; do rm -r $it && mv $it.copy $it; done"));
        hosts.restart(2);
        (2..4).for_each(|content| hosts.change(2, &format!("echo {content} >b")));
        (0..2).for_each(|host| hosts.restart(host));
        hosts.until(0, "true", |_| hosts.contents("b") == ["3\n"; 3]);
        hosts.has_everywhere(&[("a", "2\n"), ("old", "")]);
        hosts.ok(0, "cluster-files status");
    }

    #[test]
    #[ignore = "root"]
    fn a_version_that_no_node_has_any_more_does_not_block_the_group() {
        let mut hosts = Hosts::with_version();
        hosts.stop_all();
        (0..3).for_each(|host| drop(fs::remove_dir_all(hosts.state(host).join("groups/web"))));
        (0..3).for_each(|host| hosts.restart(host));
        hosts.converge();
        hosts.write(0, "new", "2\n");
        hosts.ok(0, &format!("cluster-files push {}", hosts.path(0, "new")));
        hosts.has_everywhere(&[("a", "1\n"), ("new", "2\n")]);
    }

    /// The group has the first two nodes. They were wiped, and only the first one runs, with a new
    /// version 1. The third node remembers version 3.
    fn with_lost_version() -> (Hosts, PathBuf) {
        let group = "name=\"web\" nodes=\"iscsi1 iscsi2\"";
        let other = format!("name=\"other\"><include path=\"%root%/none\"/></group><group {group}");
        let mut hosts = Hosts::start_with(|it| it.replace("name=\"web\"", &other));
        let programs = programs();
        (1..=3).for_each(|version| hosts.change(0, &format!("echo {version} >a")));
        hosts.stop_all();
        (0..2).for_each(|host| hosts.wipe(host));
        hosts.start_alone(0, &programs);
        hosts.change(0, "echo 4 >b");
        (hosts, programs)
    }

    /// Begins a push that the first node prepares. Returns a command that prints its output so far.
    fn begin_push(hosts: &Hosts) -> String {
        hosts.write(0, "b", "5\n");
        let output = hosts.files.path().join("push.out").display().to_string();
        hosts.ok(0, &format!("(cluster-files push; echo status $?) >{output} 2>&1 &"));
        hosts.until(0, "true", |_| hosts.has_prepared(0));
        format!("cat {output}")
    }

    #[test]
    #[ignore = "root"]
    fn a_push_ends_when_a_joining_node_reports_a_version_that_no_node_has() {
        let (mut hosts, programs) = with_lost_version();
        // The second node is still catching up when the push begins, and when the third one joins.
        hosts.ok(
            1,
            "nft 'add table inet slow; add chain inet slow out { type filter hook output \
             priority 0; }; add rule inet slow out tcp dport 5405 drop'",
        );
        hosts.spawn_daemon(1, &programs);
        hosts.until(1, "ss -tn state syn-sent", |ran| ran.stdout.contains(":5405"));
        let output = begin_push(&hosts);
        hosts.spawn_daemon(2, &programs);
        hosts.until(0, &output, |ran| ran.stdout.contains("status "));
        hosts.expect(0, &output, 0, "it lacks version 3, which no present node offers: try again");
        hosts.expect(0, &output, 0, "status 3");
        hosts.ok(1, "nft delete table inet slow");
        hosts.until(1, "cluster-files log", |ran| ran.stdout.contains("web version 4"));
        hosts.ok(0, "cluster-files push");
        assert_eq!(hosts.contents("b")[..2], ["5\n"; 2]);
    }

    /// Replaces the version of a push after it was agreed. Returns the result of [`begin_push`].
    fn replace_agreed_version(hosts: &mut Hosts, programs: &Path) -> String {
        hosts.launch(1, programs);
        hosts.until(1, "true", |_| hosts.contents("b")[1] == "4\n");
        hosts.signal(1, Signal::STOP);
        let output = begin_push(hosts);
        hosts.spawn_daemon(2, programs);
        hosts.lab.until_logged(0, "cluster-files.log", "on node 2, which does not respond");
        // The change is agreed without this node, before the third one can report.
        hosts.daemons[1] = None;
        hosts.until(0, &output, |ran| ran.stdout.contains("Waiting for the newest version"));
        output
    }

    #[test]
    #[ignore = "root"]
    fn a_push_begins_again_if_such_a_version_replaces_the_agreed_one() {
        let (mut hosts, programs) = with_lost_version();
        let output = replace_agreed_version(&mut hosts, &programs);
        hosts.launch(1, &programs);
        hosts.until(0, &output, |ran| ran.stdout.contains("status "));
        hosts.expect(0, &output, 0, "status 0");
        assert_eq!(hosts.contents("b")[..2], ["5\n"; 2]);
    }

    #[test]
    #[ignore = "root"]
    fn a_push_that_cannot_begin_again_does_not_claim_that_nothing_was_changed() {
        let (mut hosts, programs) = with_lost_version();
        let output = replace_agreed_version(&mut hosts, &programs);
        (1..3).for_each(|host| _ = hosts.lab.terminate(host));
        hosts.until(0, &output, |ran| ran.stdout.contains("status "));
        hosts.expect(0, &output, 0, "Other nodes may have it");
        hosts.expect(0, &output, 0, "status 1");
    }
}
