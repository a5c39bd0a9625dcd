//! The systemd units, on hosts that boot systemd: services start with quorum and stop with the
//! daemon. The tests observe the behavior of the units, not their settings.

use std::path::Path;

use lab::systemd::{Image, Machines};
use lab::{Ran, managers, programs};
use testbed::scratch::Scratch;

use super::{LISTING1, THREE};

/// Directory of the shipped units.
const DIST: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../daemon/dist");

/// Programs that are installed on a node.
const PROGRAMS: [&str; 6] =
    ["clusterd", "cman_tool", "ccs_config_dump", "ccs_config_validate", "ccs_tool", "cluster"];

/// A service that depends on `cman.target`, as an administrator would write it.
const SERVICE: &str = "\
[Unit]
BindsTo=cman.target
After=cman.target
StartLimitIntervalSec=0
[Service]
ExecStart=/bin/sleep infinity
ExecStop=-/bin/sh -c '/usr/sbin/cman_tool status >/root/at-the-end'
[Install]
WantedBy=cman.target
";

/// Units of the daemon.
pub(super) const UNITS: [&str; 4] =
    ["clusterd.service", "clusterd-engine.service", "cman-quorum.service", "cman.target"];

/// An image for a node with the programs, the units and `conf`.
pub(super) fn node(conf: Option<&str>) -> Image {
    let programs = programs();
    let mut image = Image::default();
    for program in PROGRAMS {
        image = image.copy(&programs.join(program), &format!("/usr/sbin/{program}"));
    }
    for unit in UNITS {
        image = image.copy(&Path::new(DIST).join(unit), &format!("/etc/systemd/system/{unit}"));
    }
    image = image.with("/etc/systemd/system/app.service", SERVICE, 0o644).enable(&[
        "clusterd",
        "cman-quorum",
        "cman.target",
        "app",
    ]);
    match conf {
        Some(conf) => image.with("/etc/cluster/cluster.conf", conf, 0o644),
        None => image,
    }
}

/// States of units, separated by spaces.
fn states(hosts: &Machines, host: usize, units: &str) -> String {
    let Ran { stdout, .. } = hosts.run(host, &format!("systemctl is-active {units}"));
    stdout.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Typical settings of an administrator: empty values, "No", and another path of the configuration.
const DEFAULTS: &str = "\
COROSYNC_CLUSTER_CONFIG_FILE=\"/etc/site/cluster.conf\"
CMAN_CLUSTER_TIMEOUT=
CMAN_SHUTDOWN_TIMEOUT=
CMAN_QUORUM_TIMEOUT=
CMAN_DEBUG=\"\"
CMAN_VOTES=
CLUSTER_NO_REALTIME=No
";

#[test]
#[ignore = "root"]
fn services_start_with_quorum_and_stop_with_the_daemon() {
    let image = node(None);
    let image = image
        .with("/etc/default/cman", DEFAULTS, 0o644)
        .with("/etc/site/cluster.conf", THREE, 0o644)
        // A hanging daemon is detected sooner than with the default.
        .with("/etc/systemd/system/clusterd.service.d/a.conf", "[Service]\nWatchdogSec=3\n", 0o644);
    let mut hosts = Machines::new(&image, 2);
    hosts.boot(0, &[]);
    hosts.until(0, "systemctl is-active clusterd && systemctl is-active multi-user.target");
    hosts.until(0, "test $(systemctl is-active cman-quorum) != inactive");
    assert_eq!(states(&hosts, 0, "cman-quorum cman.target app"), "activating inactive inactive");
    let status = "systemctl show clusterd -P StatusText";
    hosts.until(0, &format!("{status} | grep '^not quorate, 1 of 3 nodes are members; missing: '"));
    // The services wait as long as necessary.
    hosts.boot(1, &[]);
    hosts.until(0, "systemctl is-active app");
    hosts.until(1, "systemctl is-active app");
    let shown = hosts.run_ok(0, status);
    assert_eq!(shown, "quorate, 2 of 3 nodes are members; missing: node 3 (iscsi3)\n");
    the_journal_knows(&hosts);
    a_new_version_is_taken(&hosts);

    a_crash_is_survived(&hosts);
    for (how, line) in [
        (
            "cannot restart after a crash",
            "mv /usr/sbin/clusterd /root && kill -KILL $(systemctl show clusterd -P MainPID)",
        ),
        ("hangs", "kill -STOP $(systemctl show clusterd -P MainPID)"),
        ("leaves by hand", "cman_tool leave"),
        ("is stopped", "systemctl stop clusterd"),
        ("is stopped with all that needs it", "systemctl stop cman.target"),
    ] {
        let _ = hosts.run_ok(0, line);
        hosts.until(0, "! systemctl is-active clusterd cman-quorum cman.target app");
        let now = states(&hosts, 0, "cman-quorum cman.target app");
        assert_eq!(now, "inactive inactive inactive", "the daemon {how}");
        // Failed units can be started again without a reset.
        let _ = hosts.run_ok(0, "test ! -e /root/clusterd || mv /root/clusterd /usr/sbin");
        let _ = hosts.run_ok(0, "systemctl start cman.target");
        hosts.until(0, "systemctl is-active app");
    }
    let _ = hosts.run_ok(0, "systemctl restart clusterd");
    hosts.until(0, "systemctl is-active app");
    let _ = hosts.run_ok(0, "systemctl reload clusterd && rm -f /root/at-the-end");
    hosts.reboot(0);
    let last = hosts.run_ok(0, "cat /root/at-the-end");
    assert!(last.contains("Nodes: 2"), "services end before the node leaves: {last}");
    hosts.until(0, "systemctl is-active app");
    let seen = hosts.run_ok(1, "journalctl -t clusterd -o cat | grep 'lost node 1' | tail -n 1");
    assert!(seen.contains("lost node 1 (iscsi1) (left"), "{seen}");
    hosts.power_off(1);
    hosts.until(0, &format!("{status} | grep '^not quorate'"));
    assert_eq!(states(&hosts, 0, "cman.target app"), "active active", "the managers handle it");
}

/// After a crash the daemon restarts, and services that depend on the cluster keep running.
fn a_crash_is_survived(hosts: &Machines) {
    let pids = || hosts.run_ok(0, "systemctl show clusterd app -P MainPID");
    let before = pids();
    let [daemon, app] = before.split_whitespace().collect::<Vec<_>>()[..] else {
        panic!("{before}");
    };
    let _ = hosts.run_ok(0, &format!("kill -KILL {daemon}"));
    let another = format!("case $(systemctl show clusterd -P MainPID) in 0|{daemon}) false;; esac");
    hosts.until(0, &format!("{another} && systemctl is-active clusterd"));
    assert_eq!(states(hosts, 0, "cman-quorum cman.target app"), "active active active");
    assert_eq!(pids().split_whitespace().last(), Some(app), "it was not restarted");
}

/// The journal has the name and priority of each message, and only one time stamp.
fn the_journal_knows(hosts: &Machines) {
    let warned = "[MAIN  ] cannot resolve node 3 (iscsi3) yet: trying until it resolves\n";
    for filter in ["-u clusterd -p warning", "-t clusterd -p warning"] {
        hosts.until(0, &format!("journalctl -o cat {filter} | grep 'cannot resolve node 3'"));
        let lines = hosts.run_ok(0, &format!("journalctl -o cat {filter}"));
        assert!(lines.contains(warned), "{filter}: {lines}");
        assert!(lines.lines().all(|line| line.starts_with('[')), "{filter}: {lines}");
        assert!(!lines.contains("ring "), "{filter} shows no more: {lines}");
    }
}

/// The configuration file may be in any directory below `/etc`.
fn a_new_version_is_taken(hosts: &Machines) {
    let file = "/etc/site/cluster.conf";
    let raise = format!("sed -i 's/config_version=\"5\"/config_version=\"6\"/' {file}");
    let _ = hosts.run_ok(0, &format!("{raise} && cman_tool version -r"));
    hosts.until(1, &format!("grep 'config_version=\"6\"' {file}"));
}

/// Waits until `cluster check --here` reports this, and returns its remedy.
fn remedy(hosts: &Machines, finding: &str) -> String {
    hosts.until(0, &format!("cluster check --here | grep -A1 '{finding}' >/root/finding"));
    hosts.run_ok(0, "tail -n 1 /root/finding").trim().to_owned()
}

#[test]
#[ignore = "root"]
fn recommended_commands_work_on_hosts_with_systemd() {
    // Only the first node is quorate alone. In two-node mode, the second one would start a cluster
    // with its own file whenever the first one answers late.
    let conf = LISTING1
        .replace("<cman two_node=\"1\" expected_votes=\"1\"/>", "<cman/>")
        .replace("\"iscsi1\" votes=\"1\"", "\"iscsi1\" votes=\"2\"");
    let image = node(Some(&conf));
    let mut hosts = Machines::new(&image, 2);
    hosts.boot(0, &[]);
    hosts.until(0, "systemctl is-active app");

    let _ = hosts.run_ok(0, "systemctl stop cman.target");
    let start = remedy(&hosts, "clusterd is not running");
    let _ = hosts.run_ok(0, &start);
    hosts.until(0, "systemctl is-active app");

    // The other node has a newer file.
    let newer = conf.replace("config_version=\"5\"", "config_version=\"9\"");
    hosts.write(1, "/etc/cluster/cluster.conf", &newer);
    hosts.boot(1, &[]);
    let logs = remedy(&hosts, "although its packets arrive");
    let (_, command) = logs.split_once("see the logs of both nodes: ").expect("a command");
    let advice = "Raise config_version above 9 here, and run cman_tool version -r";
    // The packets arrive before the nodes form a ring and compare their versions.
    hosts.until(0, &format!("{command} --no-pager | grep '{advice}'"));
    let file = "/etc/cluster/cluster.conf";
    let raise = |edit: &str| {
        let _ = hosts.run_ok(0, &format!("sed -i '{edit}' {file} && cman_tool version -r"));
    };
    raise("s/config_version=\"5\"/config_version=\"10\"/");
    hosts.until(1, "systemctl is-active app");

    // The node gets another id while it is off. Its units start, although the daemon starts twice.
    let _ = hosts.run_ok(1, "systemctl stop clusterd");
    raise("s/config_version=\"10\"/config_version=\"11\"/; s/nodeid=\"2\"/nodeid=\"7\"/");
    let _ = hosts.run_ok(1, "systemctl start cman.target");
    hosts.until(1, "systemctl is-active app");
    hosts.until(1, "journalctl -t clusterd | grep 'restarting to use the version'");
    hosts.until(0, "cman_tool nodes -F id,type,name | grep '^7 M iscsi2'");
}

#[test]
#[ignore = "root"]
fn an_unconfigured_host_boots_without_errors_or_daemons() {
    let image = node(None);
    let mut hosts = Machines::new(&image, 1);
    let quiet = |hosts: &Machines, why: &str| {
        let state = hosts.run(0, "systemctl is-system-running --wait").stdout;
        let output =
            hosts.run_ok(0, "journalctl -b --no-pager -p warning | grep -i 'clu\\|cman' || :");
        assert_eq!((state.trim(), output.as_str()), ("running", ""), "{why}");
        assert_eq!(states(hosts, 0, "clusterd cman.target"), "inactive inactive", "{why}");
        assert_eq!(hosts.run(0, "systemctl start cman.target").code, Some(0), "{why}");
    };
    hosts.boot(0, &[]);
    quiet(&hosts, "there is no cluster.conf");
    hosts.write(0, "/etc/cluster/cluster.conf", THREE);
    hosts.power_off(0);
    hosts.boot(0, &["nocluster"]);
    quiet(&hosts, "the kernel's command line says nocluster");
    for state in ["disable", "enable"] {
        let _ = hosts.run_ok(0, &format!("cluster {state}"));
        let now = hosts.run(0, "systemctl is-enabled cman.target").stdout;
        assert_eq!(now, format!("{state}d\n"));
    }
    let refused = hosts.run(0, "cluster enable iscsi9");
    assert!(refused.code == Some(3) && refused.stderr.contains("the nodes are"), "{refused:?}");
}

/// Replaces `corosync-qdevice`, which would need a witness. It ends in the same way when the daemon
/// dies.
const DEVICE: &str = "\
[Service]
Type=simple
ExecStart=
ExecStart=/bin/sh -c 'tail --pid=$$(pidof clusterd) -f /dev/null; exit 1'
";

#[test]
#[ignore = "root"]
fn units_of_debian_packages_run_with_clusterd() {
    let image = node(Some(LISTING1));
    let programs = programs();
    let scratch = Scratch::new("cluster-libraries").expect("the temporary directory is writable");
    managers::install(&programs.join("clusterd"), scratch.path()).expect("cargo build -p capi");
    let mut image = image.copy(scratch.path(), "/usr/lib/cluster").with(
        "/etc/ld.so.conf.d/cluster.conf",
        "/usr/lib/cluster\n",
        0o644,
    );
    let device = "/etc/systemd/system/corosync-qdevice.service.d";
    let own = Path::new(DIST).join("corosync-qdevice.conf");
    image = image.copy(&own, &format!("{device}/clusterd.conf"));
    image = image.with(&format!("{device}/witness.conf"), DEVICE, 0o644);
    image.managers = true;
    let mut hosts = Machines::new(&image, 1);
    hosts.boot(0, &[]);
    let _ = hosts.run_ok(0, "ldconfig && systemctl stop cman.target");
    let _ = hosts.run_ok(0, "systemctl start pacemaker corosync-notifyd");
    assert_eq!(states(&hosts, 0, "clusterd corosync pacemaker"), "active active active");
    hosts.until(0, "test \"$(crm_node -q)\" = 1");
    let maps = hosts.run_ok(0, "cat /proc/$(pidof pacemaker-controld)/maps");
    assert!(maps.contains("/usr/lib/cluster/libcluster_abi.so.1"), "{maps}");
    for unit in ["pacemaker", "dlm", "corosync-qdevice", "corosync-notifyd"] {
        for key in ["Requires", "After"] {
            let units = hosts.run_ok(0, &format!("systemctl show {unit} -P {key}"));
            assert!(units.contains("clusterd.service"), "{unit} {key}: {units}");
        }
    }
    let _ = hosts.run_ok(0, "systemctl stop clusterd && journalctl --sync");
    let order = hosts.run_ok(0, "journalctl -o cat _PID=1 | grep '^Stopped' | tail -n 3");
    let last = order.lines().last().unwrap_or_default();
    assert!(last.contains("clusterd") && order.contains("pacemaker"), "{order}");
    // `corosync-qdevice` ends with the daemon, and returns with it after a crash.
    let _ = hosts.run_ok(0, "systemctl start corosync-qdevice");
    hosts.until(0, "pidof tail");
    let _ = hosts.run_ok(0, "kill -KILL $(pidof clusterd)");
    let restarts = "systemctl show corosync-qdevice -P NRestarts";
    let active = "systemctl is-active corosync-qdevice && systemctl is-active clusterd";
    hosts.until(0, &format!("test $({restarts}) = 1 && {active}"));
    // It must not start a daemon that has left the cluster.
    let _ = hosts.run_ok(0, "cman_tool leave");
    hosts.until(0, "! systemctl is-active corosync-qdevice clusterd");
    hosts.until(0, "test $(systemctl is-active clusterd) != deactivating");
    assert_eq!(states(&hosts, 0, "clusterd"), "inactive");
}
