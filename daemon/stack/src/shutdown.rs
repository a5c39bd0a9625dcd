//! Asks the clients of this node for permission before it leaves the cluster.
//!
//! Every client that has registered for this receives the question. The node stays if one of them
//! objects or does not answer in time. A client that disconnects agrees. A forced departure cannot
//! be prevented, but clients get the same time to prepare for it. Only one question is pending at a
//! time.

use std::collections::BTreeSet;
use std::time::Duration;

use totem::Instant;

use super::command::{Leave, RequestId, SessionId};
use super::effect::{Notice, Refusal, Reply};
use super::outbox::Outbox;

/// Registered clients, and the pending question.
#[derive(Debug)]
pub(crate) struct Shutdown {
    /// Timeout for the answers.
    timeout: Duration,
    /// Sessions that must be asked.
    objectors: BTreeSet<SessionId>,
    pending: Option<PendingQuery>,
}

/// A pending question.
#[derive(Debug)]
struct PendingQuery {
    request: RequestId,
    leave: Leave,
    /// Sessions that have not answered.
    awaited: BTreeSet<SessionId>,
    until: Instant,
}

/// A departure without objections: the request, which is answered after the node has left, and its
/// options.
pub(crate) type Agreed = (RequestId, Leave);

impl Shutdown {
    pub(crate) const fn new(timeout: Duration) -> Self {
        Self { timeout, objectors: BTreeSet::new(), pending: None }
    }

    /// Sets the timeout for the next question.
    pub(crate) const fn set_timeout(&mut self, timeout: Duration) {
        self.timeout = timeout;
    }

    #[cfg(test)]
    pub(crate) const fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Registers a session that must be asked before this node leaves, or removes it.
    pub(crate) fn register(&mut self, session: SessionId, on: bool) {
        if on {
            self.objectors.insert(session);
        } else {
            self.objectors.remove(&session);
        }
    }

    /// Handles a request to leave: notifies watching clients, and asks the registered ones.
    pub(crate) fn begin(
        &mut self,
        now: Instant,
        request: RequestId,
        leave: Leave,
        outbox: &mut Outbox,
    ) -> Option<Agreed> {
        if self.pending.is_some() {
            outbox.reply(request, Reply::Refused(Refusal::Already));
            return None;
        }
        // The client that requests the departure agrees with it.
        let mut awaited = self.objectors.clone();
        awaited.remove(&request.session);
        outbox.publish_also(&Notice::TryShutdown(leave), &awaited);
        self.pending = Some(PendingQuery { request, leave, awaited, until: now + self.timeout });
        self.decide()
    }

    /// Handles the answer of a client. Late and unsolicited answers are ignored.
    pub(crate) fn answer(
        &mut self,
        session: SessionId,
        agrees: bool,
        outbox: &mut Outbox,
    ) -> Option<Agreed> {
        let pending = self.pending.as_mut()?;
        let was_asked = pending.awaited.remove(&session);
        if was_asked && !agrees && !pending.leave.force {
            self.refuse(outbox);
        }
        self.decide()
    }

    /// Handles a disconnected client, which counts as agreement.
    pub(crate) fn remove_session(
        &mut self,
        session: SessionId,
        outbox: &mut Outbox,
    ) -> Option<Agreed> {
        self.objectors.remove(&session);
        self.answer(session, true, outbox)
    }

    /// Ends the question after its timeout. Without force, a missing answer is an objection.
    pub(crate) fn on_time(&mut self, now: Instant, outbox: &mut Outbox) -> Option<Agreed> {
        let pending = self.pending.as_mut().filter(|pending| now >= pending.until)?;
        if pending.leave.force {
            pending.awaited.clear();
        } else {
            self.refuse(outbox);
        }
        self.decide()
    }

    /// Cancels the pending question, because this node leaves without asking.
    pub(crate) fn give_up(&mut self, outbox: &mut Outbox) {
        if let Some(pending) = self.pending.take() {
            outbox.reply(pending.request, Reply::Refused(Refusal::Leaving));
        }
    }

    /// Whether a question is pending.
    pub(crate) const fn is_under_way(&self) -> bool {
        self.pending.is_some()
    }

    /// When the question times out.
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.pending.as_ref().map(|pending| pending.until)
    }

    fn refuse(&mut self, outbox: &mut Outbox) {
        if let Some(pending) = self.pending.take() {
            outbox.reply(pending.request, Reply::Refused(Refusal::Busy));
        }
    }

    fn decide(&mut self) -> Option<Agreed> {
        let decided = self.pending.take_if(|pending| pending.awaited.is_empty())?;
        Some((decided.request, decided.leave))
    }
}

#[cfg(test)]
mod tests;
