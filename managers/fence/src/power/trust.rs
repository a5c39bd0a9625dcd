//! Decides which fence methods of a node may end the wait for it (`trust_status`).
//!
//! An agent is identified by its configured name, by the targets of its symbolic links, and by its
//! metadata, which a wrapper or a renamed copy shares with the original. One sign that its "off" is
//! no proof is enough. Unknown agents are trusted: the manual states their contract.

use std::path::{Path, PathBuf};
use std::{env, fs, iter};

use confdb::cluster::fencing::off::{self, Off};
use runtime::planted;

use crate::plan::{Agents, Device, Method, NodePlan};
use crate::shell::agent_metadata;

/// Maximum length of a chain of symbolic links, as in Linux.
const MAX_LINKS: usize = 40;

/// The effect of `trust_status` for one node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Trust {
    /// Methods whose "off" proves that the node has no power.
    pub methods: Vec<Method>,
    /// Names of the devices whose `trust_status` is ignored, each with the reason.
    pub ignored: Vec<(String, String)>,
}

impl Trust {
    /// Judges the methods of a node, given the metadata of its agents.
    #[must_use]
    pub fn of(node: &NodePlan, agents: &Agents) -> Self {
        let mut trust = Self::default();
        for method in node.methods.iter().filter(|it| is_requested(it)) {
            let Some(why) = obstacle(node, method, agents) else {
                trust.methods.push(method.clone());
                continue;
            };
            let devices = method.devices.iter().filter(|device| device.trusts_status());
            trust.ignored.extend(devices.map(|device| (device.name.clone(), why.clone())));
        }
        trust.ignored.dedup();
        trust
    }

    /// Like [`Trust::of`], but requests the metadata if the node has `trust_status`.
    pub async fn ask(node: &NodePlan) -> Self {
        if !node.methods.iter().any(is_requested) {
            return Self::default();
        }
        Self::of(node, &agent_metadata::ask(agent_metadata::used([node])).await)
    }

    /// One sentence for each device of the node `name` whose attribute is ignored.
    pub(crate) fn warnings(&self, name: &str) -> impl Iterator<Item = String> {
        self.ignored.iter().map(move |(device, why)| {
            format!(
                "{name} keeps its full timeout: trust_status of {device} is ignored, because {why}"
            )
        })
    }
}

fn is_requested(method: &Method) -> bool {
    method.devices.iter().any(Device::trusts_status)
}

/// The reason why the power state of a method does not count.
pub(crate) fn obstacle(node: &NodePlan, method: &Method, agents: &Agents) -> Option<String> {
    let mut all = node.methods.iter().flat_map(|method| &method.devices);
    if all.any(|device| meaning(&device.agent, agents) == Some(Off::Watchdog)) {
        return Some(
            "a watchdog also fences the node, and does not reset a paused host".to_owned(),
        );
    }
    let doubt = |device: &Device| {
        let arguments = device.arguments.iter().map(|(name, _)| name.as_str());
        off::doubt(&device.agent, meaning(&device.agent, agents), arguments)
    };
    let doubt = method.devices.iter().find_map(doubt).filter(|_| !planted!(EveryOffIsTrusted));
    doubt.or_else(|| method.flaw()).or_else(|| {
        let other = method.devices.iter().find(|device| !device.trusts_status())?;
        Some(format!("{} in the same method does not have it", other.name))
    })
}

/// The meaning of an agent's "off", if any sign shows that it is no proof.
fn meaning(agent: &str, agents: &Agents) -> Option<Off> {
    let target = |link: &PathBuf| Some(link.parent()?.join(fs::read_link(link).ok()?));
    let links = iter::successors(locate(agent), target).take(MAX_LINKS);
    let mut signs = vec![off::of_agent(agent)];
    signs.extend(links.map(|path| off::of_agent(&path.to_string_lossy())));
    if let Some(metadata) = agents.get(agent) {
        // Only agents that revoke access restore it on the node itself, or at each start.
        let on = metadata.action("on").filter(|on| on.is_automatic() || on.is_on_target());
        let [name, description] = [metadata.name.as_str(), metadata.purpose()];
        signs.extend([off::of_agent(name), off::of_description(description)]);
        signs.push(on.map(|_| Off::NoAccess));
    }
    signs.into_iter().flatten().find(|off| !off.is_proof())
}

/// The file that a call of the agent executes.
fn locate(agent: &str) -> Option<PathBuf> {
    if agent.contains('/') {
        return Some(Path::new(agent).to_owned());
    }
    env::split_paths(&env::var_os("PATH")?).map(|dir| dir.join(agent)).find(|it| it.is_file())
}

#[cfg(test)]
mod tests;
