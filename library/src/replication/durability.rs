//! Writes to stable storage, snapshots and log compaction.
//!
//! One write is in progress at a time, and the next one contains all changes since (group commit).
//! A promise or an acknowledgement is sent only after the write that contains it has completed.
//!
//! A snapshot is staged beside these writes, so that it delays no acknowledgement. The write that
//! contains it afterwards is small.

use std::time::Duration;

use super::log::Log;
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

/// The first write of each group, for a cluster that is recovered.
pub(crate) type Seeds = Vec<(String, Write)>;

/// The statements that a write makes true.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Receipt {
    pub(super) promised: Ballot,
    /// End of the log, if the replica follows the promised epoch.
    pub(super) last: Option<Position>,
}

/// The writes of one replica: those that are due, in progress and complete.
#[derive(Clone, Debug, Default)]
pub(super) struct Disk {
    pub(super) is_durable: bool,
    /// The snapshot for the next write.
    pub(super) unsaved: Option<Snapshot>,
    /// The commit index on the disk. It tells a restarted replica which entries it has applied.
    committed: u64,
    is_commit_due: bool,
    pub(super) writing: Option<Receipt>,
    pub(super) written: Receipt,
    pub(super) compaction: Compaction,
}

impl Disk {
    /// Requests a write if the commit index has risen since the last one. Otherwise it is stored
    /// only with the next entry.
    pub(super) const fn store_commit(&mut self, applied: u64) {
        self.is_commit_due = self.committed < applied;
    }

    /// Returns the next write, unless one is in progress.
    fn next_write(&mut self, log: &mut Log, meta: Meta, receipt: Receipt) -> Option<Write> {
        let Self { is_durable, unsaved, writing, written, compaction, .. } = self;
        let is_needed = log.has_changed()
            || unsaved.is_some()
            || self.is_commit_due
            || written.promised != meta.promised;
        if !*is_durable || writing.is_some() || !is_needed {
            return None;
        }
        *writing = Some(receipt);
        let snapshot = unsaved.take();
        compaction.is_writing = snapshot.is_some();
        let covered = snapshot.as_ref().map_or(0, |snapshot| snapshot.position.index);
        let from = log.take_changes().max(covered + 1);
        let entries = log.entries_after(from - 1).cloned().collect();
        (self.committed, self.is_commit_due) = (meta.committed, false);
        Some(Write { meta, snapshot, from, entries })
    }

    pub(super) fn on_written(&mut self) {
        let Self { writing, written, compaction, .. } = self;
        *written = writing.take().unwrap_or(*written);
        compaction.is_writing = false;
    }

    /// Returns the snapshot if it is staged first. That needs the previous one on the disk, because
    /// the log no longer has its entries.
    fn on_saved(&mut self, snapshot: Snapshot, may_stage: bool) -> Option<Snapshot> {
        let Self { unsaved, compaction: it, .. } = self;
        if !may_stage || it.is_staging || it.is_writing || unsaved.is_some() {
            *unsaved = Some(snapshot);
            return None;
        }
        (it.is_staging, it.needs_staged) = (true, true);
        Some(snapshot)
    }

    pub(super) fn on_staged(&mut self, snapshot: Snapshot) {
        let Self { unsaved, compaction, .. } = self;
        compaction.is_staging = false;
        if compaction.needs_staged {
            *unsaved = Some(snapshot);
        }
    }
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
    pub(super) fn load(&mut self, stored: Stored) -> Result<(), Error> {
        self.disk.is_durable = true;
        self.meta = stored.meta.unwrap_or(self.meta);
        if let Some(snapshot) = &stored.snapshot {
            self.install(snapshot)?;
        }
        stored.entries.into_iter().for_each(|entry| self.log.push(entry));
        self.log.take_changes();
        self.evidence.on_load(&self.log);
        self.disk.committed = self.meta.committed;
        self.apply(self.meta.committed)
    }

    pub(super) fn receipt(&self) -> Receipt {
        let last = matches!(self.role, Role::Following).then(|| self.log.last());
        Receipt { promised: self.meta.promised, last }
    }

    pub(super) fn next_write(&mut self) -> Option<Write> {
        let (meta, receipt) = (Meta { committed: self.applied.index, ..self.meta }, self.receipt());
        self.disk.next_write(&mut self.log, meta, receipt)
    }

    /// The statements that this replica may send.
    pub(super) fn durable(&self) -> Receipt {
        if self.disk.is_durable { self.disk.written } else { self.receipt() }
    }

    /// Shortens the log when it has grown by the size of a snapshot, so that snapshots take a
    /// constant share of the work.
    pub(super) fn compact(&mut self) -> Result<(), Error> {
        let Compaction { snapshot_bytes, applied_bytes, obsolete, .. } = self.disk.compaction;
        self.log.trim_part(obsolete, TRIM_STEP);
        let growth = if self.limits.log == 0 { 1 } else { self.limits.log.max(snapshot_bytes) };
        let is_due = applied_bytes >= growth;
        let needs_turn = is_due
            && self.disk.is_durable
            && self.jobs.are_external
            && applied_bytes / MAX_OVERDUE < growth;
        let has_turn = self.take_turn(needs_turn || self.jobs.share.needs_turn());
        self.start_share(has_turn)?;
        if !is_due || self.is_busy() || (needs_turn && !has_turn) {
            return Ok(());
        } else if self.disk.is_durable {
            return self.start_job(Job::Save(self.empty_snapshot()));
        }
        self.trim(0);
        Ok(())
    }

    /// Makes the next compaction due.
    pub(super) fn request_snapshot(&mut self) {
        let it = &mut self.disk.compaction;
        it.applied_bytes = it.applied_bytes.max(it.snapshot_bytes).max(self.limits.log);
    }

    fn trim(&mut self, snapshot_bytes: usize) {
        let previous = self.disk.compaction.index;
        self.disk.compaction.restart(self.applied.index, snapshot_bytes);
        if self.transfer.served_at.is_none() || self.log.bytes() > MAX_KEPT_LOG {
            self.disk.compaction.obsolete = previous;
            self.log.trim_part(previous, TRIM_STEP);
        }
    }

    /// Returns the snapshot if it is staged first.
    pub(super) fn on_saved(&mut self, snapshot: Snapshot) -> Option<Snapshot> {
        self.trim(snapshot.state.len());
        self.disk.on_saved(snapshot, self.jobs.are_external)
    }
}

#[cfg(test)]
mod tests;
