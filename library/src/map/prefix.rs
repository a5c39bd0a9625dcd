//! Reads and watches of the keys with a common prefix.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::{Entries, Map, Versioned, Watch};
use crate::{Data, Error};

/// A set of adjacent keys. The function spares all other code the bound `K: AsRef<[u8]>`.
pub(super) struct Prefix<K> {
    first: K,
    bytes: fn(&K) -> &[u8],
}

impl<K: AsRef<[u8]>> From<K> for Prefix<K> {
    fn from(first: K) -> Self {
        Self { first, bytes: K::as_ref }
    }
}

impl<K> Prefix<K> {
    pub(super) fn covers(&self, key: &K) -> bool {
        (self.bytes)(key).starts_with((self.bytes)(&self.first))
    }
}

impl<K: Clone + Ord, V: Clone> Entries<K, V> {
    pub(super) fn copy_prefix(&self, prefix: &Prefix<K>) -> BTreeMap<K, Versioned<V>> {
        let rest = self.entries.range::<K, _>((Bound::Included(&prefix.first), Bound::Unbounded));
        let covered = rest.take_while(|(key, _)| prefix.covers(&key.value));
        covered.map(|(key, entry)| (key.value.clone(), entry.copy())).collect()
    }
}

/// For keys that are ordered like their bytes, as `String` and `Vec<u8>` are.
impl<K: Data + Clone + Ord + AsRef<[u8]>, V: Data + Clone> Map<K, V> {
    /// Returns a copy of the entries whose keys begin with `prefix` (a linearizable read). The
    /// other entries are not visited.
    pub async fn get_prefix(
        &self,
        prefix: impl Into<K>,
    ) -> Result<BTreeMap<K, Versioned<V>>, Error> {
        let prefix = Prefix::from(prefix.into());
        self.0.read(move |map| map.copy_prefix(&prefix)).await
    }

    /// Like [`Map::watch`], for the keys that begin with `prefix`. Changes of other keys do not
    /// count for its backlog.
    #[must_use]
    pub fn watch_prefix(&self, prefix: impl Into<K>) -> Watch<K, V> {
        Watch::new(self.clone(), Some(Prefix::from(prefix.into())))
    }
}
