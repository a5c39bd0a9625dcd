//! Finds disks that have returned to an earlier state. There is no I/O.
//!
//! Each epoch continues a log with all committed entries, unless a voter has started from an old
//! copy of its disk. The other replicas then have the proof:
//!
//! | they meet | result |
//! |---|---|
//! | before the next epoch | a replica that has just started lets each newer log promise first. It logs the loss if they report its acknowledgement |
//! | after an epoch without their entries | they stop if they have applied one, and keep their state |
//!
//! Only the replica of the caller is sure to see a commit, and it stores that late. So a replica
//! cannot tell whether the last commands of other processes were acknowledged. If the cluster lacks
//! them, it sets them aside before it erases them.
//!
//! A donor whose log lacks the applied position of a replica sends a snapshot. That lists the ends
//! of the last epochs, so the replica can tell a log that was shortened from one that differs.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::Notice;
use super::epoch::Epoch;
use super::wire::{Ack, Position, Snapshot};

/// The acknowledgements of committed entries that this replica has seen since its start.
#[derive(Clone, Debug, Default)]
pub(super) struct Evidence {
    acks: BTreeMap<u32, Ack>,
    has_forgotten: bool,
    /// Commands that must be set aside before the next write.
    discarded: Vec<Bytes>,
    notices: VecDeque<Notice>,
}

impl Evidence {
    pub(super) fn keep(&mut self, epoch: &Epoch) {
        self.acks.extend(epoch.committed_acks().filter(|(_, ack)| ack.index > 0));
    }

    pub(super) const fn acks(&self) -> &BTreeMap<u32, Ack> {
        &self.acks
    }

    /// The node `from` has seen an acknowledgement of entries that this replica lacks.
    pub(super) fn note_forgotten(&mut self, from: u32) {
        if !std::mem::replace(&mut self.has_forgotten, true) {
            self.notices.push_back(Notice::Forgotten(from));
        }
    }

    pub(super) fn discard(&mut self, commands: Vec<Bytes>) {
        self.discarded.extend(commands);
    }

    pub(super) fn take_discarded(&mut self) -> Option<Vec<Bytes>> {
        (!self.discarded.is_empty()).then(|| std::mem::take(&mut self.discarded))
    }

    pub(super) fn next_notice(&mut self) -> Option<Notice> {
        self.notices.pop_front()
    }
}

impl Snapshot {
    /// Whether the log up to this snapshot has had an entry; `None` if its epoch is too old.
    pub(super) fn covers(&self, entry: Position) -> Option<bool> {
        let ends = || self.epoch_ends.iter().chain([&self.position]);
        if let Some(end) = ends().find(|end| end.epoch == entry.epoch) {
            return Some(entry.index <= end.index);
        }
        let is_too_old = ends().all(|end| entry.epoch < end.epoch && entry.index < end.index);
        (!is_too_old).then_some(false)
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::position;
    use super::*;

    #[test]
    fn a_snapshot_covers_the_entries_up_to_the_end_of_each_epoch() {
        let epoch_ends = vec![position(3, 10), position(5, 20)];
        let snapshot = Snapshot { position: position(7, 30), epoch_ends, ..Snapshot::default() };
        for (epoch, index, covers) in [
            (2, 9, None),
            (2, 10, Some(false)),
            (3, 10, Some(true)),
            (3, 11, Some(false)),
            (4, 11, Some(false)),
            (7, 30, Some(true)),
            (7, 31, Some(false)),
            (8, 5, Some(false)),
        ] {
            assert_eq!(snapshot.covers(position(epoch, index)), covers, "{epoch}, {index}");
        }
    }
}
