//! `cluster upgrade` on a cluster with a running service, with package files and with a repository.

use std::path::Path;
use std::time::Duration;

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

#[test]
#[ignore = "root"]
fn cluster_upgrade_installs_packages_on_one_node_after_the_other() {
    let programs = programs();
    let scratch = Scratch::new("cluster-rolling").expect("the temporary directory is writable");
    let place = scratch.path();
    let mut image = Image::default().with("/etc/systemd/system/page.service", PAGE, 0o644);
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
    upgrade(&hosts, "cluster upgrade", "3");
    for host in 0..2 {
        let _ = hosts.run_ok(host, "! journalctl -t clusterd -o cat | grep 'quorum lost'");
    }
    let history = hosts.run_ok(0, "fence_tool history");
    assert!(!history.contains("iscsi"), "no node was fenced: {history}");
}
