//! Requests of the local application, from submission to result.
//!
//! A request is sent with the ballot of an epoch, and enters the log only in that epoch. Epochs
//! never decrease along the log. So a request that has not been applied when an entry of a later
//! epoch is applied can never take effect, and is sent again. Each command is applied at most once,
//! without a table of duplicates.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;

use super::wire::{Ballot, Request};

/// Maximum size of the requests that are sent and have no result, bytes.
const MAX_IN_FLIGHT: usize = 4 << 20;

/// A message takes no further request when it has this size, bytes.
const BATCH: usize = 64 << 10;

#[derive(Clone, Debug)]
struct Pending {
    command: Option<Bytes>,
    sent_in: Option<Ballot>,
    deadline: Duration,
    /// The command of a guest may be sent only in this epoch.
    only_in: Option<Ballot>,
}

impl Pending {
    fn size(&self) -> usize {
        32 + self.command.as_ref().map_or(0, Bytes::len)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Queue {
    session: u64,
    last_id: u64,
    pending: BTreeMap<u64, Pending>,
    unsent: BTreeSet<u64>,
    /// The pending reads that need no entry.
    reads: BTreeSet<u64>,
    in_flight: usize,
}

impl Queue {
    pub(super) fn new(session: u64) -> Self {
        Self { session, ..Self::default() }
    }

    /// Adds a request and returns its id. It does not expire before the earlier ones.
    pub(super) fn push(&mut self, command: Option<Bytes>, deadline: Duration) -> u64 {
        self.last_id += 1;
        let pending = Pending { command, sent_in: None, deadline, only_in: None };
        self.pending.insert(self.last_id, pending);
        self.unsent.insert(self.last_id);
        self.last_id
    }

    pub(super) fn bind(&mut self, id: u64, epoch: Ballot) {
        self.pending.entry(id).and_modify(|pending| pending.only_in = Some(epoch));
    }

    /// The unsent commands that are bound to another epoch.
    pub(super) fn unsent_outside(&self, epoch: Ballot) -> BTreeSet<u64> {
        let only_in = |id: &u64| self.pending.get(id)?.only_in;
        self.unsent.iter().copied().filter(|id| only_in(id).is_some_and(|it| it != epoch)).collect()
    }

    /// Keeps a new request without a command out of the log.
    pub(super) fn mark_read(&mut self, id: u64) {
        self.unsent.remove(&id);
        self.reads.insert(id);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.pending.is_empty()
    }

    /// When the oldest request expires.
    pub(super) fn deadline(&self) -> Option<Duration> {
        self.pending.values().next().map(|pending| pending.deadline)
    }

    pub(super) const fn reads(&self) -> &BTreeSet<u64> {
        &self.reads
    }

    /// The last read that no unsent command of a guest precedes. The guest may have given up that
    /// command, and the read must then show whether it takes effect.
    pub(super) fn last_due_read(&self) -> Option<u64> {
        let last = *self.reads.last()?;
        let is_bound = |id: &&u64| self.pending.get(*id).is_some_and(|it| it.only_in.is_some());
        let end = self.unsent.range(..last).find(is_bound).map_or(last, |id| *id);
        self.reads.range(..=end).next_back().copied()
    }

    /// Removes the first read if its id is at most `last`, and returns that id.
    pub(super) fn next_read(&mut self, last: u64) -> Option<u64> {
        let id = *self.reads.first().filter(|id| **id <= last)?;
        self.remove(id).map(|_| id)
    }

    /// Queues all reads as entries.
    pub(super) fn log_reads(&mut self) {
        self.unsent.append(&mut self.reads);
    }

    /// Removes the unsent requests that are `is_cancelled`, and returns their ids.
    pub(super) fn withdraw(&mut self, is_cancelled: impl Fn(u64) -> bool) -> Vec<u64> {
        let ids: Vec<u64> = self.unsent.iter().copied().filter(|id| is_cancelled(*id)).collect();
        for id in &ids {
            self.remove(*id);
        }
        ids
    }

    /// Whether [`Queue::next_batch`] has a result.
    pub(super) fn can_send(&self) -> bool {
        self.in_flight < MAX_IN_FLIGHT && !self.unsent.is_empty()
    }

    /// Takes the requests for the next message.
    pub(super) fn next_batch(&mut self, epoch: Ballot) -> Option<Vec<Request>> {
        let (mut batch, limit) = (Vec::new(), MAX_IN_FLIGHT.min(self.in_flight + BATCH));
        while self.in_flight < limit
            && let Some(id) = self.unsent.pop_first()
            && let Some(pending) = self.pending.get_mut(&id)
        {
            pending.sent_in = Some(epoch);
            self.in_flight += pending.size();
            let command = pending.command.clone();
            batch.push(Request { session: self.session, id, command, ..Request::default() });
        }
        (!batch.is_empty()).then_some(batch)
    }

    pub(super) const fn is_own(&self, request: &Request) -> bool {
        request.session == self.session
    }

    /// Removes a request that has been applied. Returns whether a local caller waits for it.
    pub(super) fn complete(&mut self, request: &Request) -> bool {
        self.is_own(request) && self.remove(request.id).is_some()
    }

    /// Removes a request. Returns whether it is a command that may still take effect.
    fn remove(&mut self, id: u64) -> Option<bool> {
        let pending = self.pending.remove(&id)?;
        self.unsent.remove(&id);
        self.reads.remove(&id);
        self.in_flight -= pending.sent_in.map_or(0, |_| pending.size());
        Some(pending.sent_in.is_some() && pending.command.is_some())
    }

    /// Queues the requests of earlier epochs again.
    pub(super) fn resend_before(&mut self, epoch: Ballot) {
        for (id, pending) in &mut self.pending {
            if pending.sent_in.take_if(|sent_in| *sent_in < epoch).is_some() {
                self.in_flight -= pending.size();
                self.unsent.insert(*id);
            }
        }
    }

    /// Removes the commands that were sent, because a snapshot may contain their effect.
    pub(super) fn abandon_sent(&mut self) -> Vec<u64> {
        let is_sent = |pending: &Pending| pending.sent_in.is_some() && pending.command.is_some();
        let sent = self.pending.iter().filter(|(_, pending)| is_sent(pending));
        let ids: Vec<u64> = sent.map(|(id, _)| *id).collect();
        for id in &ids {
            self.remove(*id);
        }
        ids
    }

    /// Removes the oldest request if its deadline has passed. Returns its id, and whether it may
    /// still take effect.
    pub(super) fn next_expired(&mut self, now: Duration) -> Option<(u64, bool)> {
        let (&id, _) = self.pending.first_key_value().filter(|(_, it)| it.deadline <= now)?;
        Some((id, self.remove(id)?))
    }
}

#[cfg(test)]
#[cfg(feature = "testing")]
mod fingerprint;
#[cfg(test)]
mod tests;
