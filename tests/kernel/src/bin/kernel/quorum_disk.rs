//! The quorum disk on SCSI disks, under systemd.

use std::io;
use std::time::Instant;

use lab::machines::Machines;

use crate::{DISKS, configure, ensure, start, until};

/// Whether the disk has votes.
const VOTES: &str = "cman_tool status | grep '^Quorum device votes: 1'";

/// Starts two nodes with watchdogs and a quorum disk, whose master is `node1`. That node is
/// quorate first, and must not fence the other one during its slow start.
pub(super) fn start_pair(machines: &Machines) -> io::Result<()> {
    configure(
        machines,
        "<fence><method name=\"1\"><device name=\"watchdog\" timeout=\"60\" never_paused=\"1\"/>\
         </method></fence>",
        "<cman expected_votes=\"3\" realtime=\"no\"/><totem token=\"20000\" hold=\"1000\"/>\
         <quorumd label=\"pair\" votes=\"1\" tko=\"12\" tko_up=\"1\" upgrade_wait=\"1\" \
         master_wait=\"2\" io_timeout=\"1\"/><fence_daemon post_join_delay=\"300\"/>",
    )?;
    let make = format!("echo y | mkqdisk -c {DISKS}requests -l pair && systemctl start qdiskd");
    machines.run("node1", &format!("{make}; {}", until(VOTES)))?;
    start(machines)
}

pub(super) fn test(machines: &Machines) -> io::Result<()> {
    if machines.run("node1", VOTES).is_err() {
        start_pair(machines)?;
    }
    machines.power_off("node2");
    let alone = until(&format!("cman_tool status | grep '^Total votes: 2' && {VOTES}"));
    machines.run("node1", &alone)?;

    // The copy appears, and the command outlasts the vote of the old process.
    let copy = format!("dd if={DISKS}requests of={DISKS}volumes bs=1M count=1 oflag=direct");
    let restart = "cluster-lock test -- sh -c 'systemctl restart qdiskd && sleep 15'";
    machines.run("node1", &format!("{copy} && {restart} && {VOTES}"))?;
    let disk = |name: &str| format!("$(basename $(readlink -f {DISKS}{name}))");
    let used = "grep 'using the quorum disk' /var/log/cluster/qdiskd.log | tail -n 1 | grep";
    machines.run("node1", &format!("{used} {}", disk("requests")))?;

    // Only the copy is left, and the root file system has data that it cannot write.
    let began = Instant::now();
    let remove = format!(
        "echo 1 >/sys/block/{}/device/delete; {}",
        disk("requests"),
        "until grep 'is a copy of the quorum disk' /var/log/cluster/qdiskd.log; do sleep 0.5; done"
    );
    machines.run("node1", &format!("{remove}; head -c 20M /dev/zero >/root/dirty"))?;
    machines.hardware("node1", "block_set_io_throttle virtio0 1 0 0 0 0 0")?;
    let after = machines.reset("node1", began)? - began;
    machines.power_off("node1");
    println!("io_timeout has rebooted the machine after {after:.0?}");
    ensure(after.as_secs() < 40, "only the watchdog has reset the machine")
}
