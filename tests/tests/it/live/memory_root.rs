//! The root in memory on hosts with systemd: the daemons run in it, and fence a lost node while the
//! disk of their host hangs.
//!
//! The first host has a file system of its own below its root, which the test freezes (`fsfreeze`).
//! Every write then waits, also those of systemd and its journal.

use std::fs;
use std::path::Path;

use lab::programs;
use lab::systemd::{Image, Machines};

use super::systemd::node;

const MANAGERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../managers");

/// Two hosts. The device is a program on the host itself.
const CONF: &str = "\
<cluster name=\"memory\" config_version=\"1\">
  <cman two_node=\"1\" expected_votes=\"1\"/>
  <clusternodes>
    <clusternode name=\"iscsi1\" nodeid=\"1\">
      <fence><method name=\"1\"><device name=\"switch\" port=\"iscsi1\"/></method></fence>
    </clusternode>
    <clusternode name=\"iscsi2\" nodeid=\"2\">
      <fence><method name=\"1\"><device name=\"switch\" port=\"iscsi2\"/></method></fence>
    </clusternode>
  </clusternodes>
  <fencedevices>
    <fencedevice name=\"switch\" agent=\"fence_switch\" table=\"/etc/switch.json\"/>
  </fencedevices>
</cluster>
";

/// A fence agent in Python. To switch a node off, it needs a module and a program that it does not
/// need for a query, and a file that only the configuration names.
const AGENT: &str = r#"#!/usr/bin/python3
import sys

METADATA = """<resource-agent name="fence_switch"><parameters>
<parameter name="switch_path"><content type="string" default="/usr/local/bin/switch"/></parameter>
<parameter name="table"><content type="string"/></parameter>
<parameter name="port"><content type="string"/></parameter>
</parameters><actions>
<action name="off"/><action name="status"/><action name="metadata"/>
</actions></resource-agent>"""

if "metadata" in sys.argv:
    print(METADATA)
    sys.exit()
given = dict(line.rstrip("\n").split("=", 1) for line in sys.stdin if "=" in line)
if given["action"] != "status":
    import json
    import subprocess
    outlet = json.load(open(given["table"]))[given["port"]]
    sys.exit(subprocess.call(["/usr/local/bin/switch", outlet]))
"#;

/// The device: records the outlets that were switched off, and wakes the test.
const SWITCH: &str = "#!/bin/sh\nexpr \"$1\" : '.*' >/dev/null && echo \"$1\" >>/run/switched\n";

/// Runs at the end of a shutdown, after systemd has killed all remaining processes.
const SURVIVORS: &str = "#!/bin/sh\ncat /proc/[0-9]*/comm >/root/survivors\n";

fn image() -> Image {
    let programs = programs();
    let mut image = node(Some(CONF));
    (image.managers, image.disks) = (true, true);
    for program in ["fenced", "fence_tool", "cluster-memory-root"] {
        image = image.copy(&programs.join(program), &format!("/usr/sbin/{program}"));
    }
    for unit in ["fence/dist/fenced.service", "memroot/dist/cluster-memory-root.service"] {
        let (_, name) = unit.rsplit_once('/').expect("it is in a directory");
        image = image.copy(&Path::new(MANAGERS).join(unit), &format!("/etc/systemd/system/{name}"));
    }
    let generator = fs::read(Path::new(MANAGERS).join("memroot/dist/generator"));
    let generator = generator.expect("it is shipped");

    image
        .with("/usr/lib/systemd/system-generators/cluster-memory-root", generator, 0o755)
        .with("/usr/lib/systemd/system-shutdown/survivors", SURVIVORS, 0o755)
        .with("/usr/sbin/fence_switch", AGENT, 0o755)
        .with("/usr/local/bin/switch", SWITCH, 0o755)
        .with("/etc/switch.json", "{\"iscsi1\": \"outlet1\", \"iscsi2\": \"outlet2\"}", 0o600)
        .enable(&["fenced"])
}

/// Waits until the root is complete for this version of the configuration.
fn prepared(hosts: &Machines, version: u32) {
    let line =
        format!("cluster memory-root | grep '^complete and current, for version {version} '");
    hosts.until(0, &line);
}

/// Runs the recommended commands: they turn the root on, make it large enough, and move the cluster
/// daemon into it.
fn turn_on(hosts: &Machines) {
    let _ = hosts.run_ok(0, "echo CLUSTER_MEMORY_ROOT_SIZE=1M >/etc/default/cman");
    let off = hosts.run_ok(0, "cluster memory-root");
    let _ = hosts.run(0, off.strip_prefix("off; to turn it on: ").expect("it is off"));
    let remedy = |problem: &str| {
        let line = format!("cluster check --here | grep -A1 '{problem}' | tail -n 1");
        hosts.run_ok(0, &line).trim().to_owned()
    };
    let enlarge = remedy("the root in memory needs .* MB, and its limit is 1 MB");
    let (setting, command) = enlarge
        .strip_prefix("set ")
        .and_then(|rest| rest.split_once(" in /etc/default/cman, then: "))
        .unwrap_or_else(|| panic!("{enlarge}"));
    let _ = hosts.run_ok(0, &format!("echo {setting} >/etc/default/cman && {command}"));
    let _ = hosts.run_ok(0, &remedy("clusterd does not run in the root in memory yet"));
}

#[test]
#[ignore = "root"]
fn a_lost_node_is_fenced_while_the_disk_hangs() {
    let image = image();
    let mut hosts = Machines::new(&image, 2);
    (0..2).for_each(|host| hosts.boot(host, &[]));
    let both = "fence_tool ls | grep '^members       1 2 $'";
    hosts.until(0, both);
    turn_on(&hosts);
    hosts.until(0, both);
    prepared(&hosts, 1);
    let line = "for name in clusterd fenced; do \
                cat /proc/$(systemctl show -P MainPID $name)/cmdline; done";
    let names = hosts.run_ok(0, line);
    assert!(names.starts_with("@clusterd\0") && names.contains("@fenced\0"), "{names:?}");

    // A new version names another file, which is copied.
    let change = "cp /etc/switch.json /etc/outlets.json && \
                  sed -i 's/switch.json/outlets.json/; s/version=\"1\">/version=\"2\">/' \
                  /etc/cluster/cluster.conf && cman_tool version -r";
    let _ = hosts.run_ok(0, change);
    // The root is old until it has the new files, which is no problem.
    let refreshing = hosts.run_ok(0, "cluster memory-root");
    assert!(refreshing.contains("version 2 is in use: copying its files"), "{refreshing}");
    let check = hosts.run(0, "cluster check --here").stdout;
    assert!(!check.contains("root in memory"), "{check}");
    prepared(&hosts, 2);
    let _ = hosts.run_ok(0, "cmp /etc/outlets.json /run/cluster-memory-root/etc/outlets.json");

    let _ = hosts.run_ok(0, "mkfifo /run/switched");
    let frozen = hosts.freeze(0);
    let _ = hosts.run_ok(0, "(touch /root/file; : >/run/touched) &");
    hosts.cut(1);
    let switched = hosts.run_ok(0, "head -n 1 /run/switched");
    assert_eq!(switched, "outlet2\n");
    // The tools reach the daemons, and a program in the root starts from an open shell.
    let history = "until fence_tool history | grep iscsi2; do :; done";
    let _ = hosts.run_ok(0, history);
    let inside = hosts.run_ok(0, "bash -c '. /run/cluster-memory-root/with fence_tool history'");
    assert!(inside.contains("iscsi2"), "{inside}");
    let _ = hosts.run_ok(0, "test ! -e /run/touched");
    drop(frozen);
    let _ = hosts.run_ok(0, "until test -e /run/touched; do :; done");

    hosts.heal(1);
    hosts.until(0, "grep 'fence iscsi2 success' /var/log/cluster/fenced.log");

    // A shared root file system needs the daemons after systemd has killed all other processes.
    let generator = "/usr/lib/systemd/system-generators/cluster-memory-root";
    let shared = format!("sed -i 's/^case $type in/case gfs2 in/' {generator}");
    let _ = hosts.run_ok(0, &format!("{shared} && systemctl daemon-reload"));
    hosts.reboot(0);
    let survivors = hosts.run_ok(0, "cat /root/survivors");
    for name in ["clusterd", "fenced"] {
        assert!(survivors.lines().any(|survivor| survivor == name), "{name}: {survivors}");
    }
    hosts.until(0, "systemctl is-active clusterd && systemctl is-active fenced");
    assert_eq!(in_memory(&hosts), "tmpfs tmpfs");
    prepared(&hosts, 2);

    let _ = hosts.run_ok(0, "systemctl disable --now cluster-memory-root");
    let _ = hosts.run_ok(0, "systemctl restart clusterd && systemctl start cman.target");
    hosts.until(0, "systemctl is-active fenced");
    assert!(!in_memory(&hosts).contains("tmpfs"), "the daemons use the disk");
    let _ = hosts.run_ok(0, "! mountpoint /run/cluster-memory-root");
}

/// Types of the root file systems of `clusterd` and `fenced`.
fn in_memory(hosts: &Machines) -> String {
    let line = "for name in clusterd fenced; do \
                stat -f -c %T /proc/$(systemctl show -P MainPID $name)/root/; done | xargs";
    hosts.run_ok(0, line).trim().to_owned()
}
