//! Delays multicasts that need no reply until the ring has room for them (flow control), or until
//! their client has read enough of its own messages. The last fragment of a large message waits for
//! room too, although it gets a reply: a refusal would discard all earlier fragments.
//!
//! Later requests of the same client wait as well, so that the order is kept. Other clients are not
//! delayed. The number of waiting requests is limited by the session ([`super::pipeline`]).

use std::collections::{BTreeMap, VecDeque};

use crate::ipc::Incoming;
use crate::stack::command::{Command, RequestId, SessionId};

/// Maximum difference in bytes between a frame and the ring message that it requests.
const FRAME_OVERHEAD: usize = 1 << 10;

/// Maximum size in bytes of a multicast that may be delayed until its client reads. See
/// [`DelayedRequest::may_wait_for_reader`].
const MAX_DELAYED: usize = 96 << 10;

/// Request that may have to wait.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(in crate::ipc) struct DelayedRequest {
    pub(in crate::ipc) incoming: Incoming,
    /// Size of the frame in bytes.
    pub(in crate::ipc) size: usize,
    /// Whether the request gets no reply.
    pub(in crate::ipc) unanswered: bool,
}

impl DelayedRequest {
    /// Whether this message may be delayed until the client has read some of its own. This is not
    /// possible for larger messages: the client library sends them in several writes, and the
    /// client cannot read until the last one is accepted.
    const fn may_wait_for_reader(&self) -> bool {
        self.unanswered && self.size <= MAX_DELAYED
    }

    /// Whether the request is the last fragment of a large message.
    pub(in crate::ipc) fn ends_message(&self) -> bool {
        matches!(
            &self.incoming,
            Incoming::Command { command: Command::Group(command), .. } if command.ends_message()
        )
    }

    /// Whether the request is repeated, rather than refused, if the ring has no room.
    fn waits_for_room(&self) -> bool {
        self.unanswered || self.ends_message()
    }

    fn id(&self) -> Option<RequestId> {
        match &self.incoming {
            Incoming::Command { request, .. } | Incoming::ReopenLogs(request) => Some(*request),
            Incoming::Gone(_) | Incoming::CaughtUp => None,
        }
    }
}

/// Treatment of the result of a request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::ipc) enum Outcome {
    /// Send it to the client.
    Reply,
    /// Send it to the client only if the request was refused.
    ReplyIfRefused,
    /// Send nothing, because the request will be repeated.
    Repeat,
}

/// Waiting requests of all clients.
#[derive(Debug, Default)]
pub(in crate::ipc) struct DelayedRequests {
    /// Multicasts that are being processed and may have to be repeated, oldest first. They usually
    /// finish in this order.
    processing: VecDeque<DelayedRequest>,
    waiting: BTreeMap<SessionId, VecDeque<DelayedRequest>>,
    /// Sessions with waiting requests, in round-robin order.
    round_robin: VecDeque<SessionId>,
    /// Number of times that the ring had no room.
    refused: u64,
}

impl DelayedRequests {
    /// Adds a request. Returns it if it can be processed now. `behind` means that the client must
    /// read before it may send more.
    pub(in crate::ipc) fn pass(
        &mut self,
        session: SessionId,
        parked: DelayedRequest,
        behind: bool,
    ) -> Option<Incoming> {
        match self.waiting.get_mut(&session) {
            Some(queue) => queue.push_back(parked),
            None if behind && parked.may_wait_for_reader() => {
                self.round_robin.push_back(session);
                self.waiting.entry(session).or_default().push_back(parked);
            }
            None => return Some(self.start_processing(parked)),
        }
        None
    }

    /// Processes the result of a request. `no_room` means that the ring had no room for the
    /// message.
    pub(in crate::ipc) fn answered(&mut self, request: RequestId, no_room: bool) -> Outcome {
        let place = self.processing.iter().position(|parked| parked.id() == Some(request));
        let Some(parked) = place.and_then(|place| self.processing.remove(place)) else {
            return Outcome::Reply;
        };
        if !no_room {
            return if parked.unanswered { Outcome::ReplyIfRefused } else { Outcome::Reply };
        }
        self.refused += 1;
        let session = request.session;
        let queue = self.waiting.entry(session).or_default();
        if queue.is_empty() {
            self.round_robin.push_back(session);
        }
        queue.push_front(parked);
        Outcome::Repeat
    }

    /// Returns the next request to repeat. The ring accepts messages of `room` bytes. Multicasts of
    /// clients that satisfy `behind` remain in the queue.
    pub(in crate::ipc) fn resume(
        &mut self,
        room: usize,
        behind: impl Fn(SessionId) -> bool,
    ) -> Option<Incoming> {
        let fits = |parked: &DelayedRequest| {
            !parked.waits_for_room() || parked.size <= room.saturating_add(FRAME_OVERHEAD)
        };
        let next = self.round_robin.iter().position(|session| {
            let front = self.waiting.get(session).and_then(VecDeque::front);
            front.is_some_and(|parked| {
                fits(parked) && !(parked.may_wait_for_reader() && behind(*session))
            })
        })?;
        let session = self.round_robin.remove(next)?;
        let queue = self.waiting.get_mut(&session)?;
        let parked = queue.pop_front()?;
        if queue.is_empty() {
            self.waiting.remove(&session);
        } else {
            self.round_robin.push_back(session);
        }
        Some(self.start_processing(parked))
    }

    /// Whether requests of this session are waiting.
    pub(in crate::ipc) fn holds(&self, session: SessionId) -> bool {
        self.waiting.contains_key(&session)
    }

    /// Number of times that the ring had no room since the start. While it does not change, the
    /// next request is worth trying.
    pub(in crate::ipc) const fn refused(&self) -> u64 {
        self.refused
    }

    fn start_processing(&mut self, parked: DelayedRequest) -> Incoming {
        if parked.waits_for_room() {
            self.processing.push_back(parked.clone());
        } else if let Incoming::Gone(session) = parked.incoming {
            // A last fragment gets its result only when it is delivered, and none after this.
            self.processing.retain(|it| it.id().is_some_and(|id| id.session != session));
        }
        parked.incoming
    }
}

#[cfg(test)]
mod tests;
