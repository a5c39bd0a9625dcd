//! The log and the promise of a replica: writes to stable storage, snapshots and log compaction.
//!
//! One write is in progress at a time, and the next one contains all changes since (group commit).
//! A promise or an acknowledgement is sent only after the write that contains it has completed.
//!
//! A snapshot is staged beside these writes, so that it delays no acknowledgement. The write that
//! contains it afterwards is small.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::Notice;
use super::epoch::Epoch;
use super::erasure::Evidence;
use super::log::Log;
use super::wire::{Ack, Ballot, Entry, Meta, Position, Report, Request, Snapshot};
use crate::Error;

/// The log is kept for other replicas and guests up to this size, bytes.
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
struct Disk {
    is_durable: bool,
    /// The snapshot for the next write.
    unsaved: Option<Snapshot>,
    /// The commit index on the disk. It tells a restarted replica which entries it has applied.
    committed: u64,
    is_commit_due: bool,
    writing: Option<Receipt>,
    written: Receipt,
    compaction: Compaction,
}

impl Disk {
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

    fn on_written(&mut self) {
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

    fn on_staged(&mut self, snapshot: Snapshot) {
        let Self { unsaved, compaction, .. } = self;
        compaction.is_staging = false;
        if compaction.needs_staged {
            *unsaved = Some(snapshot);
        }
    }
}

#[derive(Clone, Debug, Default)]
struct Compaction {
    /// Applied index at the last compaction. The next one removes the entries up to it from memory.
    index: u64,
    /// The entries up to this index are being removed.
    obsolete: u64,
    /// Size of the last snapshot, and of the entries applied since then, bytes.
    snapshot_bytes: usize,
    applied_bytes: usize,
    /// Whether a snapshot is being staged, and whether it is still the latest one.
    is_staging: bool,
    needs_staged: bool,
    /// Whether the write in progress has a snapshot.
    is_writing: bool,
}

impl Compaction {
    const fn restart(&mut self, index: u64, snapshot_bytes: usize) {
        *self = Self { index, snapshot_bytes, applied_bytes: 0, needs_staged: false, ..*self };
        self.obsolete = 0;
    }
}

/// Whether the log has grown enough for a snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Growth {
    Small,
    Due,
    /// The replica no longer waits for its turn.
    Overdue,
}

#[derive(Clone, Debug)]
pub(super) struct Store {
    meta: Meta,
    /// Marks the requests of this process in the log.
    session: u64,
    log: Log,
    disk: Disk,
    evidence: Evidence,
    /// Whether the log is from the disk, and has not been that of an epoch since the start.
    may_be_old_copy: bool,
}

impl Store {
    pub(super) fn new(id: u64, session: u64) -> Self {
        let (log, disk, evidence) = Default::default();
        Self {
            meta: Meta { id, ..Meta::default() },
            session,
            log,
            disk,
            evidence,
            may_be_old_copy: false,
        }
    }

    /// Takes the content of the disk after its snapshot, and returns the commit index.
    pub(super) fn load(&mut self, meta: Option<Meta>, entries: Vec<Entry>) -> u64 {
        self.disk.is_durable = true;
        self.meta = meta.unwrap_or(self.meta);
        entries.into_iter().for_each(|entry| self.log.push(entry));
        self.log.take_changes();
        self.may_be_old_copy = self.log.last().index > 0;
        self.disk.committed = self.meta.committed;
        self.meta.committed
    }

    pub(super) const fn id(&self) -> u64 {
        self.meta.id
    }

    pub(super) const fn session(&self) -> u64 {
        self.session
    }

    pub(super) const fn is_own(&self, request: &Request) -> bool {
        request.session == self.session
    }

    pub(super) const fn promised(&self) -> Ballot {
        self.meta.promised
    }

    pub(super) const fn promise(&mut self, ballot: Ballot) {
        self.meta.promised = ballot;
    }

    pub(super) const fn lineage(&self) -> u64 {
        self.meta.lineage
    }

    /// The log has become that of an epoch with this lineage.
    pub(super) const fn on_followed(&mut self, lineage: u64) {
        (self.meta.lineage, self.may_be_old_copy) = (lineage, false);
    }

    pub(super) const fn may_be_old_copy(&self) -> bool {
        self.may_be_old_copy
    }

    pub(super) const fn log(&self) -> &Log {
        &self.log
    }

    pub(super) fn push(&mut self, entry: Entry) {
        self.log.push(entry);
    }

    /// Removes the entries after `index`, which the log of the epoch lacks.
    pub(super) fn erase_after(&mut self, index: u64) {
        self.evidence.discard(self.foreign_commands(index, |_| true));
        self.log.truncate(index);
    }

    /// The lost commands after `index` whose callers may have had a reply from another process.
    fn foreign_commands(&self, index: u64, is_lost: impl Fn(Position) -> bool) -> Vec<Bytes> {
        let last = if self.is_durable() { self.log.last().index } else { 0 };
        let command = |index| {
            let Entry { epoch, request, .. } = self.log.get(index)?;
            let request = request.as_ref().filter(|it| !self.is_own(it))?;
            request.command.clone().filter(|_| is_lost(Position { epoch: *epoch, index }))
        };
        (index + 1..=last).filter_map(command).collect()
    }

    pub(super) fn take_discarded(&mut self) -> Option<Vec<Bytes>> {
        self.evidence.take_discarded()
    }

    /// Fails unless a snapshot may replace the log, and the state at `applied`.
    pub(super) fn check_replacement(
        &mut self,
        snapshot: &Snapshot,
        applied: Position,
    ) -> Result<(), Error> {
        let is_lost = |entry| snapshot.covers(entry) == Some(false);
        if self.is_durable() && applied.index > 0 && is_lost(applied) {
            return Err(Error::RolledBack);
        }
        let may_be_lost = |entry| snapshot.covers(entry) != Some(true);
        self.evidence.discard(self.foreign_commands(applied.index, may_be_lost));
        Ok(())
    }

    /// Replaces the log by the empty one after a snapshot.
    pub(super) fn restart_after(&mut self, snapshot: &Snapshot) {
        self.log = Log::after(snapshot);
        self.disk.compaction.restart(snapshot.position.index, snapshot.state.len());
    }

    /// Adds a snapshot of another replica to the next write.
    pub(super) fn on_fetched(&mut self, snapshot: Snapshot) {
        self.disk.unsaved = self.is_durable().then_some(snapshot);
    }

    pub(super) const fn is_durable(&self) -> bool {
        self.disk.is_durable
    }

    /// The statements that the disk has; `None` without one.
    pub(super) fn written(&self) -> Option<Receipt> {
        self.is_durable().then_some(self.disk.written)
    }

    /// Returns the next write, unless one is in progress.
    pub(super) fn next_write(&mut self, applied: u64, receipt: Receipt) -> Option<Write> {
        self.disk.next_write(&mut self.log, Meta { committed: applied, ..self.meta }, receipt)
    }

    pub(super) fn on_written(&mut self) {
        self.disk.on_written();
    }

    /// Requests a write if the commit index has risen since the last one. Otherwise it is stored
    /// only with the next entry.
    pub(super) const fn store_commit(&mut self, applied: u64) {
        self.disk.is_commit_due = self.disk.committed < applied;
    }

    pub(super) const fn count_applied(&mut self, bytes: usize) {
        self.disk.compaction.applied_bytes += bytes;
    }

    pub(super) const fn snapshot_bytes(&self) -> usize {
        self.disk.compaction.snapshot_bytes
    }

    /// A snapshot at this position, without its state.
    pub(super) fn empty_snapshot(&self, position: Position) -> Snapshot {
        let voters = self.log.voters_at(position.index).clone();
        let epoch_ends = self.log.epoch_ends(position.index);
        Snapshot { position, voters, epoch_ends, ..Snapshot::default() }
    }

    /// A snapshot is due when the log has grown by `limit` and by the size of the last one, so that
    /// snapshots take a constant share of the work.
    pub(super) fn growth(&self, limit: usize) -> Growth {
        let Compaction { snapshot_bytes, applied_bytes, .. } = self.disk.compaction;
        let step = if limit == 0 { 1 } else { limit.max(snapshot_bytes) };
        match applied_bytes / step {
            0 => Growth::Small,
            1..MAX_OVERDUE => Growth::Due,
            _ => Growth::Overdue,
        }
    }

    /// Makes the next compaction due.
    pub(super) fn request_snapshot(&mut self, limit: usize) {
        let it = &mut self.disk.compaction;
        it.applied_bytes = it.applied_bytes.max(it.snapshot_bytes).max(limit);
    }

    /// Begins to free the entries before the previous compaction, unless a receiver `needs_log`.
    pub(super) fn compact(&mut self, applied: u64, snapshot_bytes: usize, needs_log: bool) {
        let previous = self.disk.compaction.index;
        self.disk.compaction.restart(applied, snapshot_bytes);
        if !needs_log || self.log.bytes() > MAX_KEPT_LOG {
            self.disk.compaction.obsolete = previous;
            self.free_obsolete();
        }
    }

    /// Frees a part of the entries that the last compaction has made obsolete.
    pub(super) fn free_obsolete(&mut self) {
        self.log.trim_part(self.disk.compaction.obsolete, TRIM_STEP);
    }

    /// Delays that, or a slow guest would need one snapshot after the other.
    pub(super) const fn pin_log(&mut self, is_pinned: bool) {
        self.log.is_pinned = is_pinned;
    }

    /// Takes a snapshot of this replica, and returns it if the caller must stage it first.
    pub(super) fn on_saved(&mut self, snapshot: Snapshot, may_stage: bool) -> Option<Snapshot> {
        self.disk.on_saved(snapshot, may_stage)
    }

    pub(super) fn on_staged(&mut self, snapshot: Snapshot) {
        self.disk.on_staged(snapshot);
    }

    /// Keeps the acknowledgements of an epoch that ends.
    pub(super) fn keep_evidence(&mut self, epoch: &Epoch) {
        if self.is_durable() {
            self.evidence.keep(epoch);
        }
    }

    pub(super) const fn evidence(&self) -> &BTreeMap<u32, Ack> {
        self.evidence.acks()
    }

    /// Whether a report proves that this replica has had a committed entry that it lacks.
    pub(super) fn has_forgotten(&self, node: u32, report: &Report) -> bool {
        let ack = report.acknowledged.get(&node);
        ack.is_some_and(|ack| ack.id == self.meta.id && ack.index > self.log.last().index)
    }

    pub(super) fn check_report(&mut self, node: u32, from: u32, report: &Report) {
        if self.has_forgotten(node, report) {
            self.evidence.note_forgotten(from);
        }
    }

    pub(super) fn next_notice(&mut self) -> Option<Notice> {
        self.evidence.next_notice()
    }
}

#[cfg(test)]
impl Store {
    pub(super) const fn meta_mut(&mut self) -> &mut Meta {
        &mut self.meta
    }

    pub(super) const fn log_mut(&mut self) -> &mut Log {
        &mut self.log
    }

    pub(super) const fn add_disk(&mut self) {
        self.disk.is_durable = true;
    }
}

#[cfg(test)]
#[cfg(feature = "testing")]
mod fingerprint;
#[cfg(test)]
mod tests;
