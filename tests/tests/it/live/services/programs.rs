//! Programs of services on hosts that boot systemd: they outlive their manager, restart after a
//! crash, and run on one host only, even if a client connects to their socket on another one.

use lab::systemd::Machines;

use super::units::managed;

/// An init script whose program writes to its standard output all the time.
const WORKER: &str = r#"#!/bin/sh
case $1 in
start) (while :; do echo "still here"; sleep 0.01; done) & echo $! > /run/worker.pid;;
stop) kill $(cat /run/worker.pid) 2>/dev/null; rm -f /run/worker.pid;;
status) kill -0 $(cat /run/worker.pid 2>/dev/null) 2>/dev/null;;
esac
"#;

/// An init script without a systemd unit. Its stop fails if the program is not running.
const LEGACY: &str = r#"#!/bin/sh
### BEGIN INIT INFO
# Provides: legacy
# Required-Start:
# Required-Stop:
# Default-Start:
# Default-Stop:
### END INIT INFO
. /lib/lsb/init-functions
set -- "$1" --pidfile /run/legacy.pid
case $1 in
start) shift; start-stop-daemon --start --background -m "$@" --exec /bin/sleep -- infinity;;
stop) shift; start-stop-daemon --stop "$@" --retry 5;;
status) status_of_proc -p /run/legacy.pid /bin/sleep legacy;;
esac
"#;

const SOCKET: &str = "[Socket]\nListenStream=127.0.0.1:7777\n[Install]\nWantedBy=sockets.target\n";
const UNIT: &str =
    "[Service]\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n";

const SERVICES: &str = r#"<rm><failoverdomains><failoverdomain name="first" ordered="1">
<failoverdomainnode name="iscsi1" priority="1"/><failoverdomainnode name="iscsi2" priority="2"/>
</failoverdomain></failoverdomains>
<service name="worker" domain="first"><script name="worker" file="/usr/local/bin/worker"/></service>
<service name="legacy" domain="first"><script name="legacy" file="/etc/init.d/legacy">
<action name="status" depth="*" interval="1"/></script></service>
<service name="dk" domain="first"><systemd unit="dk"/></service></rm>"#;

/// Command that connects to the socket of the unit.
const CLIENT: &str = "bash -c 'exec 3<>/dev/tcp/127.0.0.1/7777'";

#[test]
#[ignore = "root"]
fn services_outlive_their_manager_and_run_on_one_host() {
    let image = managed(SERVICES);
    let image = image
        .with("/usr/local/bin/worker", WORKER, 0o755)
        .with("/etc/init.d/legacy", LEGACY, 0o755)
        .with("/etc/systemd/system/dk.socket", SOCKET, 0o644)
        .with("/etc/systemd/system/dk.service", UNIT, 0o644)
        .enable(&["dk.socket", "dk"]);
    let mut hosts = Machines::new(&image, 2);
    (0..2).for_each(|host| hosts.boot(host, &[]));
    hosts.until(0, "test $(clustat | grep -c 'iscsi[12] .* started') = 3");
    let all = "test $(clustat | grep -c 'iscsi1 .* started') = 3";
    // The unit may have been running on the other host when that joined.
    let _ = hosts.run_ok(0, &format!("{all} || clusvcadm -r dk -m iscsi1"));
    hosts.until(0, all);
    outlives(&hosts, all);

    // Systemd has made a unit for the script, which an administrator has masked.
    let _ = hosts.run_ok(0, "systemctl mask legacy");
    for _ in 0..2 {
        let pid = hosts.run_ok(0, "cat /run/legacy.pid");
        let _ = hosts.run_ok(0, &format!("kill -KILL {pid}"));
        let alive = format!(
            "test $(cat /run/legacy.pid) != {} && kill -0 $(cat /run/legacy.pid)",
            pid.trim()
        );
        hosts.until(0, &format!("{alive} && {all}"));
    }

    // Neither a client nor a boot starts the unit where the service is not.
    runs_once(&hosts, &[true, false]);
    hosts.reboot(1);
    hosts.until(1, all);
    runs_once(&hosts, &[true, false]);
    let _ = hosts.run_ok(0, "clusvcadm -d dk");
    runs_once(&hosts, &[false, false]);
    let _ = hosts.run_ok(0, "clusvcadm -e dk -m iscsi2");
    runs_once(&hosts, &[false, true]);
    let _ = hosts.run_ok(
        0,
        "sed -i 's/version=\"5\"/version=\"6\"/; s/<service name=\"dk\".*/<\\/rm>/' \
                           /etc/cluster/cluster.conf && cman_tool version -r",
    );
    (0..2).for_each(|host| hosts.until(host, "systemctl is-active dk.socket"));
}

/// Checks that the worker keeps running and writing while each daemon is killed or restarted.
fn outlives(hosts: &Machines, all: &str) {
    let worker = hosts.run_ok(0, "cat /run/worker.pid");
    for (unit, command) in [
        ("rgmanager", "kill -KILL $(systemctl show rgmanager -P MainPID)"),
        ("rgmanager", "systemctl kill -s KILL rgmanager"),
        ("rgmanager", "systemctl reload rgmanager"),
        ("rgmanager", "systemctl restart rgmanager"),
        ("fenced", "systemctl restart fenced"),
        ("clusterd", "systemctl restart clusterd"),
        ("clusterd", "kill -KILL $(systemctl show clusterd -P MainPID)"),
        ("clusterd", "kill -ABRT $(systemctl show clusterd -P MainPID)"),
    ] {
        let pid = format!("systemctl show {unit} -P MainPID");
        let before = hosts.run_ok(0, &pid);
        let _ = hosts.run_ok(0, command);
        let restarted = format!("case $({pid}) in 0|{}) false;; esac", before.trim());
        hosts.until(0, &format!("{restarted} && systemctl is-active rgmanager && {all}"));
        // The name has a number if another agent of the service was ending at the time.
        let size = "cat /run/cluster/output/script:worker* | wc -c";
        let before = hosts.run_ok(0, size);
        hosts.until(0, &format!("test $({size}) != {}", before.trim()));
        let alive = format!("kill -0 {} && cat /run/worker.pid", worker.trim());
        assert_eq!(hosts.run_ok(0, &alive), worker, "after {command}");
        // Children of the worker have its command line until they run their program.
        let count = "pgrep -fc -P 1 'worker[ ]start'";
        assert_eq!(hosts.run_ok(0, count), "1\n", "after {command}");
    }
}

/// Connects to the socket on all hosts, and checks that the unit runs only on the expected ones.
fn runs_once(hosts: &Machines, expected: &[bool; 2]) {
    for (host, runs) in expected.iter().enumerate() {
        let connected = hosts.run(host, CLIENT).code == Some(0);
        let active = hosts.run(host, "systemctl is-active dk.service").code == Some(0);
        assert_eq!((connected, active), (*runs, *runs), "host {host}");
    }
}
