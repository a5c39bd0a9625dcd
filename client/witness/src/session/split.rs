//! Detects a split: two nodes that reach different stores at the same address.
//!
//! Each node announces the [`Stamp`] of its last access. In a single store, a read that begins
//! after the announcement finds that record or one with a higher generation. Any other record is a
//! conflict.
//!
//! A record that was deleted and created again can cause a conflict too, but only until the peer
//! writes it. So a conflict proves a split if the peer has written the record, or if the next
//! announcement of the peer conflicts as well.
//!
//! The split ends when a read finds the stamp that this peer has announced last. That includes two
//! empty stores, because only one member creates a record.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::rule::Record;

/// Identifies one write of the record. The default stands for an empty store.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Stamp {
    generation: u64,
    nonce: u64,
}

impl Stamp {
    pub(super) const fn of(record: &Record) -> Self {
        Self { generation: record.generation, nonce: record.nonce }
    }
}

/// Stamps by node id.
type Stamps = BTreeMap<u32, Stamp>;

/// Compares the store of this node with those of its peers.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Detector {
    /// The peer that reaches another store. This survives a restart.
    pub peer: Option<u32>,
    /// The result of the last read or write, even if the record is too old to be valid.
    pub found: Option<Stamp>,
    /// The last announcement of each peer.
    announced: Stamps,
    /// Announcements of peers with a grant, which the next read checks.
    unchecked: Stamps,
    /// Announcements that conflicted with a record that their sender had not written.
    suspected: Stamps,
}

impl Detector {
    pub(super) fn new(peer: Option<u32>) -> Self {
        Self { peer, ..Self::default() }
    }

    /// Returns whether the record should be read now, because a conflict is likely.
    pub(super) fn on_announcement(&mut self, peer: u32, stamp: Stamp, has_grant: bool) -> bool {
        self.announced.insert(peer, stamp);
        if !has_grant {
            self.unchecked.remove(&peer);
            return false;
        }
        self.unchecked.insert(peer, stamp);
        self.found.is_some_and(|it| it.generation == stamp.generation && it != stamp)
    }

    /// The announcements that a read checks if it begins now.
    pub(super) fn expected(&self) -> Stamps {
        self.unchecked.clone()
    }

    /// Handles a read. A record below the generation `seen` counts as missing, and is no conflict.
    pub(super) fn on_read(&mut self, expected: &Stamps, record: Option<&Record>, seen: u64) {
        let found = record.map(Stamp::of).unwrap_or_default();
        self.found = Some(found);
        self.unchecked.retain(|peer, it| expected.get(peer).copied() != Some(*it));
        self.peer = self.peer.filter(|peer| self.announced.get(peer) != Some(&found));
        for (peer, stamp) in expected {
            let earlier = self.suspected.remove(peer);
            let is_same = *stamp == found || self.announced.get(peer) == Some(&found);
            let conflict = record.filter(|it| (seen..=stamp.generation).contains(&it.generation));
            let Some(record) = conflict.filter(|_| !is_same && self.peer.is_none()) else {
                continue;
            };
            if record.stored.contains_key(peer) || earlier.is_some_and(|it| it != *stamp) {
                self.peer = Some(*peer);
            } else {
                self.suspected.insert(*peer, *stamp);
            }
        }
    }

    /// Handles a successful write. During a split, only the consent of an operator allows one.
    pub(super) const fn on_written(&mut self, stamp: Stamp) {
        self.found = Some(stamp);
        self.peer = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rule::Memory;

    fn record(generation: u64, nonce: u64, writer: u32) -> Record {
        let stored = [(writer, Memory::default())].into();
        Record { generation, nonce, stored, ..Record::default() }
    }

    /// Node 2 announces a generation with the nonce 0. Then this node, which has seen 5, reads.
    fn check(it: &mut Detector, generation: u64, found: Option<&Record>) -> Option<u32> {
        it.on_announcement(2, Stamp { generation, nonce: 0 }, true);
        it.on_read(&it.expected(), found, 5);
        it.peer
    }

    #[test]
    fn an_earlier_record_or_another_nonce_is_a_split() {
        for (generation, nonce, peer) in
            [(4, 1, None), (6, 1, Some(2)), (7, 1, Some(2)), (7, 0, None), (8, 1, None)]
        {
            let found = record(generation, nonce, 2);
            assert_eq!(check(&mut Detector::default(), 7, Some(&found)), peer, "{found:?}");
        }
        assert_eq!(check(&mut Detector::default(), 7, None), None);
    }

    #[test]
    fn a_record_that_was_created_again_is_a_split_only_if_the_peer_continues_elsewhere() {
        let mut it = Detector::default();
        assert_eq!(check(&mut it, 7, Some(&record(6, 1, 1))), None);
        assert_eq!(check(&mut it, 7, Some(&record(7, 1, 1))), None, "a repeated announcement");
        assert_eq!(check(&mut it.clone(), 8, Some(&record(8, 0, 2))), None);
        assert_eq!(check(&mut it, 8, Some(&record(8, 1, 1))), Some(2));
    }

    #[test]
    fn an_announcement_counts_only_with_a_grant_and_for_a_later_read() {
        let (mut it, old) = (Detector::default(), record(6, 1, 2));
        let stamp = Stamp { generation: 7, nonce: 0 };
        it.on_announcement(2, stamp, false);
        let expected = it.expected();
        it.on_announcement(2, stamp, true);
        it.on_read(&expected, Some(&old), 5);
        assert_eq!(it.peer, None);
        it.on_read(&it.expected(), Some(&old), 5);
        assert_eq!(it.peer, Some(2));
    }

    #[test]
    fn only_the_same_content_at_the_same_peer_ends_a_split() {
        for found in [None, Some(record(3, 1, 2)), Some(record(9, 1, 2))] {
            let mut it = Detector::new(Some(2));
            let same = found.as_ref().map(Stamp::of).unwrap_or_default();
            let other = Stamp { nonce: 2, ..same };
            for (from, stamp, peer) in [(3, same, Some(2)), (2, other, Some(2)), (2, same, None)] {
                it.on_announcement(from, stamp, false);
                it.on_read(&it.expected(), found.as_ref(), 5);
                assert_eq!(it.peer, peer, "{from} {stamp:?}");
            }
        }
    }
}
