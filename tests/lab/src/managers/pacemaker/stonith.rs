//! Fencing by Pacemaker (STONITH) with a simulated BMC that needs one second, to compare its times
//! with `fenced`.
//!
//! The BMC does not switch the host off. The host is already off, or its state does not matter.

use std::time::Instant;

use super::super::cluster;
use super::super::place::{Condition, Hosts};
use super::super::report::Report;
use super::{manager, online};

/// The host that is fenced. The BMC runs on the first node, and is reached from there.
const VICTIM: usize = 2;

/// Script that creates the BMC on a host.
const BMC: &str = include_str!("stonith/bmc.sh");

/// Queries the BMC until it answers.
const STATUS: &str = "ipmitool -I lan -R 20 -N 1 -H 192.168.10.11 -p 9001 -U fence -P secret \
    chassis status";

/// The same settings as for `fenced` in `cluster.conf`.
pub(super) const CONFIGURE: &str = "cibadmin --create -o resources -X '<primitive id=\"bmc\" \
    class=\"stonith\" type=\"fence_ipmilan\"><instance_attributes id=\"bmc-ia\">\
    <nvpair id=\"bmc-1\" name=\"pcmk_host_list\" value=\"node3\"/>\
    <nvpair id=\"bmc-2\" name=\"ip\" value=\"192.168.10.11\"/>\
    <nvpair id=\"bmc-3\" name=\"ipport\" value=\"9001\"/>\
    <nvpair id=\"bmc-4\" name=\"username\" value=\"fence\"/>\
    <nvpair id=\"bmc-5\" name=\"password\" value=\"secret\"/>\
    <nvpair id=\"bmc-6\" name=\"power_wait\" value=\"0\"/></instance_attributes></primitive>'";

/// Runs the scenario.
///
/// # Errors
/// A step is not reached in time.
pub fn run(place: &mut Hosts, report: &mut Report<'_>) -> Result<(), String> {
    let all: Vec<usize> = (0..place.machines.len()).collect();
    cluster::form(place, report, &all)?;
    for &host in &all {
        manager(place, host)?;
    }
    online(place, &all, &all)?;
    bmc(place)?;
    let configured = place.machines[0].run(CONFIGURE)?;
    report.check("a BMC is there, and Pacemaker knows it", configured.fine(), &configured.output);
    place.until("Pacemaker has started the device", |place| {
        let ran = place.machines[0].run("crm_resource --resource bmc --locate")?;
        Ok(Condition::when(ran.contains("is running on"), &ran.output))
    })?;
    let before = place.kill_engine(VICTIM)?;
    let fenced = times_fenced(place, 1)?;
    report.took("kill -9 of the daemon alone: fenced", before, fenced)?;
    let _ = place.crash(VICTIM)?;
    place.boot(VICTIM)?;
    place.engine(VICTIM)?;
    manager(place, VICTIM)?;
    online(place, &all, &all)?;
    let before = place.crash(VICTIM)?;
    let fenced = times_fenced(place, 2)?;
    report.took("the host crashes: fenced", before, fenced)
}

/// Starts a BMC for the third host and waits until it answers.
///
/// # Errors
/// The BMC does not answer.
pub(in super::super) fn bmc(place: &mut Hosts) -> Result<(), String> {
    let made = place.machines[0].run(BMC)?;
    place.start(0, "bmc", "exec ipmi_sim -c /run/bmc/conf -f /run/bmc/emu -s /run/bmc -n")?;
    let answers = place.machines[0].run(STATUS)?;
    let all = made.fine() && answers.fine();
    if all { Ok(()) } else { Err(format!("no BMC: {}{}", made.output, answers.output)) }
}

/// Waits until the first host would ask the BMC about a silent third host.
pub(in super::super) fn until_trusted(place: &Hosts) -> Result<Instant, String> {
    place.until("the power state of the BMC is trusted", |place| {
        let ran = place.machines[0].run("corosync-cmapctl -g fenced.trusted")?;
        Ok(Condition::when(ran.contains("= 3"), &ran.output))
    })
}

/// Switches the third host off, so that its BMC reports that. Returns the time before.
pub(in super::super) fn power_off(place: &mut Hosts) -> Result<Instant, String> {
    place.machines[0].run("echo 0 >/run/bmc/power")?;
    place.crash(VICTIM)
}

/// Waits until the host was fenced this many times.
pub(in super::super) fn times_fenced(place: &Hosts, times: usize) -> Result<Instant, String> {
    place.until("Pacemaker has fenced the node", |place| {
        let ran = place.machines[0].run("stonith_admin --history node3 --verbose")?;
        let done =
            ran.stdout.lines().filter(|line| line.contains("node3") && line.contains("success"));
        Ok(Condition::when(done.count() == times, &ran.output))
    })
}
