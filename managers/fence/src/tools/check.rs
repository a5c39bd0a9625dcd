//! `fence_tool check`: tests the fence devices without fencing. It requests the power status of
//! each node's port, and reports problems before a node fails.
//!
//! Agents without a `status` action are not called: they might treat the unknown action as their
//! default, which is a reboot.

use std::collections::BTreeSet;
use std::fmt;

use agents::Ended;
use confdb::cluster::fencing::power_off::{NEVER_OFF, can_power_off, switches_on};
use confdb::cluster::fencing::trust::TRUST_STATUS;
use health::fencing::NO_METHOD;
use serde::{Deserialize, Serialize};

use crate::domain::shorten;
use crate::plan::{Agents, Device, Method, NodePlan, Plan};
use crate::power::trust::obstacle;
use crate::shell::agent_metadata;
use crate::shell::call::status;
use crate::shell::control::{Answer, Asker, ControlRequest};
use crate::tools::HostPaths;
use crate::watchdog::guest;

/// Arguments that `fenced` adds or reads itself.
const INTERNAL_ARGUMENTS: [&str; 5] = ["agent", "nodename", "name", "id", TRUST_STATUS];

/// Arguments that do not identify the port.
const NON_PORT_ARGUMENTS: [&str; 3] = ["nodename", "delay", TRUST_STATUS];

/// Arguments that select a port or a device.
const PORTS: [&str; 4] = ["port", "plug", "ip", "ipaddr"];

/// Result for one device of one node.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Checked {
    pub node: String,
    pub method: String,
    pub device: String,
    /// Whether no action of an operator is needed.
    pub works: bool,
    /// Whether the device was tested. Some devices cannot be tested in advance.
    pub checked: bool,
    /// Result, with the remedy for a problem.
    pub finding: String,
}

impl fmt::Display for Checked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, method, device, works, checked, finding } = self;
        let mark = match (works, checked) {
            (false, _) => "PROBLEM",
            (true, false) => "unknown",
            (true, true) => "ok     ",
        };
        write!(f, "{mark} {node} {method} {device}: {finding}")
    }
}

/// Result of one device, before the results of the other methods are taken into account.
enum Finding {
    Works(String),
    Unknown(String),
    Fails(String),
}

/// Tests all devices, or only those of the node `only`. `alive` contains the running nodes, whose
/// ports must be on.
pub async fn check(plan: &Plan, alive: &[u32], only: Option<u32>) -> Vec<Checked> {
    let mut nodes: Vec<&NodePlan> = plan.nodes.iter().collect();
    nodes.retain(|node| only.is_none_or(|only| node.id == only));
    let agents = agent_metadata::ask(agent_metadata::used(nodes.iter().copied())).await;
    let mut found = Vec::new();
    for node in nodes {
        found.extend(check_node(plan, node, alive.contains(&node.id), &agents).await);
    }
    found
}

/// Tests all devices of the running configuration, and reports the results to `fenced`. `client` is
/// the name of the calling program.
///
/// # Errors
/// The cluster daemon does not reply.
pub async fn check_all(paths: &HostPaths, client: &str) -> Result<Vec<Checked>, client::Error> {
    let (plan, _) = super::plan(paths, client)?;
    let nodes = super::connect(paths, client)?.nodes()?;
    let alive = nodes.iter().filter(|node| node.state == client::NodeState::Member);
    let found = check(&plan, &alive.map(|node| node.id).collect::<Vec<_>>(), None).await;
    report(&plan, &found, paths);
    Ok(found)
}

/// Joins all findings that need an operator into one line. Empty if there are none.
#[must_use]
pub fn trouble(found: &[Checked]) -> String {
    let text = |it: &Checked| with_device(&it.device, &it.finding);
    found.iter().filter(|it| !it.works).map(text).collect::<Vec<_>>().join("; ")
}

fn with_device(device: &str, finding: &str) -> String {
    if device.is_empty() { finding.to_owned() } else { format!("{device}: {finding}") }
}

/// Reports the findings to `fenced` if they differ from its own, so that an alarm ends with its
/// cause. Does nothing if `fenced` is not running or the user lacks the permission.
pub fn report(plan: &Plan, found: &[Checked], paths: &HostPaths) {
    let Ok(mut fenced) = Asker::open(&paths.run_dir) else { return };
    let Ok(Answer::Domain(view)) = fenced.look(&ControlRequest::Domain) else { return };
    for node in plan.nodes.iter().filter(|node| found.iter().any(|it| it.node == node.name)) {
        let its: Vec<Checked> = found.iter().filter(|it| it.node == node.name).cloned().collect();
        let trouble = trouble(&its);
        let known = view.domain.nodes().get(&node.id).filter(|known| known.joined);
        let news = known.is_some_and(|known| known.trouble != shorten(trouble.clone()));
        if news && fenced.look(&ControlRequest::Checked { node: node.id, trouble }).is_err() {
            return;
        }
    }
}

/// Reports to `fenced` that a device of this node works.
pub fn answered(plan: &Plan, node: &NodePlan, paths: &HostPaths) {
    let node = node.name.clone();
    let [method, device, finding] = [const { String::new() }; 3];
    report(plan, &[Checked { node, method, device, works: true, checked: true, finding }], paths);
}

/// Problems of a node that follow from its configuration alone, as [`trouble`] words them. Devices
/// are not called.
fn configured_trouble(plan: &Plan, node: u32, agents: &Agents) -> String {
    let Some(node) = plan.by_id(node) else { return String::new() };
    if node.methods.is_empty() {
        return NO_METHOD.to_owned();
    }
    let devices = node.methods.iter().flat_map(|method| devices(plan, node, method, agents));
    let problems = devices.filter_map(|(name, device)| Some(with_device(name, &device.err()?)));
    problems.collect::<Vec<_>>().join("; ")
}

/// Result for a node after a configuration change, until its devices are tested again. `None` if
/// the last result is still valid.
#[must_use]
pub fn changed_trouble(before: &Plan, after: &Plan, node: u32, agents: &Agents) -> Option<String> {
    let methods = |plan: &Plan| plan.by_id(node).map(|node| node.methods.clone());
    let [old, new] = [before, after].map(|plan| configured_trouble(plan, node, agents));
    (old != new || methods(before) != methods(after)).then_some(new)
}

/// The devices of a method by name, each with the reason why it cannot be used, if there is one.
fn devices<'p>(
    plan: &Plan,
    node: &NodePlan,
    method: &'p Method,
    agents: &Agents,
) -> Vec<(&'p str, Result<&'p Device, String>)> {
    if let Some(flaw) = method.flaw() {
        let device = method.devices.first().map_or("", |device| device.name.as_str());
        return vec![(device, Err(flaw))];
    }
    let device = |device: &'p Device| {
        let fault = shared(plan, node, device).or_else(|| unable(method, device, agents));
        let fault = fault.or_else(|| stays_on(method, device));
        (device.name.as_str(), fault.map_or(Ok(device), Err))
    };
    method.devices.iter().map(device).collect()
}

async fn check_node(plan: &Plan, node: &NodePlan, alive: bool, agents: &Agents) -> Vec<Checked> {
    let mut found: Vec<(&Method, &str, Finding)> = Vec::new();
    let mut proven = false;
    for method in &node.methods {
        let first = found.len();
        for (name, device) in devices(plan, node, method, agents) {
            let finding = match device {
                Ok(device) => match judge(device, alive, agents).await {
                    Finding::Works(text) => {
                        Finding::Works(text + &trust(node, method, device, agents))
                    }
                    other @ (Finding::Unknown(_) | Finding::Fails(_)) => other,
                },
                Err(fault) => Finding::Fails(fault),
            };
            found.push((method, name, finding));
        }
        let fails = |it: &(_, _, Finding)| matches!(it.2, Finding::Fails(_));
        let works = |it: &(_, _, Finding)| matches!(it.2, Finding::Works(_));
        proven |= !found[first..].iter().any(fails) && found[first..].iter().any(works);
    }
    let checked = |(method, device, finding): (&Method, &str, Finding)| {
        let (works, checked, finding) = match finding {
            Finding::Works(text) => (true, true, text),
            Finding::Fails(text) => (false, true, text),
            Finding::Unknown(text) if proven => (true, false, text),
            Finding::Unknown(text) => {
                let hint = format!(
                    "no other method works; to try it: fence_node {}",
                    text::quote(&node.name)
                );
                (false, false, format!("{text}, and {hint}"))
            }
        };
        let [node, method, device] = [&node.name, &method.name, device].map(str::to_owned);
        Checked { node, method, device, works, checked, finding }
    };
    if node.methods.is_empty() {
        let none = Method { name: String::new(), devices: Vec::new() };
        return vec![checked((&none, "", Finding::Fails(NO_METHOD.to_owned())))];
    }
    found.into_iter().map(checked).collect()
}

/// Whether the `trust_status` of a device has an effect, as the end of a finding.
fn trust(node: &NodePlan, method: &Method, device: &Device, agents: &Agents) -> String {
    if !device.trusts_status() {
        return String::new();
    }
    match obstacle(node, method, agents) {
        None => " (trust_status is active)".to_owned(),
        Some(why) => format!(" (trust_status has no effect: {why})"),
    }
}

/// Finds another node that uses the same port, and would be stopped too.
fn shared(plan: &Plan, node: &NodePlan, device: &Device) -> Option<String> {
    let port = port(device);
    let has = |other: &&NodePlan| {
        let devices = other.methods.iter().flat_map(|method| &method.devices);
        other.id != node.id && devices.into_iter().any(|it| self::port(it) == port)
    };
    let other = plan.nodes.iter().find(has)?;
    Some(format!(
        "{} has the same port of the same device: one of them would be stopped for the other",
        other.name
    ))
}

/// Identifies a port: all arguments except those that do not select it.
fn port(device: &Device) -> String {
    let is_port = |(name, _): &&(String, String)| !NON_PORT_ARGUMENTS.contains(&name.as_str());
    let arguments = device.arguments.iter().filter(is_port);
    let mut named = arguments.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>();
    named.sort();
    // An agent without a port argument finds its node by the name.
    let has = |(name, _): &(String, String)| PORTS.contains(&name.as_str());
    if !device.arguments.iter().any(has) {
        named.push(device.input(None));
    }
    named.join("\n")
}

/// Returns an error if the agent lacks the action that fencing would use.
fn unable(method: &Method, device: &Device, agents: &Agents) -> Option<String> {
    let several = method.devices.len() > 1;
    let action = match device.action.as_deref() {
        None | Some("reboot") if several || !agents.reboots(&device.agent) => "off",
        action => action?,
    };
    let missing = agents.offers(&device.agent, action) == Some(false);
    missing.then(|| format!("{} has no action \"{action}\"", device.agent))
}

/// Returns an error if the method switches other ports off, but not that of this device.
fn stays_on(method: &Method, device: &Device) -> Option<String> {
    let is_off = |it: &Device| can_power_off(&it.agent, it.action.as_deref());
    let port = port(device);
    let same = |it: &&Device| is_off(it) && self::port(it) == port;
    let has_port = device.arguments.iter().any(|(name, _)| PORTS.contains(&name.as_str()));
    let is_on = has_port && switches_on(device.action.as_deref());
    let stays = is_on && !method.devices.iter().any(|it| same(&it));
    stays.then(|| NEVER_OFF.to_owned())
}

async fn judge(device: &Device, alive: bool, agents: &Agents) -> Finding {
    if agents.offers(&device.agent, "status") == Some(false) {
        let agent = &device.agent;
        return Finding::Unknown(format!("cannot be checked: {agent} has no action \"status\""));
    }
    let called = status(device, agents).await;
    let ignored = ignored(device, agents);
    match called.0.ended {
        Ended::Exited(0) => Finding::Works(format!("on{ignored}{}", guest::note(&device.agent))),
        Ended::Exited(2) if alive => Finding::Fails(
            "it says \"off\", and the node runs: this port does not belong to the node, which \
             would not be stopped"
                .to_owned(),
        ),
        Ended::Exited(2) => Finding::Works(format!("off{ignored}")),
        Ended::Exited(_) | Ended::Killed(_) | Ended::Overdue | Ended::Impossible(_) => {
            Finding::Fails(format!("it does not answer: {}{ignored}", called.reason()))
        }
    }
}

/// Warning about attributes that the agent ignores. Their values are omitted, since they may be
/// secret.
fn ignored(device: &Device, agents: &Agents) -> String {
    let Some(agent) = agents.get(&device.agent).filter(|it| !it.parameters().is_empty()) else {
        return String::new();
    };
    let names = device.arguments.iter().map(|(name, _)| name.as_str());
    let unknown = names.filter(|name| !INTERNAL_ARGUMENTS.contains(name) && !agent.takes(name));
    let unknown: BTreeSet<&str> = unknown.collect();
    let unknown: Vec<&str> = unknown.into_iter().collect();
    if unknown.is_empty() {
        return String::new();
    }
    format!(" ({} does not know {}: without effect)", device.agent, unknown.join(", "))
}

#[cfg(test)]
mod tests;
