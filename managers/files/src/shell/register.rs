//! The keys of `cluster-files` in the register of the cluster daemon.
//!
//! | key | value |
//! |---|---|
//! | `files/GROUP` | the agreed [`Version`] |
//! | `files` | the founders that have no further state to bring, see [`crate::ownership`] |
//! | `files.downgrades` | how often the nodes have returned from release 0.5 |

use std::collections::{BTreeMap, BTreeSet};

use client::register::{Bytes, MAX_KEY, Stamp, Standing, View, Why};
use serde::Serialize;
use sha2::{Digest, Sha256};

use crate::agreement::Agreement;
use crate::table::Table;
use crate::version::Version;

/// The key of the founders, and the beginning of all others.
pub(super) const PREFIX: &str = "files";

const DOWNGRADES: &str = "files.downgrades";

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
    settled: BTreeSet<u32>,
    pub(super) downgrades: u64,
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

impl Register {
    pub(super) fn new(view: View, has_uuid: bool) -> Self {
        let versions = view.entries.iter().filter_map(|(key, entry)| {
            Some((key.clone(), serde_json::from_slice(&entry.value).ok()?))
        });
        let versions = versions.collect();
        let settled = view.entries.get(PREFIX).map(|it| serde_json::from_slice(&it.value));
        let settled: BTreeSet<u32> = settled.and_then(Result::ok).unwrap_or_default();
        let era = view.era.as_ref().filter(|_| !has_uuid);
        let founders = era.map(|it| &it.founders - &settled).unwrap_or_default();
        let downgrades = view.entries.get(DOWNGRADES).map(|it| serde_json::from_slice(&it.value));
        let downgrades = downgrades.and_then(Result::ok).unwrap_or_default();
        Self { view, versions, settled, downgrades, founders }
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

    /// Notes that these founders bring no further state.
    pub(super) fn settle(&self, nodes: impl IntoIterator<Item = u32>) -> Swap {
        let settled: BTreeSet<u32> = self.settled.iter().copied().chain(nodes).collect();
        let expected = self.view.entries.get(PREFIX).map(|it| it.stamp);
        Swap { key: PREFIX.to_owned(), expected, value: Some(encode(&settled)) }
    }

    /// The next write after a downgrade: removes the key of a group, and at last counts it.
    pub(super) fn after_downgrade(&self) -> Swap {
        self.orphans(&Layout::new()).pop().unwrap_or_else(|| Swap {
            key: DOWNGRADES.to_owned(),
            expected: self.view.entries.get(DOWNGRADES).map(|it| it.stamp),
            value: Some(encode(&(self.downgrades + 1))),
        })
    }

    /// The removals of the keys whose groups are not configured.
    pub(super) fn orphans(&self, layout: &Layout) -> Vec<Swap> {
        let mut used: BTreeSet<String> = layout.keys().map(|it| key(it)).collect();
        used.extend([PREFIX, DOWNGRADES].map(str::to_owned));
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
        } else {
            format!("may have missed changes, and waits for {nodes}")
        };
        Some(format!("{what}: see cluster status"))
    }
}
