//! Decides which fence methods of a node may end the wait for it (`trust_status`).
//!
//! An agent is identified by its configured name, by the targets of its symbolic links, and by its
//! metadata, which a wrapper or a renamed copy shares with the original. One sign that its "off" is
//! no proof is enough. Unknown agents are trusted: the manual states their contract.

use std::path::{Path, PathBuf};
use std::{env, fs, iter};

use confdb::cluster::fencing::off::{self, Off};
use confdb::cluster::fencing::proof::{NEVER_PAUSED, is_set};
use confdb::cluster::fencing::{power_off, watchdog};
use runtime::planted;

use crate::plan::{Agents, Device, Method, NodePlan};
use crate::shell::agent_metadata;
use crate::watchdog::watchdog_id;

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
    /// Judges the methods of a node, given the metadata of its agents. `is_guest` is whether the
    /// node is a virtual machine.
    #[must_use]
    pub fn of(node: &NodePlan, agents: &Agents, is_guest: bool) -> Self {
        let mut trust = Self::default();
        for method in node.methods.iter().filter(|it| is_requested(it)) {
            let Some(why) = obstacle(node, method, agents, is_guest) else {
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
    pub async fn ask(node: &NodePlan, is_guest: bool) -> Self {
        if !node.methods.iter().any(is_requested) {
            return Self::default();
        }
        Self::of(node, &agent_metadata::ask(agent_metadata::used([node])).await, is_guest)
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
pub(crate) fn obstacle(
    node: &NodePlan,
    method: &Method,
    agents: &Agents,
    is_guest: bool,
) -> Option<String> {
    if node.devices().any(|device| meaning(device, agents, is_guest) == Some(Off::Watchdog)) {
        return Some(
            "a watchdog also fences the node, and does not reset a paused host".to_owned(),
        );
    }
    let doubt = |device: &Device| {
        let arguments = device.arguments.iter().map(|(name, _)| name.as_str());
        off::doubt(&device.agent, meaning(device, agents, is_guest), arguments)
    };
    let doubt = method.devices.iter().find_map(doubt).filter(|_| !planted!(EveryOffIsTrusted));
    doubt.or_else(|| method.flaw()).or_else(|| {
        let other = method.devices.iter().find(|device| !device.trusts_status())?;
        Some(format!("{} in the same method does not have it", other.name))
    })
}

/// A proof that the cluster daemon of a node has ended. The first variant is the stronger one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Stop {
    /// The host was switched off or reset.
    Host,
    /// The watchdog with this id has expired. The host may run in a later boot.
    Watchdog(u64),
}

/// The proof that the success of a method gives. `boot` is the last known one of the node.
pub(crate) fn stop_of(method: &Method, agents: &Agents, boot: &str) -> Option<Stop> {
    let of_device = |device: &Device| {
        let names = names(&device.agent, agents);
        let is = |agent| names.iter().any(|it| it.rsplit('/').next() == Some(agent));
        let mut options = device.arguments.iter().filter_map(|(name, _)| off::option(name));
        match meaning(device, agents, false) {
            _ if options.any(|(_, off)| *off == Off::NoAccess) => None,
            Some(Off::Watchdog) if is("fence_sbd") => Some(Stop::Host),
            Some(Off::Watchdog) if is(watchdog::AGENT) && !boot.is_empty() => {
                Some(Stop::Watchdog(watchdog_id(boot)))
            }
            Some(Off::Watchdog | Off::NoAccess) => None,
            Some(_) | None => Some(Stop::Host),
        }
    };
    let stops = |it: &&Device| power_off::can_power_off(&it.agent, it.action.as_deref());
    method.devices.iter().filter(stops).filter_map(of_device).min()
}

/// The names by which an agent is identified.
fn names(agent: &str, agents: &Agents) -> Vec<String> {
    let target = |link: &PathBuf| Some(link.parent()?.join(fs::read_link(link).ok()?));
    let links = iter::successors(locate(agent), target).take(MAX_LINKS);
    let mut names = vec![agent.to_owned()];
    names.extend(links.map(|path| path.to_string_lossy().into_owned()));
    names.extend(agents.get(agent).map(|metadata| metadata.name.clone()));
    names
}

/// The meaning of a device's "off", if any sign shows that it is no proof.
fn meaning(device: &Device, agents: &Agents, is_guest: bool) -> Option<Off> {
    let (agent, names) = (&device.agent, names(&device.agent, agents));
    let can_move = is_guest && !is_set(&device.arguments, NEVER_PAUSED);
    let is_emulated = can_move && names.iter().any(|name| off::is_bmc(name));
    let named = names.iter().filter_map(|name| off::of_agent(name)).find(|off| !off.is_proof());
    named.or_else(|| agents.doubtful_off(agent)).or(is_emulated.then_some(Off::Migrated))
}

/// Whether the "off" of a device can become wrong at any time, for example by a migration.
pub(crate) fn is_ambiguous(device: &Device, agents: &Agents, is_guest: bool) -> bool {
    let options = device.arguments.iter().filter_map(|(name, _)| off::option(name));
    options.map(|(_, off)| *off).chain(meaning(device, agents, is_guest)).any(Off::is_ambiguous)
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
