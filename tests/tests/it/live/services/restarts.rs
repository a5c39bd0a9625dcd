//! A restart of any unit keeps services and locks, on hosts with all managers.

use std::path::Path;

use lab::programs;
use lab::systemd::Machines;

use super::super::THREE;
use super::super::systemd::node;
use super::units::{PAGE, SERVICE, with_managers};

/// A command with a lock.
const JOB: &str = "[Service]\nExecStart=/usr/sbin/cluster-lock job -- sleep infinity\n";

/// Further managers: their directories, and the names of their programs and units.
const MANAGERS: [(&str, &str); 3] = [
    ("managers/files", "cluster-files"),
    ("tools/monitor", "cluster-monitor"),
    ("managers/qdisk", "qdiskd"),
];

/// Units to restart.
const UNITS: [&str; 8] = [
    "clusterd",
    "fenced",
    "rgmanager",
    "cman.target",
    "cman-quorum",
    "cluster-files",
    "cluster-monitor",
    "qdiskd",
];

#[test]
#[ignore = "root"]
fn restarts_of_units_keep_services_and_locks() {
    let image = node(Some(&THREE.replace("<rm/>", SERVICE)));
    let mut image = with_managers(image);
    let programs = programs();
    for (part, name) in MANAGERS {
        let unit = format!("{}/../{part}/dist/{name}.service", env!("CARGO_MANIFEST_DIR"));
        image = image
            .copy(&programs.join(name), &format!("/usr/sbin/{name}"))
            .copy(Path::new(&unit), &format!("/etc/systemd/system/{name}.service"))
            .enable(&[name]);
    }
    let image = image
        .copy(&programs.join("cluster-lock"), "/usr/sbin/cluster-lock")
        .with("/etc/systemd/system/page.service", PAGE, 0o644)
        .with("/etc/systemd/system/job.service", JOB, 0o644);
    let mut hosts = Machines::new(&image, 3);
    (0..3).for_each(|host| hosts.boot(host, &[]));
    let is_complete = "test $(clustat | grep -c ', rgmanager') = 3 && clustat | grep started";
    hosts.until(0, is_complete);
    let runs = |host: &usize| hosts.run(*host, "systemctl is-active page").code == Some(0);
    let owner = (0..3).find(runs).expect("the service runs");
    let other = (owner + 1) % 3;
    let _ = hosts.run_ok(owner, "systemctl start job");
    let is_held = "cluster-lock -n job true 2>&1 | grep 'holds it: sleep'";
    // The command is a child of `lock-keeper`.
    hosts.until(owner, "pgrep -x sleep -P $(pgrep -d, -P $(systemctl show job -P MainPID))");
    let processes = "systemctl show page job -P MainPID";
    let before = hosts.run_ok(owner, processes);

    for unit in UNITS {
        let _ = hosts.run_ok(owner, &format!("systemctl restart {unit}"));
        hosts.until(owner, &format!("systemctl is-active fenced && {is_complete} && {is_held}"));
        assert_eq!(hosts.run_ok(owner, processes), before, "{unit}");
    }
    assert_eq!(hosts.run_ok(other, "fence_tool history"), "");

    // The others wait for a node whose restart fails.
    let broken = "echo CLUSTERD_OPTS=--no-such-option >/etc/default/cman";
    assert_ne!(hosts.run(owner, &format!("{broken}; systemctl restart clusterd")).code, Some(0));
    hosts.until(other, "fence_tool ls 2>&1 | grep 'does not join again within 60 s'");

    // A stop ends the command, also if it has left its process group.
    let _ = hosts
        .run_ok(owner, "systemctl stop job; rm /etc/default/cman; systemctl start cman.target");
    hosts.until(owner, "cluster-lock -w 5 job true");
    let escapes = "su nobody -s /bin/sh -c 'touch /tmp/runs; sleep 1000'";
    let _ = hosts.run_ok(owner, &format!("systemd-run cluster-lock job -- {escapes}"));
    hosts.until(owner, "test -e /tmp/runs");
    let _ = hosts.run_ok(owner, "systemctl stop fenced && ! pgrep -u nobody");
    let _ = hosts.run_ok(other, "cluster-lock -w 30 job true");
}
