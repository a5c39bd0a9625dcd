//! Set of node ids, stored as a sorted vector.
//!
//! Every join names all nodes up to three times, and every node decodes, compares and copies the
//! joins of all others. With at most a few hundred ids, one block of memory is several times faster
//! for this than a tree.

use alloc::vec::{self, Vec};
use core::cmp::Ordering;
use core::ops::{BitAnd, BitOr, Sub};
use core::{fmt, iter, slice};

use crate::ids::NodeId;

/// Nodes in ascending order of their ids, which is also their order on the ring.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct NodeSet(Vec<NodeId>);

impl NodeSet {
    /// The empty set.
    #[must_use]
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// Number of nodes.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether the set has no node.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The nodes in ascending order.
    #[must_use]
    pub fn as_slice(&self) -> &[NodeId] {
        &self.0
    }

    /// The nodes in ascending order.
    pub fn iter(&self) -> slice::Iter<'_, NodeId> {
        self.0.iter()
    }

    /// The lowest id.
    #[must_use]
    pub fn first(&self) -> Option<&NodeId> {
        self.0.first()
    }

    /// The highest id.
    #[must_use]
    pub fn last(&self) -> Option<&NodeId> {
        self.0.last()
    }

    /// Number of nodes with a lower id than `node`.
    #[must_use]
    pub fn rank(&self, node: NodeId) -> usize {
        self.0.partition_point(|&other| other < node)
    }

    /// Whether the node is in the set.
    #[must_use]
    pub fn contains(&self, node: &NodeId) -> bool {
        self.0.binary_search(node).is_ok()
    }

    /// Adds a node. Returns whether it is new.
    pub fn insert(&mut self, node: NodeId) -> bool {
        self.0.binary_search(&node).map_err(|at| self.0.insert(at, node)).is_err()
    }

    /// Removes a node. Returns whether it was in the set.
    pub fn remove(&mut self, node: &NodeId) -> bool {
        self.0.binary_search(node).map(|at| self.0.remove(at)).is_ok()
    }

    /// Removes all nodes that do not satisfy `keep`.
    pub fn retain(&mut self, keep: impl FnMut(&NodeId) -> bool) {
        self.0.retain(keep);
    }

    /// Removes all nodes.
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// Nodes of this set that are not in `other`, in ascending order.
    pub fn difference<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a NodeId> + Clone {
        self.marked(other).filter(|(_, shared)| !shared).map(|(node, _)| node)
    }

    /// Nodes that are in both sets, in ascending order.
    pub fn intersection<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a NodeId> + Clone {
        self.marked(other).filter(|(_, shared)| *shared).map(|(node, _)| node)
    }

    /// Nodes that are in either set, in ascending order.
    pub fn union<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a NodeId> {
        let (mut own, mut others) = (self.iter().peekable(), other.iter().peekable());
        iter::from_fn(move || match own.peek().zip(others.peek()).map(|(a, b)| a.cmp(b)) {
            Some(Ordering::Less) => own.next(),
            Some(Ordering::Greater) => others.next(),
            Some(Ordering::Equal) | None => {
                let next = own.next();
                others.next().or(next)
            }
        })
    }

    /// Whether all nodes of this set are in `other`.
    #[must_use]
    pub fn is_subset(&self, other: &Self) -> bool {
        self == other || self.difference(other).next().is_none()
    }

    /// Whether all nodes of `other` are in this set.
    #[must_use]
    pub fn is_superset(&self, other: &Self) -> bool {
        other.is_subset(self)
    }

    /// Whether the sets have no node in common.
    #[must_use]
    pub fn is_disjoint(&self, other: &Self) -> bool {
        self.intersection(other).next().is_none()
    }

    /// Each node of this set, and whether `other` contains it. Reads both sets once.
    pub(crate) fn marked<'a>(
        &'a self,
        other: &'a Self,
    ) -> impl Iterator<Item = (&'a NodeId, bool)> + Clone {
        let mut rest = other.as_slice();
        self.iter().map(move |node| {
            while let [first, later @ ..] = rest {
                if first > node {
                    break;
                }
                rest = later;
                if first == node {
                    return (node, true);
                }
            }
            (node, false)
        })
    }
}

impl fmt::Debug for NodeSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self).finish()
    }
}

impl From<Vec<NodeId>> for NodeSet {
    fn from(mut nodes: Vec<NodeId>) -> Self {
        if !nodes.is_sorted_by(|a, b| a < b) {
            nodes.sort_unstable();
            nodes.dedup();
        }
        Self(nodes)
    }
}

impl<const N: usize> From<[NodeId; N]> for NodeSet {
    fn from(nodes: [NodeId; N]) -> Self {
        Vec::from(nodes).into()
    }
}

impl FromIterator<NodeId> for NodeSet {
    fn from_iter<I: IntoIterator<Item = NodeId>>(nodes: I) -> Self {
        Vec::from_iter(nodes).into()
    }
}

impl Extend<NodeId> for NodeSet {
    fn extend<I: IntoIterator<Item = NodeId>>(&mut self, nodes: I) {
        self.0.extend(nodes);
        *self = core::mem::take(&mut self.0).into();
    }
}

impl<'a> Extend<&'a NodeId> for NodeSet {
    fn extend<I: IntoIterator<Item = &'a NodeId>>(&mut self, nodes: I) {
        self.extend(nodes.into_iter().copied());
    }
}

impl IntoIterator for NodeSet {
    type Item = NodeId;
    type IntoIter = vec::IntoIter<NodeId>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<'a> IntoIterator for &'a NodeSet {
    type Item = &'a NodeId;
    type IntoIter = slice::Iter<'a, NodeId>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl Sub for &NodeSet {
    type Output = NodeSet;

    fn sub(self, other: Self) -> NodeSet {
        if other.is_empty() {
            return self.clone();
        }
        NodeSet(self.difference(other).copied().collect())
    }
}

impl BitAnd for &NodeSet {
    type Output = NodeSet;

    fn bitand(self, other: Self) -> NodeSet {
        NodeSet(self.intersection(other).copied().collect())
    }
}

impl BitOr for &NodeSet {
    type Output = NodeSet;

    fn bitor(self, other: Self) -> NodeSet {
        NodeSet(self.union(other).copied().collect())
    }
}

#[cfg(test)]
mod tests;
