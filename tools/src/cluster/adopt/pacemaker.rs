//! Maintenance mode of Pacemaker, in which it stops and starts without touching its resources, and
//! fences nobody.

use std::collections::BTreeSet;
use std::time::Duration;

use super::hosts::{Failure, Hosts};
use super::prediction::attribute;
use super::standby;
use super::step::{Step, UNSET};
use crate::cluster::engine::PACEMAKER;
use crate::cluster::host_report::EngineReport;

/// Time for a Pacemaker that has just started to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(90);

/// Time for all nodes to be online. An election alone takes 20 s.
const ONLINE_TIMEOUT: Duration = Duration::from_secs(180);

/// The command that ends the maintenance mode.
pub(super) const END_MAINTENANCE: &str = "crm_attribute -n maintenance-mode -v false";

pub(super) const STAYS_IN_MAINTENANCE: &str =
    "Pacemaker stays in maintenance mode, because this command has not begun that";

/// The value of `maintenance-mode` that these commands set. No other tool spells it this way, so
/// any other value is the administrator's.
pub(super) const OWN_MAINTENANCE: &str = "ON";

/// Whether a value of `maintenance-mode` turns it on.
pub(super) fn is_on(value: &str) -> bool {
    ["true", "on", "yes", "y", "1"].iter().any(|it| value.eq_ignore_ascii_case(it))
}

/// The value of `maintenance-mode`, once no action is pending; `None` if it is not set.
pub(super) fn maintenance(hosts: &mut dyn Hosts, node: &str) -> Result<Option<String>, Failure> {
    let busy = |why| format!("Pacemaker has pending actions, see crm_mon: {why}");
    hosts.on(node, Step::Settle).map_err(busy)?;
    Ok(Some(hosts.on(node, Step::QueryMaintenance)?).filter(|value| value != UNSET))
}

/// Turns maintenance mode on wherever Pacemaker runs. After an interruption, the nodes may be in
/// several partitions, each with a configuration of its own.
/// The nodes that are about to restart save their standby mode.
pub(super) fn begin_maintenance(
    hosts: &mut dyn Hosts,
    restarting: &[String],
) -> Result<(), Failure> {
    // A later attempt finds the mode on, but actions from before may still be running.
    let mut unsettled = BTreeSet::new();
    hosts.retry(ANSWER_TIMEOUT, &mut |hosts| {
        for (node, _) in hosts.inspect_all()?.into_iter().filter(|(_, it)| is_working(it)) {
            if !is_on(&hosts.on(&node, Step::QueryMaintenance)?) {
                unsettled.insert(node.clone());
                hosts.on(&node, Step::SetMaintenance(Some(OWN_MAINTENANCE.to_owned())))?;
            }
            require_maintenance(hosts, &node)?;
            if unsettled.contains(&node) {
                hosts.on(&node, Step::Settle)?;
                unsettled.remove(&node);
            }
            if restarting.contains(&node) {
                hosts.on(&node, Step::SaveStandby)?;
            }
        }
        Ok(())
    })
}

/// With the wrong libraries, Pacemaker has not reached its engine.
fn is_working(report: &EngineReport) -> bool {
    report.users.contains(PACEMAKER) && !report.wrong_libraries
}

/// Restores the value from before the maintenance through one node, unless the administrator has
/// set another one. That is safe only while Pacemaker is online on all nodes.
pub(super) fn restore_maintenance(
    hosts: &mut dyn Hosts,
    node: &str,
    before: Option<&String>,
) -> Result<(), Failure> {
    let value = hosts.on(node, Step::QueryMaintenance)?;
    if before == Some(&value) || !is_on(&value) {
        return Ok(());
    } else if value != OWN_MAINTENANCE {
        hosts.warn(&format!("{STAYS_IN_MAINTENANCE}; to end it: {END_MAINTENANCE}"));
        return Ok(());
    }
    // If it was on before, the administrator has ended that maintenance between two runs.
    hosts.on(node, Step::SetMaintenance(before.filter(|it| !is_on(it)).cloned())).map(drop)
}

/// Waits for [`await_online`], and restores the standby modes and the value from before the
/// maintenance.
///
/// # Errors
/// Nodes are missing. Maintenance mode stays on, because Pacemaker would recover their resources.
pub(super) fn end_maintenance(
    hosts: &mut dyn Hosts,
    nodes: &[&String],
    before: Option<&String>,
) -> Result<(), Failure> {
    let Some(first) = nodes.first() else { return Ok(()) };
    await_online(hosts, nodes)?;
    nodes.iter().try_for_each(|node| standby::restore(hosts, node))?;
    restore_maintenance(hosts, first, before)
}

/// Waits until Pacemaker is online on all `nodes`, and has probed their resources.
pub(super) fn await_online(hosts: &mut dyn Hosts, nodes: &[&String]) -> Result<(), Failure> {
    let Some(first) = nodes.first() else { return Ok(()) };
    hosts.retry(ONLINE_TIMEOUT, &mut |hosts| {
        let state = hosts.on(first, Step::QueryPacemaker)?;
        require_online(hosts, nodes, &state)
    })?;
    hosts.on(first, Step::Settle).map(drop)
}

/// Fails unless Pacemaker is online on exactly these nodes. A missing one would keep the
/// maintenance from ending, and nobody would wait for a further one.
pub(super) fn require_exactly(hosts: &mut dyn Hosts, nodes: &[&String]) -> Result<(), Failure> {
    let Some(first) = nodes.first() else { return Ok(()) };
    let state = hosts.on(first, Step::QueryPacemaker)?;
    require_online(hosts, nodes, &state)?;
    let (online, units) = (online(&state).len(), nodes.len());
    if online > units {
        return Err(format!("Pacemaker is online on {online} nodes, but its unit runs on {units}"));
    }
    Ok(())
}

/// Fails unless the maintenance mode is in force. A rule can disable its set of properties.
fn require_maintenance(hosts: &mut dyn Hosts, node: &str) -> Result<(), Failure> {
    let state = hosts.on(node, Step::QueryPacemaker)?;
    if state.lines().any(|line| attribute(line, "maintenance-mode") == Some("true")) {
        return Ok(());
    }
    Err(format!("{node}: maintenance-mode was set, but is not in force; it may be under a rule"))
}

/// Compares ids, because the names in Pacemaker may differ from those of the engine.
fn require_online(hosts: &mut dyn Hosts, nodes: &[&String], state: &str) -> Result<(), Failure> {
    let online = online(state);
    for node in nodes {
        if !online.contains(&hosts.on(node, Step::QueryNodeId)?.as_str()) {
            return Err(format!("{node}: its Pacemaker is not online"));
        }
    }
    Ok(())
}

/// Ids of the nodes that are online, in the XML output of `crm_mon`.
fn online(state: &str) -> Vec<&str> {
    let signs = ["<node name=", "online=\"true\"", "pending=\"false\"", "type=\"member\""];
    let lines = state.lines().filter(|line| signs.iter().all(|sign| line.contains(sign)));
    lines.filter_map(|line| attribute(line, "id")).collect()
}

#[cfg(test)]
mod tests;
