//! Readiness of the standby nodes: whether a running service could start there.
//!
//! A node is ready only while its manager reports that the `ready` command of the active
//! configuration passes.

use std::fmt;

use super::recovery::CheckOutcome;
use super::{Phase, Services};

/// Whether a node could take a service over.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Readiness {
    Ready,
    /// There is no current result.
    Unknown,
    /// A start would fail, for this reason.
    NotReady(String),
}

impl fmt::Display for Readiness {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ready => f.write_str("ready"),
            Self::Unknown => f.write_str("no result"),
            Self::NotReady(why) => write!(f, "not ready: {why}"),
        }
    }
}

impl Services {
    /// The other nodes to which the configuration lets a running service fail over.
    #[must_use]
    pub fn standbys(&self, name: &str) -> Vec<u32> {
        let service = self.services.get(name).filter(|it| it.phase == Phase::Started);
        let Some(owner) = service.and_then(|it| it.owner) else { return Vec::new() };
        let nodes = self.policies.nodes.keys().copied();
        nodes.filter(|id| *id != owner && self.may_get(name, *id)).collect()
    }

    /// Whether a node runs the `ready` command of a service.
    pub(crate) fn tests_readiness(&self, name: &str, node: u32) -> bool {
        self.expects_none(name, node) && self.may_get(name, node)
    }

    fn ready_result(&self, name: &str, node: u32) -> Option<&CheckOutcome> {
        self.changes.get(&node)?.ready.get(name).filter(|_| self.expects_none(name, node))
    }

    /// The standby nodes on which the `ready` command fails, with the reasons.
    #[must_use]
    pub fn failed_ready_commands(&self, name: &str) -> Vec<(u32, &str)> {
        let failure = |node: u32| {
            let CheckOutcome::Fails(why) = self.ready_result(name, node)? else { return None };
            Some((node, why.as_str()))
        };
        self.standbys(name).into_iter().filter_map(failure).collect()
    }

    /// The readiness of the standby nodes. Without a `ready` command, only those are listed that
    /// are known not to be ready.
    #[must_use]
    pub fn readiness(&self, name: &str) -> Vec<(u32, Readiness)> {
        let has_command = self.changes.values().any(|it| it.ready.contains_key(name));
        let obstacles = self.obstacles(name);
        let of = |node: u32| {
            let is_current = !self.unresponsive.contains(&node)
                && self.changes.get(&node).is_some_and(|it| it.version >= self.policies.version);
            let has_failed = self.failed_starts(name).any(|(id, _)| id == node);
            let obstacle = obstacles.iter().find(|(id, _)| *id == node).map(|(_, why)| *why);
            let obstacle = obstacle.or(has_failed.then_some("its last start there has failed"));
            let readiness = match (self.ready_result(name, node), obstacle) {
                (Some(CheckOutcome::Fails(why) | CheckOutcome::Unknown(why)), _) => {
                    Readiness::NotReady(why.clone())
                }
                (_, Some(why)) => Readiness::NotReady(why.to_owned()),
                (Some(CheckOutcome::Passes), None) if is_current => Readiness::Ready,
                (Some(CheckOutcome::Passes | CheckOutcome::Pending) | None, None) => {
                    has_command.then_some(Readiness::Unknown)?
                }
            };
            Some((node, readiness))
        };
        self.standbys(name).into_iter().filter_map(of).collect()
    }
}
