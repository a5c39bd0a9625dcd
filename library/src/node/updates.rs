//! Decides whether a voter may restart, also in a rolling update that adds or drops a name.
//!
//! # Invariant
//!
//! **An update never waits for something that only its later steps can bring about.** While some
//! voter [does not use](crate::catalog::Catalog::is_unused_on) a name, the name may lack anything:
//! a majority, a first start, a current copy, the record of the witness. So no such reason is
//! examined:
//!
//! - A replica that cannot work waits with [`Wait::NewName`](crate::Wait::NewName), and does not
//!   count for readiness.
//! - Its risk, the absence of those voters, and missing copies of closed names forbid no restart.
//!
//! **A restart loses no data.** A disk keeps its copy. In memory, the other open replicas must be a
//! majority, unless the name is retired.
//!
//! The loss of a disk is no restart. For that, [`Health::unopened`] must be empty, too.

use std::collections::BTreeSet;

use super::Node;
use crate::admin::{Figures, Health};
use crate::catalog::retirement;
use crate::group::{group, short_name};
use crate::status::first_risk;
use crate::{Condition, NodeStatus, ReplicaStatus, Risk};

impl Node {
    pub(crate) fn health(&self) -> Health {
        let (status, overview) = (self.status(), &self.0.registry.overview);
        let seats = overview.get(&self.0.lease_group).unwrap_or_default().seats;
        let needed = overview.catalog.needed_groups();
        let needed = BTreeSet::from_iter(needed.iter().map(|it| short_name(it)));
        let closed = needed.iter().filter(|name| !status.replicas.contains_key(**name));
        let mut unopened: BTreeSet<_> = closed.map(|it| (self.id(), (*it).to_owned())).collect();
        let mut problems = Vec::new();
        for it in &status.problems {
            let is_unopened = it.condition == Condition::Closed
                || (it.condition == Condition::Missing && self.is_unused_on(it.node, &it.replica));
            if !is_unopened {
                problems.push(it.to_string());
            } else if needed.contains(it.replica.as_str()) {
                unopened.insert((it.node, it.replica.clone()));
            }
        }
        let names = status.replicas.keys();
        problems.extend(names.filter(|it| self.would_lose(it, &status, seats.len())).map(|name| {
            format!(
                "a stop of this node would lose {name}, which too few voters have in memory: first \
                 open it on the others. To give it up, run clusterd-admin retire on a voter that \
                 has closed it, or call Map::delete"
            )
        }));
        let is_used = |name: &str| !seats.keys().any(|node| self.is_unused_on(*node, name));
        let used = status.replicas.iter().filter(|(name, _)| is_used(name));
        let risk = first_risk(used.filter_map(|(_, it)| it.status.risk.as_ref()));
        let has_witness = self.0.registry.witness.is_some() && risk != Some(Risk::Unused);
        problems.extend(risk.filter(|it| *it != Risk::Unused).map(|it| it.to_string()));
        let figures = |it: ReplicaStatus| Figures {
            is_ready: it.status.waiting.is_none() && it.status.stopped.is_none(),
            applied: it.applied,
            keys: it.keys,
            sequencer: it.status.sequencer,
        };
        Health {
            node: self.id(),
            cluster: self.cluster_id().map(|it| it.to_string()),
            is_ready: status.is_ready,
            unopened: unopened.into_iter().collect(),
            is_indispensable: seats.len() == 2 && !has_witness,
            problems,
            replicas: status.replicas.into_iter().map(|(name, it)| (name, figures(it))).collect(),
        }
    }

    /// The group of a name in the status; `None` for the lease table.
    fn group_of(&self, name: &str) -> Option<String> {
        let (kind, name) = name.split_once('/')?;
        group(&self.0.registry.application, kind, name).ok()
    }

    fn is_unused_on(&self, node: u32, name: &str) -> bool {
        let catalog = &self.0.registry.overview.catalog;
        self.group_of(name).is_some_and(|group| catalog.is_unused_on(node, &group))
    }

    /// Whether a name in memory depends on this node, because other voters do not use it.
    fn would_lose(&self, name: &str, status: &NodeStatus, voters: usize) -> bool {
        let (Some(group), registry) = (self.group_of(name), &self.0.registry) else { return false };
        let problems = status.problems.iter().filter(|it| it.replica == name);
        let missing = problems.filter(|it| it.condition == Condition::Missing);
        let unused = missing.filter(|it| self.is_unused_on(it.node, name)).count();
        registry.host.storage(&group).is_none()
            && !registry.overview.catalog.is_recorded(&retirement(&group))
            && status.replicas[name].status.waiting.is_none()
            && unused > 0
            && 2 * (unused + 1) >= voters
    }
}
