//! Unmodified Pacemaker on three nodes: a resource fails over in several ways, and the failed node
//! returns.
//!
//! The scenario observes the cluster only with programs from Debian, as operators do.

use std::time::Instant;

use super::cluster;
use super::place::{Condition, Hosts};
use super::report::Report;

mod failures;
mod outputs;
pub mod power_loss;
pub mod silent_host;
pub mod stonith;

/// A dummy resource, without fencing.
const CONFIGURE: &str = "crm_attribute -t crm_config -n stonith-enabled -v false && \
    cibadmin --create -o resources -X '<primitive id=\"thing\" class=\"ocf\" \
    provider=\"pacemaker\" type=\"Dummy\"><operations><op id=\"thing-monitor\" name=\"monitor\" \
    interval=\"10s\"/></operations></primitive>'";

/// Runs the scenario.
///
/// # Errors
/// A step is not reached in time.
pub fn run(place: &mut Hosts, report: &mut Report<'_>) -> Result<(), String> {
    form(place, report)?;
    outputs::check(place, report)?;
    for failure in failures::ALL {
        failures::run(place, report, failure)?;
    }
    stop(place, report)
}

/// Starts the cluster and Pacemaker, and creates the resource.
fn form(place: &mut Hosts, report: &mut Report<'_>) -> Result<(), String> {
    let all: Vec<usize> = (0..place.machines.len()).collect();
    cluster::form(place, report, &all)?;
    let before = Instant::now();
    for &host in &all {
        manager(place, host)?;
    }
    let online = online(place, &all, &all)?;
    report.took("Pacemaker starts: all are online", before, online)?;
    let before = Instant::now();
    let made = place.machines[0].run(CONFIGURE)?;
    report.check("crm_attribute and cibadmin configure a resource", made.fine(), &made.output);
    let started = running(place, &all, |_| true)?;
    report.took("a resource is made: it is started", before, started)?;
    settled(place, all[0])
}

/// Starts Pacemaker on a host.
pub(super) fn manager(place: &mut Hosts, host: usize) -> Result<(), String> {
    place.start(host, "pacemakerd", "exec pacemakerd")
}

/// Waits until Pacemaker on `hosts` shows exactly `nodes` online.
pub(super) fn online(place: &Hosts, hosts: &[usize], nodes: &[usize]) -> Result<Instant, String> {
    let names: Vec<&str> = nodes.iter().map(|&node| place.machines[node].name()).collect();
    let wanted = format!("* Online: [ {} ]", names.join(" "));
    place.until(&format!("crm_mon shows {wanted} on {hosts:?}"), |place| {
        for &host in hosts {
            let ran = place.machines[host].run("crm_mon -1")?;
            if !(ran.fine() && ran.contains(&wanted) && ran.contains("partition with quorum")) {
                return Ok(Condition::NotYet(ran.output));
            }
        }
        Ok(Condition::Met)
    })
}

/// Waits until the resource runs on a single node that satisfies `will_do`, as reported by the
/// first of `hosts`.
fn running(
    place: &Hosts,
    hosts: &[usize],
    will_do: impl Fn(usize) -> bool,
) -> Result<Instant, String> {
    place.until("the resource runs", |place| {
        let (at, seen) = located(place, hosts[0])?;
        Ok(Condition::when(matches!(at.as_slice(), [node] if will_do(*node)), &seen))
    })
}

/// Waits until Pacemaker has no pending actions.
fn settled(place: &Hosts, host: usize) -> Result<(), String> {
    let ran = place.machines[host].run("crm_resource --wait --timeout=50")?;
    if ran.fine() { Ok(()) } else { Err(format!("Pacemaker does not settle: {}", ran.output)) }
}

/// Nodes that run the resource, as reported by a host, and the output of the command.
fn located(place: &Hosts, host: usize) -> Result<(Vec<usize>, String), String> {
    let ran = place.machines[host].run("crm_resource --resource thing --locate")?;
    let nodes = ran.stdout.lines().filter_map(|line| {
        let name = line.strip_prefix("resource thing is running on: ")?.trim();
        place.machines.iter().position(|machine| machine.name() == name)
    });
    Ok((nodes.collect(), ran.output))
}

/// Stops Pacemaker cleanly on the node with the resource.
fn stop(place: &mut Hosts, report: &mut Report<'_>) -> Result<(), String> {
    let (at, seen) = located(place, 0)?;
    let &[leaver] = at.as_slice() else { return Err(format!("the resource is nowhere: {seen}")) };
    let others: Vec<usize> = (0..place.machines.len()).filter(|&host| host != leaver).collect();
    let before = place.stop(leaver, "pacemakerd")?;
    let moved = running(place, &others, |node| node != leaver)?;
    report.took("Pacemaker stops: the resource is elsewhere", before, moved)?;
    let offline = online(place, &others, &others)?;
    report.took("Pacemaker stops: the node is offline", before, offline)
}
