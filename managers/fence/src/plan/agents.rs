//! Capabilities of the fence agents, from their metadata: which actions they have, and the timeout
//! of a call.
//!
//! The configuration contains no timeout for a whole call. It is derived from the timeouts and
//! delays of the agent, such as `power_timeout`: the configured value, or else the default of the
//! metadata.

use std::collections::BTreeMap;
use std::time::Duration;

use agents::Metadata;
use agents::metadata::span;
use confdb::cluster::fencing::off::{self, Off};

use super::{Device, NodePlan};

/// Minimum timeout of a call.
pub const MIN_TIMEOUT: Duration = Duration::from_secs(60);

/// Maximum timeout of a call, regardless of the metadata.
pub const MAX_TIMEOUT: Duration = Duration::from_secs(3600);

/// Maximum duration of a round that switches each device of each method off and on.
pub const MAX_ROUND: Duration = MAX_TIMEOUT.saturating_mul(2 * 8 * 8);

/// Suffixes of parameters that contain a duration.
const DURATION_SUFFIXES: [&str; 4] = ["timeout", "wait", "delay", "sleep"];

/// Exception: this switch disables the timeouts of the agent, which then relies on its caller.
const DISABLE_TIMEOUT: &str = "disable_timeout";

/// Parameter with the number of attempts to switch a node on.
const RETRY_PARAMETER: &str = "retry_on";

/// Metadata by agent; `None` for one that has printed none.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Agents(BTreeMap<String, Option<Metadata>>);

impl<M: Into<Option<Metadata>>> FromIterator<(String, M)> for Agents {
    fn from_iter<T: IntoIterator<Item = (String, M)>>(known: T) -> Self {
        Self(known.into_iter().map(|(agent, metadata)| (agent, metadata.into())).collect())
    }
}

impl Agents {
    /// Adds the results of a later query. An agent that did not answer it keeps its metadata.
    pub fn update(&mut self, later: Self) {
        for (agent, metadata) in later.0 {
            let known = self.0.entry(agent).or_default();
            *known = metadata.or(known.take());
        }
    }

    #[must_use]
    pub fn get(&self, agent: &str) -> Option<&Metadata> {
        self.0.get(agent)?.as_ref()
    }

    /// Whether the agent was asked, and has never printed metadata.
    #[must_use]
    pub fn is_silent(&self, agent: &str) -> bool {
        self.0.get(agent).is_some_and(Option::is_none)
    }

    /// Whether both give the same verdict on the proofs of this agent.
    pub(crate) fn agrees_with(&self, other: &Self, agent: &str) -> bool {
        let verdict = |it: &Self| {
            (it.doubtful_off(agent), it.is_silent(agent) && off::of_agent(agent).is_none())
        };
        verdict(self) == verdict(other)
    }

    /// The meaning of an agent's "off", if its name or its metadata show that it is no proof. A
    /// wrapper or a renamed copy has the metadata of the original.
    #[must_use]
    pub fn doubtful_off(&self, agent: &str) -> Option<Off> {
        let mut signs = vec![off::of_agent(agent)];
        if let Some(metadata) = self.get(agent) {
            // Only agents that revoke access restore it on the node itself, or at each start.
            let on = metadata.action("on").filter(|on| on.is_automatic() || on.is_on_target());
            signs.extend([off::of_agent(&metadata.name), off::of_description(metadata.purpose())]);
            signs.push(on.map(|_| Off::NoAccess));
        }
        signs.into_iter().flatten().find(|off| !off.is_proof())
    }

    /// Whether the agent has this action. `None` if its metadata list no actions.
    #[must_use]
    pub fn offers(&self, agent: &str, action: &str) -> Option<bool> {
        let agent = self.get(agent).filter(|it| !it.actions().is_empty())?;
        Some(agent.action(action).is_some())
    }

    /// Whether the agent can reboot a node. Otherwise it has to switch the node off.
    #[must_use]
    pub fn reboots(&self, agent: &str) -> bool {
        self.get(agent).is_none_or(|it| it.action("reboot").is_some())
    }

    /// Timeout of one call. A reboot switches off once, and on up to `retry_on` times.
    #[must_use]
    pub fn timeout(&self, device: &Device) -> Duration {
        let agent = self.get(&device.agent);
        let configured = device.arguments.iter().map(|(name, value)| (plain(name), value.trim()));
        let mut values: BTreeMap<String, &str> = BTreeMap::new();
        for parameter in agent.into_iter().flat_map(Metadata::parameters) {
            values.insert(plain(&parameter.name), parameter.default().unwrap_or_default());
        }
        for (name, value) in configured {
            // The value 0 disables a timeout of the agent. It is not a duration.
            let unlimited = name.ends_with("timeout") && value == "0";
            if !unlimited && span(value).is_some() {
                values.insert(name, value);
            }
        }
        let is_time = |name: &str| {
            name != DISABLE_TIMEOUT && DURATION_SUFFIXES.iter().any(|end| name.ends_with(end))
        };
        let times = values.iter().filter(|(name, _)| is_time(name));
        let once = times.filter_map(|(_, value)| span(value)).fold(Duration::ZERO, sum);
        let tries = values.get(RETRY_PARAMETER).and_then(|tries| tries.parse().ok()).unwrap_or(1);
        let all = once.saturating_mul(1_u32.saturating_add(tries.max(1)));
        let declared = agent.into_iter().flat_map(Metadata::actions).filter_map(|it| it.timeout());
        declared.fold(all, Duration::max).clamp(MIN_TIMEOUT, MAX_TIMEOUT)
    }

    /// Longest timeout of a single agent call for this node.
    #[must_use]
    pub fn longest(&self, node: &NodePlan) -> Duration {
        node.devices().map(|device| self.timeout(device)).max().unwrap_or_default()
    }
}

fn sum(one: Duration, other: Duration) -> Duration {
    one.saturating_add(other)
}

fn plain(name: &str) -> String {
    name.replace('-', "_")
}

#[cfg(test)]
mod tests;
