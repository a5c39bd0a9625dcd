//! Keys that end with the lease of their owner (ephemeral keys).
//!
//! The leases and a map have separate logs, so the map only stores the owner of each such key. The
//! [keeper](super::keeper) of a voter removes the keys when the lease has left the table.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::Entries;
use super::kept::Kept;
use crate::Data;
use crate::leader::Owner;

#[derive(Clone, Serialize, Deserialize)]
#[serde(bound = "K: Data + Clone + Ord", from = "Stored<K>", into = "Stored<K>")]
pub(super) struct Owners<K> {
    pub(super) by_key: Stored<K>,
    keys: BTreeMap<Owner, BTreeSet<Kept<K>>>,
}

pub(super) type Stored<K> = BTreeMap<Kept<K>, Owner>;

impl<K> Default for Owners<K> {
    fn default() -> Self {
        Self { by_key: BTreeMap::new(), keys: BTreeMap::new() }
    }
}

impl<K: Clone + Ord> From<Stored<K>> for Owners<K> {
    fn from(stored: Stored<K>) -> Self {
        let mut owners = Self::default();
        for (key, owner) in stored {
            owners.insert(key, owner);
        }
        owners
    }
}

impl<K> From<Owners<K>> for Stored<K> {
    fn from(owners: Owners<K>) -> Self {
        owners.by_key
    }
}

impl<K> Owners<K> {
    pub(super) fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    pub(super) fn list(&self) -> Vec<Owner> {
        self.keys.keys().cloned().collect()
    }

    /// Whether a later leader under the same name has keys.
    pub(super) fn has_successor_of(&self, owner: &Owner) -> bool {
        let mut later = self.keys.range(owner..).map(|(it, _)| it).filter(|it| *it != owner);
        later.next().is_some_and(|it| it.name == owner.name)
    }
}

impl<K: Clone + Ord> Owners<K> {
    fn insert(&mut self, key: Kept<K>, owner: Owner) {
        self.keys.entry(owner.clone()).or_default().insert(key.clone());
        self.by_key.insert(key, owner);
    }
}

impl<K: Data + Clone + Ord, V: Data + Clone> Entries<K, V> {
    /// Gives an owner to a key that has just been written.
    pub(super) fn own(&mut self, key: Kept<K>, owner: Owner) {
        self.hash.add(&(&key.value, &owner));
        self.owners.insert(key, owner);
    }

    pub(super) fn disown(&mut self, key: &Kept<K>) {
        let Some((key, owner)) = self.owners.by_key.remove_entry(key) else { return };
        self.hash.remove(&(&key.value, &owner));
        let keys = self.owners.keys.get_mut(&owner);
        if keys.is_some_and(|keys| keys.remove(&key) && keys.is_empty()) {
            self.owners.keys.remove(&owner);
        }
    }

    /// Removes the keys of these owners in one write.
    pub(super) fn expire(&mut self, owners: &[Owner]) {
        let of_owners = owners.iter().filter_map(|owner| self.owners.keys.remove(owner));
        let keys: Vec<_> = of_owners.flatten().collect();
        self.head.revision += u64::from(!keys.is_empty());
        keys.iter().for_each(|key| self.remove(key));
    }
}
