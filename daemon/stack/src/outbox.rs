//! Queues for the output of services: messages for the ring, and effects for the shell.
//!
//! Services react to events while the ring is delivering, so they cannot send to it directly. The
//! stack passes on their messages after the last delivery, and retains those that the ring has no
//! room for.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use totem::{Attempt, Destination, Guarantee, Lane, RingId, Source, Topic};

use super::command::{RequestId, SessionId};
use super::effect::{Effect, Notice, Reply, Report};

/// If this many messages wait in the data lane, requests of clients that would add one are refused.
const MAX_WAITING: usize = 1024;

/// Effects and messages that services have produced, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Outbox {
    effects: VecDeque<Effect>,
    /// The marks of the packets among the effects, and of the packet that was removed last.
    attempts: VecDeque<Attempt>,
    pub(crate) attempt: Attempt,
    /// One queue per lane. The data lane opens after the state exchange, so its messages must not
    /// delay those of the exchange.
    sync: VecDeque<Pending>,
    data: VecDeque<Pending>,
    /// The client whose request or end the services are processing. The resulting messages keep
    /// their place among its others.
    pub(crate) client: Option<SessionId>,
    watchers: BTreeSet<SessionId>,
    /// Whether a published notification has changed the membership, the state of a node or the
    /// quorum state.
    changed: bool,
}

/// A message that waits for room in the ring.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Pending {
    pub(crate) message: Bytes,
    pub(crate) guarantee: Guarantee,
    pub(crate) source: Source,
    /// The message is valid only on this ring; `None` for any.
    ring: Option<RingId>,
}

impl Outbox {
    /// Queues an effect for the shell.
    pub(crate) fn push(&mut self, effect: Effect) {
        self.effects.push_back(effect);
    }

    pub(crate) fn send(&mut self, to: Destination, packet: Bytes, attempt: Attempt) {
        self.push(Effect::Send { to, packet });
        self.attempts.push_back(attempt);
    }

    pub(crate) fn reply(&mut self, to: RequestId, reply: Reply) {
        self.push(Effect::Reply { to, reply });
    }

    pub(crate) fn report(&mut self, report: Report) {
        self.push(Effect::Report(report));
    }

    pub(crate) fn notify(&mut self, to: SessionId, notice: Notice) {
        self.push(Effect::Notify { to, notice });
    }

    /// Notifies all watching sessions.
    pub(crate) fn publish(&mut self, notice: &Notice) {
        self.changed |=
            matches!(notice, Notice::Membership(_) | Notice::Quorum(_) | Notice::State { .. });
        for &to in &self.watchers {
            self.effects.push_back(Effect::Notify { to, notice: notice.clone() });
        }
    }

    /// Notifies all watching sessions and `others`.
    pub(crate) fn publish_also(&mut self, notice: &Notice, others: &BTreeSet<SessionId>) {
        self.publish(notice);
        for &to in others.difference(&self.watchers) {
            self.effects.push_back(Effect::Notify { to, notice: notice.clone() });
        }
    }

    /// Whether members, their states or the quorum state were published since the last call.
    pub(crate) const fn take_change(&mut self) -> bool {
        std::mem::replace(&mut self.changed, false)
    }

    /// Subscribes a session to published notifications, or cancels its subscription.
    pub(crate) fn watch(&mut self, session: SessionId, on: bool) {
        if on {
            self.watchers.insert(session);
        } else {
            self.watchers.remove(&session);
        }
    }

    /// Queues a message for multicast with agreed delivery.
    pub(crate) fn multicast(&mut self, lane: Lane, message: Vec<u8>) {
        self.push_message(lane, Topic::Node, Guarantee::Agreed, message);
    }

    /// The same on the data lane, for a message that keeps its place among those of clients.
    pub(crate) fn multicast_on(&mut self, topic: Topic, message: Vec<u8>) {
        self.push_message(Lane::Data, topic, Guarantee::Agreed, message);
    }

    /// Queues a message for multicast on the data lane with safe delivery: no member delivers it
    /// before all have received it.
    pub(crate) fn multicast_safe(&mut self, message: Vec<u8>) {
        self.push_message(Lane::Data, Topic::Node, Guarantee::Safe, message);
    }

    fn push_message(&mut self, lane: Lane, topic: Topic, guarantee: Guarantee, message: Vec<u8>) {
        let source = Source { client: self.client.map(|session| session.0), topic: Some(topic) };
        let message = message.into();
        self.queue(lane).push_back(Pending { message, guarantee, source, ring: None });
    }

    /// Queues a message on the sync lane that is valid only on `ring`.
    pub(crate) fn send_on_ring(&mut self, ring: RingId, message: Vec<u8>) {
        self.send_on_ring_with(ring, Guarantee::Agreed, message);
    }

    /// The same with the given delivery guarantee.
    pub(crate) fn send_on_ring_with(
        &mut self,
        ring: RingId,
        guarantee: Guarantee,
        message: Vec<u8>,
    ) {
        let (message, source) = (message.into(), Source::NODE);
        self.sync.push_back(Pending { message, guarantee, source, ring: Some(ring) });
    }

    /// Drops the messages for a ring that has ended. This limits the length of the queue: a ring
    /// change adds a few messages, and at most two texts of a configuration.
    pub(crate) fn drop_ring_messages(&mut self) {
        self.sync.retain(|pending| pending.ring.is_none());
    }

    /// Whether messages wait for room in the sync lane.
    pub(crate) fn has_sync(&self) -> bool {
        !self.sync.is_empty()
    }

    /// Whether messages wait for room in the data lane.
    pub(crate) fn has_data(&self) -> bool {
        !self.data.is_empty()
    }

    /// Whether the data lane has reached its limit.
    pub(crate) fn is_full(&self) -> bool {
        self.data.len() >= MAX_WAITING
    }

    /// Takes the oldest message of a lane.
    pub(crate) fn next_message(&mut self, lane: Lane) -> Option<Pending> {
        self.queue(lane).pop_front()
    }

    /// Returns a message to the front of its queue, because the ring has no room for it.
    pub(crate) fn requeue(&mut self, lane: Lane, pending: Pending) {
        self.queue(lane).push_front(pending);
    }

    /// The oldest effect.
    #[inline]
    pub(crate) fn peek(&self) -> Option<&Effect> {
        self.effects.front()
    }

    /// The mark of the oldest packet among the effects.
    #[inline]
    pub(crate) fn next_attempt(&self) -> Attempt {
        self.attempts.front().copied().unwrap_or_default()
    }

    /// Takes the oldest effect.
    pub(crate) fn poll(&mut self) -> Option<Effect> {
        if let Some(Effect::Send { .. }) = self.effects.front() {
            self.attempt = self.attempts.pop_front().unwrap_or_default();
        }
        self.effects.pop_front()
    }

    const fn queue(&mut self, lane: Lane) -> &mut VecDeque<Pending> {
        match lane {
            Lane::Sync => &mut self.sync,
            Lane::Data => &mut self.data,
        }
    }
}
