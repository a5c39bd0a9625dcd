//! The committed state of a replica, for its [guests](crate::guest).
//!
//! A snapshot for guests is a [job](super::applier). It waits for the [turn](super::turns) of this
//! replica, or the guests of a rollout would pause all voters at once.

use std::time::Duration;

use bytes::Bytes;

use super::store::Store;
use super::wire::{Entry, Position};
use crate::planted::{Bug, planted};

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

    /// Returns whether the snapshot was not wanted before.
    pub(super) fn request(&mut self, now: Duration) -> bool {
        let is_new = matches!(self, Self::Idle);
        if is_new {
            *self = Self::WantedSince(now);
        }
        is_new
    }

    /// Notes that no guest waits for a snapshot. A running job keeps its turn.
    pub(super) fn cancel(&mut self) {
        if !matches!(self, Self::Encoding) {
            *self = Self::Idle;
        }
    }

    /// Returns whether the caller must start the job now.
    pub(super) fn start(&mut self, now: Duration, has_turn: bool) -> bool {
        let Self::WantedSince(since) = *self else { return false };
        let is_due = has_turn || now >= since + TURN_TIMEOUT || planted(Bug::GuestSkipsTurn);
        if is_due {
            *self = Self::Encoding;
        }
        is_due
    }

    /// Any job has ended. Its product may be obsolete.
    pub(super) fn on_job(&mut self) {
        if matches!(self, Self::Encoding) {
            *self = Self::Idle;
        }
    }

    /// Takes the encoded snapshot and its position.
    pub(super) fn take(&mut self) -> Option<(Position, Bytes)> {
        let Self::Done(position, encoded) = self.clone() else { return None };
        *self = Self::Idle;
        Some((position, encoded))
    }
}

/// Returns about `max_size` bytes of the entries up to index `applied`, and advances the cursor.
/// `rename` gives the new id of a request of this replica. All other requests get 0.
pub(super) fn entries(
    store: &Store,
    cursor: &mut Position,
    applied: u64,
    max_size: usize,
    rename: impl Fn(u64) -> u64,
) -> Vec<Entry> {
    let (mut entries, mut size) = (Vec::new(), 0);
    while cursor.index < applied
        && size < max_size
        && let Some(mut entry) = store.log().get(cursor.index + 1).cloned()
    {
        if let Some(request) = &mut entry.request {
            request.id = if store.is_own(request) { rename(request.id) } else { 0 };
        }
        *cursor = Position { epoch: entry.epoch, index: cursor.index + 1 };
        size += entry.size();
        entries.push(entry);
    }
    entries
}
