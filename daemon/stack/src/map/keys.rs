//! Storage for the keys of one map, with the owner of each key. The number and total size of the
//! keys that clients add are limited.

use std::collections::BTreeMap;
use std::ops::Bound;

use confdb::Value;

use super::name::Owner;
use crate::api::map::{KeyRefused, MAX_BYTES, MAX_KEYS, MAX_VALUE, Page};

/// Maximum number of keys in one page.
pub(super) const PAGE_KEYS: usize = 512;
/// Size of a page in bytes after which no further key is added.
const PAGE_BYTES: usize = 128 << 10;

#[derive(Clone, PartialEq, Eq, Debug)]
struct Entry {
    value: Value,
    /// `None` for a key that a client has set.
    owner: Option<Owner>,
}

/// Name, old value and new value of a changed key.
pub(super) type Change = (String, Option<Value>, Option<Value>);

/// The keys of one map.
#[derive(Debug, Default)]
pub(super) struct Keys {
    entries: BTreeMap<String, Entry>,
    /// Number and total size in bytes of the keys that clients have set.
    programs: (usize, usize),
}

impl Keys {
    pub(super) fn get(&self, name: &str) -> Option<&Value> {
        self.entries.get(name).map(|entry| &entry.value)
    }

    /// One page of the keys that begin with `prefix` and come after `after`.
    pub(super) fn page(&self, prefix: &str, after: &str) -> Page {
        let from = if after < prefix { Bound::Included(prefix) } else { Bound::Excluded(after) };
        let from = if after.is_empty() { Bound::Included(prefix) } else { from };
        let range = self.entries.range::<str, _>((from, Bound::Unbounded));
        let mut page = Page::default();
        let mut bytes = 0;
        for (name, entry) in range.take_while(|(name, _)| name.starts_with(prefix)) {
            if page.entries.len() >= PAGE_KEYS || bytes > PAGE_BYTES {
                page.more = true;
                break;
            }
            bytes += name.len() + entry.value.size();
            page.entries.push((name.clone(), entry.value.clone()));
        }
        page
    }

    /// All keys that begin with `prefix`.
    pub(super) fn under(&self, prefix: &str) -> impl Iterator<Item = (&str, &Value)> {
        let range = self.entries.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        let under = range.take_while(move |(name, _)| name.starts_with(prefix));
        under.map(|(name, entry)| (name.as_str(), &entry.value))
    }

    /// Sets the value of a key. The owner does not change.
    pub(super) fn set(&mut self, name: &str, value: Value) -> Result<Option<Change>, KeyRefused> {
        if value.size() > MAX_VALUE {
            return Err(KeyRefused::TooLong { key: name.to_owned(), size: value.size() });
        }
        if let Some(Entry { value: old, owner: Some(_) }) = self.entries.get_mut(name) {
            let before = std::mem::replace(old, value.clone());
            let changed = before != value;
            return Ok(changed.then(|| (name.to_owned(), Some(before), Some(value))));
        }
        let (count, bytes) = self.programs;
        let old = self.entries.get(name).map(|entry| entry.value.clone());
        let (new, freed) = old.as_ref().map_or((1, 0), |old| (0, name.len() + old.size()));
        let programs = (count + new, bytes - freed + name.len() + value.size());
        if programs.0 > MAX_KEYS || programs.1 > MAX_BYTES {
            return Err(KeyRefused::Full);
        }
        if old.as_ref() == Some(&value) {
            return Ok(None);
        }
        self.programs = programs;
        let entry = Entry { value: value.clone(), owner: None };
        self.entries.insert(name.to_owned(), entry);
        Ok(Some((name.to_owned(), old, Some(value))))
    }

    pub(super) fn delete(&mut self, name: &str) -> Option<Change> {
        let Entry { value, owner } = self.entries.remove(name)?;
        if owner.is_none() {
            let (count, bytes) = self.programs;
            self.programs = (count - 1, bytes - name.len() - value.size());
        }
        Some((name.to_owned(), Some(value), None))
    }

    /// Replaces all keys of `owner`, and returns the differences.
    pub(super) fn replace(
        &mut self,
        owner: Owner,
        new: impl IntoIterator<Item = (String, Value)>,
    ) -> Vec<Change> {
        let new: BTreeMap<String, Value> = new.into_iter().collect();
        let stale = |(name, entry): &(&String, &Entry)| {
            entry.owner == Some(owner) && !new.contains_key(*name)
        };
        let stale = self.entries.iter().filter(stale).map(|(name, _)| name.clone());
        let stale: Vec<String> = stale.collect();
        let mut changes: Vec<Change> = stale.iter().filter_map(|name| self.delete(name)).collect();
        for (name, value) in new {
            let old = if self.entries.get(&name).is_some_and(|entry| entry.owner.is_none()) {
                self.delete(&name).and_then(|(_, old, _)| old)
            } else {
                self.entries.get(&name).map(|entry| entry.value.clone())
            };
            let entry = Entry { value: value.clone(), owner: Some(owner) };
            self.entries.insert(name.clone(), entry);
            if old.as_ref() != Some(&value) {
                changes.push((name, old, Some(value)));
            }
        }
        changes
    }

    #[cfg(test)]
    pub(super) fn check(&self) {
        let programs = self.entries.iter().filter(|(_, entry)| entry.owner.is_none());
        let bytes = programs.clone().map(|(name, entry)| name.len() + entry.value.size());
        assert_eq!(self.programs, (programs.count(), bytes.sum()));
    }
}
