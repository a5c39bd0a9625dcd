//! A database with a power strip instead of a lease. The tests assert the commits and the order of
//! fencing and promotion, and only print the outages.
//!
//! The agent is that of [`crate::live::life`]. It writes its requests to the pipe `/shared/switch`,
//! and a file in `/shared/powered` shows that a host has power.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Instant;

use lab::systemd::Image;

use super::clients::Clients;
use super::site::{ADD, Layout, Site, image};
use crate::live::figure;

const AGENT_FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/live/life/root");

/// An address without a lease needs these parts of `resource-agents`, which the image lacks.
const ADDRESS_AGENT: [&str; 3] = [
    "/usr/lib/ocf/resource.d/heartbeat/IPaddr2",
    "/usr/lib/ocf/lib/heartbeat",
    "/usr/libexec/heartbeat",
];

/// The token timeout that `cluster setup` writes, in milliseconds.
const TOKEN: u32 = 4000;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fault {
    PowerLoss,
    CableCut,
}

fn name(host: usize) -> String {
    format!("iscsi{}", host + 1)
}

fn outlet(site: &Site, host: usize) -> PathBuf {
    site.hosts.scratch().join("shared/powered").join(name(host))
}

fn switch_off(site: &mut Site, host: usize) {
    site.power_off(host);
    fs::remove_file(outlet(site, host)).expect("the host had power");
}

fn switch_on(site: &mut Site, host: usize) {
    fs::write(outlet(site, host), "").expect("the test owns the directory");
    site.power_on(host);
}

/// Nodes at a power strip. The service `db` runs on the first one.
fn with_strip(layout: Layout, mut image: Image) -> Site {
    for file in ["usr/sbin/fence_strip", "usr/local/bin/power"] {
        image = image.copy(&Path::new(AGENT_FILES).join(file), file);
    }
    for path in ADDRESS_AGENT {
        kit::need(Path::new(path).exists(), "apt install resource-agents");
        image = image.copy(Path::new(path), path);
    }
    let site = Site::plain(layout, &image, 1024);
    site.ok(
        0,
        "cd /shared && mkfifo switch && mkdir ports powered && \
         for n in 1 2 3; do echo iscsi$n >ports/$n && : >powered/iscsi$n; done",
    );
    let ports = Vec::from_iter(site.nodes().map(|it| format!("--node {}:{}", name(it), it + 1)));
    site.ok(
        0,
        &format!("cluster fence add strip --agent fence_strip {} action=off", ports.join(" ")),
    );
    let add = ADD.strip_suffix(" --takeover lease").expect("the other tests use a lease");
    site.expect(0, add, 0, "service:db runs on iscsi1; iscsi");
    site
}

/// The primary is lost, is fenced by the lowest other node, and returns as a standby.
fn fail_over(site: &mut Site, clients: &Clients, fault: Fault, label: &str) {
    let primary = site.settle();
    let (partner, fencer) = (site.host_of("partner"), usize::from(primary == 0));
    // `trust_status` applies after a check that has seen the port on.
    site.ok(fencer, "cluster fence check");
    assert!(clients.commit(100), "{}", site.story());
    let began = Instant::now();
    match fault {
        Fault::PowerLoss => switch_off(site, primary),
        Fault::CableCut => site.hosts.cut(primary),
    }
    let request = format!("{} {}\n", name(primary), name(fencer));
    let while_standby = "head -n 1 /shared/switch && ls /var/lib/postgresql/15/main/standby.signal";
    if fault == Fault::CableCut {
        site.expect(partner, while_standby, 0, &request);
        switch_off(site, primary);
    } else {
        // The port is off, so the agent succeeds as soon as its request is read.
        site.expect(partner, "head -n 1 /shared/switch", 0, &request);
    }
    assert!(clients.commit(100), "{}", site.story());
    figure(&format!("{label}, {fault:?}"), &[clients.longest_gap(began)]);
    switch_on(site, primary);
    assert_eq!(site.settle(), partner);
}

#[test]
#[ignore = "root"]
fn the_partner_takes_over_after_the_fencing_of_the_primary() {
    let mut site = with_strip(Layout::Pair, image(Layout::Pair, TOKEN));
    let clients = site.clients();
    fail_over(&mut site, &clients, Fault::PowerLoss, "fencing");
    site.ok(0, "cluster fence change strip --trust-status");
    site.expect(0, "cluster fence check", 0, "trust_status is active");
    for fault in [Fault::PowerLoss, Fault::PowerLoss, Fault::CableCut] {
        fail_over(&mut site, &clients, fault, "fencing with trust_status");
    }
    site.verify(clients);
}

#[test]
#[ignore = "root"]
fn three_copies_fail_over_after_fencing() {
    let mut site = with_strip(Layout::Three, image(Layout::Three, TOKEN));
    let clients = site.clients();
    for fault in [Fault::PowerLoss, Fault::CableCut] {
        fail_over(&mut site, &clients, fault, "fencing of one of three");
    }
    site.verify(clients);
}

#[test]
#[ignore = "root"]
fn fencing_replaces_the_witness_in_two_node_mode() {
    let conf = format!(
        "<cluster name=\"web\" config_version=\"1\"><totem token=\"{TOKEN}\"/>\
         <cman two_node=\"1\" expected_votes=\"1\"/><clusternodes>\
         <clusternode name=\"iscsi1\" nodeid=\"1\"/><clusternode name=\"iscsi2\" nodeid=\"2\"/>\
         </clusternodes></cluster>\n"
    );
    let image = image(Layout::Pair, TOKEN).with("/etc/cluster/cluster.conf", conf, 0o644);
    let mut site = with_strip(Layout::Pair, image);
    let clients = site.clients();
    site.ok(0, "cluster fence change strip --trust-status");
    fail_over(&mut site, &clients, Fault::PowerLoss, "two-node mode with trust_status");
    site.verify(clients);
}
