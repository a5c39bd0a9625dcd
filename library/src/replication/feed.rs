//! The committed state of a replica, for its [guests](crate::guest).
//!
//! A snapshot for guests is a [job](super::jobs). It waits for the [turn](super::turns) of this
//! replica, or the guests of a rollout would pause all voters at once.

use std::time::Duration;

use bytes::Bytes;

use super::wire::{Ballot, Entry, Position, Voters};
use super::{Core, Job, Outcome, Output, State, is_majority};
use crate::planted::{Bug, planted};
use crate::{Error, Wait};

/// A snapshot for guests no longer waits for its turn after this time.
const TURN_TIMEOUT: Duration = Duration::from_secs(60);

/// The progress of the snapshot for guests.
#[derive(Clone, Debug, Default)]
pub(super) enum Share {
    #[default]
    Idle,
    WantedSince(Duration),
    Encoding,
    Done(Position, Bytes),
}

impl Share {
    pub(super) const fn needs_turn(&self) -> bool {
        matches!(self, Self::WantedSince(_) | Self::Encoding)
    }
}

impl<S: State> Core<S> {
    /// Whether this is the cluster of a guest that has followed `history`, and expects `voters`.
    ///
    /// A guest never leaves a history on disks. Voters in memory begin a new one at
    /// each full restart, and a new guest has none. Most of the expected voters must then have or
    /// have had a seat, so that they are missing in any other cluster.
    pub(crate) fn is_cluster_of(&self, history: Option<&Voters>, voters: &[u32]) -> bool {
        let own = self.latest_voters();
        let continues = |it: &Voters| own.has_same_history(it);
        if let Some(history) = history.filter(|_| self.disk.is_durable) {
            return continues(history);
        }
        // A forced epoch gives each absent node an empty seat, which proves nothing about it.
        let is_taken = |id: &u64| *id != 0 || planted(Bug::GuestCountsEmptySeats);
        let has_seat = |node: &u32| own.current.get(node).is_some_and(is_taken);
        history.is_some_and(continues)
            || is_majority(voters, |it| has_seat(it) || own.unseated.contains(it))
    }

    /// Submits the command of a guest. It enters the log in this epoch or never, because the guest
    /// may have continued with another voter by the next one.
    pub(crate) fn submit_in(&mut self, epoch: Ballot, command: Bytes) -> u64 {
        let id = self.submit(Some(command));
        if !planted(Bug::GuestCommandOutlastsEpoch) {
            self.requests.bind(id, epoch);
        }
        id
    }

    /// Refuses the commands for other epochs with [`Wait::CatchUp`]. A guest that still waits for
    /// one sends it again.
    pub(super) fn refuse_outdated_commands(&mut self, epoch: Ballot) {
        let outdated = self.requests.unsent_outside(epoch);
        for id in self.requests.withdraw(|id| outdated.contains(&id)) {
            self.outputs.push_back(Output::Done(id, Outcome::Refused(Wait::CatchUp)));
        }
    }

    /// Whether the log has all entries after a position. An empty guest starts with a snapshot.
    pub(crate) fn can_continue(&self, position: Position) -> bool {
        position.index > 0 && self.log.contains(position)
    }

    /// Size of the entries or the chunk in one update, bytes.
    pub(crate) const fn part_size(&self) -> usize {
        self.limits.chunk
    }

    /// Returns the next applied entries, and advances the cursor. `rename` gives the new id of a
    /// request of this replica. All other requests get 0.
    pub(crate) fn feed(&self, cursor: &mut Position, rename: impl Fn(u64) -> u64) -> Vec<Entry> {
        let (mut entries, mut size) = (Vec::new(), 0);
        while cursor.index < self.applied.index
            && size < self.part_size()
            && let Some(mut entry) = self.log.get(cursor.index + 1).cloned()
        {
            if let Some(request) = &mut entry.request {
                request.id = if self.requests.is_own(request) { rename(request.id) } else { 0 };
            }
            *cursor = Position { epoch: entry.epoch, index: cursor.index + 1 };
            size += entry.size();
            entries.push(entry);
        }
        entries
    }

    /// Returns an encoded snapshot and its position, or `None` if the caller must ask again later.
    pub(crate) fn snapshot_for_guests(&mut self) -> Result<Option<(Position, Bytes)>, Error> {
        if matches!(self.jobs.share, Share::Idle) {
            self.jobs.share = Share::WantedSince(self.now);
            self.start_share(!self.jobs.are_external)?;
        }
        let Share::Done(position, encoded) = self.jobs.share.clone() else { return Ok(None) };
        self.jobs.share = Share::Idle;
        Ok(self.can_continue(position).then_some((position, encoded)))
    }

    /// Notes that no guest waits for a snapshot. A running job keeps its turn.
    pub(super) fn cancel_snapshot_for_guests(&mut self) {
        if !matches!(self.jobs.share, Share::Encoding) {
            self.jobs.share = Share::Idle;
        }
    }

    pub(super) fn start_share(&mut self, has_turn: bool) -> Result<(), Error> {
        let Share::WantedSince(since) = self.jobs.share else { return Ok(()) };
        let is_due = has_turn || self.now >= since + TURN_TIMEOUT || planted(Bug::GuestSkipsTurn);
        if !is_due || self.is_busy() {
            return Ok(());
        }
        self.jobs.share = Share::Encoding;
        self.start_job(Job::Share(self.empty_snapshot()))
    }

    /// Delays the compaction of the log, or a slow guest would need one snapshot after the other.
    pub(super) const fn pin_log(&mut self, is_pinned: bool) {
        self.log.is_pinned = is_pinned;
    }
}
