//! Small sets of nodes, copied freely and compared at every delivery.
//!
//! The members are indices into the list of machines in the plan.

use core::fmt;

/// A set of node indices below [`NodeIndexSet::MAX_COUNT`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct NodeIndexSet(u128);

impl NodeIndexSet {
    pub const EMPTY: Self = Self(0);
    /// Upper bound of the indices.
    pub const MAX_COUNT: usize = 128;

    #[must_use]
    pub fn of(node: usize) -> Self {
        assert!(node < Self::MAX_COUNT, "plans have at most {} nodes", Self::MAX_COUNT);
        Self(1 << node)
    }

    pub fn insert(&mut self, node: usize) {
        self.0 |= Self::of(node).0;
    }

    pub fn remove(&mut self, node: usize) {
        self.0 &= !Self::of(node).0;
    }

    #[must_use]
    pub const fn has(self, node: usize) -> bool {
        node < Self::MAX_COUNT && self.0 & (1 << node) != 0
    }

    /// Intersection.
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    #[must_use]
    pub const fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    #[must_use]
    pub const fn within(self, other: Self) -> bool {
        self.0 & !other.0 == 0
    }

    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    #[must_use]
    pub fn len(self) -> usize {
        self.iter().count()
    }

    /// The members in ascending order.
    pub fn iter(self) -> impl Iterator<Item = usize> {
        let end = Self::MAX_COUNT - usize::try_from(self.0.leading_zeros()).unwrap_or(0);
        (0..end).filter(move |node| self.has(*node))
    }
}

impl FromIterator<usize> for NodeIndexSet {
    fn from_iter<I: IntoIterator<Item = usize>>(nodes: I) -> Self {
        let mut group = Self::EMPTY;
        for node in nodes {
            group.insert(node);
        }
        group
    }
}

impl fmt::Debug for NodeIndexSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter()).finish()
    }
}
