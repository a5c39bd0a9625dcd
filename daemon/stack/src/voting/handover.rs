//! Carries the confirmations of a tie-breaker node: see [`quorum::handover`].
//!
//! A node with a tie-breaker, a rule that lowers the expected votes, or a `corosync.conf` adds a
//! second piece to the state of the voting service. If all nodes of the ring have sent it, each
//! member multicasts its selection: the byte [`SELECTION`], and the id of the node with four bytes.

use quorum::{Quorum, handover};
use totem::{NodeId, RingId};

use crate::outbox::Outbox;
use crate::sync::States;
use crate::wire::ServiceId;

/// Kind of the message, beside those of [`quorum::Message`].
const SELECTION: u8 = 128;

/// The second piece of the state.
pub(super) const SUPPORT: [u8; 1] = [SELECTION];

/// Sends the selections of this node on one ring, after its exchange of states.
#[derive(Debug)]
pub(super) struct Confirmations {
    ring: RingId,
    sent: Option<NodeId>,
}

impl Confirmations {
    /// Call this before the votes of the ring are counted.
    pub(super) fn begin(quorum: &mut Quorum, ring: RingId, states: &States) -> Self {
        let supports = |node: &NodeId| states.pieces(ServiceId::Voting, *node).len() > 1;
        handover::begin(quorum, states.members.iter().all(supports));
        Self { ring, sent: None }
    }

    /// Sends the selection if it has changed.
    pub(super) fn send(&mut self, quorum: &Quorum, outbox: &mut Outbox) {
        let selection = handover::selection(quorum);
        if std::mem::replace(&mut self.sent, selection) != selection
            && let Some(node) = selection
        {
            let mut message = ServiceId::Voting.message(5);
            message.push(SELECTION);
            message.extend(node.get().to_be_bytes());
            outbox.send_on_ring(self.ring, message);
        }
    }
}

/// The selected node, if this message of the voting service is a selection.
pub(super) fn decode(body: &[u8]) -> Option<NodeId> {
    let id = body.strip_prefix(&[SELECTION])?;
    NodeId::new(u32::from_be_bytes(id.try_into().ok()?))
}
