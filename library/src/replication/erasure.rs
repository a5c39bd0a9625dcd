//! Finds disks that have returned to an earlier state. There is no I/O.
//!
//! Each epoch continues a log with all committed entries, unless a voter has started from an old
//! copy of its disk. The other replicas then have the proof:
//!
//! | they meet | result |
//! |---|---|
//! | before the next epoch | they report its acknowledgement. It logs that, and promises last |
//! | after an epoch without their entries | they stop, and keep their state |
//!
//! The commit index is stored late. So a replica that has restarted cannot tell whether its last
//! entries were acknowledged, and logs a warning if the cluster lacks them.
//!
//! A donor whose log lacks the applied position of a replica sends a snapshot. That lists the ends
//! of the last epochs, so the replica can tell a log that was shortened from one that differs.

use std::collections::BTreeMap;

use super::epoch::Epoch;
use super::log::Log;
use super::wire::{Ack, Position, Report, Snapshot};
use super::{Core, Notice, Output, State};
use crate::Error;

/// The acknowledgements of committed entries that this replica has seen since its start.
#[derive(Clone, Debug, Default)]
pub(super) struct Evidence {
    acks: BTreeMap<u32, Ack>,
    has_notified: bool,
    /// The last command that was on the disk at the start.
    last_loaded: Option<Position>,
}

impl Evidence {
    pub(super) fn keep(&mut self, epoch: &Epoch) {
        self.acks.extend(epoch.committed_acks().filter(|(_, ack)| ack.index > 0));
    }

    pub(super) fn on_load(&mut self, log: &Log) {
        let has_command = |index: &u64| {
            let request = log.get(*index).and_then(|entry| entry.request.as_ref());
            request.is_some_and(|it| it.command.is_some())
        };
        let mut indexes = (1..=log.last().index).rev().take_while(|it| log.get(*it).is_some());
        self.last_loaded = indexes.find(has_command).and_then(|it| log.position(it));
    }

    pub(super) const fn acks(&self) -> &BTreeMap<u32, Ack> {
        &self.acks
    }

    /// Returns `true` once.
    pub(super) const fn must_notify(&mut self) -> bool {
        !std::mem::replace(&mut self.has_notified, true)
    }
}

impl Snapshot {
    /// Whether the log up to this snapshot has had an entry; `None` if its epoch is too old.
    fn covers(&self, entry: Position) -> Option<bool> {
        let ends = || self.epoch_ends.iter().chain([&self.position]);
        if let Some(end) = ends().find(|end| end.epoch == entry.epoch) {
            return Some(entry.index <= end.index);
        }
        let is_too_old = ends().all(|end| entry.epoch < end.epoch && entry.index < end.index);
        (!is_too_old).then_some(false)
    }
}

impl<S: State> Core<S> {
    /// Whether a report proves that this replica has had a committed entry that it lacks.
    pub(super) fn has_forgotten(&self, report: &Report) -> bool {
        let ack = report.acknowledged.get(&self.node);
        ack.is_some_and(|ack| ack.id == self.meta.id && ack.index > self.log.last().index)
    }

    /// Removes the entries after `index`, which the log of the epoch lacks.
    pub(super) fn erase_after(&mut self, index: u64) {
        self.note_discarded(|last| last.index > index);
        self.log.truncate(index);
    }

    fn note_discarded(&mut self, is_lost: impl Fn(Position) -> bool) {
        if self.evidence.last_loaded.take_if(|last| is_lost(*last)).is_some() {
            self.outputs.push_back(Output::Notice(Notice::Discarded));
        }
    }

    /// Fails unless this snapshot may replace the state and the log.
    pub(super) fn check_replacement(&mut self, snapshot: &Snapshot) -> Result<(), Error> {
        let is_kept = self.disk.is_durable && self.applied.index > 0;
        let erases = is_kept && snapshot.covers(self.applied) == Some(false);
        if erases {
            return Err(Error::RolledBack);
        }
        self.note_discarded(|last| snapshot.covers(last) == Some(false));
        Ok(())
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
