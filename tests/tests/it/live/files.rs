//! `cluster-files` on three hosts: a push reaches all nodes or none, no edit is lost, and a node
//! that was away gets what it has missed.

mod accounts;
mod commands;
mod etc;
mod faults;
mod inventory;
mod machines;
mod register;
mod releases;
mod results;
mod returning;
mod ring;
mod speed;

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Instant;

use lab::{Lab, Ran, Setup, TIMEOUT, programs};
use testbed::process::Process;
use testbed::scratch::Scratch;

/// Directory with programs that list one package and one unit, which comes first in the `PATH`.
const LISTERS: &str = "listers";

/// Three hosts, each with a directory for its files. The network namespaces of the lab share `/`.
struct Hosts {
    /// End before the lab.
    daemons: Vec<Option<Process>>,
    lab: Lab,
    files: Scratch,
}

fn conf(files: &Scratch) -> String {
    let nodes: String =
        (1..=3).map(|id| format!("<clusternode name=\"iscsi{id}\" nodeid=\"{id}\"/>\n",)).collect();
    let path = files.path().display();
    format!(
        "<cluster name=\"files\" config_version=\"1\">\n<clusternodes>\n{nodes}</clusternodes>\n\
         <files backup-directory=\"{path}/backups\">\n\
         <prefix name=\"root\" path=\"{path}/%host%\"/>\n\
         <host><include path=\"{path}/%host%/own\"/></host>\n\
         <group name=\"web\"><include path=\"%root%/etc\"/><exclude path=\"*~\"/>\n\
         <run command=\"echo ran &gt;&gt;{path}/actions\" path=\"{path}/*/etc/site\"/></group>\n\
         </files>\n</cluster>\n"
    )
}

/// Replaces a program in [`LISTERS`] by a line of the shell.
fn set_lister(files: &Scratch, name: &str, line: &str) {
    // A file that this process has open for writing cannot be run while another test forks.
    let script =
        r#"printf '#!/bin/sh\n%s\n' "$1" >"$0.new" && chmod +x "$0.new" && mv "$0.new" "$0""#;
    let path = files.path().join(LISTERS).join(name);
    let status = Command::new("sh").args(["-c", script]).arg(path).arg(line).status();
    assert!(status.expect("there is a shell").success());
}

impl Hosts {
    fn start() -> Self {
        Self::start_with(|conf| conf)
    }

    fn start_with(change: impl FnOnce(String) -> String) -> Self {
        Self::start_release(change, &programs())
    }

    /// `programs` has the `cluster-files` to start.
    fn start_release(change: impl FnOnce(String) -> String, programs: &std::path::Path) -> Self {
        let files = Scratch::new("files").expect("the temporary directory is writable");
        // The packages and units of this machine take seconds to list.
        fs::create_dir(files.path().join(LISTERS)).expect("the directory is ours");
        set_lister(&files, "apt-mark", "echo base-files");
        set_lister(&files, "systemctl", "echo basic.target static -");
        // A repeated adoption installs packages, which must not happen on this machine.
        ["apt-get", "apt-cache", "dpkg"].iter().for_each(|name| set_lister(&files, name, "true"));
        let mut lab = Lab::new(&Setup::new(&change(conf(&files)), 3));
        lab.start_all();
        lab.agree(&[0, 1, 2]);
        let mut hosts = Self { daemons: vec![None, None, None], lab, files };
        for host in 0..3 {
            fs::create_dir_all(hosts.file(host, "")).expect("the directory is ours");
            fs::create_dir_all(hosts.file(host, "../own")).expect("the directory is ours");
            hosts.spawn_daemon(host, programs);
        }
        (0..3).for_each(|host| hosts.await_daemon(host));
        hosts
    }

    /// Each daemon has its own mounts.
    fn spawn_daemon(&mut self, host: usize, programs: &std::path::Path) {
        let mut command = Command::new("unshare");
        command.arg("--mount").arg(programs.join("cluster-files"));
        self.lab.home(host).settle(&mut command);
        let path = std::env::var("PATH").unwrap_or_default();
        command.env("PATH", format!("{}:{path}", self.files.path().join(LISTERS).display()));
        let command = command.arg("serve").stderr(Stdio::null());
        self.daemons[host] = Some(self.lab.spawn(host, command));
    }

    fn launch(&mut self, host: usize, programs: &std::path::Path) {
        self.spawn_daemon(host, programs);
        self.await_daemon(host);
    }

    fn await_daemon(&self, host: usize) {
        self.until(host, "cluster-files status", |ran| {
            let is_starting =
                |state| ran.stdout.contains(&format!("iscsi{}: is {state}", host + 1));
            // The name of a group.
            let has_group =
                !ran.stdout.contains("belongs to no group") && ran.stdout.contains(": ");
            has_group && !is_starting("away") && !is_starting("reading")
        });
    }

    fn file(&self, host: usize, name: &str) -> PathBuf {
        self.files.path().join(format!("iscsi{}/etc", host + 1)).join(name)
    }

    fn write(&self, host: usize, name: &str, content: &str) {
        fs::write(self.file(host, name), content).expect("the directory is ours");
    }

    fn contents(&self, name: &str) -> Vec<String> {
        (0..3).map(|host| fs::read_to_string(self.file(host, name)).unwrap_or_default()).collect()
    }

    /// Repeats a command until its result satisfies `wanted`.
    fn until(&self, host: usize, line: &str, wanted: impl Fn(&Ran) -> bool) {
        let end = Instant::now() + TIMEOUT;
        loop {
            let ran = self.run(host, line);
            if wanted(&ran) {
                return;
            }
            assert!(Instant::now() < end, "{line}: {ran:?}\n{}", self.logs());
        }
    }

    fn logs(&self) -> String {
        let log = |host| self.lab.home(host).dir().join("log/cluster-files.log");
        (0..3).map(|host| fs::read_to_string(log(host)).unwrap_or_default()).collect()
    }

    fn run(&self, host: usize, line: &str) -> Ran {
        let listers = self.files.path().join(LISTERS);
        self.lab.run(host, &format!("PATH={}:$PATH; {line}", listers.display()))
    }

    fn ok(&self, host: usize, line: &str) -> String {
        let ran = self.run(host, line);
        assert_eq!(ran.code, Some(0), "{line}: {ran:?}");
        ran.stdout
    }
}

#[test]
#[ignore = "root"]
fn a_push_reaches_all_nodes_and_no_edit_is_lost() {
    let mut hosts = Hosts::start();
    hosts.write(0, "site", "one\n");
    let printed = hosts.ok(0, "cluster files push");
    assert!(printed.contains("iscsi1/etc/site"), "{printed}");
    assert_eq!(hosts.contents("site"), ["one\n"; 3]);
    hosts.until(0, "cat ../actions", |_| {
        // Each of the other nodes runs the command once.
        let ran = fs::read_to_string(hosts.files.path().join("actions")).unwrap_or_default();
        assert!(ran.lines().count() <= 2, "{ran}");
        ran.lines().count() == 2
    });

    // Two administrators change the same file.
    hosts.write(0, "site", "mine\n");
    hosts.write(1, "site", "yours\n");
    let file = hosts.file(0, "site").display().to_string();
    let refused = hosts.lab.run(0, &format!("cluster-files push {file}"));
    assert_eq!(refused.code, Some(3), "{refused:?}");
    assert!(refused.stdout.contains("iscsi2 has refused"), "{refused:?}");
    let shown = format!("--- {file} on iscsi2\n+++ {file} on iscsi1\n@@ -1 +1 @@\n-yours\n+mine\n");
    assert!(refused.stdout.contains(&shown), "{refused:?}");
    assert_eq!(hosts.contents("site"), ["mine\n", "yours\n", "one\n"]);
    let diff = hosts.lab.run(0, &format!("cluster-files diff {file}")).stdout;
    assert!(["-yours", "-one", "+mine"].iter().all(|line| diff.contains(line)), "{diff}");
    // The kernel reports the changes, so nobody has to search for them.
    hosts.until(2, "cluster-files status --json", |ran| {
        ran.stdout.contains("\"edited\"") && ran.stdout.contains("iscsi2")
    });
    // The message has a command for each way out. The first two are tried on another file.
    hosts.write(0, "other", "mine\n");
    hosts.write(1, "other", "yours\n");
    let other = hosts.file(0, "other").display().to_string();
    let refused = hosts.lab.run(0, &format!("cluster-files push {other}")).stdout;
    let advice = |begin: &str| {
        let line = refused.lines().find_map(|line| line.strip_prefix(begin));
        line.expect("the message has the command").trim().to_owned()
    };
    let compared = hosts.lab.run(0, &advice("Compare:"));
    assert!(compared.stdout.contains("-yours"), "{compared:?}");
    hosts.ok(0, &advice("Use this version:"));
    assert_eq!(hosts.contents("other"), ["mine\n"; 3]);
    let accept = refused.lines().find(|line| line.starts_with("Use that of"));
    let accept = accept.and_then(|line| line.split_once(": ")).expect("it has a command").1;
    hosts.ok(0, &accept.replace(&other, &file));
    assert_eq!(hosts.contents("site"), ["yours\n"; 3]);
    // The node that had no edit keeps the replaced version too.
    for host in [0, 2] {
        let file = hosts.file(host, "site").display().to_string();
        let backups = hosts.ok(host, &format!("cluster-files restore {file}"));
        assert!(backups.starts_with("1 "), "{backups}");
    }
    hosts.ok(0, &format!("cluster-files restore {file} 1"));
    assert_eq!(hosts.contents("site"), ["mine\n", "yours\n", "yours\n"]);

    // A node is away, and has an edit of its own.
    drop(hosts.daemons[2].take());
    hosts.write(2, "own", "kept\n");
    hosts.write(0, "new", "new\n");
    let printed = hosts.ok(0, "cluster-files push");
    assert!(printed.contains("When they return: iscsi3"), "{printed}");
    hosts.launch(2, &programs());
    hosts.until(2, "cluster-files status", |_| hosts.contents("new") == ["new\n"; 3]);
    assert_eq!(hosts.contents("site"), ["mine\n"; 3]);
    assert_eq!(hosts.contents("own"), ["", "", "kept\n"]);
}

#[test]
#[ignore = "root"]
fn a_new_machine_gets_the_files_of_its_predecessor() {
    let mut hosts = Hosts::start();
    hosts.write(2, "../own/network", "address 3\n");
    hosts.write(0, "site", "one\n");
    hosts.ok(0, "cluster-files push");
    let copies = hosts.lab.home(0).dir().join("lib/files/hosts/iscsi3/files");
    let copy = copies.join(hosts.file(2, "").strip_prefix("/").expect("it is absolute"));
    let copy = copy.parent().expect("it is a directory").join("own/network");
    hosts.until(0, &format!("cat {}", copy.display()), |ran| ran.stdout == "address 3\n");

    // Another machine with the same name has only what its installer has written.
    drop(hosts.daemons[2].take());
    fs::remove_dir_all(hosts.lab.home(2).dir().join("lib/files")).expect("the directory is ours");
    hosts.write(2, "../own/network", "dhcp\n");
    hosts.write(2, "site", "default\n");
    hosts.launch(2, &programs());
    hosts.ok(2, "cluster-files adopt");
    assert_eq!(hosts.contents("site"), ["one\n"; 3]);
    assert_eq!(hosts.contents("../own/network")[2], "address 3\n");
    let file = hosts.file(2, "../own/network").display().to_string();
    let backups = hosts.ok(2, &format!("cluster-files restore {file}"));
    assert!(backups.starts_with("1 "), "{backups}");
}

mod long {
    use super::*;

    #[test]
    #[ignore = "root"]
    fn an_edit_appears_in_the_status_the_metrics_and_the_log() {
        let hosts = Hosts::start();
        hosts.write(0, "site", "one\n");
        hosts.ok(0, "cluster-files push");
        let programs = programs();
        let mut monitor = Command::new(programs.join("cluster-monitor"));
        hosts.lab.home(1).settle(&mut monitor);
        let _monitor = hosts.lab.spawn(1, monitor.stdin(Stdio::null()).stderr(Stdio::null()));
        let until_edited = |count: u32| {
            let line = format!("clusterd_files_edited{{group=\"web\"}} {count}\n");
            hosts.until(1, "curl -s -m 5 http://127.0.0.1:9664/metrics", |it| {
                it.stdout.contains(&line)
            });
        };
        until_edited(0);

        // Nothing requests a scan, and the next regular one is ten minutes away.
        hosts.write(1, "site", "edited\n");
        until_edited(1);
        let note = "iscsi2 has 1 undistributed changes in the group web";
        hosts.until(1, "curl -s -m 5 http://127.0.0.1:9664/", |it| it.stdout.contains(note));
        hosts.lab.until_logged(1, "cluster-files.log", "site differs from the agreed version");
        let status = hosts.lab.run(0, "cluster-files status");
        let row = status.stdout.lines().find(|line| line.contains("/etc/site")).unwrap_or_default();
        let words: Vec<&str> = row.split_whitespace().skip(1).collect();
        // The last two are the date and the time of the edit.
        assert!(matches!(words[..], ["iscsi2", "edited", _, _]), "{status:?}");
        assert_eq!(status.code, Some(1));
    }

    #[test]
    #[ignore = "root"]
    fn the_settings_can_have_a_file_of_their_own() {
        let mut hosts = Hosts::start();
        let path = |hosts: &Hosts, host, name| hosts.lab.home(host).dir().join(name);
        let read = |hosts: &Hosts, host, name| {
            fs::read_to_string(path(hosts, host, name)).unwrap_or_default()
        };
        let conf = read(&hosts, 0, "cluster.conf");
        let (start, end) = (conf.find("<files "), conf.find("</files>"));
        let (start, end) =
            (start.expect("it is there"), end.expect("it is there") + "</files>".len());
        let part = format!("<!-- for the web servers -->\n{}\n", &conf[start..end]);
        let change = |hosts: &Hosts, version: u32, part: &str| {
            let conf = format!("{}<files file=\"files.conf\"/>{}", &conf[..start], &conf[end..]);
            let conf =
                conf.replace("config_version=\"1\"", &format!("config_version=\"{version}\""));
            fs::write(path(hosts, 0, "cluster.conf"), conf).expect("the directory is ours");
            fs::write(path(hosts, 0, "files.conf"), part).expect("the directory is ours");
            hosts.lab.run(0, "cman_tool version -r")
        };
        let refused = change(&hosts, 2, &part.replace("<exclude path=", "<exclude pth="));
        let said = format!("{}{}", refused.stdout, refused.stderr);
        assert!(refused.code != Some(0) && said.contains("files.conf:5: "), "{refused:?}");
        assert!(
            read(&hosts, 1, "files.conf").is_empty() && read(&hosts, 1, "cluster.conf") == conf
        );

        for (version, name) in [(2, "web"), (3, "servers")] {
            let part = part.replace("name=\"web\"", &format!("name=\"{name}\""));
            let changed = change(&hosts, version, &part);
            assert_eq!(changed.code, Some(0), "{changed:?}");
            for host in 0..3 {
                hosts.until(host, "cluster-files status", |ran| {
                    ran.stdout.starts_with(&format!("{name}: "))
                        && read(&hosts, host, "files.conf").contains(&format!("name=\"{name}\""))
                        && read(&hosts, host, "cluster.conf")
                            .contains("<files file=\"files.conf\"/>")
                });
            }
        }
        assert!(read(&hosts, 2, "files.conf").contains("<!-- for the web servers -->"));
        assert_eq!(hosts.ok(1, "ccs_config_dump | grep -c 'group name=\"servers\"'"), "1\n");

        // After a restart, the node has the same version, and fetches nothing.
        let before = read(&hosts, 2, "cluster.conf");
        drop(hosts.daemons[2].take());
        let _ = hosts.lab.terminate(2);
        let _ = hosts.lab.ended(2);
        hosts.lab.start(2, &[]);
        hosts.lab.agree(&[0, 1, 2]);
        hosts.launch(2, &programs());
        hosts.until(2, "cluster-files status", |ran| ran.stdout.starts_with("servers: "));
        assert_eq!(read(&hosts, 2, "cluster.conf"), before);
        assert!(!hosts.lab.log(2).contains("another config version"), "{}", hosts.lab.log(2));
    }
}
