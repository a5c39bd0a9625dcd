//! `fence_tool check`: tests the fence devices without fencing. It requests the power status of
//! each node's port, and reports problems before a node fails.
//!
//! Agents without a `status` action are not called: they might treat the unknown action as their
//! default, which is a reboot.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use agents::Ended;
use confdb::cluster::fencing::proof::OWN_ATTRIBUTES;
use health::fencing::NO_METHOD;
use serde::{Deserialize, Serialize};

use crate::domain::shorten;
use crate::fencing_sequence::explain;
use crate::node_agent::PortAnswers;
use crate::plan::{Agents, Device, Method, NodePlan, Plan};
use crate::power::trust::{is_ambiguous, obstacle};
use crate::shell::agent_metadata;
use crate::shell::call::status;
use crate::shell::control::{Answer, Asker, ControlRequest};
use crate::tools::HostPaths;

/// Arguments that `fenced` adds.
const ADDED_ARGUMENTS: [&str; 4] = ["agent", "nodename", "name", "id"];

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
    pub finding: String,
    /// Change of the configuration that ends the problem; empty if none is known.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub remedy: String,
}

impl fmt::Display for Checked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, method, device, works, checked, finding, remedy } = self;
        let mark = match (works, checked) {
            (false, _) => "PROBLEM",
            (true, false) => "unknown",
            (true, true) => "ok     ",
        };
        write!(f, "{mark} {node} {method} {device}: {}", explain("", finding, remedy))
    }
}

/// Result of one device, before the results of the other methods are taken into account.
enum Finding {
    Works(String),
    Unknown(String),
    /// The reason, and the remedy if there is a specific one.
    Fails(String, String),
}

/// Result for all devices of one node.
#[derive(Debug, Default)]
pub(crate) struct NodeCheck {
    pub(crate) found: Vec<Checked>,
    pub(crate) ports: PortAnswers,
    /// All devices have answered, and the "off" of one of them can become wrong at any time.
    pub(crate) is_ambiguous: bool,
}

/// A node with all that is needed to judge its methods.
#[derive(Clone, Copy)]
struct Subject<'a> {
    plan: &'a Plan,
    node: &'a NodePlan,
    agents: &'a Agents,
    is_guest: bool,
}

/// The status requests of one check.
#[derive(Default)]
struct Requests {
    on: BTreeSet<String>,
    off: BTreeSet<String>,
    has_failed: bool,
    took: Duration,
}

/// Tests the devices of a node. Their ports must be on if it `is_alive`.
pub(crate) async fn check(
    plan: &Plan,
    node: &NodePlan,
    is_alive: bool,
    is_guest: bool,
) -> NodeCheck {
    let agents = agent_metadata::ask(agent_metadata::used([node])).await;
    Subject { plan, node, agents: &agents, is_guest }.check(is_alive).await
}

/// Tests all devices of the running configuration, and reports the results to `fenced`. `client` is
/// the name of the calling program.
///
/// # Errors
/// The cluster daemon does not reply.
pub async fn check_all(paths: &HostPaths, client: &str) -> Result<Vec<Checked>, client::Error> {
    let (plan, _) = super::plan(paths, client)?;
    let nodes = super::connect(paths, client)?.nodes()?;
    let domain = super::domain_state(paths);
    let agents = agent_metadata::ask(agent_metadata::used(&plan.nodes)).await;
    let mut found = Vec::new();
    for node in &plan.nodes {
        let is_alive =
            nodes.iter().any(|it| it.id == node.id && it.state == client::NodeState::Member);
        let is_guest = domain.is_guest(node.id, crate::is_guest());
        let subject = Subject { plan: &plan, node, agents: &agents, is_guest };
        found.extend(subject.check(is_alive).await.found);
    }
    report(&plan, &found, paths);
    Ok(found)
}

/// Joins all findings that need an operator into one line. Empty if there are none.
#[must_use]
pub fn trouble(found: &[Checked]) -> String {
    let text = |it: &Checked| explain(&it.device, &it.finding, &it.remedy);
    found.iter().filter(|it| !it.works).map(text).collect::<Vec<_>>().join("; ")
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
    let found =
        Checked { node: node.name.clone(), works: true, checked: true, ..Checked::default() };
    report(plan, &[found], paths);
}

/// Result for the node `id` after a configuration change, until its devices are tested again.
/// `None` if the last result is still valid.
#[must_use]
pub fn changed_trouble(
    before: &Plan,
    after: &Plan,
    id: u32,
    agents: &Agents,
    is_guest: bool,
) -> Option<String> {
    let methods = |plan: &Plan| plan.by_id(id).map(|node| node.methods.clone());
    let [old, new] = [before, after].map(|plan| {
        let subject = plan.by_id(id).map(|node| Subject { plan, node, agents, is_guest });
        subject.map(Subject::configured_trouble).unwrap_or_default()
    });
    (old != new || methods(before) != methods(after)).then_some(new)
}

impl Subject<'_> {
    /// Problems that follow from the configuration alone, as [`trouble`] words them. Devices are
    /// not called.
    fn configured_trouble(self) -> String {
        if self.node.methods.is_empty() {
            return NO_METHOD.to_owned();
        }
        let problems = self.node.methods.iter().filter_map(|method| self.defect(method));
        let problems = problems.map(|(device, why, remedy)| explain(&device, &why, &remedy));
        problems.collect::<Vec<_>>().join("; ")
    }

    /// The device that makes a method useless, with the reason and the remedy.
    fn defect(self, method: &Method) -> Option<(String, String, String)> {
        let Self { plan, node, agents, is_guest } = self;
        if let Some(flaw) = plan.flaw(node.id, method, agents, is_guest) {
            return Some((flaw.device.clone(), flaw.cause.to_string(), flaw.remedy(&node.name)));
        }
        let defect =
            |it: &Device| Some((it.name.clone(), unable(method, it, agents)?, String::new()));
        method.devices.iter().find_map(defect)
    }

    async fn check(self, is_alive: bool) -> NodeCheck {
        let Self { node, agents, is_guest, .. } = self;
        let (mut findings, mut requests) = (Vec::new(), Requests::default());
        // The time until the first working method has answered.
        let mut proven = None;
        for method in &node.methods {
            let first = findings.len();
            if let Some((device, why, remedy)) = self.defect(method) {
                findings.push((method.name.as_str(), device, Finding::Fails(why, remedy)));
                continue;
            }
            for device in &method.devices {
                let finding = self.judge(method, device, is_alive, &mut requests).await;
                findings.push((method.name.as_str(), device.name.clone(), finding));
            }
            let fails = findings[first..].iter().any(|it| matches!(it.2, Finding::Fails(..)));
            let works = findings[first..].iter().any(|it| matches!(it.2, Finding::Works(_)));
            proven = proven.or((works && !fails).then_some(requests.took));
        }
        if node.methods.is_empty() {
            findings.push(("", String::new(), Finding::Fails(NO_METHOD.to_owned(), String::new())));
        }
        let Requests { on, off, has_failed, .. } = requests;
        let unknown = node.devices().map(Device::port_name).filter(|it| !on.contains(it));
        let unknown = unknown.filter(|it| !off.contains(it)).collect();
        let incomplete = has_failed.then(|| node.devices().map(Device::port_name).collect());
        let seconds = proven.map_or(0, |took| took.as_secs().try_into().unwrap_or(u32::MAX));
        let conclude = |(method, device, it): (&str, String, Finding)| Checked {
            method: method.to_owned(),
            device,
            ..self.conclude(it, proven.is_some())
        };
        NodeCheck {
            found: findings.into_iter().map(conclude).collect(),
            ports: PortAnswers { off, unknown, incomplete, seconds },
            is_ambiguous: !has_failed
                && node.devices().any(|it| is_ambiguous(it, agents, is_guest)),
        }
    }

    /// Completes a finding. `is_proven` is whether any method of the node works.
    fn conclude(self, finding: Finding, is_proven: bool) -> Checked {
        let node = self.node.name.clone();
        let (works, checked, finding, remedy) = match finding {
            Finding::Works(text) => (true, true, text, String::new()),
            Finding::Fails(text, remedy) => (false, true, text, remedy),
            Finding::Unknown(text) if is_proven => (true, false, text, String::new()),
            Finding::Unknown(text) => {
                let hint = format!("to try it: fence_node {}", text::operand(&node));
                (false, false, format!("{text}, and no other method works; {hint}"), String::new())
            }
        };
        Checked { node, works, checked, finding, remedy, ..Checked::default() }
    }

    async fn judge(
        self,
        method: &Method,
        device: &Device,
        is_alive: bool,
        requests: &mut Requests,
    ) -> Finding {
        if self.agents.offers(&device.agent, "status") == Some(false) {
            let agent = &device.agent;
            return Finding::Unknown(format!(
                "cannot be checked: {agent} has no action \"status\""
            ));
        }
        let called = status(device, self.agents).await;
        requests.took += called.0.took;
        let (ignored, trust) = (ignored(device, self.agents), self.trust(method, device));
        match called.0.ended {
            Ended::Exited(0) => {
                requests.on.insert(device.port_name());
                Finding::Works(format!("on{ignored}{trust}"))
            }
            Ended::Exited(2) if is_alive => {
                requests.off.insert(device.port_name());
                let why = "it says \"off\", and the node runs: this port does not belong to the \
                           node, and gives no proof until it says \"on\"";
                Finding::Fails(why.to_owned(), device.correction(&self.node.name))
            }
            Ended::Exited(2) => Finding::Works(format!("off{ignored}{trust}")),
            Ended::Exited(_) | Ended::Killed(_) | Ended::Overdue | Ended::Impossible(_) => {
                requests.has_failed = true;
                let why = format!("it does not answer: {}{ignored}", called.reason());
                Finding::Fails(why, String::new())
            }
        }
    }

    /// Whether the `trust_status` of a device has an effect, as the end of a finding.
    fn trust(self, method: &Method, device: &Device) -> String {
        if !device.trusts_status() {
            return String::new();
        }
        match obstacle(self.node, method, self.agents, self.is_guest) {
            None => " (trust_status is active)".to_owned(),
            Some(why) => format!(" (trust_status has no effect: {why})"),
        }
    }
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

/// Warning about attributes that the agent ignores. Their values are omitted, since they may be
/// secret.
fn ignored(device: &Device, agents: &Agents) -> String {
    let Some(agent) = agents.get(&device.agent).filter(|it| !it.parameters().is_empty()) else {
        return String::new();
    };
    let names = device.arguments.iter().map(|(name, _)| name.as_str());
    let is_own = |name: &str| ADDED_ARGUMENTS.contains(&name) || OWN_ATTRIBUTES.contains(&name);
    let unknown = names.filter(|name| !is_own(name) && !agent.takes(name));
    let unknown: BTreeSet<&str> = unknown.collect();
    let unknown: Vec<&str> = unknown.into_iter().collect();
    if unknown.is_empty() {
        return String::new();
    }
    format!(" ({} does not know {}: without effect)", device.agent, unknown.join(", "))
}

#[cfg(test)]
mod tests;
