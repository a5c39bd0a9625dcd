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

use super::wire::{Ack, Body};
use super::{Core, Outcome, Output, State};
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

impl<S: State> Core<S> {
    /// Begins a linearizable read. Exactly one [`Output::Done`] has the returned id.
    pub(crate) fn read(&mut self) -> u64 {
        let id = self.submit(None);
        self.requests.mark_read(id);
        id
    }

    pub(super) fn on_barrier(&mut self, from: u32, last_read: u64) {
        let Some(epoch) = &mut self.epoch else { return };
        let (number, index) = (epoch.on_barrier(), epoch.head);
        if from == self.node {
            self.barriers.is_in_transit = false;
            self.barriers.own.push_back(Barrier { last_read, number, index, since: self.now });
        } else {
            self.barriers.owed = Some(number);
        }
    }

    /// Queues the open reads as entries, if barriers do not work.
    pub(super) fn log_unconfirmed_reads(&mut self) {
        if self.unconfirmed_since().is_some_and(|at| at + CONFIRM_TIMEOUT <= self.now) {
            self.requests.log_reads();
        }
    }

    /// Confirms the barriers of the others, ends the reads that may return, and sends the next
    /// barrier. The replica follows its epoch.
    pub(super) fn serve_reads(&mut self) {
        if let Some(index) = self.barriers.owed.take() {
            self.send(Body::Confirm(Ack { id: self.meta.id, index }));
        }
        while let Some(&barrier) = self.barriers.own.front() {
            let is_applied = barrier.index <= self.applied.index && !self.is_restoring();
            let has_expired =
                self.requests.reads().first().is_none_or(|it| *it > barrier.last_read);
            if !(has_expired || (is_applied && self.is_confirmed(&barrier))) {
                break;
            }
            self.barriers.own.pop_front();
            self.finish_reads(barrier.last_read);
        }
        let Barriers { last_read, is_in_transit, .. } = &mut self.barriers;
        if let Some(id) = self.requests.last_due_read().filter(|id| *id > *last_read)
            && !*is_in_transit
        {
            (*last_read, *is_in_transit) = (id, true);
            self.send(Body::Barrier(id));
        }
    }

    /// Since when a read has waited for the confirmations of other replicas.
    pub(super) fn unconfirmed_since(&self) -> Option<Duration> {
        self.barriers.own.iter().find(|it| !self.is_confirmed(it)).map(|it| it.since)
    }

    fn is_confirmed(&self, barrier: &Barrier) -> bool {
        let confirmed = self.followed().map_or(0, |it| it.confirmed(self.node, self.meta.id));
        barrier.number <= confirmed || planted(Bug::ReadsWithoutMajority)
    }

    fn finish_reads(&mut self, last: u64) {
        while let Some(id) = self.requests.next_read(last) {
            self.outputs.push_back(Output::Done(id, Outcome::Applied(None)));
        }
    }
}

#[cfg(test)]
mod tests;
