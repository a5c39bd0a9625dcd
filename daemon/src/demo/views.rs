//! Collects the latest cluster view of each node, and detects when all members of a view agree on
//! it.
//!
//! A node that has not reported yet, or has ended, has no view and so agrees with nobody.

use std::collections::BTreeMap;
use std::time::Instant;

/// Membership and quorum as one node reports them.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct NodeView {
    /// Ring sequence number.
    pub(super) ring: u64,
    /// Node ids of the members, ascending.
    pub(super) members: Vec<u32>,
    pub(super) quorate: bool,
    /// Votes of the members.
    pub(super) present: u32,
    /// Votes needed for quorum.
    pub(super) needed: u32,
    /// Expected votes.
    pub(super) expected: u32,
    /// Time when the node reported this membership.
    pub(super) at: Instant,
}

impl NodeView {
    /// Compares everything except the time.
    fn agrees(&self, other: &Self) -> bool {
        let at = self.at;
        *self == Self { at, ..other.clone() }
    }
}

/// Latest view of each node, by node id.
#[derive(Clone, Debug, Default)]
pub(super) struct Views {
    views: BTreeMap<u32, NodeView>,
}

impl Views {
    /// Stores the view of a node. Returns it if it is new and all its members now agree on it.
    pub(super) fn note(&mut self, node: u32, view: NodeView) -> Option<&NodeView> {
        let known = self.views.get(&node).is_some_and(|known| known.agrees(&view));
        // A quorum change in the same ring does not change the time of the membership.
        let since = self
            .views
            .get(&node)
            .filter(|known| (known.ring, &known.members) == (view.ring, &view.members));
        let at = since.map_or(view.at, |known| known.at);
        self.views.insert(node, NodeView { at, ..view });
        self.views.get(&node).filter(|view| !known && self.is_shared(view))
    }

    /// Removes the view of a node that has ended.
    pub(super) fn forget(&mut self, node: u32) {
        self.views.remove(&node);
    }

    pub(super) fn view(&self, node: u32) -> Option<&NodeView> {
        self.views.get(&node)
    }

    /// Whether exactly these nodes are members, and all of them agree on that.
    pub(super) fn all_agree_on(&self, nodes: &[u32]) -> bool {
        nodes.iter().all(|node| {
            self.view(*node).is_some_and(|view| view.members == nodes && self.is_shared(view))
        })
    }

    fn is_shared(&self, view: &NodeView) -> bool {
        view.members.iter().all(|member| self.view(*member).is_some_and(|v| v.agrees(view)))
    }
}

#[cfg(test)]
mod tests;
