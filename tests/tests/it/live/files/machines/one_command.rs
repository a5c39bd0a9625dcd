//! `cluster replace --adopt` turns a machine without any program of the cluster into a complete
//! replacement. The hosts use the packages, and `ssh` verifies their host keys.

use std::path::Path;
use std::time::Duration;

use lab::systemd::{Image, Machines};
use testbed::scratch::Scratch;

use super::{INSTALL, KEPT, PAGE, SERVICE, STARTED, run};
use crate::live::THREE;
use crate::live::adopt::with_ssh;
use crate::live::packages::{SOURCE, with_current};

const PACKAGES: [&str; 5] = ["clusterd", "libcluster1", "fenced", "rgmanager", "cluster-files"];

/// Time for a command that installs packages.
const INSTALL_TIMEOUT: Duration = Duration::from_secs(400);

/// Copies of the files of the third host.
const COPIES: &str = "/var/lib/cluster/files/hosts/iscsi3/files";

/// Gives a host its own host keys, and lets its `ssh` verify those of others.
const SSH: &str = "rm /etc/ssh/ssh_host_* /root/.ssh/config && \
                   ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key && \
                   systemctl enable --now ssh";

/// Makes a host a node.
const NODE: &str = "apt-get -qy install --no-install-recommends /root/1/*.deb && \
                    cp /root/conf/* /etc/cluster && systemctl start --no-block cman.target";

/// Parts of the third host that a new machine cannot get: a package that no repository has, and
/// settings of a network card. `memcached` is there as a recommended package. A file of a package
/// is removed.
const SPECIAL: &str = r"set -e
apt-mark auto memcached
rm /etc/nginx/sites-enabled/default
mkdir -p /root/tool/DEBIAN /etc/network/interfaces.d
printf 'Package: site-tool\nVersion: 1\nArchitecture: all\nMaintainer: none\nDescription: empty\n' \
    >/root/tool/DEBIAN/control
dpkg-deb -b /root/tool /root/tool.deb
dpkg -i /root/tool.deb
echo 'iface eno7 inet dhcp' >/etc/network/interfaces.d/storage";

/// Adds the packages in `$files` to the repository of a host, and removes all other package files.
const REPOSITORY: &str = r#"set -e
cd /root/1
for file in $files; do
    dpkg-deb --field $file
    printf 'Filename: ./%s\nSize: %s\n' $file $(stat -c %s $file)
    printf 'SHA256: %s\n\n' $(sha256sum $file | cut -d ' ' -f 1)
    mv $file /srv/repository
done >>/srv/repository/Packages
rm -r /root/1 /root/conf"#;

/// Prints the identity of a machine.
const IDENTITY: &str = "cat /etc/machine-id /etc/ssh/ssh_host_ed25519_key.pub";

const STANDBY: &str = "grep 'iscsi3.*standby=.1' /etc/cluster/cluster.conf";

/// Three nodes. The third one runs the service, and the others have copies of its files.
fn cluster(scratch: &Path) -> Machines {
    let mut image = with_current(Image::default(), scratch, &PACKAGES)
        .with("/root/conf/cluster.conf", THREE.replace("<rm/>", SERVICE), 0o640)
        .copy(&Path::new(SOURCE).join("managers/files/dist/files.conf"), "/root/conf/files.conf")
        .with("/etc/apt/sources.list", "deb [trusted=yes] file:/srv/repository ./\n", 0o644);
    image.repository = true;
    let mut hosts = Machines::new(&with_ssh(image, scratch), 3);
    for host in 0..3 {
        hosts.boot(host, &[]);
        let _ = run(&hosts, host, &format!("{SSH} && {NODE}"));
    }
    let _ = hosts.run_ok(0, "ssh-keyscan iscsi2 iscsi3 >/root/.ssh/known_hosts");
    (0..3).for_each(|host| hosts.until(host, "cluster-files status | grep '^etc: '"));
    let _ = run(&hosts, 2, INSTALL);
    let _ = run(&hosts, 2, "cluster-files push --force");
    let _ = run(&hosts, 2, SPECIAL);
    hosts.until(2, "clustat | grep 'iscsi3 .* started' && systemctl is-active nginx");
    let _ = run(&hosts, 2, "cluster-files push --force");
    hosts.until(0, &format!("grep site-tool {KEPT} && grep -r eno7 {COPIES}/etc/network"));
    hosts
}

/// Replaces the third host by a blank machine, whose repository has these package files.
fn blank_machine(hosts: &mut Machines, files: &str) {
    hosts.replace(2);
    hosts.until(0, "cman_tool status | grep '^Nodes: 2'");
    hosts.until(0, "cluster fence confirm iscsi3");
    hosts.boot(2, &[]);
    let _ = hosts.run_ok(2, &format!("{SSH}\nfiles='{files}'\n{REPOSITORY}"));
    // The user has to confirm the key of the new machine.
    let refused = failure(hosts, "cluster replace iscsi3 --adopt", 3);
    let remove = advice(&refused, "if it is a new machine: ");
    let (remove, _) = remove.split_once(';').expect("a login follows");
    let _ = hosts.run_ok(0, &format!("{remove} && ssh -o StrictHostKeyChecking=no iscsi3 true"));
}

/// Runs a command on the first host that ends with this status. Returns its errors.
fn failure(hosts: &Machines, line: &str, status: i32) -> String {
    let ran = hosts.run_within(0, &format!("cd /root/1 && {line}"), INSTALL_TIMEOUT);
    assert_eq!(ran.code, Some(status), "{line}: {ran:?}");
    ran.stderr
}

/// The command that a message recommends after `intro`.
fn advice(output: &str, intro: &str) -> String {
    let command = output.lines().find_map(|line| line.split_once(intro));
    command.unwrap_or_else(|| panic!("no {intro:?} in {output}")).1.to_owned()
}

/// Runs a command on the first host that reboots the third one and succeeds. Returns its output.
fn with_reboot(hosts: &mut Machines, line: &str) -> String {
    let script = format!("{line}; echo exit status $?");
    let _ = hosts.run_ok(0, &format!(": >/root/out; setsid -f sh -c '{script}' >>/root/out 2>&1"));
    let until = |hosts: &Machines, pattern: &str| {
        let line =
            format!("until grep -qE '{pattern}' /root/out; do sleep 0.2; done; cat /root/out");
        hosts.run_within(0, &line, INSTALL_TIMEOUT).stdout
    };
    let output = until(hosts, "has rebooted|^exit status");
    assert!(output.contains("has rebooted"), "{output}{}", hosts.run_ok(0, "cat /root/out"));
    let _ = hosts.run_ok(0, STANDBY);
    hosts.boot_again(2);
    let output = until(hosts, "^exit status");
    assert!(output.ends_with("exit status 0\n"), "{}", hosts.run_ok(0, "cat /root/out"));
    output
}

/// Runs the commands that the messages recommend, until only the reboot is missing. Returns the
/// last of them.
fn failed_attempts(hosts: &Machines) -> String {
    let command = advice(&failure(hosts, "cluster replace iscsi3", 3), "files of iscsi3: ");
    let planned = hosts.run_ok(0, &format!("{command} --dry-run /root/1/*.deb"));
    let steps = ["standby=1", "apt-get", "join", "cluster-files adopt", "reboot", "standby=0"];
    assert!(steps.iter().all(|step| planned.contains(step)), "{planned}");
    let _ = hosts.run_ok(0, &format!("! {STANDBY} && ssh iscsi3 test ! -e /var/lib/cluster"));

    // No repository has the packages of the cluster.
    let command = advice(&failure(hosts, &command, 1), "from package files: ");
    let _ = hosts.run_ok(0, STANDBY);
    let incomplete = failure(hosts, &command, 1);
    assert!(incomplete.contains("site-tool") && incomplete.contains("eno7"), "{incomplete}");
    // The next attempt finds the same parts missing.
    let incomplete = failure(hosts, &command, 1);
    assert!(incomplete.contains("site-tool") && incomplete.contains("eno7"), "{incomplete}");
    let _ = hosts.run_ok(2, &format!("! {STARTED}"));
    let _ = hosts.run_ok(0, &format!("grep site-tool {KEPT}"));
    advice(&incomplete, "without missing parts: ")
}

#[test]
#[ignore = "root"]
fn one_command_turns_a_blank_machine_into_a_replacement() {
    let scratch = Scratch::new("cluster-files").expect("the temporary directory is writable");
    let mut hosts = cluster(scratch.path());
    let identity = hosts.run_ok(2, IDENTITY);
    for (nodes, why) in [
        ("iscsi3", "nothing shows that it is a new machine"),
        ("iscsi3 other", "give it the same name"),
        ("iscsi1", "cannot replace itself"),
    ] {
        let refused = failure(&hosts, &format!("cluster replace {nodes} --adopt"), 3);
        assert!(refused.contains(why), "{refused}");
    }

    blank_machine(&mut hosts, "");
    assert_ne!(hosts.run_ok(2, IDENTITY), identity);
    let command = failed_attempts(&hosts);
    let output = with_reboot(&mut hosts, &command);
    assert!(output.contains("\nservice:site runs on iscsi3\n"), "{output}");
    let _ = hosts.run_ok(2, &format!("{PAGE} && systemctl is-active memcached && ! {STANDBY}"));
    let _ = hosts.run_ok(2, "apt-mark showauto | grep memcached && ! systemctl is-enabled nginx");
    let _ = hosts.run_ok(2, "! test -L /etc/nginx/sites-enabled/default");
    assert_eq!(hosts.run_ok(0, &format!("ssh -o BatchMode=yes iscsi3 {IDENTITY}")), identity);
    // The daemon leaves the processor and the disk to the ring.
    let priority = "pid=$(pidof cluster-files); echo $(ps -o ni= $pid) $(ionice -p $pid)";
    assert_eq!(hosts.run_ok(2, priority), "10 best-effort: prio 7\n");
    hosts.until(0, "cluster-files status");

    // The next machine has the packages in its repository, and its node stays in standby.
    let _ = hosts.run_ok(2, "rm /etc/network/interfaces.d/storage && systemd-cat echo removed");
    hosts.until(0, &format!("! grep -r eno7 {COPIES}/etc/network && ! grep site-tool {KEPT}"));
    let _ = run(&hosts, 0, "cluster standby --force iscsi3");
    blank_machine(&mut hosts, "*.deb");
    let output = with_reboot(&mut hosts, "cluster replace iscsi3 --adopt");
    let _ = hosts.run_ok(2, &format!("{STANDBY} && ! systemctl is-active nginx"));
    let _ = run(&hosts, 0, &advice(&output, "to end that: "));
    hosts.until(2, PAGE);

    // The last machine joins without the option, and cannot start the service.
    blank_machine(&mut hosts, "*.deb");
    let _ = run(&hosts, 2, "apt-get -q update && apt-get -qy install rgmanager cluster-files");
    let joined = hosts.run_within(0, "cluster replace iscsi3", INSTALL_TIMEOUT).stderr;
    hosts.until(2, "journalctl -t rgmanager | grep nginx");
    let output = with_reboot(&mut hosts, &advice(&joined, "files of iscsi3: "));
    assert!(output.contains("\nservice:site runs on iscsi3\n"), "{output}");
    let _ = hosts.run_ok(2, &format!("{PAGE} && ! systemctl is-enabled nginx"));
}
