//! The output and the exit status of a push describe what has happened to the files.

use std::time::Instant;
use std::{fs, thread};

use lab::TIMEOUT;
use rustix::process::Signal;

use super::Hosts;

impl Hosts {
    /// Replaces a text in the configuration, which gets the number `version`.
    pub(super) fn reconfigure(&self, version: u32, old: &str, new: &str) {
        let conf = self.lab.home(0).dir().join("cluster.conf");
        let [before, after] = [version - 1, version].map(|it| format!("_version=\"{it}\""));
        let text = fs::read_to_string(&conf).expect("the file is ours");
        fs::write(conf, text.replace(old, new).replace(&before, &after)).expect("it is ours");
        self.ok(0, "cman_tool version -r");
    }
}

fn with_policy(policy: &str) -> Hosts {
    Hosts::start_with(|conf| conf.replace("name=\"web\"", &format!("name=\"web\" {policy}")))
}

#[test]
#[ignore = "root"]
fn a_revert_covers_the_edits_of_all_nodes_and_finds_contents_in_backups() {
    let small = |conf: String| conf.replace("<files ", "<files history_size=\"1\" ");
    let hosts = Hosts::start_with(small);
    hosts.expect(0, "cluster-files log", 0, "has no version yet");
    hosts.change(0, "echo 1 >a && seq 200000 >large");
    hosts.check_all(&[
        |hosts| {
            hosts.write(1, "a", "broken\n");
            hosts.write(0, "new", "1\n");
            hosts.expect(0, "cluster-files revert 1", 3, "iscsi2 has refused");
            let printed = hosts.expect(0, "cluster-files revert 1 --force", 0, "iscsi2: ").stdout;
            assert!(printed.contains("new, which is a new file on iscsi1"), "{printed}");
            assert_eq!(hosts.contents("a"), ["1\n"; 3]);
        },
        |hosts| {
            hosts.change(0, "echo 2 >large");
            hosts.ok(0, &format!("cluster-files revert 1 {}", hosts.path(0, "large")));
            assert!(hosts.contents("large").iter().all(|it| it.ends_with("\n200000\n")));
        },
    ]);
}

#[test]
#[ignore = "root"]
fn a_second_push_reports_the_failure_of_the_first() {
    let failing = "<run command=\"false\"/></group>";
    let hosts = Hosts::start_with(|it| it.replace("</group>", failing));
    hosts.write(0, "a", "1\n");
    (0..2).for_each(|_| drop(hosts.expect(0, "cluster-files push", 1, "iscsi2 failed to run")));
}

#[test]
#[ignore = "root"]
fn a_new_xfs_on_the_same_device_removes_nothing() {
    let hosts = Hosts::start();
    let (image, disk) = (hosts.path(0, "../image"), hosts.path(0, "disk"));
    let new = format!("truncate -s 300M {image} && mkfs.xfs -q {image} && mkdir {disk}");
    hosts.beside(0, &format!("{new} && mount -o loop {image} {disk} && echo 1 >{disk}/data"));
    hosts.change(0, "touch other");
    // The open descriptor keeps the loop device.
    let device = format!("device=$(findmnt -no SOURCE {disk}) && exec 3<$device && umount {disk}");
    hosts.beside(0, &format!("{device} && mkfs.xfs -qf $device && mount $device {disk}"));
    hosts.expect(0, "cluster-files push", 1, "cluster files refill");
    for line in ["push --json", "revert 1", &format!("revert 1 {disk}/data")] {
        hosts.expect(0, &format!("cluster-files {line}"), 1, "cluster files refill");
    }
    hosts.expect(1, "cluster-files revert 1", 1, "which cannot be read: on iscsi1");
    assert_eq!(hosts.contents("disk/data")[1], "1\n");
}

mod long {
    use super::*;

    #[test]
    #[ignore = "root"]
    fn a_push_names_excluded_files_replaced_edits_and_the_end_of_its_daemon() {
        let mut hosts = with_policy("conflicts=\"first\"");
        hosts.change(0, "echo 1 | tee a cache");
        hosts.check_all(&[
            |hosts| {
                (0..2).for_each(|host| hosts.write(host, "a", &host.to_string()));
                let named = format!("replaced or removed:\n  iscsi2: {}\n", hosts.path(0, "a"));
                hosts.expect(0, "cluster-files push -n", 0, &named);
                hosts.expect(0, "cluster-files push", 0, &named);
                assert!(hosts.logs().contains("replaced the edit of"));
            },
            |hosts| {
                hosts.reconfigure(2, "*~\"/>", "*~\"/><exclude path=\"cache\"/>");
                hosts.until(0, "cluster-files push -n", |it| it.stdout.contains("1 "));
                let pushed =
                    hosts.expect(0, "cluster-files push", 0, "1 excluded file left in place");
                assert!(!pushed.stdout.contains("removed"), "{pushed:?}");
            },
        ]);
        hosts.write(0, "b", "2\n");
        hosts.signal(2, Signal::STOP);
        let (mut push, errors) = hosts.begin(0, "push");
        hosts.until(1, "true", |_| hosts.has_prepared(1));
        drop(hosts.daemons[0].take());
        hosts.signal(2, Signal::CONT);
        push.wait(Some(Instant::now() + TIMEOUT)).expect("the test owns it");
        let errors = fs::read_to_string(errors).unwrap_or_default();
        assert!(errors.contains("the result is unknown"), "{errors}");
        hosts.restart(0);
        hosts.ok(0, "cluster-files push");
        assert_eq!(hosts.contents("b"), ["2\n"; 3]);
    }

    #[test]
    #[ignore = "root"]
    fn a_failed_action_is_reported_until_its_own_settings_change() {
        let failing = "<run command=\"false\"/>";
        let add = |conf: String| conf.replace("</group>", &format!("{failing}</group>"));
        let hosts = Hosts::start_with(add);
        hosts.write(0, "a", "1\n");
        hosts.expect(0, "cluster-files push", 1, "iscsi2 failed to run");
        hosts.write(1, "cache", "1\n");
        hosts.until(1, "cluster-files push -n", |it| it.stdout.contains("cache"));
        let others = format!("<exclude path=\"cache\"/><run command=\"true\"/>{failing}");
        hosts.reconfigure(2, failing, &others);
        hosts.until(1, "cluster-files push -n", |it| !it.stdout.contains("cache"));
        hosts.expect(0, "cluster-files push", 1, "iscsi2 failed to run");
        hosts.reconfigure(3, failing, "");
        hosts.until(0, "cluster-files push", |it| it.code == Some(0));
    }

    #[test]
    #[ignore = "root"]
    fn a_push_whose_edit_another_node_has_just_pushed_reports_its_failed_action() {
        let second = "<run command=\"until rm $1~; do sleep 0.1; done\" \
                      path=\"%root%/etc/a\"/>\
                      </group><group name=\"second\"><include path=\"%root%/second\"/>\
                      <run command=\"false\"/></group>";
        let hosts = Hosts::start_with(|it| it.replace("</group>", second));
        let named =
            format!("{} {}", hosts.path(0, "a"), hosts.path(0, "").replace("/etc", "/second"));
        for (content, files) in [("1\n", ""), ("2\n", &named)] {
            hosts.write(0, "a", content);
            (0..2).for_each(|host| hosts.write(host, "../second", content));
            let (line, failure) = (format!("cluster-files push {files}"), "iscsi3 failed to run");
            thread::scope(|scope| {
                scope.spawn(|| hosts.expect(0, &line, 1, failure));
                hosts.until(1, "true", |_| hosts.contents("a") == [content; 3]);
                hosts.expect(1, "cluster-files push --group second", 1, failure);
                (1..3).for_each(|host| hosts.write(host, "a~", ""));
            });
        }
    }

    #[test]
    #[ignore = "root"]
    fn accept_reports_a_node_that_cannot_read_the_file_or_is_busy() {
        let hosts = Hosts::start();
        hosts.change(0, "mkdir disk && echo 1 | tee a disk/b");
        let accept = |name| format!("cluster-files accept iscsi2 {}", hosts.path(0, name));
        hosts.beside(1, &format!("mount -t tmpfs test {}", hosts.path(1, "disk")));
        hosts.expect(0, &accept("disk/b"), 3, "iscsi2 cannot read");
        hosts.expect(0, &accept(""), 1, "disk, which cannot be read: on iscsi2");
        hosts.write(1, "a", "2\n");
        hosts.ok(1, &format!("truncate -s 1T {}", hosts.path(1, "large")));
        hosts.expect(0, &accept(""), 3, "the edits of iscsi2 are unknown");
    }

    #[test]
    #[ignore = "root"]
    fn accept_names_the_node_that_loses_a_disk_during_an_earlier_group() {
        let second = "<run command=\"until rm $1~; do sleep 0.1; done\" \
                      path=\"%root%/etc/a\"/>\
                      </group><group name=\"second\"><include path=\"%root%/second\"/></group>";
        let hosts = Hosts::start_with(|it| it.replace("</group>", second));
        let disk = hosts.path(1, "").replace("/etc", "/second/disk");
        hosts.change(0, "mkdir -p ../second/disk && echo 1 >../second/disk/b");
        for name in ["a", "../second/c", "../second/disk/b"] {
            hosts.write(1, name, "2\n");
        }
        let second = hosts.path(0, "").replace("/etc", "/second");
        let line = format!("cluster-files accept iscsi2 {} {second}", hosts.path(0, "a"));
        thread::scope(|scope| {
            scope.spawn(|| hosts.expect(0, &line, 1, "disk, which cannot be read: on iscsi2"));
            hosts.until(1, "true", |_| hosts.contents("a") == ["2\n"; 3]);
            hosts.beside(1, &format!("mount -t tmpfs test {disk}"));
            hosts.until(1, "cluster-files status", |it| it.stdout.contains("cannot read"));
            (0..3).for_each(|host| hosts.write(host, "a~", ""));
        });
        assert_eq!(hosts.contents("../second/c"), ["2\n"; 3]);
    }

    #[test]
    #[ignore = "root"]
    fn a_file_that_was_excluded_for_a_while_does_not_count_as_removed() {
        let mut hosts = Hosts::start();
        hosts.change(0, "echo 1 | tee a cache");
        let (without, with) = ("*~\"/>", "*~\"/><exclude path=\"cache\"/>");
        hosts.reconfigure(2, without, with);
        (0..3)
            .for_each(|it| hosts.until(it, "cluster-files push -n", |it| it.stdout.contains("1 ")));
        hosts.expect(0, "cluster-files push", 0, "1 excluded file left in place");
        hosts.reconfigure(3, with, without);
        hosts.until(1, "cluster-files push -n", |it| it.stdout.contains("cache"));
        hosts.restart(1);
        hosts.wipe(2);
        hosts.restart(2);
        hosts.converge();
        hosts.expect(2, "cluster-files push", 0, "cache, which is a leftover");
        for host in [1, 2] {
            hosts.until(host, "cluster-files adopt -n", |ran| ran.code == Some(0));
            hosts.ok(host, "cluster-files adopt");
        }
        assert_eq!(hosts.contents("cache"), ["1\n"; 3]);
    }

    #[test]
    #[ignore = "root"]
    fn a_second_write_to_a_mapped_page_is_an_edit() {
        let hosts = Hosts::start();
        hosts.change(0, "echo 1 >a");
        // A scan trusts the times of a file only after a second.
        let program = "import mmap, os, sys, time; file = open(sys.argv[1], 'r+b'); \
                       page = mmap.mmap(file.fileno(), 0); page[:1] = b'2'; time.sleep(1.5); \
                       assert os.system('cluster-files push') == 0; page[:1] = b'3'";
        hosts.ok(0, &format!("python3 -c \"{program}\" {}", hosts.path(0, "a")));
        hosts.ok(0, "cluster-files push");
        assert_eq!(hosts.contents("a"), ["3\n"; 3]);
    }

    #[test]
    #[ignore = "root"]
    fn a_removed_directory_with_an_excluded_file_does_not_come_back() {
        let hosts = with_policy("auto_push=\"yes\"");
        hosts.change(0, "mkdir -p tree/sub && touch a tree/sub/file");
        hosts.write(1, "tree/sub/file~", "excluded\n");
        hosts.change(0, "rm -r tree");
        hosts.write(1, "a", "2\n");
        hosts.until(0, "true", |_| hosts.contents("a") == ["2\n"; 3]);
        assert!(!hosts.file(0, "tree").exists());
    }

    #[test]
    #[ignore = "root"]
    fn removals_that_need_consent_are_a_warning_and_hold_up_no_others() {
        let hosts = with_policy("auto_push=\"yes\"");
        hosts.change(0, "mkdir many && echo 1 | tee a site many/kept $(seq -f many/%g 60)");
        // The daemon must not see a part of the removals.
        hosts.signal(0, Signal::STOP);
        hosts.ok(0, &format!("cd {} && rm $(seq -f many/%g 60)", hosts.path(0, "")));
        hosts.signal(0, Signal::CONT);
        hosts.until(1, "cluster status --full", |it| it.stdout.contains("need consent"));
        fs::remove_file(hosts.file(0, "site")).expect("the file is ours");
        hosts.until(0, "true", |_| hosts.contents("site") == [""; 3]);
        assert_eq!(hosts.contents("many/1"), ["", "1\n", "1\n"]);
        let status = hosts.expect(1, "cluster status --full", 1, "need consent: ").stdout;
        let remedy = status.split_once("need consent: ").and_then(|it| it.1.lines().next());
        hosts.ok(0, remedy.expect("it has a command"));
        assert_eq!(hosts.contents("many/1"), [""; 3]);
    }

    #[test]
    #[ignore = "root"]
    fn an_unmounted_directory_holds_up_no_automatic_push_of_other_files() {
        let hosts = with_policy("auto_push=\"yes\"");
        hosts.change(0, "mkdir disk && echo 1 >disk/data");
        hosts.beside(1, &format!("mount -t tmpfs test {}", hosts.path(1, "disk")));
        ["disk/data", "other"].iter().for_each(|name| hosts.write(0, name, "2\n"));
        hosts.until(0, "true", |_| hosts.contents("other") == ["2\n"; 3]);
        assert_eq!(hosts.contents("disk/data"), ["2\n", "1\n", "1\n"]);
    }

    #[test]
    #[ignore = "root"]
    fn a_push_that_is_cut_off_before_the_agreement_is_refused_and_never_installed() {
        let hosts = Hosts::start();
        hosts.push_first();
        hosts.write(0, "a", "2\n");
        hosts.signal(2, Signal::STOP);
        let (mut push, _) = hosts.begin(0, "push");
        hosts.until(0, "true", |_| hosts.has_prepared(0));
        hosts.lab.cut(0);
        hosts.signal(2, Signal::CONT);
        let status = push.wait(Some(Instant::now() + TIMEOUT)).expect("the test owns it");
        assert_eq!(status.and_then(|it| it.code()), Some(3), "{}", hosts.logs());
        hosts.lab.heal(0);
        hosts.until(0, "true", |_| !(0..3).any(|host| hosts.has_prepared(host)));
        assert_eq!(hosts.contents("a"), ["2\n", "1\n", "1\n"]);
    }
}
