//! History of quorate memberships, and which of them are successors of others.
//!
//! The checker keeps this history across restarts, and does not read the records of the nodes.

use std::collections::{BTreeMap, BTreeSet};

use totem::RingId;

use crate::check::group::NodeIndexSet;

/// All quorate memberships of a run.
#[derive(Clone, Debug)]
pub(super) struct QuorateHistory {
    links: Vec<NodeIndexSet>,
    index: BTreeMap<(RingId, NodeIndexSet), usize>,
    /// For each node, the memberships that it was in or had learned of, in any of its starts.
    known: Vec<BTreeSet<usize>>,
}

impl QuorateHistory {
    pub(super) fn new(nodes: usize) -> Self {
        let known = vec![BTreeSet::new(); nodes];
        Self { links: Vec::new(), index: BTreeMap::new(), known }
    }

    /// Records a quorate membership. Returns another one that has no member in common with it and
    /// neither precedes nor follows it, if there is one: a split brain.
    pub(super) fn enter(&mut self, ring: RingId, members: NodeIndexSet) -> Option<NodeIndexSet> {
        let number = self.links.len();
        if *self.index.entry((ring, members)).or_insert(number) != number {
            return None;
        }
        let before: BTreeSet<usize> =
            members.iter().flat_map(|node| self.known[node].iter().copied()).collect();
        for node in members.iter() {
            self.known[node].extend(before.iter().copied());
            self.known[node].insert(number);
        }
        // An entry cannot precede an older one.
        let mut others = self.links.iter().enumerate();
        let apart =
            others.find(|&(other, link)| link.and(members).is_empty() && !before.contains(&other));
        let apart = apart.map(|(_, &link)| link);
        self.links.push(members);
        apart
    }
}
