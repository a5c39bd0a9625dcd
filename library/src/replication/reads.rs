//! Linearizable reads without the disk, like the read index of Raft (Ongaro, 2014, section 6.4).
//!
//! A reader sends a `Barrier`, which is ordered like a request and is no entry. Each other replica
//! that follows the epoch replies with a `Confirm` at once. The read returns when the replicas that
//! could commit an entry have confirmed, and the log before the barrier is applied.
//!
//! The order puts the barrier after all finished writes of this epoch. The confirmations show that
//! no later epoch had started before the call, because one of the same replicas would have promised
//! it. A barrier counts only in its epoch, and is sent again in the next one.
//!
//! A read that is not confirmed in time becomes an entry without a command, because the watchdog
//! only sees entries.

use std::collections::VecDeque;
use std::time::Duration;

use super::consensus::Consensus;
use super::wire::{Ack, Body};
use crate::planted::{Bug, planted};

/// Time after which the reads behind an unconfirmed barrier become entries.
const CONFIRM_TIMEOUT: Duration = Duration::from_millis(800);

/// A barrier of this replica that has been delivered.
#[derive(Clone, Copy, Debug)]
struct Barrier {
    /// The barrier stands for the open reads up to this id.
    last_read: u64,
    /// Its number among all barriers of the epoch, and the end of the log before it.
    number: u64,
    index: u64,
    since: Duration,
}

impl Barrier {
    fn is_confirmed(&self, cx: &Consensus) -> bool {
        let confirmed = cx.followed().map_or(0, |it| it.confirmed(cx.node(), cx.id()));
        self.number <= confirmed || planted(Bug::ReadsWithoutMajority)
    }
}

/// The barriers of one epoch.
#[derive(Clone, Debug, Default)]
pub(super) struct Barriers {
    /// The last read for which a barrier was sent.
    last_read: u64,
    /// One barrier is in transit at a time, so that the next one stands for many reads.
    is_in_transit: bool,
    own: VecDeque<Barrier>,
    /// Number of the last barrier of another replica, until this one has confirmed it.
    owed: Option<u64>,
}

impl Barriers {
    pub(super) fn on_barrier(&mut self, cx: &mut Consensus, from: u32, last_read: u64) {
        let Some((number, index)) = cx.on_barrier() else { return };
        if from == cx.node() {
            self.is_in_transit = false;
            self.own.push_back(Barrier { last_read, number, index, since: cx.now() });
        } else {
            self.owed = Some(number);
        }
    }

    /// Whether barriers do not work, so that the open reads must become entries.
    pub(super) fn have_timed_out(&self, cx: &Consensus) -> bool {
        self.unconfirmed_since(cx).is_some_and(|at| at + CONFIRM_TIMEOUT <= cx.now())
    }

    /// The reply to the barriers of the others. The replica must follow its epoch.
    pub(super) fn next_confirmation(&mut self, cx: &Consensus) -> Option<Body> {
        self.owed.take().map(|index| Body::Confirm(Ack { id: cx.id(), index }))
    }

    /// Ends the first barrier if its reads may return, and returns the last of them. The state is
    /// at index `applied`, unless it is being restored.
    pub(super) fn next_passed(
        &mut self,
        cx: &Consensus,
        first_read: Option<u64>,
        applied: Option<u64>,
    ) -> Option<u64> {
        let barrier = self.own.front()?;
        let is_applied = applied.is_some_and(|index| barrier.index <= index);
        let has_expired = first_read.is_none_or(|it| it > barrier.last_read);
        if !(has_expired || (is_applied && barrier.is_confirmed(cx))) {
            return None;
        }
        self.own.pop_front().map(|it| it.last_read)
    }

    /// The barrier for the reads up to this id, unless one is in transit.
    pub(super) fn next_barrier(&mut self, last_read: u64) -> Option<Body> {
        if last_read <= self.last_read || self.is_in_transit {
            return None;
        }
        (self.last_read, self.is_in_transit) = (last_read, true);
        Some(Body::Barrier(last_read))
    }

    /// Since when a read has waited for the confirmations of other replicas.
    pub(super) fn unconfirmed_since(&self, cx: &Consensus) -> Option<Duration> {
        self.own.iter().find(|it| !it.is_confirmed(cx)).map(|it| it.since)
    }
}

#[cfg(test)]
mod tests;
