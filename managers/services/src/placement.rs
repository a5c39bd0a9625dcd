//! Placement of services: ranks the nodes by failover domain, priority and load, and gives the
//! reason for each excluded node.
//!
//! The result is deterministic, because every replica must choose the same node. Among equal nodes
//! the one with the fewest services is chosen, then the one with the lowest id.

use runtime::planted;
use serde::{Deserialize, Serialize};

use crate::policy::Domain;

/// Node with the properties that placement depends on.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Host {
    pub id: u32,
    /// Reason why the node accepts no services at all.
    pub refuses: Option<Refusal>,
    /// Number of other services that are running or starting there.
    pub services: usize,
    /// Why the service cannot share the node with one of them.
    pub conflict: Option<Refusal>,
    /// Number of services that run with this one, and may not run on the node.
    pub excluded: usize,
    /// Whether the node is a last resort, for example because the service is being relocated away
    /// from it.
    pub avoided: bool,
}

/// Rank of a node for a service. The lowest one is the best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Rank {
    /// Number of services that would have to stop, because they run with this one.
    excluded: usize,
    avoided: bool,
    /// Whether the node is outside of the failover domain.
    outside: bool,
    /// Priority in an ordered failover domain, otherwise 0.
    priority: u32,
    services: usize,
    id: u32,
}

/// Reason why a service cannot start on a node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Refusal {
    /// The service manager of the node is not running.
    Away,
    /// The service manager of the node is still checking which services are running there.
    Looking,
    /// The service manager of the node is shutting down.
    Leaving,
    /// An operator has locked the node with `clusvcadm -l`.
    Locked,
    /// The node is in standby.
    Standby,
    /// The node is about to be fenced.
    Condemned,
    /// The service has failed to start there, with the error of the agent.
    Tried(String),
    /// The node is outside of a restricted failover domain.
    Outside,
    /// Another service is running there, and one of the two is exclusive.
    Exclusive,
    /// This service is running there, and must not share a node with the other one.
    Apart(String),
    /// The service runs only on the node of this one, which is not running there.
    Elsewhere(String),
    /// The service runs only beside an instance of this clone, and none is running there.
    NoInstance(String),
    /// The copy of its database there cannot become the primary, for this reason.
    Unfit(String),
}

impl Refusal {
    /// Text for operators, to be printed after the name of the node.
    #[must_use]
    pub fn text(&self) -> String {
        match self {
            Self::Away => health::services::NO_MANAGER.to_owned(),
            Self::Looking => health::services::STILL_CHECKING.to_owned(),
            Self::Leaving => "its manager is being stopped".to_owned(),
            Self::Locked => "locked there by 'clusvcadm -l'".to_owned(),
            Self::Standby => "it is in standby".to_owned(),
            Self::Condemned => "it is being fenced".to_owned(),
            Self::Tried(words) => format!("it did not start there: {words}"),
            Self::Outside => "not in the service's restricted failover domain".to_owned(),
            Self::Exclusive => "another service is there, and one of them runs alone".to_owned(),
            Self::Apart(other) => format!("{other} is there, and the two never share a node"),
            Self::Elsewhere(leader) => health::services::runs_with(leader),
            Self::Unfit(why) => why.clone(),
            Self::NoInstance(clone) => format!("it needs {clone}, which does not run there"),
        }
    }
}

/// Ranks each node for a service, or returns the reason why it is excluded. Keeps the order of
/// `hosts`.
#[must_use]
pub fn judge(domain: Option<&Domain>, hosts: &[Host]) -> Vec<(u32, Result<Rank, Refusal>)> {
    let one = |host: &Host| {
        let priority = domain.and_then(|domain| domain.members.get(&host.id));
        let outside = domain.is_some() && priority.is_none();
        let restricted = domain.is_some_and(|domain| domain.restricted);
        if outside && restricted && !planted!(RestrictedIgnored) {
            return Err(Refusal::Outside);
        }
        if let Some(refusal) = &host.refuses {
            return Err(refusal.clone());
        }
        if let Some(conflict) = &host.conflict
            && !planted!(ExclusiveIgnored)
        {
            return Err(conflict.clone());
        }
        let ordered = domain.is_some_and(|domain| domain.ordered);
        let priority = priority.filter(|_| ordered).copied().unwrap_or(0);
        let Host { id, services, excluded, avoided, .. } = *host;
        Ok(Rank { excluded, avoided, outside, priority, services, id })
    };
    hosts.iter().map(|host| (host.id, one(host))).collect()
}

/// Chooses the best node for a service.
#[must_use]
pub fn place(domain: Option<&Domain>, hosts: &[Host]) -> Option<u32> {
    let judged = judge(domain, hosts);
    let ranked = judged.into_iter().filter_map(|(id, verdict)| Some((verdict.ok()?, id)));
    ranked.min().map(|(_, id)| id)
}

/// Whether a service on node `from` should fail back to node `to`, which its failover domain
/// prefers.
#[must_use]
pub fn goes_back(domain: Option<&Domain>, from: u32, to: u32) -> bool {
    let Some(domain) = domain else { return false };
    let rank = |id| domain.members.get(&id).copied().unwrap_or(u32::MAX);
    let wanted = domain.ordered && !domain.nofailback;
    wanted && rank(to) < rank(from)
}

#[cfg(test)]
mod tests;
