//! Writes to stable storage, snapshots and log compaction.
//!
//! One write is in progress at a time, and the next one contains all changes since (group commit).
//! A promise or an acknowledgement is sent only after the write that contains it has completed.

use std::time::Duration;

use super::wire::{Ballot, Entry, Meta, Position, Snapshot};
use super::{Core, Role, State};
use crate::Error;
use crate::planted::{Bug, planted};

/// A donor keeps its log for this time after the last request, unless it grows above
/// [`MAX_KEPT_LOG`] bytes. Otherwise a slow receiver would need one snapshot after the other.
pub(super) const KEEP_LOG: Duration = Duration::from_secs(70);
pub(super) const MAX_KEPT_LOG: usize = 256 << 20;

/// Everything that a replica has stored.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Stored {
    pub(crate) meta: Option<Meta>,
    pub(crate) snapshot: Option<Snapshot>,
    /// The entries after the snapshot.
    pub(crate) entries: Vec<Entry>,
    /// Whether the node has found damaged files. An empty replica may then have had a state.
    pub(crate) is_damaged: bool,
}

/// Changes that must reach stable storage completely or not at all.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    pub(crate) meta: Meta,
    /// Replaces the previous snapshot, and the entries up to its position.
    pub(crate) snapshot: Option<Snapshot>,
    /// Index of the first of `entries`. They replace all entries from this index on.
    pub(crate) from: u64,
    pub(crate) entries: Vec<Entry>,
}

/// The statements that a write makes true.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Receipt {
    pub(super) promised: Ballot,
    /// End of the log, if the replica follows the promised epoch.
    pub(super) last: Option<Position>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Compaction {
    /// Applied index at the last compaction. The next one removes the entries up to it from memory.
    index: u64,
    /// Size of the last snapshot, and of the entries applied since then, bytes.
    pub(super) snapshot_bytes: usize,
    pub(super) applied_bytes: usize,
}

impl Compaction {
    pub(super) const fn restart(&mut self, index: u64, snapshot_bytes: usize) {
        *self = Self { index, snapshot_bytes, applied_bytes: 0 };
    }
}

impl<S: State> Core<S> {
    /// Restores the state from stable storage.
    pub(crate) fn load(&mut self, stored: Stored) -> Result<(), Error> {
        self.is_durable = true;
        self.meta = stored.meta.unwrap_or(self.meta);
        if let Some(snapshot) = &stored.snapshot {
            self.install(snapshot)?;
        }
        stored.entries.into_iter().for_each(|entry| self.log.push(entry));
        self.log.take_changes();
        self.apply(self.meta.committed)
    }

    pub(super) fn receipt(&self) -> Receipt {
        let last = matches!(self.role, Role::Following).then(|| self.log.last());
        Receipt { promised: self.meta.promised, last }
    }

    /// Returns the next write, unless one is in progress. The caller reports its completion with
    /// [`Core::on_written`].
    pub(crate) fn next_write(&mut self) -> Option<Write> {
        let is_needed = self.log.has_changed()
            || self.unsaved.is_some()
            || self.written.promised != self.meta.promised;
        if !self.is_durable || self.writing.is_some() || !is_needed {
            return None;
        }
        self.writing = Some(self.receipt());
        let snapshot = self.unsaved.take();
        let covered = snapshot.as_ref().map_or(0, |snapshot| snapshot.position.index);
        let from = self.log.take_changes().max(covered + 1);
        let entries = self.log.entries_after(from - 1).cloned().collect();
        let meta = Meta { committed: self.applied.index, ..self.meta };
        Some(Write { meta, snapshot, from, entries })
    }

    pub(crate) fn on_written(&mut self) {
        self.written = self.writing.take().unwrap_or(self.written);
    }

    /// The statements that this replica may send.
    pub(super) fn durable(&self) -> Receipt {
        let waits = self.is_durable && !planted(Bug::AcksBeforeWrite);
        if waits { self.written } else { self.receipt() }
    }

    pub(super) fn snapshot(&self) -> Result<Snapshot, Error> {
        let voters = self.log.voters_at(self.applied.index).clone();
        Ok(Snapshot { position: self.applied, voters, state: self.state.save()? })
    }

    /// Shortens the log when it has grown by the size of a snapshot, so that snapshots take a
    /// constant share of the work.
    pub(super) fn compact(&mut self) -> Result<(), Error> {
        let Compaction { index, snapshot_bytes, applied_bytes } = self.compaction;
        let growth = if self.limits.log == 0 { 1 } else { self.limits.log.max(snapshot_bytes) };
        if applied_bytes < growth {
            return Ok(());
        }
        if self.is_durable {
            self.unsaved = Some(self.snapshot()?);
        }
        if self.served_at.is_none() || self.log.bytes() > MAX_KEPT_LOG {
            self.log.trim(index);
        }
        let size = self.unsaved.as_ref().map_or(0, |snapshot| snapshot.state.len());
        self.compaction.restart(self.applied.index, size);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
