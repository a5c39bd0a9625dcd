//! Tests `corosync-notifyd`, which reports cluster events, and `dlm_controld` of the distributed
//! lock manager (DLM).
//!
//! The kernel has no DLM. `dlm_controld` finds empty files in place of the kernel's interface, and
//! ends before it would use them. [`start_lock_space`] keeps it running: it then manages members,
//! fencing and recovery of a lock space, but no locks.

use std::time::Instant;

use super::cluster;
use super::place::{Condition, Hosts};
use super::report::Report;

/// Creates the files that `dlm_controld` expects from the kernel.
const KERNEL: &str = include_str!("companions/kernel.sh");

/// Output of `dlm_controld` on the first of three nodes, while it joins its group as the only
/// member and negotiates a protocol version.
const EXPECTED_OUTPUT: [&str; 6] = [
    "cmap totem.cluster_name = 'managers'",
    "cpg_join dlm:controld ...",
    "dlm:controld conf 1 1 0 memb 1 join 1 left 0",
    " 3 memb 1 2 3\n",
    "daemon run 3.1.1 max 3.1.1 kernel run 1.1.1 max 1.1.1",
    "cpg_leave dlm:controld ...",
];

/// Last line of its output.
const LAST_LINE: &str = "Failure to open plock device: No such device";

/// Follows [`KERNEL`]. An idle terminal stands for the device of the POSIX locks.
const KEEP_RUNNING: &str = "\
    mkdir /dev/pts && mount -t devpts -o newinstance pts /dev/pts && \
    ln -sf ../pts/ptmx /dev/misc/dlm_plock && echo 2 dlm_plock >/run/misc && exec dlm_controld -D";

/// Sends the uevent with which the kernel asks `dlm_controld` to join the lock space `data`. The
/// numbers are `AF_NETLINK`, `SOCK_DGRAM` and `NETLINK_KOBJECT_UEVENT`.
const JOIN: &str = "\
    perl -e 'socket(S, 16, 2, 15) and
        send(S, q(online@/kernel/dlm/data), 0, pack(q(SSLL), 16, 0, shift, 0)) or die $!' \
    $(cat /run/dlm_controld/dlm_controld.pid)";

/// Runs the scenario.
///
/// # Errors
/// A step is not reached in time.
pub fn run(place: &mut Hosts, report: &mut Report<'_>) -> Result<(), String> {
    cluster::form(place, report, &[0, 1, 2])?;
    notified(place, report)?;
    locks(place, report)
}

/// `corosync-notifyd` reports joined and lost nodes, and changes of the quorum.
fn notified(place: &mut Hosts, report: &mut Report<'_>) -> Result<(), String> {
    place.start(0, "notifyd", "exec stdbuf -oL corosync-notifyd -f -o -n")?;
    let logs = |place: &Hosts, line: &str, times: usize| {
        place.until(&format!("corosync-notifyd prints {line:?}"), |place| {
            let text = place.machines[0].printed("notifyd");
            Ok(Condition::when(text.matches(line).count() >= times, &text))
        })
    };
    // It reports only events that happen after its start.
    logs(place, "is now quorate", 1)?;
    let before = place.kill_all(2)?;
    let left = logs(place, "[3] ip:192.168.10.13 left", 1)?;
    report.took("kill -9: corosync-notifyd tells", before, left)?;
    let before = place.kill_all(1)?;
    let blocked = logs(place, "has lost quorum", 1)?;
    report.took("kill -9 of another: it tells of the quorum", before, blocked)?;
    let before = Instant::now();
    place.engine(1)?;
    let joined = logs(place, "[2] ip:192.168.10.12 joined", 1)?;
    report.took("started again: corosync-notifyd tells", before, joined)?;
    logs(place, "is now quorate", 2)?;
    report.check("corosync-notifyd tells of joins, losses and the quorum", true, "");
    place.engine(2)?;
    cluster::members(place, &[0, 1, 2], &[0, 1, 2], Some(true)).map(drop)
}

/// `dlm_controld` starts and learns the nodes. With files that resemble the kernel's interface, it
/// also joins its group.
fn locks(place: &Hosts, report: &mut Report<'_>) -> Result<(), String> {
    let machine = &place.machines[0];
    let ran = machine.run("dlm_controld -D")?;
    let so = ran.contains("our_nodeid 1") && ran.contains("node_config 3");
    report.check("dlm_controld learns of its node and the others", so, &ran.output);
    let so = ran.code == Some(1) && ran.contains("No /sys/kernel/config, is configfs loaded?");
    report.check("it ends where it needs its kernel's configfs", so, &ran.output);
    let ran = machine.run(&format!("{} timeout 20 dlm_controld -D", with_kernel(place)?))?;
    let absent: Vec<&str> =
        EXPECTED_OUTPUT.into_iter().filter(|line| !ran.contains(line)).collect();
    let seen = format!("without {absent:?}:\n{}", ran.output);
    report.check("dlm_controld joins its group and agrees on a protocol", absent.is_empty(), &seen);
    report.check(&format!("it ends with {LAST_LINE:?}"), ran.contains(LAST_LINE), &ran.output);
    Ok(())
}

/// The beginning of a command that finds the files of [`KERNEL`].
fn with_kernel(place: &Hosts) -> Result<String, String> {
    let file = place.scratch().join("kernel.sh");
    std::fs::write(&file, KERNEL).map_err(|error| format!("{}: {error}", file.display()))?;
    Ok(format!("unshare --mount bash {}", file.display()))
}

/// Starts `dlm_controld` on these hosts, and waits until they are the members of one lock space.
///
/// # Errors
/// A step is not reached in time.
pub fn start_lock_space(place: &mut Hosts, hosts: &[usize]) -> Result<Instant, String> {
    let line = format!("exec {} bash -c '{KEEP_RUNNING}'", with_kernel(place)?);
    hosts.iter().try_for_each(|&host| place.start(host, "dlm", &line))?;
    for &host in hosts {
        place.until("dlm_controld is ready", |place| {
            let log = place.machines[host].printed("dlm");
            Ok(Condition::when(log.contains("fence_in_progress_unknown 0"), &log))
        })?;
        let sent = place.machines[host].run(JOIN)?;
        if !sent.fine() {
            return Err(format!("dlm_controld gets no uevent: {}", sent.output));
        }
    }
    lock_space_has(place, hosts)
}

/// Waits until the lock space has exactly these members, and its recovery has ended on all of them.
///
/// # Errors
/// A timeout.
pub fn lock_space_has(place: &Hosts, hosts: &[usize]) -> Result<Instant, String> {
    let ids: Vec<String> =
        hosts.iter().map(|&host| place.machines[host].id().to_string()).collect();
    place.until(&format!("the lock space has the members {ids:?}"), |place| {
        for &host in hosts {
            let ran = place.machines[host].run("dlm_tool ls")?;
            let has_members = cluster::value(&ran.stdout, "members") == Some(&ids.join(" "));
            if !has_members || ran.contains("new change") {
                return Ok(Condition::NotYet(ran.output));
            }
        }
        Ok(Condition::Met)
    })
}
