//! Encodes the snapshot of a map in slices, so that local reads need not wait for all of it, and
//! decodes its entries.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Mutex;

use bytes::Bytes;
use serde::de::{MapAccess, Visitor};
use serde::ser::SerializeMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::owners::Stored;
use super::{Entries, Head};
use crate::replica::encode;
use crate::{Data, Error, lock};

/// Number of entries that are copied under the lock.
const SLICE: usize = 16;

/// The serialized fields of [`Entries`].
#[derive(Serialize)]
#[serde(bound = "K: Data + Clone + Ord, V: Data + Clone")]
struct Snapshot<'a, K, V> {
    entries: Slices<'a, K, V>,
    #[serde(rename = "revision")]
    head: Head,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    owners: Stored<K>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_deleted: bool,
}

struct Slices<'a, K, V>(&'a Mutex<Entries<K, V>>);

/// The map must not change during this call.
pub(super) fn save<K, V>(map: &Mutex<Entries<K, V>>) -> Result<Bytes, Error>
where
    K: Data + Clone + Ord,
    V: Data + Clone,
{
    let (head, owners, is_deleted) = {
        let map = lock(map);
        (map.head.clone(), map.owners.by_key.clone(), map.is_deleted)
    };
    encode(&Snapshot { entries: Slices(map), head, owners, is_deleted })
}

/// Builds the tree in one pass. Single insertions would search for each key, and leave the nodes
/// half empty.
pub(super) fn load<'de, D, K, V>(deserializer: D) -> Result<BTreeMap<K, V>, D::Error>
where
    D: Deserializer<'de>,
    K: Deserialize<'de> + Ord,
    V: Deserialize<'de>,
{
    Ok(deserializer.deserialize_map(Pairs(Vec::new()))?.into_iter().collect())
}

struct Pairs<K, V>(Vec<(K, V)>);

impl<'de, K: Deserialize<'de>, V: Deserialize<'de>> Visitor<'de> for Pairs<K, V> {
    type Value = Vec<(K, V)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut entries: A) -> Result<Self::Value, A::Error> {
        while let Some(entry) = entries.next_entry()? {
            self.0.push(entry);
        }
        Ok(self.0)
    }
}

impl<K: Data + Clone + Ord, V: Data + Clone> Serialize for Slices<'_, K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (count, mut start) = (lock(self.0).entries.len(), Unbounded);
        let mut output = serializer.serialize_map(Some(count))?;
        loop {
            let mut slice: Vec<_> = {
                let map = lock(self.0);
                let rest = map.entries.range::<K, _>((start, Unbounded));
                rest.take(SLICE).map(|(key, entry)| (key.clone(), entry.clone())).collect()
            };
            slice.iter().try_for_each(|(key, entry)| output.serialize_entry(key, entry))?;
            let Some((last, _)) = slice.pop() else { return output.end() };
            start = Excluded(last.value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::Command;
    use super::*;
    use crate::Machine;

    #[test]
    fn slices_give_the_same_bytes_as_the_whole_map() {
        let map = Mutex::new(Entries::<usize, String>::default());
        for key in 0..2 * SLICE + 2 {
            let whole = encode(&*lock(&map));
            assert_eq!(save(&map), whole, "{key} entries");
            lock(&map).apply(Command::Put(key.into(), key.to_string().into(), None)).unwrap();
            if key == SLICE {
                lock(&map).head.tokens.insert("lease/job".to_owned(), 7);
                let (name, duration) = ("job".to_owned(), std::time::Duration::from_secs(1));
                lock(&map).own(key.into(), crate::leader::Owner { name, token: 7, duration });
            }
        }
    }
}
