//! Work on the whole state that runs outside of the replica's task: encoding and decoding
//! snapshots, and the pause for a backup. There is no I/O.
//!
//! During a job, the replica applies nothing. It still stores and acknowledges entries, so only
//! its own callers wait. The lease table is small and must never pause, so its jobs run at once.

use std::time::Duration;

use bytes::Bytes;

use super::feed::Share;
use super::wire::{Body, Position, Request, Requests, Snapshot};
use super::{Core, State};
use crate::large::freed_in_background;
use crate::{Error, checksum};

/// Maximum time for which a marker stops the replicas.
pub(crate) const MAX_HOLD_MILLIS: u32 = 1600;

/// Maximum number of entries that are applied between two flushes. After a long job, more would
/// block the runtime. A large command counts once more for each [`COMMAND_UNIT`] bytes.
const MAX_APPLIED: usize = 4096;
const COMMAND_UNIT: usize = 512;

/// A replica whose job has delayed entries for this time is not ready.
const LAG_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Debug)]
pub(crate) enum Job {
    /// Adds the state to a snapshot for the disk.
    Save(Snapshot),
    /// Adds the state to a snapshot for other replicas, and encodes that.
    Offer(Snapshot),
    /// The same for guests.
    Share(Snapshot),
    /// Replaces the state.
    Restore(Bytes),
    /// The replica has applied the marker with this id. The caller waits for this time.
    Hold(u64, Duration),
}

#[derive(Debug)]
pub(crate) enum Product {
    Saved(Snapshot),
    Offer(Position, Bytes),
    Shared(Position, Bytes),
    Nothing,
}

impl Job {
    /// Does the part of the job that blocks.
    pub(crate) fn run(self, state: &mut impl State) -> Result<Product, Error> {
        match self {
            Self::Save(empty) => {
                Ok(Product::Saved(Snapshot { state: freed_in_background(state.save()?), ..empty }))
            }
            Self::Offer(empty) => Ok(Product::Offer(empty.position, encode(empty, state)?)),
            Self::Share(empty) => Ok(Product::Shared(empty.position, encode(empty, state)?)),
            Self::Restore(snapshot) => state.restore(&snapshot).map(|()| Product::Nothing),
            Self::Hold(..) => Ok(Product::Nothing),
        }
    }
}

fn encode(empty: Snapshot, state: &impl State) -> Result<Bytes, Error> {
    let snapshot = Snapshot { state: state.save()?, ..empty };
    Ok(freed_in_background(checksum::encode(&snapshot).into()))
}

#[derive(Clone, Debug, Default)]
pub(super) struct Jobs {
    pub(super) share: Share,
    /// Whether the caller runs the jobs.
    pub(super) are_external: bool,
    /// Only a [`Job::Restore`] waits behind a running job, and makes its product obsolete.
    next: Option<Job>,
    running_since: Option<Duration>,
    /// Whether the state is older than the applied position.
    is_restoring: bool,
    /// Number of entries that were applied since the last flush.
    applied: usize,
    /// The end of the log before a pause, and the length of the pauses since then.
    paused_after: Position,
    paused_for: Duration,
}

impl<S: State> Core<S> {
    /// From now on, the caller runs the jobs.
    pub(super) fn use_external_jobs(&mut self) {
        self.jobs.are_external = true;
        // The previous replica on this node may have ended during the pause for a marker.
        self.on_applied();
    }

    /// Returns the next job, unless one is running.
    pub(super) fn next_job(&mut self) -> Option<Job> {
        let is_idle = self.jobs.running_since.is_none();
        let job = self.jobs.next.take_if(|_| is_idle)?;
        self.jobs.running_since = Some(self.now);
        Some(job)
    }

    /// Returns a snapshot that the caller must stage.
    pub(super) fn on_job(&mut self, product: Product) -> Result<Option<Snapshot>, Error> {
        self.jobs.running_since = None;
        if matches!(self.jobs.share, Share::Encoding) {
            self.jobs.share = Share::Idle;
        }
        if self.jobs.next.is_some() {
            return Ok(None);
        }
        self.jobs.is_restoring = false;
        self.send_digest();
        match product {
            Product::Saved(snapshot) => return Ok(self.on_saved(snapshot)),
            Product::Offer(position, encoded) => self.on_offer(position, encoded)?,
            Product::Shared(position, encoded) => self.jobs.share = Share::Done(position, encoded),
            Product::Nothing => {}
        }
        Ok(None)
    }

    /// Whether a job has the state.
    pub(crate) const fn is_busy(&self) -> bool {
        self.jobs.next.is_some() || self.jobs.running_since.is_some()
    }

    /// Whether the state is older than the applied position.
    pub(super) const fn is_restoring(&self) -> bool {
        self.jobs.is_restoring
    }

    /// Whether the next flush would apply entries.
    pub(crate) fn has_backlog(&self) -> bool {
        !self.is_busy() && self.followed().is_some_and(|it| self.applied.index < it.commit)
    }

    /// Appends a marker to the log, unless the epoch ends first. Each replica that applies it has a
    /// [`Job::Hold`].
    pub(super) fn send_marker(&mut self, id: u64, hold_millis: u32) {
        let marker = Request { id, hold_millis: Some(hold_millis), ..Request::default() };
        if self.followed().is_some() {
            self.send(Body::Requests(Requests { requests: vec![marker] }));
        }
    }

    pub(super) fn start_job(&mut self, job: Job) -> Result<(), Error> {
        if self.jobs.are_external {
            self.jobs.is_restoring |= matches!(job, Job::Restore(_));
            self.jobs.next = Some(job);
            // The job may have replaced a pause.
            self.jobs.paused_for = Duration::ZERO;
            return Ok(());
        }
        let product = job.run(&mut self.state)?;
        self.on_job(product).map(drop)
    }

    /// A snapshot at the applied position, without its state.
    pub(super) fn empty_snapshot(&self) -> Snapshot {
        let voters = self.log.voters_at(self.applied.index).clone();
        let epoch_ends = self.log.epoch_ends(self.applied.index);
        Snapshot { position: self.applied, voters, epoch_ends, ..Snapshot::default() }
    }

    pub(super) const fn may_apply(&self) -> bool {
        !self.is_busy() && self.jobs.applied < MAX_APPLIED
    }

    /// Counts the entry that was just applied, and pauses after a marker.
    pub(super) fn on_applied(&mut self) {
        if !self.jobs.are_external {
            return;
        }
        let request = self.log.get(self.applied.index).and_then(|entry| entry.request.as_ref());
        let size = request.and_then(|it| it.command.as_ref()).map_or(0, Bytes::len);
        self.jobs.applied += 1 + size / COMMAND_UNIT;
        if let Some(&Request { id, hold_millis: Some(millis), .. }) = request {
            let time =
                self.remaining_pause(Duration::from_millis(millis.min(MAX_HOLD_MILLIS).into()));
            self.jobs.next = Some(Job::Hold(id, time));
        }
    }

    /// A pause only has to end this `time` after its marker was sent. So it counts for all markers
    /// that the log has at its start, and a replica that catches up does not repeat each one.
    fn remaining_pause(&mut self, time: Duration) -> Duration {
        let Jobs { paused_after, paused_for, .. } = &mut self.jobs;
        if self.applied.index > paused_after.index || !self.log.contains(*paused_after) {
            (*paused_after, *paused_for) = (self.log.last(), Duration::ZERO);
        }
        let remaining = time.saturating_sub(*paused_for);
        *paused_for += remaining;
        remaining
    }

    /// Continues the work that jobs have delayed.
    pub(super) fn resume(&mut self) -> Result<(), Error> {
        self.jobs.applied = 0;
        self.apply(self.followed().map_or(0, |epoch| epoch.commit))?;
        self.serve_waiting()
    }

    /// Whether jobs keep the state so far behind the log that the replica is not ready.
    pub(super) fn is_delayed(&self) -> bool {
        let is_late = self.jobs.running_since.is_some_and(|at| self.now >= at + LAG_TIMEOUT);
        self.jobs.is_restoring
            || self.followed().is_some_and(|epoch| {
                self.applied.index < epoch.commit && (is_late || self.applied.epoch != epoch.ballot)
            })
    }
}

#[cfg(test)]
mod tests;
