//! Kills a node: at the request of an operator or a client, or because it rejoined with state.
//!
//! The kill is an ordered message. The victim stops when it is delivered, and the other nodes mark
//! it as leaving at the same position. A hung node cannot obey. It times out like a dead one, and
//! the kill is repeated when it resumes. Kills from nodes of other clusters are ignored.

use totem::{Lane, NodeId, RingId};

use super::super::command::RequestId;
use super::super::effect::{Exit, KillReason, Refusal, Reply, Report};
use super::super::outbox::Outbox;
use super::super::pending_requests::{PendingRequests, Returned};
use super::Nodes;
use super::message::Message;

/// Pending requests to kill a node, with their victims.
pub(crate) type Kills = PendingRequests<NodeId>;

impl Nodes {
    /// Sends a kill message. The reply follows when the message is delivered.
    pub(crate) fn kill(&mut self, request: RequestId, node: NodeId, outbox: &mut Outbox) {
        let refusal = match self.entries.get(&node) {
            None => Refusal::UnknownNode(node),
            Some(entry) if !entry.state.is_of_this_cluster() => Refusal::NotThere(node),
            Some(_) if !self.is_admitted(self.me) => Refusal::NotThere(self.me),
            Some(_) if self.kills.is_full() => Refusal::TryAgain,
            Some(_) => {
                self.kills.add(node, request);
                let reason = KillReason::Operator;
                outbox.multicast(Lane::Sync, Message::Kill { node, reason }.encode());
                return;
            }
        };
        outbox.reply(request, Reply::Refused(refusal));
    }

    /// Repeats the kill of a node that hung when it was killed and now rejoins from the same ring.
    /// The member with the lowest id does this on behalf of all.
    pub(super) fn repeat_kill(&mut self, node: NodeId, from: Option<RingId>, outbox: &mut Outbox) {
        let speaks = self.entries.iter().find(|(_, entry)| entry.is_admitted());
        let speaks = speaks.is_some_and(|(&id, _)| id == self.me);
        let owed = self.entries.get_mut(&node).and_then(|entry| entry.killed_on.take());
        if let Some((ring, reason)) = owed
            && node != self.me
            && from == Some(ring)
            && speaks
        {
            outbox.multicast(Lane::Sync, Message::Kill { node, reason }.encode());
        }
    }

    /// Fails the pending requests after this node has left the ring, because their messages will
    /// not be delivered.
    pub(crate) fn on_left(&mut self, outbox: &mut Outbox) {
        for request in self.kills.give_up() {
            outbox.reply(request, Reply::Refused(Refusal::Leaving));
        }
    }

    /// Handles a kill message. Returns an exit if this node is the victim.
    pub(super) fn on_kill(
        &mut self,
        by: NodeId,
        node: NodeId,
        reason: KillReason,
        outbox: &mut Outbox,
    ) -> Option<Exit> {
        if by == self.me && reason == KillReason::Operator {
            let Returned { request, lost } = self.kills.returned(&node);
            for request in lost {
                outbox.reply(request, Reply::Refused(Refusal::TryAgain));
            }
            if let Some(request) = request {
                outbox.reply(request, Reply::Done);
            }
        }
        if !self.entries.get(&by).is_some_and(|entry| entry.state.is_of_this_cluster()) {
            return None;
        }
        let entry = self.entries.get_mut(&node)?;
        let on = if entry.is_on_ring() { self.ring } else { entry.last_on };
        entry.killed_on = on.map(|ring| (ring, reason));
        if !entry.is_on_ring() {
            return None;
        }
        entry.killed = Some(reason);
        if entry.is_admitted() {
            self.mark_leaving(node, outbox);
        }
        outbox.report(Report::Killed { node, by, reason });
        (node == self.me).then_some(Exit::Killed { by, reason })
    }
}
