//! Keeps the log of the cluster from erasing acknowledged writes in silence. There is no I/O.
//!
//! Each epoch normally continues a log with all committed entries. There are two exceptions:
//!
//! | cause | the replica that has the missing entries |
//! |---|---|
//! | a consent to a loss | sets its state aside, and continues |
//! | a voter has started from an old copy of its disk | stops, and keeps its state |
//!
//! A donor whose log lacks the applied position of a replica sends a snapshot. That lists the ends
//! of the last epochs, so the replica can tell a log that was shortened from one that differs.

use super::wire::{Entry, Position, Snapshot};
use super::{Core, State};
use crate::Error;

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
    /// Whether the stored state must be set aside before the write that was just taken.
    pub(crate) fn take_set_aside(&mut self) -> bool {
        std::mem::take(&mut self.must_set_aside)
    }

    /// Whether an epoch was forced since this replica has last followed one. Any of its entries may
    /// then have been committed before.
    fn is_after_loss(&self) -> bool {
        self.epoch.as_ref().is_some_and(|epoch| epoch.voters.lineage != self.meta.lineage)
    }

    /// Removes the entries after `index`, which the log of the epoch lacks.
    pub(super) fn erase_after(&mut self, index: u64) {
        let is_command =
            |entry: &Entry| entry.request.as_ref().is_some_and(|it| it.command.is_some());
        self.must_set_aside |=
            self.is_after_loss() && self.log.entries_after(index).any(is_command);
        self.log.truncate(index);
    }

    /// Fails unless this snapshot may replace the state and the log.
    pub(super) fn check_replacement(&mut self, snapshot: &Snapshot) -> Result<(), Error> {
        if !self.is_durable || self.is_empty() {
            return Ok(());
        } else if self.is_after_loss() {
            self.must_set_aside |= snapshot.covers(self.log.last()) != Some(true);
        } else if snapshot.covers(self.applied) == Some(false) {
            return Err(Error::RolledBack);
        }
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
