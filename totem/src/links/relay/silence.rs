//! Detects nodes that do not receive this one while a ring forms: they do not answer the probes of
//! the ring, or their joins do not list this node.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use crate::ids::NodeId;
use crate::instant::Instant;
use crate::node_set::NodeSet;

/// Number of joins in a row that list other nodes, but not this one, after which their sender does
/// not receive this node.
const MISSED_JOINS: u32 = 2;

/// A node that gathers repeats its join within this time.
const MAX_JOIN_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Default)]
pub(super) struct Silence {
    /// The last probe of the ring to each node that has not answered since.
    probes: BTreeMap<NodeId, Vec<u8>>,
    /// Joins in a row that do not list this node, by sender.
    missed: BTreeMap<NodeId, u32>,
    /// Time of the last join, by sender.
    joins: BTreeMap<NodeId, Instant>,
}

impl Silence {
    pub(super) fn retain(&mut self, keep: impl Fn(NodeId) -> bool) {
        self.probes.retain(|node, _| keep(*node));
        self.missed.retain(|node, _| keep(*node));
        self.joins.retain(|node, _| keep(*node));
    }

    /// Called for each join. Returns whether it is the first one of its sender for some time.
    pub(super) fn starts_gathering(&mut self, now: Instant, from: NodeId) -> bool {
        self.joins.insert(from, now).is_none_or(|last| now.since(last) > MAX_JOIN_INTERVAL)
    }

    /// Called for each probe of the ring. Returns whether an earlier one is still unanswered.
    pub(super) fn note_probe(&mut self, node: NodeId, probe: &[u8]) -> bool {
        self.probes.insert(node, probe.into()).is_some()
    }

    /// Called for each join with the nodes that its sender receives. Returns whether `me` is
    /// missing for longer than the first joins need.
    pub(super) fn is_missed(&mut self, me: NodeId, from: NodeId, heard: &NodeSet) -> bool {
        if heard.contains(&me) || heard.len() < 2 {
            self.missed.remove(&from);
            return false;
        }
        let missed = self.missed.entry(from).or_default();
        *missed = missed.saturating_add(1);
        *missed >= MISSED_JOINS
    }

    /// Nodes that have not answered the ring, and the last probe of each.
    pub(super) fn unanswered(&self) -> impl Iterator<Item = (NodeId, &[u8])> {
        self.probes.iter().map(|(&node, probe)| (node, &probe[..]))
    }

    /// The node has answered a probe.
    pub(super) fn answered(&mut self, node: NodeId) {
        if !self.probes.is_empty() {
            self.probes.remove(&node);
        }
    }
}
