//! The state that a node keeps on its disk (rule 1).

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;

use bytes::Bytes;

use super::{Copies, Names, Nodes};

/// Maximum length of a key, bytes.
pub const MAX_KEY: usize = 255;

/// Maximum length of a value, bytes.
pub const MAX_VALUE: usize = 4096;

/// Maximum size of all entries together, bytes.
pub const MAX_RECORD: usize = 256 << 10;

/// Size of the stamp and the lengths of an entry, bytes.
const ENTRY_OVERHEAD: usize = 32;

/// Identifies one write.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Stamp {
    /// Id of the era.
    pub era: u64,
    /// Term of the round.
    pub term: u64,
    /// Number of the write in its round, from 1.
    pub number: u64,
}

/// A value, and the write that has set it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Entry {
    /// A consent does not change it.
    pub stamp: Stamp,
    /// At most [`MAX_VALUE`] bytes.
    pub value: Bytes,
}

/// The time from one consent to the next.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Era {
    /// A random id.
    pub id: u64,
    /// Id of the first era.
    pub origin: u64,
    /// The eras that consents have replaced, each with the Unix time of that consent.
    pub ancestors: BTreeMap<u64, i64>,
    /// Unix time of the consent to a loss; `None` for a founding.
    pub consented_at: Option<i64>,
    /// Unix time of a consent that has begun the first era without a record. It has given up all
    /// that this cluster had before. `None` without a cluster id, where other records may be
    /// foreign.
    pub(super) emptied_at: Option<i64>,
    /// No operator has asked for the first era.
    pub(super) is_assumed: bool,
    /// The copies that began the first era.
    pub founders: Copies,
    /// The record that the consent has kept.
    pub(super) base: Stamp,
}

/// Voters, with their tie rule.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Set {
    pub(super) voters: Copies,
    /// The list at the witness that decides a tie. Without one, proofs of fencing do.
    pub(super) list: Option<u64>,
}

/// A node as it was in its last round.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Member {
    pub(super) copy: u64,
    pub(super) watchdog: Option<u64>,
    /// The term that it has promised.
    pub(super) term: u64,
    /// The last write of that term that it is known to have synced, or 0.
    pub(super) number: u64,
}

/// The content of the register.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Record {
    /// The era.
    pub era: Era,
    /// Unix time of the last swap, or of the beginning of the era.
    pub changed_at: i64,
    /// The values, by key.
    pub entries: BTreeMap<String, Entry>,
    pub(super) term: u64,
    pub(super) number: u64,
    /// One set, or the old and the new one during a change.
    pub(super) sets: Vec<Set>,
    pub(super) members: BTreeMap<u32, Member>,
    /// The configured nodes in the round that has written it.
    pub(super) names: Names,
}

/// The meeting with another history of the cluster. Neither one continues until a consent.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Fork {
    /// The nodes that had the other history. Empty if there was no meeting.
    pub(super) rivals: Nodes,
    /// The last version of the configuration of this history, if the other one has replaced it.
    pub(super) replaced_version: Option<u64>,
}

/// All that one node stores.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Disk {
    /// A random id, which changes when the node may have forgotten something.
    pub(super) copy: u64,
    /// The highest term in which the node has taken part.
    pub(super) promised: u64,
    /// The last era in which this copy has taken part, or 0.
    pub(super) era: u64,
    /// The node has had a record that it could not read.
    pub(super) has_trace: bool,
    pub(super) record: Option<Arc<Record>>,
    pub(super) fork: Fork,
}

impl Set {
    /// Compares the voters among `copies` with half of all voters.
    pub(super) fn share(&self, copies: &Copies) -> Ordering {
        (2 * self.among(copies).count()).cmp(&self.voters.len())
    }

    /// The nodes whose copy is a voter.
    pub(super) fn among(&self, copies: &Copies) -> impl Iterator<Item = u32> {
        let present = self.voters.iter().filter(|(node, copy)| copies.get(node) == Some(copy));
        present.map(|(node, _)| *node)
    }
}

impl Record {
    /// The write that has made this record.
    #[must_use]
    pub const fn stamp(&self) -> Stamp {
        Stamp { era: self.era.id, term: self.term, number: self.number }
    }

    /// The nodes that vote in any set.
    #[must_use]
    pub fn voters(&self) -> Nodes {
        self.sets.iter().flat_map(|set| set.voters.keys().copied()).collect()
    }

    /// Whether a list at the witness decides every tie.
    #[must_use]
    pub fn has_list(&self) -> bool {
        self.sets.iter().all(|set| set.list.is_some())
    }

    pub(super) fn fits(&self) -> bool {
        let size = |(key, it): (&String, &Entry)| key.len() + it.value.len() + ENTRY_OVERHEAD;
        self.entries.iter().map(size).sum::<usize>() <= MAX_RECORD
    }

    /// Whether replacing this record by one of another era gives up entries.
    pub(super) fn is_given_up_by(&self, new: &Self) -> bool {
        let was_kept = self.era.id == new.era.base.era && self.stamp() <= new.era.base;
        let is_empty = self.entries.is_empty();
        self.era.id != new.era.id && !was_kept && !is_empty && self.entries != new.entries
    }
}

impl Disk {
    /// The record, unless the node has never stored one.
    #[must_use]
    pub fn record(&self) -> Option<&Record> {
        self.record.as_deref()
    }

    /// Whether the node has stored less than it once confirmed, as after a restored snapshot.
    pub(super) fn is_behind(&self, noted: &Member) -> bool {
        let synced = self.record().map_or((0, 0), |it| (it.term, it.number));
        let lacks_write = noted.number > 0 && synced < (noted.term, noted.number);
        self.copy == noted.copy
            && !bug!(WipedNodeKeepsId)
            && (self.promised < noted.term || lacks_write)
    }

    /// Whether this copy on `node` was absent from the consent that has begun the era of `head`.
    pub(super) fn is_given_up(&self, node: u32, head: &Record) -> bool {
        let is_member = head.members.get(&node).is_some_and(|it| it.copy == self.copy);
        // A new id would not be the voter that a later era may have listed after its promise.
        let has_head =
            self.era == head.era.id || self.record().is_some_and(|it| it.era.id == head.era.id);
        self.era != 0 && !has_head && !is_member && !bug!(GivenUpCopyReturns)
    }
}
