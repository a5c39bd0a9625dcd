//! Lost nodes that may still run services, and how they stay known when all managers end.
//!
//! A new state waits for every configured node, but a lost one may have been removed from the
//! configuration. So every node stores their ids, and reports them before the results of its
//! probes.

use std::collections::BTreeSet;

use super::{LocalState, Service, Services};

impl Services {
    /// Whether no manager of the node has arrived, and nothing proves that it has stopped.
    pub(super) fn is_unknown(&self, id: u32) -> bool {
        self.nodes.get(&id).is_none_or(|node| node.boot.is_empty() && node.off.is_none())
    }

    /// The `stored` nodes that a node has to report.
    pub(crate) fn missing_lost(&self, stored: &BTreeSet<u32>) -> BTreeSet<u32> {
        let is_missing = |id: &u32| self.has_claims() && self.is_unknown(*id);
        stored.difference(&self.lost).copied().filter(is_missing).collect()
    }

    pub(super) fn restore_lost(&mut self, stored: &BTreeSet<u32>) {
        let missing = self.missing_lost(stored);
        self.lost.extend(missing);
    }

    /// The reported nodes that are no longer configured, and still need a proof.
    pub(crate) fn dropped(&self) -> impl Iterator<Item = u32> {
        let nodes = &self.policies.nodes;
        let is_dropped = move |id: &u32| !nodes.is_empty() && !nodes.contains_key(id);
        self.lost.iter().copied().filter(is_dropped).filter(|id| self.is_unknown(*id))
    }

    /// The nodes that replace the `stored` ones. Only a proof or a return removes one.
    pub(crate) fn later_lost(&self, stored: &BTreeSet<u32>) -> BTreeSet<u32> {
        let is_open = |id: &u32| self.nodes.get(id).is_none_or(|it| !it.here && it.off.is_none());
        let may_run = |id: &u32| {
            let runs =
                |it: &Service| it.local_states.get(id).is_some_and(|it| *it != LocalState::Clean);
            stored.contains(id) || self.lost.contains(id) || self.services.values().any(runs)
        };
        let all = self.nodes.keys().chain(stored).chain(&self.lost).copied();
        all.filter(is_open).filter(may_run).collect()
    }
}
