//! Predicts what Pacemaker does after a switch, with its own scheduler (`crm_simulate`).
//!
//! The switch restarts Pacemaker on all nodes at once, which discards the status section of the
//! CIB. Probes restore the state of the resources, and the attributes that their agents set. Fail
//! counts, modes with the lifetime `reboot`, and the clean shutdown of absent nodes are lost.

use confdb::boolean::parse_bool;
use confdb::load::Configuration;
use text::{printable, quote};

use crate::cluster::engine::Engine;
use crate::cluster::finding::Finding;
use crate::cluster::host_report::Host;
use crate::cluster::remote::{Remote, RemoteError};

pub(super) const QUERY_CIB: &str = "cibadmin --query";
pub(super) const SIMULATE: &str = "crm_simulate --xml-pipe --run";

/// Heading of the actions in the output of [`SIMULATE`].
const SUMMARY: &str = "Transition Summary:";

/// The obstacle of a CIB that fails [`has_probes`], and its remedy.
pub(super) const NO_PROBES: &str =
    "Pacemaker does not probe its resources, and would start them a second time";
pub(super) const ENABLE_PROBES: &str = "crm_attribute -n enable-startup-probes -v true";

/// Beginnings of the names of transient node attributes that no probe restores.
const LOST_ATTRIBUTES: [&str; 4] = ["fail-count-", "last-failure-", "standby", "maintenance"];

/// Seconds for each command.
const TIMEOUT: u32 = 100;

/// Runs a command line with an input on a node with Pacemaker, and returns its output.
type Run<'r> = &'r dyn Fn(&str, &str) -> Result<String, RemoteError>;

/// The actions that a switch to an engine would cause.
pub(super) fn findings(
    remote: &Remote,
    hosts: &[Host],
    conf: &Configuration,
    to: Engine,
) -> Vec<Finding> {
    let restarts = |host: &&Host| {
        let engine = host.report.engine.as_ref();
        engine.is_some_and(|it| it.pacemaker && it.running.as_deref() == Some(to.other().name()))
    };
    // An interrupted switch has to be finished, and has lost the status already.
    let is_resumed = super::is_resumed(hosts);
    let Some(Host { name, .. }) = hosts.iter().find(restarts).filter(|_| !is_resumed) else {
        return Vec::new();
    };
    let run = |line: &str, input: &str| {
        let output = remote.run(name, line, input.as_bytes(), TIMEOUT)?;
        Ok(String::from_utf8_lossy(&output).into_owned())
    };
    let ids: Vec<String> = conf.cluster.nodes.iter().map(|node| node.id.to_string()).collect();
    let findings = predict(&run, &ids).unwrap_or_else(|why| {
        let what = format!("cannot predict what Pacemaker does after the switch: {}", why.cause());
        vec![Finding::new(what, "repeat this command when Pacemaker answers")]
    });
    findings.into_iter().map(|finding| finding.at(name)).collect()
}

/// Compares the actions with the status of now and with that after a restart. `ids` are the nodes
/// in `corosync.conf`.
fn predict(run: Run<'_>, ids: &[String]) -> Result<Vec<Finding>, RemoteError> {
    let cib = run(QUERY_CIB, "")?;
    if !has_probes(&cib) {
        return Ok(vec![Finding::new(NO_PROBES, ENABLE_PROBES)]);
    }
    // A maintenance of the administrator only delays the actions.
    let cib = without_maintenance(&cib);
    let due = actions(run, &cib)?;
    let finding = |action: &String| {
        let what = format!("after the switch, Pacemaker would do this: {}", printable(action));
        match action.split(' ').collect::<Vec<_>>()[..] {
            ["Fence", _, node, ..] => Some(Finding::new(
                what,
                format!("if that node has left the cluster: crm_node --force -R {}", quote(node)),
            )),
            _ if due.contains(action) => None,
            ["Start", ..] => {
                Some(Finding::new(what, "disable the resource if it must not run").into_warning())
            }
            _ => Some(Finding::new(
                what,
                "the switch clears fail counts and temporary standby: clear them first, or give \
                 the resource a stickiness",
            )),
        }
    };
    Ok(actions(run, &after_restart(&cib, ids))?.iter().filter_map(finding).collect())
}

/// The actions that the scheduler plans for a CIB, such as `Move web ( a -> b )`.
fn actions(run: Run<'_>, cib: &[&str]) -> Result<Vec<String>, RemoteError> {
    summary(&run(SIMULATE, &cib.join("\n"))?).map_err(RemoteError::other)
}

/// Whether a Pacemaker that has restarted finds out which resources are running.
pub(super) fn has_probes(cib: &str) -> bool {
    let lines = cib.lines().filter(|line| attribute(line, "name") == Some("enable-startup-probes"));
    !lines.filter_map(|line| attribute(line, "value")).any(|it| parse_bool(it) == Some(false))
}

/// The lines of a CIB as it is after the maintenance.
pub(super) fn without_maintenance(cib: &str) -> Vec<&str> {
    cib.lines().filter(|line| attribute(line, "name") != Some("maintenance-mode")).collect()
}

/// The actions in the output of [`SIMULATE`].
pub(super) fn summary(output: &str) -> Result<Vec<String>, &'static str> {
    let (_, summary) = output.split_once(SUMMARY).ok_or("crm_simulate has printed no summary")?;
    let actions = summary.lines().filter_map(|line| line.trim().strip_prefix("* "));
    Ok(actions.map(|action| action.split_whitespace().collect::<Vec<_>>().join(" ")).collect())
}

/// Removes the status that a restart loses. `cibadmin` prints one tag in each line.
fn after_restart<'c>(cib: &[&'c str], ids: &[String]) -> Vec<&'c str> {
    let (mut kept, mut is_status, mut is_absent) = (Vec::new(), false, false);
    for line in cib {
        let tag = line.trim();
        if tag.starts_with("<node_state ") {
            let is_listed = attribute(tag, "id").is_some_and(|id| ids.iter().any(|it| it == id));
            (is_status, is_absent) =
                (true, !is_listed && attribute(tag, "remote_node") != Some("true"));
        } else if tag == "</status>" {
            (is_status, is_absent) = (false, false);
        }
        let is_lost = |name: &str| LOST_ATTRIBUTES.iter().any(|lost| name.starts_with(lost));
        if !(is_absent || is_status && attribute(tag, "name").is_some_and(is_lost)) {
            kept.push(*line);
        }
    }
    kept
}

pub(super) fn attribute<'t>(tag: &'t str, name: &str) -> Option<&'t str> {
    tag.split_once(&format!(" {name}=\""))?.1.split('"').next()
}

#[cfg(test)]
mod tests;
