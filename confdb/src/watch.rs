//! Subscriptions to changes of the object tree, so that clients need not poll.
//!
//! The result is a list of notices, which the daemon sends to the clients. A watch ends when its
//! object is deleted, and the deletion is its last notice.

use std::collections::BTreeMap;

use crate::error::TreeError;
use crate::tree::{Change, ChangeKind, Handle};

/// Maximum number of watches.
pub const MAX_WATCHES: usize = 4096;

/// Identifies a watch. Never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct WatchId(u64);

impl WatchId {
    /// The identifier as a number, for clients and logs.
    #[must_use]
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Converts the number from a client. The watch may not exist.
    #[must_use]
    pub const fn from_number(number: u64) -> Self {
        Self(number)
    }
}

/// The scope of a watch.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Depth {
    /// The object, its keys, and the creation and deletion of its children.
    Object,
    /// The object and all its descendants.
    Subtree,
}

/// A change that matches a watch.
#[derive(Clone, PartialEq, Debug)]
pub struct Notice {
    /// The matching watch.
    pub watch: WatchId,
    /// The change of the tree.
    pub change: Change,
}

/// All active watches.
#[derive(Clone, Debug, Default)]
pub struct Watches {
    watches: BTreeMap<WatchId, Watch>,
    next: u64,
}

#[derive(Clone, Copy, Debug)]
struct Watch {
    object: Handle,
    depth: Depth,
}

impl Watches {
    /// Starts to watch an object. There is no error if it does not exist, but there will be no
    /// notices.
    ///
    /// # Errors
    /// The maximum number of watches has been reached.
    pub fn watch(&mut self, object: Handle, depth: Depth) -> Result<WatchId, TreeError> {
        if self.watches.len() >= MAX_WATCHES {
            return Err(TreeError::TooManyWatches(MAX_WATCHES));
        }
        let id = WatchId(self.next);
        self.next += 1;
        self.watches.insert(id, Watch { object, depth });
        Ok(id)
    }

    /// The watched object; `None` if the watch has ended.
    #[must_use]
    pub fn object(&self, watch: WatchId) -> Option<Handle> {
        self.watches.get(&watch).map(|watch| watch.object)
    }

    /// Ends a watch.
    ///
    /// # Errors
    /// The watch does not exist.
    pub fn unwatch(&mut self, watch: WatchId) -> Result<(), TreeError> {
        self.watches.remove(&watch).map(|_| ()).ok_or(TreeError::NoSuchWatch(watch.0))
    }

    /// All notices for a list of changes, in order. For each change, they are sorted by the age of
    /// the watch.
    pub fn notices(&mut self, changes: &[Change]) -> Vec<Notice> {
        let mut notices = Vec::new();
        for change in changes {
            let concerned = self.watches.iter().filter(|(_, watch)| watch.matches(change));
            notices.extend(concerned.map(|(id, _)| Notice { watch: *id, change: change.clone() }));
            if change.kind == ChangeKind::Deleted {
                self.watches.retain(|_, watch| Some(&watch.object) != change.lineage.last());
            }
        }
        notices
    }
}

impl Watch {
    fn matches(&self, change: &Change) -> bool {
        let Some(above) = change.lineage.iter().rev().position(|object| *object == self.object)
        else {
            return false;
        };
        match (self.depth, &change.kind) {
            (Depth::Subtree, _) => true,
            (Depth::Object, ChangeKind::Created | ChangeKind::Deleted) => above <= 1,
            (Depth::Object, ChangeKind::Set { .. } | ChangeKind::Unset { .. }) => above == 0,
        }
    }
}

#[cfg(test)]
mod tests;
