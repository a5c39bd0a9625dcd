//! The calls of the application: when each one is sent, and its outcome.
//!
//! Commands go through the [queue](super::requests) into the log, and reads use
//! [barriers](super::reads). Exactly one [`Output::Done`] ends each call.

use std::time::Duration;

use bytes::Bytes;

use super::consensus::Consensus;
use super::reads::Barriers;
use super::requests::Queue;
use super::wire::{Ballot, Body, Entry, Position, Requests};
use super::{Outcome, Output, Outputs};
use crate::Wait;
use crate::planted::{Bug, planted};

/// Time after which a request gets a result in any case.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Debug)]
pub(super) struct Calls {
    queue: Queue,
    barriers: Barriers,
}

impl Calls {
    pub(super) fn new(session: u64) -> Self {
        Self { queue: Queue::new(session), barriers: Barriers::default() }
    }

    pub(super) fn submit(&mut self, cx: &Consensus, command: Option<Bytes>) -> u64 {
        self.queue.push(command, cx.request_time() + REQUEST_TIMEOUT)
    }

    pub(super) fn submit_in(&mut self, cx: &Consensus, epoch: Ballot, command: Bytes) -> u64 {
        let id = self.submit(cx, Some(command));
        if !planted(Bug::GuestCommandOutlastsEpoch) {
            self.queue.bind(id, epoch);
        }
        id
    }

    pub(super) fn read(&mut self, cx: &Consensus) -> u64 {
        let id = self.submit(cx, None);
        self.queue.mark_read(id);
        id
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// When the oldest call expires.
    pub(super) fn deadline(&self) -> Option<Duration> {
        self.queue.deadline()
    }

    /// Ends the calls whose deadline has passed.
    pub(super) fn expire<R>(&mut self, now: Duration, reason: Wait, outputs: &mut Outputs<R>) {
        while let Some((id, is_unknown)) = self.queue.next_expired(now) {
            let outcome = if is_unknown { Outcome::Unknown } else { Outcome::Refused(reason) };
            outputs.push_back(Output::Done(id, outcome));
        }
    }

    pub(super) fn on_epoch(&mut self) {
        self.barriers = Barriers::default();
    }

    /// Refuses the unsent commands that are cancelled or bound to another epoch; a guest sends
    /// those again. Returns whether [`Self::next_batch`] may be called.
    pub(super) fn prepare_batches<R>(
        &mut self,
        cx: &Consensus,
        is_cancelled: impl Fn(u64) -> bool,
        outputs: &mut Outputs<R>,
    ) -> bool {
        if self.barriers.have_timed_out(cx) {
            self.queue.log_reads();
        }
        if !self.queue.can_send() || !cx.accepts_requests() {
            return false;
        }
        let refused = |wait| move |id| Output::Done(id, Outcome::Refused(wait));
        outputs.extend(self.queue.withdraw(is_cancelled).into_iter().map(refused(Wait::Majority)));
        let outdated = self.queue.unsent_outside(cx.promised());
        let outdated = self.queue.withdraw(|id| outdated.contains(&id));
        outputs.extend(outdated.into_iter().map(refused(Wait::CatchUp)));
        true
    }

    pub(super) fn next_batch(&mut self, cx: &Consensus) -> Option<Body> {
        self.queue.next_batch(cx.promised()).map(|requests| Body::Requests(Requests { requests }))
    }

    /// Takes the reply to the entry that was applied after `previous`.
    pub(super) fn on_applied<R>(
        &mut self,
        cx: &Consensus,
        previous: Position,
        entry: &Entry,
        reply: Option<R>,
    ) -> Option<Output<R>> {
        if entry.epoch != previous.epoch {
            self.queue.resend_before(entry.epoch);
        }
        let request = entry.request.as_ref().filter(|it| self.queue.is_own(it))?;
        let is_reliable = !cx.may_precede_loss(entry, previous.index);
        // A read barrier that does not count is sent again.
        let has_ended = (is_reliable || reply.is_some()) && self.queue.complete(request);
        let outcome = if is_reliable { Outcome::Applied(reply) } else { Outcome::Unknown };
        has_ended.then_some(Output::Done(request.id, outcome))
    }

    /// A snapshot of this epoch has replaced the state. It may contain the commands that were sent.
    pub(super) fn on_snapshot<R>(&mut self, epoch: Ballot, outputs: &mut Outputs<R>) {
        let abandoned = self.queue.abandon_sent().into_iter();
        outputs.extend(abandoned.map(|id| Output::Done(id, Outcome::Unknown)));
        self.queue.resend_before(epoch);
    }

    pub(super) fn on_barrier(&mut self, cx: &mut Consensus, from: u32, last_read: u64) {
        self.barriers.on_barrier(cx, from, last_read);
    }

    pub(super) fn next_confirmation(&mut self, cx: &Consensus) -> Option<Body> {
        self.barriers.next_confirmation(cx)
    }

    /// Ends the reads that may return, and returns the next barrier. The state is at index
    /// `applied`, unless it is being restored.
    pub(super) fn serve_reads<R>(
        &mut self,
        cx: &Consensus,
        applied: Option<u64>,
        outputs: &mut Outputs<R>,
    ) -> Option<Body> {
        while let Some(last) =
            self.barriers.next_passed(cx, self.queue.reads().first().copied(), applied)
        {
            while let Some(id) = self.queue.next_read(last) {
                outputs.push_back(Output::Done(id, Outcome::Applied(None)));
            }
        }
        self.barriers.next_barrier(self.queue.last_due_read()?)
    }

    /// Since when a read has waited for the confirmations of other replicas.
    pub(super) fn unconfirmed_since(&self, cx: &Consensus) -> Option<Duration> {
        self.barriers.unconfirmed_since(cx)
    }
}

#[cfg(test)]
#[cfg(feature = "testing")]
impl Calls {
    pub(super) fn add_to(&self, digest: &mut super::search::Digest) {
        // Reads run on copies of the replicas.
        let Self { queue, barriers: _ } = self;
        queue.add_to(digest);
    }
}
