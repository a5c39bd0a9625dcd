//! `cluster engine` on a host with systemd, Debian's Corosync and Pacemaker.

use lab::systemd::{Image, Machines};
use testbed::scratch::Scratch;

use super::LISTING1;
use super::packages::corosync::{COROSYNC_CONF, INSTALL, PROCESSES, WORKS, host};

const CLUSTER_CONF: &str = "/etc/cluster/cluster.conf";

/// Switches the engine, and checks that Pacemaker and new programs use it.
fn switch(hosts: &Machines, engine: &str, unit: &str) {
    let output = hosts.run_ok(0, &format!("cluster engine {engine}"));
    let state = format!("{engine}: running ({unit}), 1 members, quorate\n");
    assert!(output.ends_with(&state), "{output}");
    assert!(output.starts_with("stopping pacemaker and "), "{output}");
    hosts.until(0, WORKS);
    assert_eq!(hosts.run_ok(0, "cluster engine"), state);
    let libraries = hosts.run_ok(0, "grep -c /clusterd/libcpg /proc/$(pidof pacemakerd)/maps || :");
    assert_eq!(libraries.trim() != "0", engine == "clusterd", "Pacemaker uses the libraries");
    let both = hosts.run(0, "pidof corosync && pidof clusterd");
    assert_ne!(both.code, Some(0), "both run: {both:?}");
    // `pcs` reads and changes this.
    let _ = hosts.run_ok(0, "systemctl is-active corosync");
}

#[test]
#[ignore = "root"]
fn one_command_replaces_corosync_and_another_brings_it_back() {
    let scratch = Scratch::new("cluster-engine").expect("the temporary directory is writable");
    let image = Image::default().with("/etc/corosync/corosync.conf", COROSYNC_CONF, 0o644);
    let mut hosts = host(image, scratch.path());
    let _ = hosts.run_ok(0, "systemctl enable --now corosync pacemaker");
    let _ = hosts.run_ok(0, INSTALL);
    hosts.until(0, WORKS);

    // A daemon that does not start: the old one comes back.
    hosts.write(0, CLUSTER_CONF, "<cluster/>");
    let failed = hosts.run(0, "cluster engine clusterd");
    assert_eq!(failed.code, Some(1), "{failed:?}");
    assert!(failed.stderr.contains("this host runs corosync again"), "{failed:?}");
    hosts.until(0, WORKS);
    assert!(hosts.run_ok(0, "cluster engine").starts_with("corosync: running"));

    hosts.write(0, CLUSTER_CONF, LISTING1);
    // The unit does not start beside Corosync, and its log has the command that switches.
    let _ = hosts.run(0, "systemctl start clusterd");
    hosts
        .until(0, "journalctl -u clusterd | grep 'cluster.conf instead: cluster engine clusterd$'");
    switch(&hosts, "clusterd", "clusterd.service");
    let running = hosts.run_ok(0, PROCESSES);
    let _ = hosts.run_ok(0, INSTALL);
    let refused = hosts.run(0, "apt-get remove -qy clusterd libcluster1 2>&1");
    assert!(refused.stdout.contains("cluster engine corosync"), "{refused:?}");
    assert_eq!(hosts.run_ok(0, PROCESSES), running, "packages stop nothing");
    hosts.reboot(0);
    hosts.until(0, WORKS);
    assert!(hosts.run_ok(0, "cluster engine").starts_with("clusterd: running"));
    switch(&hosts, "corosync", "corosync.service");
    hosts.reboot(0);
    hosts.until(0, WORKS);
    assert!(hosts.run_ok(0, "cluster engine").starts_with("corosync: running"));
}

#[test]
#[ignore = "root"]
fn a_blank_host_selects_clusterd_and_pcs_kills_it() {
    let scratch = Scratch::new("cluster-blank").expect("the temporary directory is writable");
    let mut image = Image::default();
    image.sbd = true;
    let hosts = host(image.with("/root/conf", COROSYNC_CONF, 0o644), scratch.path());
    let _ = hosts.run_ok(0, &format!("{INSTALL} && rm /etc/corosync/corosync.conf"));
    let _ = hosts.run_ok(0, "systemctl disable sbd");
    for engine in ["clusterd", "corosync", "clusterd"] {
        let selected = hosts.run_ok(0, &format!("cluster engine {engine}"));
        assert_eq!(selected, format!("{engine}: selected, not running (corosync.service)\n"));
    }
    let _ =
        hosts.run_ok(0, "cp /root/conf /etc/corosync/corosync.conf && systemctl start corosync");
    assert!(hosts.run_ok(0, "pidof clusterd && cluster engine").contains("clusterd: running"));

    let refused = hosts.run(0, "systemctl enable sbd && cluster engine corosync");
    assert!(refused.stderr.contains("disable it: systemctl disable sbd"), "{refused:?}");
    let _ = hosts.run_ok(0, "systemctl disable sbd && cluster engine corosync");
    let _ = hosts.run_ok(0, "cluster engine clusterd && pcs cluster kill");
    hosts.until(0, "! pidof clusterd");
}
