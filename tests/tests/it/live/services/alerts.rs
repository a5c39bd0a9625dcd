//! `cluster alert add` on two hosts that boot systemd: one command starts the service on both.

use std::path::Path;

use lab::programs;
use lab::systemd::Machines;
use testbed::scratch::Scratch;

use super::super::adopt::with_ssh;
use super::units::{PAGE, SERVICE, managed};

const UNIT: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../tools/monitor/dist/cluster-alerts.service");

/// Only root may write its file.
const NOTIFY: &str = "#!/bin/sh\necho $CLUSTER_EVENT >>/root/events\n";

const ADD: &str = "cluster alert add /usr/local/bin/notify --user root";

#[test]
#[ignore = "root"]
fn one_command_sends_the_events_of_all_nodes() {
    let programs = programs();
    let scratch = Scratch::new("cluster-alerts").expect("the temporary directory is writable");
    let image = managed(SERVICE);
    let mut image = image.copy(Path::new(UNIT), "/etc/systemd/system/cluster-alerts.service").with(
        "/etc/systemd/system/page.service",
        PAGE,
        0o644,
    );
    for program in ["cluster", "cluster-monitor"] {
        image = image.copy(&programs.join(program), &format!("/usr/sbin/{program}"));
    }
    image.managers = true;
    let mut hosts = Machines::new(&with_ssh(image, scratch.path()), 2);
    for host in 0..2 {
        hosts.boot(host, &[]);
        let _ = hosts.run_ok(host, "systemctl start ssh");
    }
    hosts.until(0, "clustat | grep started && test $(clustat | grep -c rgmanager) = 2");
    let write = format!("f=/usr/local/bin/notify; printf '%s' '{NOTIFY}' >$f; chmod 755 $f");
    let _ = hosts.run_ok(0, &write);

    let refused = hosts.run(0, ADD);
    assert_eq!(refused.code, Some(3), "{refused:?}");
    let copy = refused.stderr.lines().find_map(|line| line.trim().strip_prefix("on iscsi1: "));
    let _ = hosts.run_ok(0, copy.expect("the remedy is a command"));
    let _ = hosts.run_ok(0, ADD);
    for host in 0..2 {
        let _ = hosts.run_ok(host, "systemctl is-active cluster-alerts");
        let _ = hosts.run_ok(host, "systemctl is-enabled cluster-alerts");
        // The service may have started after the first event.
        let event = "clusvcadm -R www; grep -x service_started /root/events";
        hosts.until(host, event);
    }
    let _ = hosts.run_ok(0, "cluster check | grep ' 0 problems'");
}
