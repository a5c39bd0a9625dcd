//! The commands in everyday use: in pipes, without root, interrupted, and beside a node that hangs.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;
use std::time::Instant;

use lab::{TIMEOUT, programs};
use rustix::fs::{XattrFlags, lgetxattr, lsetxattr};
use rustix::process::{Pid, Signal, kill_process};

use super::Hosts;

fn fresh_edit(hosts: &Hosts) {
    for content in ["1\n", "2\n"] {
        hosts.write(0, "fresh", content);
        hosts.expect(0, "cluster-files status", 1, "/fresh");
        hosts.ok(0, "cluster-files push");
    }
}

/// As in `push | head`.
fn closed_pipe(hosts: &Hosts) {
    hosts.write(0, "piped", "1\n");
    let mut push = Command::new(programs().join("cluster-files"));
    hosts.lab.home(0).settle(&mut push);
    let (_, closed) = std::io::pipe().expect("the process has descriptors");
    let output = push.arg("push").stdout(closed).output().expect("the program exists");
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    assert_eq!(hosts.contents("piped"), ["1\n"; 3]);
}

fn without_root(hosts: &Hosts) {
    // The capability opens the private directories of the lab.
    let user = "setpriv --reuid=65534 --inh-caps=+dac_override --ambient-caps=+dac_override";
    let file = hosts.path(0, "piped");
    for command in [&format!("diff {file}")[..], "status", "push", "log", "diff --from 1"] {
        let line = format!("{user} cluster-files {command} 2>&1");
        hosts.expect(0, &line, 3, "only root may do this");
    }
}

/// A file and a link keep the SELinux label of their host when they are replaced or restored.
fn labels(hosts: &Hosts) {
    let (attribute, label) = ("security.selinux", b"system_u:object_r:shadow_t:s0\0");
    let push = |content: &str| {
        hosts.write(0, "shadow", content);
        let link = hosts.path(0, "label");
        hosts.ok(0, &format!("ln -sf {content} {link} && cluster-files push"));
    };
    let has_label = |name: &str| {
        let mut found = [0; 100];
        let len = lgetxattr(hosts.file(1, name), attribute, &mut found[..]);
        len.is_ok_and(|len| found[..len] == label[..])
    };
    push("one");
    for name in ["shadow", "label"] {
        let set = lsetxattr(hosts.file(1, name), attribute, label, XattrFlags::empty());
        set.expect("the test is root");
    }
    push("two");
    assert!(has_label("shadow") && has_label("label"));
    hosts.ok(1, &format!("cluster-files restore {} 1", hosts.path(1, "shadow")));
    assert!(has_label("shadow") && hosts.contents("shadow") == ["two", "one", "two"]);
    hosts.ok(1, "cluster-files push");
}

/// The action has run once on each receiver when the push ends, also among many files.
fn one_action(hosts: &Hosts) {
    (0..300).for_each(|number| hosts.write(0, &number.to_string(), "1\n"));
    hosts.write(0, "site", "1\n");
    hosts.ok(0, "cluster-files push");
    let runs = || fs::read_to_string(hosts.files.path().join("actions")).unwrap_or_default();
    assert_eq!(runs(), "ran\nran\n");
    hosts.write(0, "0", "2\n");
    hosts.ok(0, "cluster-files push");
    assert_eq!(runs(), "ran\nran\n");
}

fn other_permissions(hosts: &Hosts) {
    hosts.write(0, "mode", "1\n");
    hosts.ok(0, "cluster-files push");
    hosts.ok(1, &format!("chmod 751 {}", hosts.path(1, "mode")));
    let diff = format!("cluster-files diff {}", hosts.path(0, "mode"));
    hosts.expect(0, &diff, 1, "iscsi2: another type, owner or permissions");
    hosts.ok(1, "cluster-files push");
    hosts.expect(0, &diff, 0, "is identical");
}

fn link_to_directory(hosts: &Hosts) {
    fs::create_dir(hosts.file(0, "v1")).expect("the directory is ours");
    symlink("v1", hosts.file(0, "www")).expect("the directory is ours");
    hosts.ok(0, "cluster-files push");
    let etc = hosts.path(0, "");
    hosts.ok(0, &format!("cd {etc} && rm www && mkdir www && echo hello >www/index"));
    hosts.ok(0, "cluster-files push");
    assert_eq!(hosts.contents("www/index"), ["hello\n"; 3]);
}

/// Named files make a version only if some node has changed one of them.
fn unchanged_files(hosts: &Hosts) {
    let (directory, edited) = (hosts.path(0, "same"), hosts.path(0, "same/a"));
    hosts.ok(0, &format!("mkdir {directory} && touch {edited} {directory}/b"));
    hosts.ok(0, "cluster-files push");
    let log = hosts.ok(0, "cluster-files log");
    for command in ["push", "push --force", "accept iscsi2"] {
        hosts.expect(0, &format!("cluster-files {command} {directory}"), 0, "has not changed");
    }
    assert_eq!(hosts.ok(0, "cluster-files log"), log);
    hosts.write(1, "same/a", "edit\n");
    hosts.expect(0, &format!("cluster-files push {directory}"), 3, "iscsi2 has refused");
    let printed = format!(
        "1 file distributed:\n  {edited}\n\
         1 undistributed edit replaced or removed:\n  iscsi2: {edited}\n"
    );
    assert_eq!(hosts.ok(0, &format!("cluster-files push --force {directory}")), printed);
    assert_eq!(hosts.contents("same/a"), [""; 3]);
    hosts.write(0, "same/a", "edit\n");
    hosts.expect(0, &format!("cluster-files accept iscsi2 {edited}"), 0, "  iscsi1: ");
    assert_eq!(hosts.contents("same/a"), [""; 3]);
}

/// Each of these files is either refused, or gives an element with this text.
fn import(hosts: &Hosts) {
    let cases: [(&[u8], Option<&str>); 8] = [
        (b"group g { host a b; include /b\xfccher; }", None),
        (b"group g { host a b; include /a\n exclude /a/secret; }", None),
        (b"", None),
        (b"group g { host a b; include /a; action { do-local; } }", Some("has no exec")),
        (
            b"group g { host a b; include /a; action { pattern \"/a/b c\"; exec true; } }",
            Some("<include path=\"/a/b c\"/>"),
        ),
        (b"# old\rgroup g {\rhost a b;\rinclude /srv;\r}\r", Some("\"/srv\"")),
        (b"group g { host a (b); include /srv; }", Some("receive_only=\"b\"")),
        (b"group g { host a b; include /srv; exclude /srv/a**.log; }", Some("%csync2%/srv/a**")),
    ];
    let path = hosts.files.path().join("csync2.cfg");
    let wrong = cases.iter().filter_map(|(text, expected)| {
        fs::write(&path, text).expect("the directory is ours");
        let ran = hosts.lab.run(0, &format!("cluster-files import {}", path.display()));
        let is_right = expected.map_or(ran.code == Some(1), |it| ran.stdout.contains(it));
        (!is_right).then(|| (String::from_utf8_lossy(text), ran))
    });
    let wrong: Vec<_> = wrong.collect();
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
#[ignore = "root"]
fn an_interrupt_cancels_a_push() {
    let hosts = Hosts::start();
    hosts.write(0, "a", "1\n");
    hosts.ok(0, "cluster-files push");
    hosts.write(0, "a", "2\n");
    hosts.signal(2, Signal::STOP);
    let (push, _) = hosts.begin(0, "push");
    hosts.until(1, "true", |_| hosts.has_prepared(1));
    let pid = Pid::from_raw(push.pid().cast_signed()).expect("it is not 0");
    kill_process(pid, Signal::INT).expect("it is ours");
    hosts.until(1, "sleep 0.05", |_| !hosts.has_prepared(1));
    hosts.signal(2, Signal::CONT);
    hosts.lab.until_logged(0, "cluster-files.log", "the user has cancelled the push");
    // A later push finds all nodes idle.
    hosts.write(1, "b", "1\n");
    hosts.ok(1, "cluster-files push");
    assert_eq!(hosts.contents("a"), ["2\n", "1\n", "1\n"]);
}

mod long {
    use super::*;

    #[test]
    #[ignore = "root"]
    fn commands_report_what_is_on_the_disks() {
        let hosts = Hosts::start();
        hosts.check_all(&[
            fresh_edit,
            closed_pipe,
            without_root,
            labels,
            one_action,
            other_permissions,
            link_to_directory,
            unchanged_files,
            import,
        ]);
    }

    #[test]
    #[ignore = "root"]
    fn commands_name_a_hanging_node() {
        let mut hosts = Hosts::start();
        hosts.write(0, "a", "1\n");
        hosts.ok(0, "cluster-files push");
        hosts.write(0, "a", "2\n");
        hosts.signal(2, Signal::STOP);
        let [(push, pushing), (mut status, comparing), (_local, asking)] =
            [(0, "push"), (1, "status"), (2, "status")].map(|(host, it)| hosts.begin(host, it));
        let waits = [
            (pushing, "Waiting for iscsi3 to copy the files"),
            (comparing, "Waiting for iscsi3 to search for changed files"),
            (asking, "Waiting for cluster-files on this node"),
        ];
        for (path, text) in waits {
            hosts.until(0, &format!("sleep 0.1; cat {}", path.display()), |it| {
                it.stdout.contains(text)
            });
        }
        drop(push);
        hosts.signal(2, Signal::CONT);
        let status = status.wait(Some(Instant::now() + TIMEOUT)).expect("the test owns it");
        assert!(status.is_some());

        // Nothing is known about the file of a node that is away.
        hosts.ok(0, "cluster-files push");
        drop(hosts.daemons[2].take());
        let diff = format!("cluster-files diff {}", hosts.path(0, "a"));
        hosts.expect(0, &diff, 1, "iscsi3: ");
    }
}
