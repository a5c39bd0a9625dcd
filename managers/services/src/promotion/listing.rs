//! The value of the key of a clone in the register: its primary, and the copies that may follow it.

use std::collections::{BTreeMap, BTreeSet};

use client::register::{Bytes, MAX_KEY};
use runtime::digest;
use serde::{Deserialize, Serialize};

use crate::policy::Claim;

/// The keys of all clones begin with this.
pub const PREFIX: &str = "clone/";

/// Limits that keep a value below that of the register.
const MAX_COPIES: usize = 64;
const MAX_FORMER: usize = 16;
const MAX_CLAIMS: usize = 16;

/// A copy is the instance on a node, with the id that this node has in the register.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Listing {
    /// The node that was promoted last. It is listed, unless a consent has given it up.
    pub(crate) primary: u32,
    pub(crate) copies: BTreeMap<u32, u64>,
    /// Copies that were listed, the last one to go first. They only rank the choices of a consent.
    former: Vec<(u32, u64)>,
    /// A version of the configuration that has the clone. An earlier one does not remove the key.
    pub(crate) version: u64,
    /// Digests of the claims of the instance, which identify the clone after a rename.
    pub(crate) claims: BTreeSet<u64>,
    /// The promotions under the old rule that precede this value, by node.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) base: BTreeMap<u32, u64>,
}

/// The key for the clone of a primary.
pub(crate) fn key(primary: &str) -> String {
    let name = primary.strip_prefix("service:").unwrap_or(primary);
    if PREFIX.len() + name.len() <= MAX_KEY {
        return format!("{PREFIX}{name}");
    }
    format!("{PREFIX}{}~{:x}", String::from_iter(name.chars().take(50)), digest::of(name))
}

pub(crate) fn digests(claims: &BTreeSet<Claim>) -> BTreeSet<u64> {
    claims.iter().take(MAX_CLAIMS).map(|it| digest::of(it.resource())).collect()
}

impl Listing {
    pub(crate) fn read(value: &[u8]) -> Option<Self> {
        serde_json::from_slice(value).ok()
    }

    /// A value that cannot be read lists no copy, and has the primary 0.
    pub(crate) fn decode(value: &[u8]) -> Self {
        Self::read(value).unwrap_or_default()
    }

    pub(crate) fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("it can be serialised").into()
    }

    pub(crate) fn has(&self, node: u32, copy: u64) -> bool {
        self.copies.get(&node) == Some(&copy)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.copies.len() >= MAX_COPIES
    }

    /// Orders the known copies by the age of their data: the primary has 0, and its secondaries 1.
    pub(crate) fn age(&self, node: u32, copy: u64) -> Option<usize> {
        if self.has(node, copy) {
            return Some(usize::from(node != self.primary));
        }
        self.former.iter().position(|it| *it == (node, copy)).map(|at| at + 2)
    }

    /// The same for whichever copy the node was.
    pub(crate) fn age_of_node(&self, node: u32) -> Option<usize> {
        let former = || self.former.iter().find(|it| it.0 == node).map(|it| it.1);
        self.age(node, self.copies.get(&node).copied().or_else(former)?)
    }

    pub(crate) fn add(&mut self, node: u32, copy: u64) {
        if !self.is_full() || self.copies.contains_key(&node) {
            self.copies.insert(node, copy);
            self.former.retain(|it| it.0 != node);
        }
    }

    /// Removes the secondaries that miss writes.
    pub(crate) fn remove(&mut self, misses: impl Fn(u32, u64) -> bool) {
        let goes = |(node, copy): &(u32, u64)| *node != self.primary && misses(*node, *copy);
        for gone in Vec::from_iter(self.copies.clone().into_iter().filter(goes)) {
            self.copies.remove(&gone.0);
            self.former.insert(0, gone);
        }
        self.former.truncate(MAX_FORMER);
    }

    /// Makes a copy the primary. If it is not listed, it gives up the data of those that are.
    pub(crate) fn promote(&mut self, node: u32, copy: u64) {
        if !self.has(node, copy) {
            self.copies.clear();
        }
        self.primary = node;
        self.add(node, copy);
    }
}

#[cfg(test)]
mod tests {
    use client::register::MAX_VALUE;

    use super::*;

    #[test]
    fn the_largest_value_and_key_fit_into_the_register() {
        let claims = (0..100).map(|it| Claim::Shared(it.to_string())).collect();
        let base = (0..16).map(|it| (u32::MAX - it, 1000)).collect();
        let mut listing =
            Listing { claims: digests(&claims), base, version: u64::MAX, ..Listing::default() };
        listing.promote(u32::MAX, u64::MAX);
        for round in 0..2 {
            listing.remove(|_, _| true);
            (1..200).for_each(|it| listing.add(u32::MAX - 200 * round - it, u64::MAX));
        }
        assert!(listing.is_full() && listing.encode().len() <= MAX_VALUE);
        assert_eq!(Listing::decode(&listing.encode()), listing);
        let [one, other] = ["a", "b"].map(|end| key(&("\u{1f600}".repeat(100) + end)));
        assert!(one.len() <= MAX_KEY && one != other);
    }
}
