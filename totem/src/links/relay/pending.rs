//! The last packets of this node that the ring may be waiting for.
//!
//! An idle ring retransmits a lost token only after a while. So a node relays its last token with
//! the hellos of a path check. If it finds a broken path, it repeats the packets that were lost
//! there, as soon as it has a route.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use super::envelope::Envelope;
use super::{MAX_HOPS, Relay};
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::links::Action;
use crate::node_set::NodeSet;
use crate::output::Attempt;
use crate::seal::OVERHEAD;

/// The ring replies to a token, or to a request for it, within this time unless packets are lost.
const OVERDUE: Duration = Duration::from_millis(8);

/// Random losses rarely stop a token for this long after its first retransmission.
const STALLED: Duration = Duration::from_millis(20);

/// The same with more neighbours, where a rotation on busy hosts takes longer.
const LARGE_RING_STALLED: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub(super) struct Pending {
    /// Receiver of the last token.
    to: Option<NodeId>,
    token: Vec<u8>,
    /// When the token was sent for the first time.
    sent: Instant,
    /// When the token was retransmitted for the first time.
    resent: Option<Instant>,
    /// The token has been retransmitted for `STALLED`.
    stalled: bool,
    /// Request for the token of an idle ring, until this node passes the token on.
    hold_cancel: Vec<u8>,
    requested: Instant,
}

impl Pending {
    pub(super) const fn new() -> Self {
        Self {
            to: None,
            token: Vec::new(),
            sent: Instant::ORIGIN,
            resent: None,
            stalled: false,
            hold_cancel: Vec::new(),
            requested: Instant::ORIGIN,
        }
    }

    /// A token is sent to this node, for the first time.
    pub(super) fn note_token(&mut self, now: Instant, node: NodeId, packet: &[u8]) {
        (self.to, self.sent, self.resent, self.stalled) = (Some(node), now, None, false);
        self.hold_cancel.clear();
        self.token.clear();
        self.token.extend_from_slice(packet);
    }

    /// The token of an idle ring is requested. Returns whether the request is repeated so late that
    /// packets were lost.
    fn note_hold_cancel(&mut self, now: Instant, packet: &[u8], attempt: Attempt) -> bool {
        if attempt.is_retransmission() && !self.hold_cancel.is_empty() {
            return now.since(self.requested) >= OVERDUE;
        }
        self.requested = now;
        self.hold_cancel.clear();
        self.hold_cancel.extend_from_slice(packet);
        false
    }

    /// Whether this is the first retransmission of the last token after the time `limit`.
    fn begins_stall(&mut self, now: Instant, limit: Duration) -> bool {
        let is_stalled = now.since(*self.resent.get_or_insert(now)) >= limit;
        is_stalled && !core::mem::replace(&mut self.stalled, true)
    }
}

impl Relay {
    /// Nodes that new frames do not reach directly.
    pub(super) fn unreached(&self) -> impl Iterator<Item = NodeId> {
        let broken = self.broken.iter().filter(|(_, broken)| broken.repaired.is_none());
        broken.map(|(&node, _)| node)
    }

    /// Size in bytes that relaying adds to a new frame.
    pub(in crate::links) fn envelope_size(&self) -> usize {
        let receivers: NodeSet = self.unreached().collect();
        if receivers.is_empty() {
            return 0;
        }
        let header = Envelope { flooded: false, hops: MAX_HOPS, receivers };
        header.encode().len() + OVERHEAD
    }

    /// Relays the last token and the request for it, because either may have been lost on a path
    /// that has just failed.
    pub(super) fn relay_pending(&mut self, now: Instant, actions: &mut VecDeque<Action>) {
        if let Some(node) = self.pending.to.filter(|node| self.known.contains_key(node)) {
            self.relay_lost(now, Some(node), &self.pending.token.clone(), actions);
        }
        if !self.pending.hold_cancel.is_empty() {
            self.relay_lost(now, None, &self.pending.hold_cancel.clone(), actions);
        }
    }

    /// Repeats the packets that were lost on broken paths: the last token, the request for it, and
    /// probes.
    pub(super) fn repeat_pending(&mut self, actions: &mut VecDeque<Action>) {
        let broken: NodeSet = self.unreached().collect();
        if broken.is_empty() {
            return;
        }
        let probes = self.silence.unanswered().filter(|(node, _)| broken.contains(node));
        let mut lost: Vec<(NodeSet, Vec<u8>)> =
            probes.map(|(node, probe)| (NodeSet::from([node]), probe.into())).collect();
        if let Some(node) = self.pending.to.filter(|node| broken.contains(node)) {
            lost.push((NodeSet::from([node]), self.pending.token.clone()));
        }
        if !self.pending.hold_cancel.is_empty() {
            lost.push((broken, self.pending.hold_cancel.clone()));
        }
        for (receivers, packet) in lost {
            self.send_routed(&receivers, &packet, actions);
        }
    }

    /// The token of an idle ring is requested.
    pub(super) fn note_hold_cancel(&mut self, now: Instant, packet: &[u8], attempt: Attempt) {
        let overdue = self.pending.note_hold_cancel(now, packet, attempt);
        if overdue && self.known.len() >= 2 {
            self.check.request_urgently(now);
        }
    }

    /// The last token is retransmitted to a node. If there are broken paths already, a single
    /// late token is a reason to check them again. With few neighbours it is flooded. Earlier
    /// false alarms do not postpone the check of a stalled ring.
    pub(super) fn note_resent_token(&mut self, now: Instant, node: NodeId) {
        if self.is_large() {
            return self.check_pair(now, node);
        }
        let limit = if self.has_few_neighbours() { STALLED } else { LARGE_RING_STALLED };
        if self.pending.begins_stall(now, limit) {
            self.check.reset_backoff(now);
        }
        if !self.broken.is_empty() && now.since(self.pending.sent) >= OVERDUE {
            self.check.request_urgently(now);
            if self.has_few_neighbours() {
                self.doubt(now, node);
            }
        }
    }
}
