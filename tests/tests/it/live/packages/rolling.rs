//! `cluster upgrade` on a cluster with a running service, with package files and with a repository.

use std::path::Path;
use std::time::Duration;

use lab::old_release::{SECOND, built};
use lab::programs;
use lab::systemd::{Image, Machines};
use testbed::scratch::Scratch;

use super::{Build, SOURCE, install, with_built};
use crate::live::adopt::with_ssh;

const PACKAGES: [&str; 5] = ["clusterd", "libcluster1", "cluster-monitor", "fenced", "rgmanager"];

/// Time for one command. Debian's package manager takes most of it.
const LIMIT: Duration = Duration::from_secs(400);

/// The unit of the service.
const PAGE: &str = "[Service]\nExecStart=/bin/sleep infinity\n";

/// Makes a directory with packages the only repository of a host.
const REPOSITORY: &str = r#"set -e
cd /root/3
for file in *.deb; do
    dpkg-deb -f "$file"
    sum=$(sha256sum "$file")
    printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$file" "$(stat -c %s "$file")" "${sum%% *}"
done >Packages
echo 'deb [trusted=yes] file:/root/3 ./' >/etc/apt/sources.list"#;

/// Programs of the cluster that run, with the suffix ` (deleted)` if they are not the installed
/// ones.
const RUNNING: &str = "for name in clusterd fenced rgmanager cluster-monitor; do \
                       readlink /proc/$(pidof -s $name)/exe || echo no $name; done | xargs";

/// Runs a command that must succeed, and returns its output.
fn run(hosts: &Machines, host: usize, line: &str) -> String {
    let ran = hosts.run_within(host, line, LIMIT);
    let journal = || hosts.run(host, "journalctl --no-pager -n 60").stdout;
    assert_eq!(ran.code, Some(0), "{line}: {ran:?}\n{}", journal());
    ran.stdout + &ran.stderr
}

/// Upgrades both hosts, and checks that the service and the quorum survived.
fn upgrade(hosts: &Machines, line: &str, version: &str) {
    let output = run(hosts, 0, line);
    for host in 0..2 {
        let moved = format!("waiting until the services of iscsi{} have moved", host + 1);
        assert!(output.contains(&moved), "{output}");
        let installed = "dpkg-query -Wf '${Version} ' clusterd libcluster1 cluster-monitor fenced \
                         rgmanager";
        assert_eq!(hosts.run_ok(host, installed), format!("{version} ").repeat(5), "{output}");
        let programs = "/usr/sbin/clusterd /usr/sbin/fenced /usr/sbin/rgmanager \
                        /usr/sbin/cluster-monitor\n";
        assert_eq!(hosts.run_ok(host, RUNNING), programs, "{output}");
        let _ = hosts.run_ok(host, "! test -e /var/cache/cluster-upgrade");
    }
    assert!(run(hosts, 0, line).matches(": up to date\n").count() == 2);
    let _ = hosts.run_ok(0, "clustat | grep 'service:www .*started'");
}

/// Commands that need the current `rgmanager` on all nodes.
const NEW_COMMANDS: [&str; 2] =
    ["cluster maintenance on", "cluster service add web --systemd other --clone"];

/// Lets the second host run the `rgmanager` of release 0.2. Returns the command that the refusals
/// of newer features recommend.
fn remedy_for_an_old_manager(hosts: &Machines) -> String {
    let downgrade = "systemctl stop rgmanager && ln -f /usr/sbin/rgmanager.old /usr/sbin/rgmanager \
                     && systemctl start rgmanager";
    let _ = run(hosts, 1, downgrade);
    hosts.until(0, "test $(clustat | grep -c rgmanager) = 2");
    let [first, second] = NEW_COMMANDS.map(|line| {
        let refusal = hosts.run_ok(0, &format!("! {line} 2>&1"));
        let remedy = refusal.split_once("upgrade it").and_then(|(_, rest)| rest.split_once(": "));
        let (_, remedy) = remedy.unwrap_or_else(|| panic!("{line}: {refusal}"));
        remedy.split([';', '\n']).next().unwrap_or_default().to_owned()
    });
    assert_eq!(first, second);
    first
}

#[test]
#[ignore = "root"]
fn cluster_upgrade_installs_packages_on_one_node_after_the_other() {
    let programs = programs();
    let scratch = Scratch::new("cluster-rolling").expect("the temporary directory is writable");
    let place = scratch.path();
    let unit = |name| format!("/etc/systemd/system/{name}.service");
    let mut image =
        Image::default().with(&unit("page"), PAGE, 0o644).with(&unit("other"), PAGE, 0o644);
    let former = built(SECOND);
    image = image.copy(&former.programs.join("rgmanager"), "/usr/sbin/rgmanager.old");
    for version in ["1", "2", "3"] {
        image = with_built(
            image,
            place,
            &Build { source: Path::new(SOURCE), programs: &programs, version },
            &PACKAGES,
        );
    }
    image.managers = true;
    let mut hosts = Machines::new(&with_ssh(image, place), 2);
    for host in 0..2 {
        hosts.boot(host, &[]);
        let _ = hosts.run_ok(host, "systemctl start ssh && : >/etc/apt/sources.list");
        install(&hosts, host, "1");
        let _ = hosts.run_ok(host, "systemctl enable --now cluster-monitor");
    }
    let _ = run(&hosts, 0, "cluster setup example iscsi1 iscsi2");
    let _ = run(&hosts, 0, "cluster service add www --systemd page");
    // Only the first host has the files.
    let _ = hosts.run_ok(1, "rm -r /root/2");
    upgrade(&hosts, "cluster upgrade /root/2/*.deb", "2");
    (0..2).for_each(|host| drop(hosts.run_ok(host, REPOSITORY)));
    let line = remedy_for_an_old_manager(&hosts);
    upgrade(&hosts, &line, "3");
    for line in NEW_COMMANDS {
        let _ = run(&hosts, 0, &format!("{line} && cluster maintenance off"));
    }
    for host in 0..2 {
        let _ = hosts.run_ok(host, "! journalctl -t clusterd -o cat | grep 'quorum lost'");
    }
    let history = hosts.run_ok(0, "fence_tool history");
    assert!(!history.contains("iscsi"), "no node was fenced: {history}");
}
