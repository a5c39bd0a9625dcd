//! Writes to stable storage, snapshots and log compaction.
//!
//! One write is in progress at a time, and the next one contains all changes since (group commit).
//! A promise or an acknowledgement is sent only after the write that contains it has completed.
//!
//! A snapshot is staged beside these writes, so that it delays no acknowledgement. The write that
//! contains it afterwards is small.

use std::time::Duration;

use super::wire::{Ballot, Entry, Meta, Position, Snapshot};
use super::{Core, Job, Role, State};
use crate::Error;

/// A donor keeps its log for this time after the last request, unless it grows above
/// [`MAX_KEPT_LOG`] bytes. Otherwise a slow receiver would need one snapshot after the other.
pub(super) const KEEP_LOG: Duration = Duration::from_secs(70);
pub(super) const MAX_KEPT_LOG: usize = 256 << 20;

/// Size of the entries that one flush frees, bytes. The log of a large state would block the
/// runtime.
const TRIM_STEP: usize = 8 << 20;

/// A replica no longer waits for its turn when its log has grown by this many times the limit.
const MAX_OVERDUE: usize = 4;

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

/// The first write of each group, for a cluster that starts from a backup.
pub(crate) type Seeds = Vec<(String, Write)>;

/// The statements that a write makes true.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Receipt {
    pub(super) promised: Ballot,
    /// End of the log, if the replica follows the promised epoch.
    pub(super) last: Option<Position>,
}

/// The commit index on the disk. It tells a restarted replica which entries it has applied.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct StoredCommit {
    index: u64,
    is_due: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Compaction {
    /// Applied index at the last compaction. The next one removes the entries up to it from memory.
    index: u64,
    /// The entries up to this index are being removed.
    obsolete: u64,
    /// Size of the last snapshot, and of the entries applied since then, bytes.
    pub(super) snapshot_bytes: usize,
    pub(super) applied_bytes: usize,
    /// Whether a snapshot is being staged, and whether it is still the latest one.
    is_staging: bool,
    needs_staged: bool,
    /// Whether the write in progress has a snapshot.
    is_writing: bool,
}

impl Compaction {
    pub(super) const fn restart(&mut self, index: u64, snapshot_bytes: usize) {
        *self = Self { index, snapshot_bytes, applied_bytes: 0, needs_staged: false, ..*self };
        self.obsolete = 0;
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
        self.commit.index = self.meta.committed;
        self.apply(self.meta.committed)
    }

    pub(super) fn receipt(&self) -> Receipt {
        let last = matches!(self.role, Role::Following).then(|| self.log.last());
        Receipt { promised: self.meta.promised, last }
    }

    /// Requests a write if the commit index has risen since the last one. Otherwise it is stored
    /// only with the next entry.
    pub(crate) const fn store_commit(&mut self) {
        self.commit.is_due = self.commit.index < self.applied.index;
    }

    /// Returns the next write, unless one is in progress. The caller reports its completion with
    /// [`Core::on_written`].
    pub(crate) fn next_write(&mut self) -> Option<Write> {
        let is_needed = self.log.has_changed()
            || self.unsaved.is_some()
            || self.commit.is_due
            || self.written.promised != self.meta.promised;
        if !self.is_durable || self.writing.is_some() || !is_needed {
            return None;
        }
        self.writing = Some(self.receipt());
        let snapshot = self.unsaved.take();
        self.compaction.is_writing = snapshot.is_some();
        let covered = snapshot.as_ref().map_or(0, |snapshot| snapshot.position.index);
        let from = self.log.take_changes().max(covered + 1);
        let entries = self.log.entries_after(from - 1).cloned().collect();
        let meta = Meta { committed: self.applied.index, ..self.meta };
        self.commit = StoredCommit { index: meta.committed, is_due: false };
        Some(Write { meta, snapshot, from, entries })
    }

    pub(crate) fn on_written(&mut self) {
        self.written = self.writing.take().unwrap_or(self.written);
        self.compaction.is_writing = false;
    }

    /// The statements that this replica may send.
    pub(super) fn durable(&self) -> Receipt {
        if self.is_durable { self.written } else { self.receipt() }
    }

    /// Shortens the log when it has grown by the size of a snapshot, so that snapshots take a
    /// constant share of the work.
    pub(super) fn compact(&mut self) -> Result<(), Error> {
        let Compaction { snapshot_bytes, applied_bytes, obsolete, .. } = self.compaction;
        self.log.trim_part(obsolete, TRIM_STEP);
        let growth = if self.limits.log == 0 { 1 } else { self.limits.log.max(snapshot_bytes) };
        let is_due = applied_bytes >= growth;
        let needs_turn = is_due
            && self.is_durable
            && self.jobs.are_external
            && applied_bytes / MAX_OVERDUE < growth;
        let has_turn = self.take_turn(needs_turn || self.jobs.share.needs_turn());
        self.start_share(has_turn)?;
        if !is_due || self.is_busy() || (needs_turn && !has_turn) {
            return Ok(());
        } else if self.is_durable {
            return self.start_job(Job::Save(self.empty_snapshot()));
        }
        self.trim(0);
        Ok(())
    }

    /// Makes the next compaction due.
    pub(crate) fn request_snapshot(&mut self) {
        let it = &mut self.compaction;
        it.applied_bytes = it.applied_bytes.max(it.snapshot_bytes).max(self.limits.log);
    }

    fn trim(&mut self, snapshot_bytes: usize) {
        let previous = self.compaction.index;
        self.compaction.restart(self.applied.index, snapshot_bytes);
        if self.served_at.is_none() || self.log.bytes() > MAX_KEPT_LOG {
            self.compaction.obsolete = previous;
            self.log.trim_part(previous, TRIM_STEP);
        }
    }

    /// Returns the snapshot if it is staged first. That needs the previous one on the disk, because
    /// the log no longer has its entries.
    pub(super) fn on_saved(&mut self, snapshot: Snapshot) -> Option<Snapshot> {
        self.trim(snapshot.state.len());
        let it = &mut self.compaction;
        if !self.jobs.are_external || it.is_staging || it.is_writing || self.unsaved.is_some() {
            self.unsaved = Some(snapshot);
            return None;
        }
        (it.is_staging, it.needs_staged) = (true, true);
        Some(snapshot)
    }

    pub(crate) fn on_staged(&mut self, snapshot: Snapshot) {
        self.compaction.is_staging = false;
        if self.compaction.needs_staged {
            self.unsaved = Some(snapshot);
        }
    }
}

#[cfg(test)]
mod tests;
