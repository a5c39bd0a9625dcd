//! Reads and watches of the keys with a common prefix.

use std::collections::BTreeMap;
use std::ops::Bound;

use super::{Entries, Map, Versioned, Watch};
use crate::{Data, Error};

/// A part of the entries under a prefix, from [`Map::get_page`].
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Page<K, V> {
    pub entries: BTreeMap<K, Versioned<V>>,
    /// The revision of the map at the time of the read.
    pub revision: u64,
    /// The argument `after` for the next page; `None` on the last one.
    pub next: Option<K>,
}

/// A set of adjacent keys. The function spares all other code the bound `K: AsRef<[u8]>`.
pub(super) struct Prefix<K> {
    first: K,
    pub(super) bytes: fn(&K) -> &[u8],
}

impl<K: AsRef<[u8]>> From<K> for Prefix<K> {
    fn from(first: K) -> Self {
        Self { first, bytes: K::as_ref }
    }
}

impl<K> Prefix<K> {
    pub(super) fn as_bytes(&self) -> &[u8] {
        (self.bytes)(&self.first)
    }

    pub(super) fn covers(&self, key: &K) -> bool {
        (self.bytes)(key).starts_with(self.as_bytes())
    }
}

impl<K: Clone + Ord, V: Clone> Entries<K, V> {
    pub(super) fn copy_prefix(&self, prefix: &Prefix<K>) -> BTreeMap<K, Versioned<V>> {
        let rest = self.entries.range::<K, _>((Bound::Included(&prefix.first), Bound::Unbounded));
        let covered = rest.take_while(|(key, _)| prefix.covers(&key.value));
        covered.map(|(key, entry)| (key.value.clone(), entry.copy())).collect()
    }

    /// Copies up to `limit` entries from `start` on, as long as their keys are covered.
    pub(super) fn page(
        &self,
        start: Bound<&K>,
        limit: usize,
        covers: impl Fn(&K) -> bool,
    ) -> Page<K, V> {
        let rest = self.entries.range::<K, _>((start, Bound::Unbounded));
        let mut covered = rest.take_while(|(key, _)| covers(&key.value));
        let entries: BTreeMap<_, _> =
            covered.by_ref().take(limit).map(|(key, it)| (key.value.clone(), it.copy())).collect();
        let next = covered.next().and(entries.keys().next_back()).cloned();
        Page { entries, revision: self.head.revision, next }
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

    /// Like [`Map::get_prefix`], for the first `limit` keys `after` a key, or from the start for
    /// `None`. Each page is a read of its own. A watch [after](Watch::after) the revision of the
    /// first page has the writes between them.
    ///
    /// # Errors
    /// [`Error::Invalid`] for a limit of 0, and those of a read.
    pub async fn get_page(
        &self,
        prefix: impl Into<K>,
        after: Option<K>,
        limit: usize,
    ) -> Result<Page<K, V>, Error> {
        if limit == 0 {
            return Err(Error::Invalid("a page needs a limit of at least 1".to_owned()));
        }
        let prefix = Prefix::from(prefix.into());
        let read = move |map: &Entries<K, V>| {
            let after = after.as_ref().filter(|key| **key >= prefix.first);
            let start = after.map_or(Bound::Included(&prefix.first), Bound::Excluded);
            map.page(start, limit, |key| prefix.covers(key))
        };
        self.0.read(read).await
    }

    /// Like [`Map::watch`], for the keys that begin with `prefix`. Changes of other keys do not
    /// count for its backlog.
    #[must_use]
    pub fn watch_prefix(&self, prefix: impl Into<K>) -> Watch<K, V> {
        Watch::new(self.clone(), Some(Prefix::from(prefix.into())))
    }
}
