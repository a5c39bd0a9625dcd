//! The commands of `pcs`, which reach the other hosts through `pcsd`.

use lab::systemd::{Image, Machines};
use testbed::scratch::Scratch;

use super::{await_members, hosts, run};
use crate::live::packages::corosync::COROSYNC_CONF;
use crate::live::packages::with_all_packages;

/// Hosts of the cluster. One more host has the server of the quorum device.
const NODES: usize = 3;

#[test]
#[ignore = "root"]
fn pcs_sets_up_changes_and_destroys_a_cluster() {
    let scratch = Scratch::new("cluster-pcs").expect("the temporary directory is writable");
    let hosts = hosts(scratch.path(), NODES + 1);
    for host in 0..=NODES {
        let _ = hosts.run_ok(host, "echo hacluster:secret | chpasswd");
        hosts.until(host, "systemctl is-active pcsd");
        // Removes the example that Debian installs, which `pcs cluster setup` takes for a cluster.
        let _ = run(&hosts, host, "pcs cluster destroy");
    }
    let pcs = |words: &str| run(&hosts, 0, &format!("pcs {words}"));
    let _ = pcs("host auth iscsi1 iscsi2 iscsi3 iscsi4 -u hacluster -p secret");
    let _ = pcs("cluster setup example iscsi1 iscsi2 --start --enable --wait");
    await_members(&hosts, &["iscsi1", "iscsi2"], "2Node Quorate WaitForAll");
    let status = pcs("status");
    assert!(status.contains("Online: [ iscsi1 iscsi2 ]"), "{status}");
    assert!(status.contains("corosync: active/enabled"), "{status}");

    let _ = pcs("cluster node add iscsi3 --start --enable --wait");
    await_members(&hosts, &["iscsi1", "iscsi2", "iscsi3"], "Quorate");

    for host in 0..NODES {
        let address = format!("192.168.20.{}", 11 + host);
        let _ = hosts.run_ok(host, &format!("ip address add {address}/24 dev eth0"));
    }
    let _ = pcs("cluster link add iscsi1=192.168.20.11 iscsi2=192.168.20.12 iscsi3=192.168.20.13");
    hosts.until(0, "corosync-cfgtool -s | grep -A1 'LINK ID 1' | grep '192.168.20.11$'");
    hosts.until(0, "test $(corosync-cfgtool -n | grep -c 'LINK: 1 .* connected') = 2");

    let _ = pcs("cluster config update totem token=5000");
    hosts.until(2, "corosync-cmapctl -g runtime.config.totem.token | grep '= 5650$'");

    let _ = pcs("quorum device add model net host=iscsi4 algorithm=ffsplit");
    await_members(&hosts, &["iscsi1", "iscsi2", "iscsi3"], "Quorate Qdevice");
    hosts.until(0, "corosync-quorumtool -s | grep 'Total votes: *4$'");
    let _ = pcs("quorum device remove");
    await_members(&hosts, &["iscsi1", "iscsi2", "iscsi3"], "Quorate");

    let _ = pcs("cluster node remove iscsi3");
    await_members(&hosts, &["iscsi1", "iscsi2"], "2Node Quorate WaitForAll");
    let _ = pcs("cluster destroy --all");
    for host in 0..NODES {
        let left = "test -e /etc/corosync/corosync.conf || systemctl is-active corosync pacemaker";
        assert_ne!(hosts.run(host, left).code, Some(0), "nothing is left");
        let state = hosts.run_ok(host, "cluster engine");
        assert_eq!(state, "clusterd: selected, not running (corosync.service)\n");
    }
}

#[test]
#[ignore = "root"]
fn pcs_starts_enables_and_stops_a_node_with_a_witness() {
    let scratch = Scratch::new("cluster-pcs").expect("the temporary directory is writable");
    let device = "votequorum\ndevice {\nmodel: witness\nwitness {\nurl: http://127.0.0.1/a\n}\n}";
    let peer = "nodelist {\nnode {\nring0_addr: 192.168.10.99\nname: off\nnodeid: 2\n}";
    let conf = COROSYNC_CONF.replace("votequorum", device).replace("nodelist {", peer);
    let mut image = with_all_packages(Image::default(), scratch.path());
    image.administration = true;
    let mut hosts = Machines::new(&image.with("/root/corosync.conf", &*conf, 0o644), 1);
    hosts.boot(0, &[]);
    let packages = "/root/1/clusterd_* /root/1/libcluster1_* /root/1/cluster-witness_*";
    for line in [
        "pcs cluster destroy",
        &format!("dpkg --force-unsafe-io -i {packages} && cluster engine clusterd"),
        "cp /root/corosync.conf /etc/corosync && systemctl start cluster-witness-server",
    ] {
        let _ = run(&hosts, 0, line);
    }
    let remove = "rm -f /lib/systemd/system/corosync-qdevice.service /etc/init.d/corosync-qdevice";
    for line in ["test -e /lib/systemd/system/corosync-qdevice.service", remove] {
        let _ = run(&hosts, 0, &format!("{line} && systemctl daemon-reload"));
        for (command, check) in [
            ("start", "systemctl is-active corosync && systemctl is-active pacemaker"),
            ("enable", "systemctl is-active cluster-witness && systemctl is-enabled pacemaker"),
            ("disable", "! systemctl is-enabled pacemaker"),
            ("stop --force", "! systemctl is-active corosync pacemaker"),
        ] {
            let _ = run(&hosts, 0, &format!("pcs cluster {command} && {check}"));
        }
    }
}
