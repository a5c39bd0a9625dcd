//! Tests of the packages on hosts with Debian's Corosync and Pacemaker: no installation, upgrade or
//! removal stops a running program.

use std::path::Path;

use lab::old_release::{SECOND, built};
use lab::programs;
use lab::systemd::{Image, Machines};
use testbed::scratch::Scratch;

use super::{Build, SOURCE, with_built, with_current, with_former};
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
fn a_pacemaker_node_of_an_earlier_release_is_migrated_without_a_stop() {
    let programs = programs();
    let former = built(SECOND);
    let scratch = Scratch::new("cluster-migrated").expect("the temporary directory is writable");
    let image = with_former(Image::default(), &former, &programs, scratch.path());
    let image = image.with("/etc/cluster/cluster.conf", LISTING1, 0o644);
    let mut hosts = host(image, scratch.path());
    let old = &former.release;
    // The earlier packages replace those of Corosync.
    let _ = hosts.run_ok(
        0,
        &format!(
            "cd /root/{old} && apt-get install -qy --no-install-recommends ./clusterd_*.deb \
             ./libcluster1_*.deb"
        ),
    );
    let _ = hosts.run_ok(0, "! dpkg-query -Wf '${db:Status-Status}' libcpg4 | grep '^installed'");
    let _ = hosts.run_ok(0, "systemctl start pacemaker");
    hosts.until(0, "test \"$(crm_node -q)\" = 1");
    let running = hosts.run_ok(0, PROCESSES);
    let _ = hosts.run_ok(
        0,
        "apt-get install -qy --no-install-recommends /root/1/*.deb /root/corosync/*.deb",
    );
    assert_eq!(hosts.run_ok(0, PROCESSES), running, "nothing was restarted");
    hosts.until(0, WORKS);
    let state = hosts.run_ok(0, "cluster engine");
    assert_eq!(state, "clusterd: running (clusterd.service), 1 members, quorate\n");
    // The command that the upgrade recommends.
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
