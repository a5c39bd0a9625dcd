//! Tests of the packages on hosts with Debian's Corosync and Pacemaker: no installation, upgrade or
//! removal stops a running program.

use std::path::Path;

use lab::old_release::{LAST, built, former};
use lab::programs;
use lab::systemd::{Image, Machines};
use testbed::scratch::Scratch;

use super::guard::TOO_OLD;
use super::{Build, SOURCE, install, with_built, with_current, with_former};
use crate::live::LISTING1;

/// The packages that a Pacemaker node needs.
const NEEDED: [&str; 2] = ["clusterd", "libcluster1"];

/// A cluster of one host, as `pcs cluster setup` writes it.
pub(in crate::live) const COROSYNC_CONF: &str = "\
totem {
    version: 2
    cluster_name: example
    transport: knet
    crypto_cipher: none
    crypto_hash: none
}
nodelist {
    node {
        ring0_addr: iscsi1
        name: iscsi1
        nodeid: 1
    }
}
quorum {
    provider: corosync_votequorum
}
logging {
    to_syslog: yes
}
";

/// Installs the packages in `/root/1`, again if they are installed.
pub(in crate::live) const INSTALL: &str =
    "apt-get install -qy --no-install-recommends --reinstall /root/1/*.deb";

/// Process ids of both engines and of all daemons of Pacemaker.
pub(in crate::live) const PROCESSES: &str = "\
    pidof corosync clusterd; pidof pacemakerd pacemaker-based pacemaker-fenced pacemaker-execd \
    pacemaker-attrd pacemaker-schedulerd pacemaker-controld";

/// Whether Pacemaker, and programs that start now, can use the engine.
pub(in crate::live) const WORKS: &str =
    "test \"$(crm_node -q)\" = 1 && corosync-quorumtool -s | grep '^Quorate: *Yes'";

/// Replaces the program of `corosync-qdevice.service`, which would need a witness.
const DEVICE: &str = "[Service]\nType=simple\nExecStart=\nExecStart=/bin/sleep infinity\n";

/// Adds Corosync and Pacemaker, and the packages in `/root/1`.
pub(in crate::live) fn with_packages(image: Image, scratch: &Path) -> Image {
    let programs = programs();
    let mut image = with_built(
        image,
        scratch,
        &Build { source: Path::new(SOURCE), programs: &programs, version: "1" },
        &NEEDED,
    );
    image.managers = true;
    image
}

/// Adds the same packages with a higher version, in `/root/2`.
pub(in crate::live) fn with_next_packages(image: Image, scratch: &Path) -> Image {
    let build = Build { source: Path::new(SOURCE), programs: &programs(), version: "2" };
    with_built(image, scratch, &build, &NEEDED)
}

/// One host with Corosync and Pacemaker, and the packages in `/root/1`.
pub(in crate::live) fn host(image: Image, scratch: &Path) -> Machines {
    let image = with_packages(image, scratch);
    let mut hosts = Machines::new(&image, 1);
    hosts.boot(0, &[]);
    hosts
}

#[test]
#[ignore = "root"]
fn packages_never_stop_corosync_or_pacemaker() {
    let scratch = Scratch::new("cluster-beside").expect("the temporary directory is writable");
    let image = Image::default().with("/etc/corosync/corosync.conf", COROSYNC_CONF, 0o644);
    let image = image.with("/etc/systemd/system/corosync-qdevice.service.d/a.conf", DEVICE, 0o644);
    let image = with_current(image, scratch.path(), &["cluster-witness"]);
    let hosts = host(image, scratch.path());
    let _ = hosts.run_ok(0, "systemctl enable --now corosync corosync-qdevice pacemaker");
    hosts.until(0, WORKS);
    let processes = format!("{PROCESSES}; systemctl show corosync-qdevice -P MainPID");
    let running = hosts.run_ok(0, &processes);
    let unchanged = |what: &str| {
        hosts.until(0, "test -z \"$(systemctl list-jobs --no-legend)\"");
        assert_eq!(hosts.run_ok(0, &processes), running, "{what}");
        hosts.until(0, WORKS);
        assert_eq!(hosts.run(0, "systemctl --failed -q").stdout, "", "{what}");
    };
    let _ = hosts.run_ok(0, INSTALL);
    unchanged("installation");
    for dependency in ["Wants", "After"] {
        let units = hosts.run_ok(0, &format!("systemctl show corosync -P {dependency}"));
        assert!(units.contains("cluster-witness.service"), "{dependency}: {units}");
    }
    assert_eq!(hosts.run_ok(0, "systemctl show corosync-qdevice -P NeedDaemonReload"), "no\n");
    let _ = hosts.run_ok(0, "systemctl start cman.target");
    unchanged("the target that starts at boot");
    let state = hosts.run_ok(0, "cluster engine");
    assert_eq!(state, "corosync: running (corosync.service), 1 members, quorate\n");
    let _ = hosts.run_ok(0, INSTALL);
    unchanged("upgrade");
    // A `cluster.conf` does not start a second engine.
    hosts.write(0, "/etc/cluster/cluster.conf", LISTING1);
    let _ = hosts.run(0, "systemctl start cman.target");
    unchanged("start of the other engine");
    let _ = hosts.run_ok(0, "journalctl -u clusterd | grep 'cluster engine clusterd'");
    let _ = hosts.run_ok(0, "apt-get purge -qy clusterd libcluster1 cluster-witness");
    unchanged("removal");
}

#[test]
#[ignore = "root"]
fn a_pacemaker_node_is_upgraded_only_when_its_daemon_has_the_last_release() {
    let scratch = Scratch::new("cluster-upgraded").expect("the temporary directory is writable");
    let mut image = Image::default().with("/etc/corosync/corosync.conf", COROSYNC_CONF, 0o644);
    for release in [built(TOO_OLD), former()] {
        image = with_former(image, &release, scratch.path(), &NEEDED);
    }
    let mut hosts = host(image, scratch.path());
    install(&hosts, 0, TOO_OLD);
    let _ = hosts.run_ok(0, "systemctl enable --now corosync pacemaker");
    hosts.until(0, WORKS);
    let _ = hosts.run_ok(0, "cluster engine clusterd");
    hosts.until(0, WORKS);
    let running = hosts.run_ok(0, PROCESSES);
    let assert_refused = |installed: &str| {
        let output = hosts.run_ok(0, &format!("! {INSTALL} 2>&1"));
        // apt runs dpkg on a terminal, whose lines end with two characters.
        let lines = Vec::from_iter(output.lines()).join("\n");
        assert!(lines.contains("iscsi1 (0.4.0)\nupgrade it to 0.5 first"), "{output}");
        let states = "dpkg-query -Wf '${Version} ${db:Status-Status},' clusterd libcluster1";
        assert_eq!(hosts.run_ok(0, states), format!("{installed} installed,").repeat(2));
        assert_eq!(hosts.run_ok(0, PROCESSES), running, "nothing was restarted");
        hosts.until(0, WORKS);
    };
    assert_refused(TOO_OLD);
    // The daemon outlives its package.
    install(&hosts, 0, LAST);
    assert_refused(LAST);
    let _ = hosts.run_ok(0, "systemctl restart corosync");
    hosts.until(0, WORKS);

    let running = hosts.run_ok(0, PROCESSES);
    install(&hosts, 0, "1");
    assert_eq!(hosts.run_ok(0, PROCESSES), running, "nothing was restarted");
    // A single node cannot keep its quorum through `cluster upgrade`.
    let _ = hosts.run_ok(0, "systemctl restart corosync");
    hosts.until(0, WORKS);
    // The old program would be marked as deleted.
    let program = hosts.run_ok(0, "readlink /proc/$(pidof clusterd)/exe");
    assert_eq!(program, "/usr/sbin/clusterd\n");
    hosts.reboot(0);
    let _ = hosts.run_ok(0, "systemctl start pacemaker");
    hosts.until(0, WORKS);
    let refused = hosts.run(0, "apt-get remove -qy clusterd libcluster1 2>&1");
    assert!(refused.stdout.contains("cluster engine corosync"), "{refused:?}");
    hosts.until(0, WORKS);
}
