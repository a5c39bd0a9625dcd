//! The keys of `cluster-files` in the register of the cluster daemon.
//!
//! | key | value |
//! |---|---|
//! | `files/GROUP` | the agreed [`Version`] |
//! | `files` | the founders that have no further state to bring, see [`crate::ownership`] |
//! | `files.downgrades` | how often the nodes have returned from release 0.5 |
//! | `files.consent` | exists once a consent has chosen the version of a group |
//!
//! A value that cannot be read never counts as an absent one.

use std::collections::{BTreeMap, BTreeSet};

use client::register::{Bytes, Era, MAX_KEY, Stamp, Standing, View, Why};
use serde::Serialize;
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};

use crate::agreement::Agreement;
use crate::ownership::Owner;
use crate::table::Table;
use crate::version::Version;

/// The key of the founders, and the beginning of all others.
pub(super) const PREFIX: &str = "files";

const DOWNGRADES: &str = "files.downgrades";

const CONSENT: &str = "files.consent";

/// The configured nodes of each group, also of those with the files of a host.
pub(super) type Layout = BTreeMap<String, Vec<u32>>;

/// A write with compare-and-swap.
#[derive(Clone, Debug)]
pub(super) struct Swap {
    pub(super) key: String,
    pub(super) expected: Option<Stamp>,
    /// `None` removes the key.
    pub(super) value: Option<Bytes>,
}

/// A view of the register, with its decoded values.
#[derive(Debug, Default)]
pub(super) struct Register {
    pub(super) view: View,
    /// By key.
    versions: BTreeMap<String, Version>,
    /// `None` if the value cannot be read, also in the next field.
    settled: Option<BTreeSet<u32>>,
    downgrades: Option<u64>,
    /// The nodes that may still bring state of an earlier release, or of a lost register.
    pub(super) founders: BTreeSet<u32>,
}

fn key(group: &str) -> String {
    let key = format!("{PREFIX}/{group}");
    if key.len() <= MAX_KEY {
        return key;
    }
    format!("{PREFIX}:{}", const_hex::encode(Sha256::digest(group)))
}

fn encode(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).expect("texts and numbers can be serialised").into()
}

/// The default if the key is absent, and `None` if its value cannot be read.
fn decode<T: Default + DeserializeOwned>(view: &View, key: &str) -> Option<T> {
    let Some(entry) = view.entries.get(key) else { return Some(T::default()) };
    serde_json::from_slice(&entry.value).ok()
}

impl Register {
    pub(super) fn new(view: View, has_uuid: bool) -> Self {
        let versions = view.entries.iter().filter_map(|(key, entry)| {
            Some((key.clone(), serde_json::from_slice(&entry.value).ok()?))
        });
        let versions = versions.collect();
        let settled: Option<BTreeSet<u32>> = decode(&view, PREFIX);
        let era = view.era.as_ref().filter(|_| !has_uuid);
        let founders = era.map(|it| &it.founders - &settled.clone().unwrap_or_default());
        let (founders, downgrades) = (founders.unwrap_or_default(), decode(&view, DOWNGRADES));
        Self { view, versions, settled, downgrades, founders }
    }

    /// Whether a node is known to be one of [`Self::founders`]. If that is unknown, new groups wait
    /// for the node, but its state may have been given up.
    pub(super) fn may_bring_state(&self, node: u32) -> bool {
        self.settled.is_some() && self.founders.contains(&node)
    }

    /// The count of downgrades. One that cannot be read has counted none that `owner` lacks.
    pub(super) fn downgrades(&self, owner: Option<&Owner>) -> u64 {
        self.downgrades.or_else(|| Some(owner?.downgrades)).unwrap_or_default()
    }

    pub(super) fn is_current(&self) -> bool {
        self.view.is_current()
    }

    /// Whether no node has asked for a register, or its founding waits.
    pub(super) fn is_unfounded(&self) -> bool {
        matches!(self.view.standing, Standing::Waiting { why: Why::Unused | Why::Unfounded, .. })
    }

    /// Whether all nodes are there, and none has the register that they have had.
    pub(super) fn is_lost(&self) -> bool {
        let standing = &self.view.standing;
        matches!(standing, Standing::Waiting { why: Why::Lost, needs } if needs.is_empty())
    }

    /// Whether only this node cannot use the register. The others continue without it.
    pub(super) fn is_broken(&self) -> bool {
        matches!(self.view.standing, Standing::Waiting { why: Why::Damaged | Why::Disk, .. })
    }

    /// The last known version of a group, also while the register waits.
    pub(super) fn hint(&self, group: &str) -> Option<&Version> {
        self.versions.get(&key(group))
    }

    pub(super) fn agreed(&self, group: &str) -> Option<&Version> {
        self.hint(group).filter(|_| self.is_current())
    }

    /// Whether a node has the agreed version of a group, and all present nodes have reported.
    pub(super) fn is_installed(&self, table: &Table, node: u32, group: &str) -> bool {
        let own = table.installed(node, group);
        table.silent().next().is_none() && own.is_some() && own == self.agreed(group)
    }

    pub(super) fn stamp(&self, group: &str) -> Option<Stamp> {
        self.view.entries.get(&key(group)).map(|it| it.stamp)
    }

    pub(super) fn agreement<'a>(
        &'a self,
        table: &'a Table,
        group: &'a str,
        layout: &'a Layout,
    ) -> Agreement<'a> {
        let nodes = layout.get(group).map_or(&[][..], Vec::as_slice);
        Agreement { table, group, nodes, agreed: self.hint(group), founders: &self.founders }
    }

    /// Replaces the present version of a group.
    pub(super) fn set(&self, group: &str, version: &Version) -> Swap {
        Swap { key: key(group), expected: self.stamp(group), value: Some(encode(version)) }
    }

    /// Whether a consent may have given up a version that this node has. Only the key of a group
    /// shows that for certain, and it leaves with its group.
    pub(super) fn may_have_given_up(&self, node: u32) -> bool {
        let was_absent = |era: &Era| era.id != era.origin || !era.founders.contains(&node);
        let era = self.view.era.as_ref().filter(|it| it.consented_at.is_some());
        era.is_some_and(was_absent) || self.view.entries.contains_key(CONSENT)
    }

    /// The write that must precede a consent for a group, unless the register has it.
    pub(super) fn note_consent(&self) -> Option<Swap> {
        let swap = Swap { key: CONSENT.to_owned(), expected: None, value: Some(encode(&true)) };
        (!self.view.entries.contains_key(CONSENT)).then_some(swap)
    }

    /// Notes that these founders bring no further state.
    pub(super) fn settle(&self, nodes: impl IntoIterator<Item = u32>) -> Swap {
        let before = self.settled.as_ref().unwrap_or(&self.founders);
        let settled: BTreeSet<u32> = before.iter().copied().chain(nodes).collect();
        let expected = self.view.entries.get(PREFIX).map(|it| it.stamp);
        Swap { key: PREFIX.to_owned(), expected, value: Some(encode(&settled)) }
    }

    /// The next write after a downgrade: removes the key of a group, and at last counts it.
    pub(super) fn after_downgrade(&self, owner: Option<&Owner>) -> Swap {
        self.orphans(&Layout::new()).pop().unwrap_or_else(|| Swap {
            key: DOWNGRADES.to_owned(),
            expected: self.view.entries.get(DOWNGRADES).map(|it| it.stamp),
            value: Some(encode(&(self.downgrades(owner).wrapping_add(1)))),
        })
    }

    /// The removals of the keys whose groups are not configured.
    pub(super) fn orphans(&self, layout: &Layout) -> Vec<Swap> {
        let mut used: BTreeSet<String> = layout.keys().map(|it| key(it)).collect();
        used.extend([PREFIX, DOWNGRADES, CONSENT].map(str::to_owned));
        let unused = self.view.entries.iter().filter(|it| !used.contains(it.0));
        unused
            .map(|(key, it)| Swap { key: key.clone(), expected: Some(it.stamp), value: None })
            .collect()
    }

    /// Why swaps fail, as a text that follows the name of the node.
    pub(super) fn obstacle(&self, list: impl Fn(&[u32]) -> String) -> Option<String> {
        let Standing::Waiting { why, needs } = &self.view.standing else { return None };
        let nodes = list(&Vec::from_iter(needs.iter().copied()));
        let what = if *why == Why::OldRelease {
            format!("waits for the upgrade of {nodes}")
        } else if needs.is_empty() || *why == Why::Damaged {
            "waits for the register".to_owned()
        } else if self.view.has_diverged {
            format!("has another history than {nodes}")
        } else {
            format!("may have missed changes, and waits for the state of {nodes}")
        };
        Some(format!("{what}: see cluster status"))
    }
}

#[cfg(test)]
mod tests {
    use client::register::Entry;

    use super::*;

    /// The register of the founders 1 and 2.
    fn with(entries: &[(&str, &'static str)]) -> Register {
        let entry = |&(key, value): &(&str, &'static str)| {
            (key.to_owned(), Entry { stamp: Stamp::default(), value: value.into() })
        };
        let era = Some(Era { founders: [1, 2].into(), ..Era::default() });
        let entries = entries.iter().map(entry).collect();
        Register::new(View { entries, era, ..View::default() }, false)
    }

    #[test]
    fn a_count_that_cannot_be_read_shows_no_removal_of_the_keys() {
        let owner = Owner { downgrades: 3, ..Owner::default() };
        let counts = [&[][..], &[(DOWNGRADES, "4")], &[(DOWNGRADES, "?")]];
        assert_eq!(counts.map(|it| with(it).downgrades(Some(&owner))), [0, 4, 3]);
        assert_eq!(with(counts[2]).after_downgrade(Some(&owner)).value, Some("4".into()));
    }

    #[test]
    fn any_consent_casts_doubt_except_on_the_founders_of_an_empty_register() {
        for (id, consented_at, doubts) in
            [(0, None, [false; 2]), (0, Some(1), [false, true]), (7, Some(1), [true; 2])]
        {
            let era = Some(Era { id, consented_at, founders: [1].into(), ..Era::default() });
            let register = Register::new(View { era, ..View::default() }, true);
            assert_eq!([1, 2].map(|it| register.may_have_given_up(it)), doubts);
        }
    }

    #[test]
    fn founders_that_cannot_be_read_are_awaited_but_bring_no_state() {
        assert_eq!([1, 2].map(|it| with(&[(PREFIX, "[1]")]).may_bring_state(it)), [false, true]);
        let register = with(&[(PREFIX, "?")]);
        assert!(register.founders == [1, 2].into() && !register.may_bring_state(2));
        assert_eq!(register.settle([2]).value, Some("[1,2]".into()));
    }
}
