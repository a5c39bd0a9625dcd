//! Requests the metadata of the fence agents, and selects the unfence devices.

use std::collections::BTreeSet;

use agents::Metadata;

use crate::plan::{Agents, Device, NodePlan};

/// Names of all agents that these nodes use.
#[must_use]
pub fn used<'p>(nodes: impl IntoIterator<Item = &'p NodePlan>) -> BTreeSet<String> {
    let mut agents = BTreeSet::new();
    for node in nodes {
        let devices = node.methods.iter().flat_map(|method| &method.devices);
        agents.extend(devices.chain(&node.unfence).map(|device| device.agent.clone()));
    }
    agents
}

/// Requests the metadata of these agents in parallel.
pub async fn ask(agents: BTreeSet<String>) -> Agents {
    let mut queries = Vec::new();
    for agent in agents.into_iter().filter(|agent| !agent.is_empty()) {
        let name = agent.clone();
        queries.push((agent, tokio::spawn(async move { Metadata::ask(&name).await.ok() })));
    }
    let mut known = Vec::new();
    for (agent, query) in queries {
        known.push((agent, query.await.ok().flatten()));
    }
    known.into_iter().collect()
}

/// Devices that restore the access of a node when it starts (unfencing): the configured ones, or
/// else those of its fence devices whose metadata declare `on` as automatic.
#[must_use]
pub fn unfencing(node: &NodePlan, agents: &Agents) -> Vec<Device> {
    if !node.unfence.is_empty() {
        return node.unfence.clone();
    }
    let unfences = |device: &&Device| {
        let on = agents.get(&device.agent).and_then(|it| it.action("on"));
        on.is_some_and(agents::metadata::Action::is_automatic)
    };
    let mut found: Vec<Device> = Vec::new();
    for device in node.methods.iter().flat_map(|method| &method.devices).filter(unfences) {
        let device = Device { action: None, ..device.clone() };
        if !found.contains(&device) {
            found.push(device);
        }
    }
    found
}
