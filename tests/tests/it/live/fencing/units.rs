//! The systemd unit of `fenced`: order of services, clean leaving, and restart after a crash.
//! Debian's `sbd` is ordered by a drop-in.

use std::path::Path;

use lab::programs;
use lab::systemd::{Image, Machines};

use super::super::LISTING1;
use super::super::systemd::node;

const DIST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../managers/fence/dist");

/// Stands in for Debian's unit. The real `sbd` would reset this machine.
const SBD: &str = "\
[Unit]
PartOf=corosync.service
[Service]
Type=exec
ExecStart=/root/sbd infinity
ExecStop=/bin/kill -TERM $MAINPID
[Install]
RequiredBy=corosync.service
";

/// An image for a node with `fenced` enabled.
fn fencing() -> Image {
    let mut image = node(Some(LISTING1));
    let programs = programs();
    for program in ["fenced", "fence_tool"] {
        image = image.copy(&programs.join(program), &format!("/usr/sbin/{program}"));
    }
    let unit = "fenced.service";
    let image = image.copy(&Path::new(DIST).join(unit), &format!("/etc/systemd/system/{unit}"));
    image.enable(&["fenced"])
}

#[test]
#[ignore = "root"]
fn fenced_starts_before_services_and_stops_after_them() {
    let image = fencing();
    let mut hosts = Machines::new(&image, 2);
    (0..2).for_each(|host| hosts.boot(host, &[]));
    for host in 0..2 {
        hosts.until(host, "systemctl is-active app && fence_tool ls | grep '^members       1 2 $'");
        let order =
            hosts.run_ok(host, "journalctl -o cat _PID=1 | grep -o '^Started.*\\|^Reached.*'");
        let place = |text: &str| order.find(text).unwrap_or_else(|| panic!("{text}: {order}"));
        assert!(place("fenced.service") < place("cman.target"), "{order}");
    }
    let left = hosts.run(0, "cman_tool leave");
    assert_eq!(left.stderr, "cman_tool: Error leaving cluster: Device or resource busy\n");
    // A node that left cleanly is not fenced, no matter whether it stops or restarts.
    let _ = hosts.run_ok(0, "systemctl stop clusterd");
    hosts.until(1, "fence_tool ls | grep '^members       2 $'");
    let _ = hosts.run_ok(0, "systemctl start cman.target");
    hosts.until(1, "fence_tool ls | grep '^members       1 2 $'");
    hosts.reboot(0);
    hosts.until(1, "fence_tool ls | grep '^members       1 2 $'");
    assert_eq!(hosts.run_ok(1, "fence_tool history"), "");
    // After a crash, `fenced` restarts without stopping other services.
    let _ = hosts.run_ok(1, "kill -KILL $(systemctl show fenced -P MainPID)");
    hosts.until(1, "systemctl is-active fenced && systemctl is-active app");
    hosts.until(1, "fence_tool ls | grep '^members       1 2 $'");
    assert_eq!(hosts.run_ok(0, "fence_tool history"), "");
}

#[test]
#[ignore = "root"]
fn sbd_runs_as_long_as_other_nodes_rely_on_it() {
    let image = fencing();
    let drop_in = "/etc/systemd/system/sbd.service.d/fenced.conf";
    let image = image
        .copy(Path::new("/bin/sleep"), "/root/sbd")
        .copy(&Path::new(DIST).join("sbd.service.conf"), drop_in)
        .with("/etc/systemd/system/sbd.service", SBD, 0o644)
        .with("/etc/default/cman", "FENCED_MEMBER_DELAY=1\n", 0o644)
        .enable(&["sbd"]);
    let mut hosts = Machines::new(&image, 1);
    hosts.boot(0, &[]);
    let started = "journalctl -o cat _PID=1 | grep -o '^Started \\(sbd\\|fenced\\).service'";
    hosts.until(0, "systemctl is-active fenced");
    let order = hosts.run_ok(0, started);
    assert_eq!(order, "Started sbd.service\nStarted fenced.service\n");
    // If services may still run here, `sbd` is killed, and would reset the host.
    let ended = "systemctl show sbd -P ExecMainStatus";
    for (marker, signal) in [("rm -f", "15\n"), ("touch", "9\n")] {
        hosts.until(0, "systemctl is-active fenced");
        let _ = hosts.run_ok(0, &format!("{marker} /run/cluster/rgmanager.boot"));
        let _ = hosts.run_ok(0, "systemctl stop clusterd");
        hosts.until(0, "! systemctl is-active sbd fenced");
        assert_eq!(hosts.run_ok(0, ended), signal, "{marker}");
        let _ = hosts.run_ok(0, "systemctl start cman.target");
    }
    // Without `sbd`, nothing could reset this host.
    let _ = hosts.run_ok(0, "systemctl stop clusterd && rm /root/sbd");
    let _ = hosts.run(0, "systemctl start cman.target fenced");
    assert_eq!(hosts.run(0, "systemctl is-active sbd fenced").stdout, "failed\ninactive\n");
}
