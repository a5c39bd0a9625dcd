//! The state machine of a replica: applies the committed entries, and lends the state to jobs. A
//! job runs outside of the replica's task, and encodes or decodes a snapshot, or pauses for a
//! backup.
//!
//! During a job, the replica applies nothing. It still stores and acknowledges entries, so only
//! its own callers wait. The lease table is small and must never pause, so its jobs run at once.

use std::time::Duration;

use bytes::Bytes;

use super::State;
use super::epoch::Epoch;
use super::log::Log;
use super::wire::{Entry, Opening, Position, Request, Snapshot, StateHash};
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
struct Jobs {
    /// Whether the caller runs the jobs.
    are_external: bool,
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

#[cfg_attr(test, derive(Clone))]
pub(super) struct Applier<S> {
    state: S,
    applied: Position,
    jobs: Jobs,
}

impl<S: State> Applier<S> {
    pub(super) fn new(state: S) -> Self {
        Self { state, applied: Position::default(), jobs: Jobs::default() }
    }

    pub(super) const fn applied(&self) -> Position {
        self.applied
    }

    pub(super) fn hash(&self) -> Option<(StateHash, usize)> {
        self.state.hash()
    }

    pub(super) fn opening(&self) -> Option<Opening> {
        self.state.opening()
    }

    /// Renews the budget of [`MAX_APPLIED`].
    pub(super) const fn on_flush(&mut self) {
        self.jobs.applied = 0;
    }

    /// The entry for [`Self::apply`], if it is at most at index `commit` and the state is free.
    pub(super) fn next_entry<'a>(&self, log: &'a Log, commit: u64) -> Option<&'a Entry> {
        let may_apply =
            self.applied.index < commit && !self.is_busy() && self.jobs.applied < MAX_APPLIED;
        if may_apply { log.get(self.applied.index + 1) } else { None }
    }

    /// Returns the reply, if the entry has a command.
    pub(super) fn apply(&mut self, entry: &Entry) -> Result<Option<S::Reply>, Error> {
        if entry.after_loss {
            self.state.after_loss(entry.epoch);
        }
        let command = entry.request.as_ref().and_then(|it| it.command.as_deref());
        let reply = command.map(|command| self.state.execute(command)).transpose()?.flatten();
        self.applied = Position { epoch: entry.epoch, index: self.applied.index + 1 };
        Ok(reply)
    }

    /// A [`Job::Restore`] has begun with a snapshot at this position.
    pub(super) const fn skip_to(&mut self, position: Position) {
        self.applied = position;
    }

    /// From now on, the caller runs the jobs.
    pub(super) fn use_external_jobs(&mut self, log: &Log) {
        self.jobs.are_external = true;
        // The previous replica on this node may have ended during the pause for a marker.
        self.on_applied(log);
    }

    pub(super) const fn has_external_jobs(&self) -> bool {
        self.jobs.are_external
    }

    /// Returns the product if the job has run at once. [`Self::finish_job`] must follow it.
    pub(super) fn start_job(&mut self, job: Job) -> Result<Option<Product>, Error> {
        if !self.jobs.are_external {
            return job.run(&mut self.state).map(Some);
        }
        self.jobs.is_restoring |= matches!(job, Job::Restore(_));
        self.jobs.next = Some(job);
        // The job may have replaced a pause.
        self.jobs.paused_for = Duration::ZERO;
        Ok(None)
    }

    /// Returns the next job, unless one is running.
    pub(super) fn next_job(&mut self, now: Duration) -> Option<Job> {
        let is_idle = self.jobs.running_since.is_none();
        let job = self.jobs.next.take_if(|_| is_idle)?;
        self.jobs.running_since = Some(now);
        Some(job)
    }

    /// Returns whether the product of the job is still needed.
    pub(super) const fn finish_job(&mut self) -> bool {
        self.jobs.running_since = None;
        self.jobs.is_restoring &= self.jobs.next.is_some();
        self.jobs.next.is_none()
    }

    /// Whether a job has the state.
    pub(super) const fn is_busy(&self) -> bool {
        self.jobs.next.is_some() || self.jobs.running_since.is_some()
    }

    /// Whether the state is older than the applied position.
    pub(super) const fn is_restoring(&self) -> bool {
        self.jobs.is_restoring
    }

    /// Counts the entry that was just applied, and pauses after a marker.
    pub(super) fn on_applied(&mut self, log: &Log) {
        if !self.jobs.are_external {
            return;
        }
        let request = log.get(self.applied.index).and_then(|entry| entry.request.as_ref());
        let size = request.and_then(|it| it.command.as_ref()).map_or(0, Bytes::len);
        self.jobs.applied += 1 + size / COMMAND_UNIT;
        if let Some(&Request { id, hold_millis: Some(millis), .. }) = request {
            let time = self
                .remaining_pause(log, Duration::from_millis(millis.min(MAX_HOLD_MILLIS).into()));
            self.jobs.next = Some(Job::Hold(id, time));
        }
    }

    /// A pause only has to end this `time` after its marker was sent. So it counts for all markers
    /// that the log has at its start, and a replica that catches up does not repeat each one.
    fn remaining_pause(&mut self, log: &Log, time: Duration) -> Duration {
        let Jobs { paused_after, paused_for, .. } = &mut self.jobs;
        if self.applied.index > paused_after.index || !log.contains(*paused_after) {
            (*paused_after, *paused_for) = (log.last(), Duration::ZERO);
        }
        let remaining = time.saturating_sub(*paused_for);
        *paused_for += remaining;
        remaining
    }

    /// Whether jobs keep the state so far behind the log that the replica is not ready.
    pub(super) fn is_delayed(&self, now: Duration, followed: Option<&Epoch>) -> bool {
        let is_late = self.jobs.running_since.is_some_and(|at| now >= at + LAG_TIMEOUT);
        self.jobs.is_restoring
            || followed.is_some_and(|epoch| {
                self.applied.index < epoch.commit && (is_late || self.applied.epoch != epoch.ballot)
            })
    }
}

#[cfg(test)]
impl<S> Applier<S> {
    pub(super) const fn state(&self) -> &S {
        &self.state
    }

    pub(super) const fn state_mut(&mut self) -> &mut S {
        &mut self.state
    }
}

#[cfg(test)]
mod tests;
