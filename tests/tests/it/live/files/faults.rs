//! Pushes that used to lose files or to report a false success, the history, and the policies of a
//! group.

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Instant;

use lab::{Ran, TIMEOUT, programs};
use rustix::fs::{IFlags, ioctl_getflags, ioctl_setflags};
use rustix::process::{Pid, Signal, kill_process};
use testbed::process::Process;

use super::Hosts;

impl Hosts {
    pub(super) fn path(&self, host: usize, name: &str) -> String {
        self.file(host, name).display().to_string().trim_end_matches('/').to_owned()
    }

    /// Runs a command that has to end with this status, and to print this text.
    pub(super) fn expect(&self, host: usize, line: &str, status: i32, text: &str) -> Ran {
        let ran = self.run(host, line);
        let is_right = ran.code == Some(status) && ran.stdout.contains(text);
        assert!(is_right, "{line}: {ran:?}\n{}", self.logs());
        ran
    }

    /// Runs a command in the mount namespace of a daemon.
    pub(super) fn beside(&self, host: usize, line: &str) {
        let pid = self.daemons[host].as_ref().expect("it runs").pid();
        let mounts = |process: &str| fs::read_link(format!("/proc/{process}/ns/mnt")).ok();
        assert_ne!(mounts(&pid.to_string()), mounts("self"));
        self.ok(host, &format!("nsenter --mount --target {pid} sh -c '{line}'"));
    }

    pub(super) fn signal(&self, host: usize, signal: Signal) {
        let pid = self.daemons[host].as_ref().expect("it runs").pid().cast_signed();
        let pid = Pid::from_raw(pid).expect("it is not 0");
        if signal == Signal::STOP {
            lab::suspend(pid);
        } else {
            kill_process(pid, signal).expect("it is ours");
        }
    }

    /// Starts `cluster-files`. Its standard error goes to the returned file.
    pub(super) fn begin(&self, host: usize, command: &str) -> (Process, PathBuf) {
        let path = self.files.path().join(format!("{command}{host}.err"));
        // A test in the background of a shell ignores Ctrl-C, and programs would inherit that.
        let mut program = Command::new("env");
        program.arg("--default-signal=INT");
        program.arg(programs().join("cluster-files"));
        self.lab.home(host).settle(&mut program);
        let errors = fs::File::create(&path).expect("the directory is ours");
        (self.lab.spawn(host, program.arg(command).stdout(Stdio::null()).stderr(errors)), path)
    }

    /// Whether a host has prepared a change.
    pub(super) fn has_prepared(&self, host: usize) -> bool {
        let group = self.lab.home(host).dir().join("lib/files/groups/web");
        group.join("prepared").exists()
    }

    /// Runs independent checks in one cluster. A failure does not hide the later ones.
    pub(super) fn check_all(&self, checks: &[fn(&Self)]) {
        let fails = |check: &fn(&Self)| catch_unwind(AssertUnwindSafe(|| check(self))).is_err();
        assert_eq!(checks.iter().filter(|check| fails(check)).count(), 0, "checks have failed");
    }

    pub(super) fn restart(&mut self, host: usize) {
        drop(self.daemons[host].take());
        self.launch(host, &programs());
    }
}

#[test]
#[ignore = "root"]
fn an_unmounted_disk_removes_nothing_and_large_removals_need_consent() {
    let hosts = Hosts::start();
    let (etc, disk) = (hosts.path(0, ""), hosts.path(0, "disk"));
    fs::create_dir(&disk).expect("the directory is ours");
    hosts.write(0, "disk/stray", "below the mount\n");
    hosts.beside(0, &format!("mount -t tmpfs test {disk} && echo data >{disk}/data"));
    hosts.ok(0, "cluster-files push");
    hosts.beside(0, &format!("umount {disk}"));
    hosts.write(0, "other", "1\n");
    let pushed = hosts.expect(0, "cluster-files push --force", 1, "is not mounted");
    assert_eq!(hosts.contents("disk/data"), ["", "data\n", "data\n"]);
    let remedy = pushed.stdout.split_once("other nodes: cluster files").expect("it has one").1;
    hosts.ok(0, &format!("cluster-files {}", remedy.lines().next().unwrap_or_default()));
    assert_eq!(hosts.contents("disk/data"), ["data\n"; 3]);

    hosts.ok(0, &format!("cd {etc} && touch $(seq 51) && cluster-files push && rm $(seq 51)"));
    hosts.expect(0, "cluster-files push -n", 0, "51 files would be removed on all nodes:");
    hosts.expect(0, "cluster-files push", 3, "51 files would be removed");
    hosts.expect(0, "cluster-files push --allow-removals", 0, "51 files removed on all nodes");
    hosts.expect(0, &format!("rm -r {etc} && cluster-files push"), 3, "--allow-removals");
    hosts.ok(0, "cluster-files push --allow-removals");
    hosts.ok(1, &format!("cluster-files restore {} 1", hosts.path(1, "")));
    assert_eq!(hosts.contents("disk/data"), ["", "data\n", ""]);
}

#[test]
#[ignore = "root"]
fn an_edit_during_a_push_stays_and_is_reported() {
    let hosts = Hosts::start();
    hosts.write(0, "a", "1\n");
    hosts.ok(0, "cluster-files push");
    hosts.write(0, "a", "2\n");
    hosts.signal(2, Signal::STOP);
    let (mut push, _) = hosts.begin(0, "push");
    hosts.until(1, "true", |_| hosts.has_prepared(1));
    hosts.write(1, "a", "urgent\n");
    hosts.signal(2, Signal::CONT);
    let status = push.wait(Some(Instant::now() + TIMEOUT)).expect("the test owns it");
    assert_eq!(hosts.contents("a"), ["2\n", "urgent\n", "2\n"]);
    assert_eq!(status.and_then(|it| it.code()), Some(1));
    hosts.expect(0, "cluster-files status", 1, "iscsi2: keeps its own edit");
}

#[test]
#[ignore = "root"]
fn a_push_waits_for_a_flush_with_a_daemon_that_hangs() {
    let mut hosts = Hosts::start();
    hosts.write(0, "a", "1\n");
    hosts.signal(2, Signal::STOP);
    hosts.daemons[1] = None;
    hosts.lab.until_logged(0, "cluster-files.log", "on node 3, which does not respond");
    let (_push, errors) = hosts.begin(0, "push");
    hosts.until(0, &format!("cat {}", errors.display()), |it| !it.stdout.is_empty());
    hosts.signal(2, Signal::CONT);
    hosts.until(0, "cluster-files status", |_| hosts.contents("a")[2] == "1\n");
}

#[test]
#[ignore = "root"]
fn obstacles_refuse_the_whole_push() {
    let hosts = Hosts::start();
    ["a", "b"].iter().for_each(|name| hosts.write(0, name, &"1".repeat(100_000)));
    hosts.ok(0, "cluster-files push");
    ["a", "b"].iter().for_each(|name| hosts.write(0, name, "2"));
    let (b, backups) = (hosts.path(1, "b"), hosts.files.path().join("backups"));
    let backups = backups.display();
    for (fault, repair, text) in [
        (
            format!("mkdir -p {backups}; mount -t tmpfs -o size=150k test {backups}"),
            format!("umount {backups}"),
            "No space",
        ),
        (format!("mount --bind {b} {b}"), format!("umount {b}"), "mount point"),
    ] {
        hosts.beside(1, &fault);
        hosts.expect(0, "cluster-files push", 3, text);
        assert_eq!(hosts.contents("a")[1..], ["1".repeat(100_000), "1".repeat(100_000)]);
        hosts.beside(1, &repair);
    }
    let locked = fs::File::open(&b).expect("the file is ours");
    let flags = ioctl_getflags(&locked).expect("the file system has flags");
    ioctl_setflags(&locked, flags | IFlags::IMMUTABLE).expect("the test is root");
    // A file that stays immutable could not be removed after the test.
    let refused = catch_unwind(AssertUnwindSafe(|| hosts.lab.run(0, "cluster-files push")));
    ioctl_setflags(&locked, flags).expect("the test is root");
    let refused = refused.expect("the push ends");
    assert!(refused.code == Some(3) && refused.stdout.contains("immutable"), "{refused:?}");
    assert_eq!(hosts.contents("a")[1], "1".repeat(100_000));
    hosts.ok(0, "cluster-files push");
}

mod long {
    use super::*;

    #[test]
    #[ignore = "root"]
    fn a_manager_that_hangs_is_in_the_status_of_another_node() {
        let hosts = Hosts::start();
        hosts.until(0, "true", |_| {
            let nodes = hosts.lab.connect(0).and_then(|mut it| it.faults()).unwrap_or_default();
            nodes.iter().any(|it| it.node == 3 && it.programs.contains_key("files"))
        });
        let (status, text) = ("cluster status --full", "iscsi3 is in an unknown state");
        hosts.signal(2, Signal::STOP);
        hosts.until(0, status, |it| it.stdout.contains(text));
        hosts.expect(2, status, 1, "cluster-files ");
        hosts.signal(2, Signal::CONT);
        hosts.until(0, status, |it| !it.stdout.contains(text));
    }

    /// The included directory is below the mount point, or is the mount point and has a stray file.
    #[test]
    #[ignore = "root"]
    fn an_unmounted_disk_above_an_included_directory_removes_nothing() {
        let includes =
            "<include path=\"%root%/above/www\"/><include path=\"%root%/point\"/><exclude";
        let hosts = Hosts::start_with(|conf| conf.replace("<exclude", includes));
        let root = hosts.path(0, "..");
        let mount = "mount -t tmpfs test above && mount -t tmpfs test point && mkdir above/www";
        hosts.ok(0, &format!("cd {root} && mkdir above point && touch point/stray"));
        hosts.beside(0, &format!("cd {root} && {mount} && echo 1 | tee above/www/a point/a"));
        hosts.ok(0, "cluster-files push");
        hosts.beside(0, &format!("cd {root} && umount above point"));
        hosts.write(0, "other", "1\n");
        let pushed = hosts.expect(0, "cluster-files push", 1, "1 file distributed");
        assert_eq!(pushed.stdout.matches("is not mounted").count(), 2, "{pushed:?}");
        for name in ["../above/www/a", "../point/a"] {
            assert_eq!(hosts.contents(name), ["", "1\n", "1\n"], "{name}");
        }
    }

    #[test]
    #[ignore = "root"]
    fn a_returning_node_overwrites_nothing() {
        let mut hosts = Hosts::start();
        ["a", "b"].iter().for_each(|name| hosts.write(0, name, "1\n"));
        hosts.ok(0, "cluster-files push");
        drop(hosts.daemons[2].take());
        ["a", "b"].iter().for_each(|name| hosts.write(2, name, "away\n"));
        ["a", "b", "z"].iter().for_each(|name| hosts.write(0, name, "2\n"));
        hosts.ok(0, "cluster-files push");
        hosts.restart(2);
        hosts.until(2, "true", |_| hosts.contents("z") == ["2\n"; 3]);
        for name in ["a", "b"] {
            let line = format!("cluster-files push {}", hosts.path(2, name));
            hosts.expect(2, &line, 3, "was changed on other nodes");
            assert_eq!(hosts.contents(name), ["2\n", "2\n", "away\n"]);
        }
        hosts.expect(0, "cluster-files status", 1, "iscsi3: ");
    }

    #[test]
    #[ignore = "root"]
    fn a_returning_node_keeps_a_file_in_the_place_of_a_directory_and_gets_the_rest() {
        let mut hosts = Hosts::start();
        hosts.write(0, "z", "1\n");
        hosts.ok(0, "cluster-files push");
        drop(hosts.daemons[2].take());
        hosts.write(2, "new", "away\n");
        fs::create_dir(hosts.file(0, "new")).expect("the directory is ours");
        ["new/file", "z"].iter().for_each(|name| hosts.write(0, name, "2\n"));
        hosts.ok(0, "cluster-files push");
        hosts.restart(2);
        hosts.until(2, "true", |_| hosts.contents("z") == ["2\n"; 3]);
        assert_eq!(hosts.contents("new")[2], "away\n");
        hosts.ok(2, &format!("cluster-files accept iscsi1 {}", hosts.path(2, "new")));
        assert_eq!(hosts.contents("new/file"), ["2\n"; 3]);
    }

    #[test]
    #[ignore = "root"]
    fn failures_of_a_node_of_an_action_and_of_a_second_group_are_reported() {
        let mut hosts = Hosts::start_with(|conf| {
            let second = "<run command=\"false --password secret\" path=\"%root%/etc/fail\"/>\
                          </group><group name=\"second\"><include path=\"%root%/second\"/></group>";
            conf.replace("</group>", second)
        });
        hosts.check_all(&[
            |hosts| {
                hosts.write(0, "fail", "1\n");
                let text = "iscsi2 failed to run command 2 of the group (false)";
                hosts.expect(0, "cluster-files push", 1, text);
                assert!(!hosts.logs().contains("secret"));
                hosts.expect(0, "cluster status --full", 1, "iscsi2 failed to run command 2");
            },
            |hosts| {
                hosts.write(0, "a", "1\n");
                (0..2).for_each(|host| hosts.write(host, "../second", &host.to_string()));
                let text = "The group second and later ones were not";
                let ran = hosts.expect(0, "cluster-files push", 1, text);
                assert!(!ran.stdout.contains("Nothing was changed"));
                assert_eq!(hosts.contents("a"), ["1\n"; 3]);
            },
        ]);
        let installed = hosts.lab.home(2).dir().join("lib/files/groups/web/installed");
        fs::write(installed, b"\xff\xff\xff").expect("the directory is ours");
        hosts.restart(2);
        hosts.write(0, "a", "2\n");
        let line = format!("cluster-files push {}", hosts.path(0, "a"));
        hosts.expect(0, &line, 1, "iscsi3 cannot read its state");
    }

    #[test]
    #[ignore = "root"]
    fn printed_commands_can_be_pasted_and_diffs_have_no_control_characters() {
        let hosts = Hosts::start();
        let name = "my 'file' $(touch pasted)";
        hosts.write(0, name, "mine\x1b[2J\n");
        hosts.write(1, name, "yours\n");
        let refused = hosts.expect(0, "cluster-files push", 3, "+mine\\x1b[2J").stdout;
        let directory = hosts.files.path().display();
        for (begin, status) in [("Compare:", 1), ("Use this version:", 0)] {
            let line =
                refused.lines().find_map(|line| line.strip_prefix(begin)).expect("it is there");
            hosts.expect(0, &format!("cd {directory} && {line}"), status, "");
        }
        assert_eq!(hosts.contents(name), ["mine\x1b[2J\n"; 3]);
        assert!(!hosts.files.path().join("pasted").exists());
    }

    #[test]
    #[ignore = "root"]
    fn the_history_shows_compares_and_reverts_versions() {
        let mut hosts = Hosts::start();
        ["a", "b"].iter().for_each(|name| hosts.write(0, name, "1\n"));
        hosts.ok(0, "cluster-files push -m first");
        drop(hosts.daemons[2].take());
        for content in ["2\n", "3\n"] {
            ["a", "b", "c"].iter().for_each(|name| hosts.write(1, name, content));
            hosts.ok(1, &format!("SUDO_USER=admin cluster-files push -m 'now {content}'"));
        }
        hosts.restart(2);
        hosts
            .until(2, "cluster-files log", |ran| ran.stdout.contains("iscsi2  admin\n    now 2\n"));
        hosts.expect(2, "cluster-files diff --from 1 --to 2", 1, "-1\n+2\n");
        hosts.ok(2, &format!("cluster-files revert 2 {}", hosts.path(2, "a")));
        assert_eq!([hosts.contents("a"), hosts.contents("b")], [["2\n"; 3], ["3\n"; 3]]);
        hosts.write(1, "b", "edit\n");
        hosts.expect(0, "cluster-files revert 1", 3, "iscsi2 has refused");
        hosts.ok(0, "cluster-files revert 1 --force");
        assert_eq!([hosts.contents("b"), hosts.contents("c")], [["1\n"; 3], [""; 3]]);
    }

    #[test]
    #[ignore = "root"]
    fn an_automatic_push_leaves_conflicts_trees_and_receivers_alone() {
        let policy = "name=\"web\" auto_push=\"yes\" receive_only=\"iscsi3\" conflicts=\"bigger\"";
        let hosts = Hosts::start_with(|conf| conf.replace("name=\"web\"", policy));
        fs::create_dir(hosts.file(0, "tree")).expect("the directory is ours");
        ["a", "tree/file"].iter().for_each(|name| hosts.write(0, name, "1\n"));
        hosts.until(0, "true", |_| hosts.contents("tree/file") == ["1\n"; 3]);
        hosts.write(2, "a", "3\n");
        hosts.expect(2, "cluster-files push", 3, "only receives");
        fs::remove_dir_all(hosts.file(0, "tree")).expect("the directory is ours");
        ["a", "b"].iter().for_each(|name| hosts.write(0, name, "bigger\n"));
        let began = Instant::now();
        hosts.until(0, "true", |_| hosts.contents("b") == ["bigger\n"; 3]);
        crate::live::figure("automatic push", &[began.elapsed()]);
        assert_eq!(hosts.contents("a"), ["bigger\n", "1\n", "3\n"]);
        assert_eq!(hosts.contents("tree/file"), ["", "1\n", "1\n"]);
        hosts.ok(0, "cluster-files push");
        assert_eq!(hosts.contents("a"), ["bigger\n"; 3]);
    }

    #[test]
    #[ignore = "root"]
    fn each_rule_for_conflicts_lets_only_the_winner_push() {
        // The first host has the older and bigger file. The losing hosts push first.
        let rules = [
            ("first", None, 1),
            ("younger", Some(0), 1),
            ("older", Some(1), 0),
            ("bigger", Some(1), 0),
            ("smaller", Some(0), 1),
            ("left", Some(0), 1),
            ("right", Some(1), 0),
        ];
        let group = |(rule, ..): &(&str, _, _)| {
            format!(
                "<group name=\"{rule}\" conflicts=\"{rule}\" nodes=\"iscsi2 iscsi1 iscsi3\">\
                 <include path=\"%root%/{rule}\"/></group>"
            )
        };
        let groups = rules.iter().map(group).collect::<String>() + "</files>";
        let hosts = Hosts::start_with(|conf| conf.replace("</files>", &groups));
        let contents = ["old and big", "new"];
        for (rule, loser, winner) in rules {
            let (name, push) = (format!("../{rule}"), format!("cluster-files push --group {rule}"));
            (0..2).for_each(|host| hosts.write(host, &name, contents[host]));
            let old = fs::File::open(hosts.file(0, &name));
            old.and_then(|it| it.set_modified(std::time::UNIX_EPOCH)).expect("the file is ours");
            if let Some(loser) = loser {
                hosts.expect(loser, &push, 3, "has refused");
                assert_eq!(hosts.contents(&name)[..2], contents, "{rule}");
            }
            hosts.ok(winner, &push);
            assert_eq!(hosts.contents(&name), [contents[winner]; 3], "{rule}");
            let replaced = hosts.path(1 - winner, &name);
            hosts.ok(1 - winner, &format!("cluster-files restore {replaced} 1"));
            assert_eq!(hosts.contents(&name)[1 - winner], contents[1 - winner], "{rule}");
        }
    }

    #[test]
    #[ignore = "root"]
    fn the_remedy_for_a_new_file_in_a_removed_directory_works_and_typos_fail() {
        let hosts = Hosts::start();
        let etc = hosts.path(0, "");
        hosts.ok(0, &format!("cd {etc} && mkdir tree && touch other tree/a && cluster-files push"));
        hosts.write(1, "tree/new", "1\n");
        hosts.ok(1, "! cluster-files status");
        hosts.expect(0, "cluster status --full", 0, "undistributed");
        let refused = hosts.expect(0, &format!("rm -r {etc}/tree && cluster-files push"), 3, "new");
        let remedy = refused.stdout.lines().find(|line| line.starts_with("Use this version:"));
        let (_, remedy) = remedy.and_then(|it| it.split_once("cluster files")).expect("it has one");
        let named = format!("replaced or removed:\n  iscsi2: {etc}/tree/new\n");
        hosts.expect(0, &format!("cluster-files{remedy} -n"), 0, &format!("would be {named}"));
        hosts.expect(0, &format!("cluster-files{remedy}"), 0, &format!("edit {named}"));
        hosts.ok(0, "cluster-files status");
        assert!(!hosts.file(1, "tree").exists());
        for command in ["push", "diff"] {
            hosts.expect(0, &format!("cluster-files {command} {etc}/typo"), 3, "does not exist");
        }
    }
}

#[test]
#[ignore = "root"]
fn a_long_message_and_large_extended_attributes_are_refused() {
    let hosts = Hosts::start();
    hosts.write(0, "file", "1\n");
    let push =
        format!("cluster-files push -m {} 2>&1; test $? != 0", "a".repeat(4097 - "root".len()));
    hosts.expect(0, &push, 0, "more than 4096 bytes");
    // Most file systems on disks store less. This one needs Linux 6.6.
    let disk = hosts.path(0, "disk");
    let set = format!(r#"import os; os.setxattr(\"{disk}/big\", \"user.a\", bytes(48 << 10))"#);
    let create = format!("mount -t tmpfs test {disk} && : >{disk}/big && python3 -c \"{set}\"");
    hosts.beside(0, &format!("mkdir {disk} && {create}"));
    hosts.expect(0, "cluster-files push", 1, "big, which cannot be read: its extended attributes");
}
