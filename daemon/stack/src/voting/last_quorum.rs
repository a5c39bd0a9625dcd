//! Exchanges the records of the last quorum, and passes changed ones to the disk: see
//! [`quorum::last_quorum`].
//!
//! The record is a further piece of the state of the node table, after the byte [`RECORD`]. Nodes
//! that keep no record send none, and read only the first piece.

use quorum::{DecidingRule, Stored, last_quorum};
use totem::{NodeId, NodeSet};

use super::Voting;
use crate::Stack;
use crate::effect::Effect;
use crate::outbox::Outbox;
use crate::sync::States;
use crate::wire::ServiceId;

/// First byte of the piece.
const RECORD: u8 = 13;

impl Stack {
    /// Makes this node keep a record of its last quorum, beginning with the one from its disk. Call
    /// this before the first input.
    pub fn restore_last_quorum(&mut self, stored: Stored) {
        last_quorum::restore(&mut self.members.voting.quorum, stored);
    }

    /// The absent nodes that may be quorate by a record, if only that keeps the members inquorate.
    #[must_use]
    pub fn awaited_voters(&self) -> NodeSet {
        let quorum = &self.members.voting.quorum;
        if quorum.verdict().why == DecidingRule::WaitingForLastQuorum {
            last_quorum::awaited(quorum)
        } else {
            NodeSet::new()
        }
    }
}

impl Voting {
    /// The piece for the exchange on a new ring, if this node keeps a record.
    pub(crate) fn record_state(&self) -> Option<(ServiceId, Vec<u8>)> {
        let stored = last_quorum::own(&self.quorum)?;
        Some((ServiceId::Nodes, [vec![RECORD], stored.encode()].concat()))
    }

    /// Reads the records of these nodes. Call this before a ring's votes are counted.
    pub(crate) fn compare_records(&mut self, nodes: &NodeSet, states: &States) {
        let stored = |node: NodeId| {
            let mut pieces = states.pieces(ServiceId::Nodes, node).iter().skip(1);
            let bytes = pieces.find_map(|piece| piece.strip_prefix(&[RECORD]))?;
            Some(Stored::decode(bytes).unwrap_or(Stored::Damaged))
        };
        let records = nodes.iter().map(|&node| (node, stored(node))).collect();
        last_quorum::begin(&mut self.quorum, &records);
    }

    /// See [`last_quorum::set_powered_off`].
    pub(crate) fn set_powered_off(&mut self, nodes: &NodeSet) {
        last_quorum::set_powered_off(&mut self.quorum, nodes);
    }

    /// See [`last_quorum::on_fenced`]. The node was lost on the ring with this sequence number, and
    /// may have been back if another one has followed.
    pub(crate) fn on_fenced(&mut self, node: NodeId, generation: u64, outbox: &mut Outbox) {
        if self.ring.is_some_and(|ring| ring.seq.get() == generation) {
            last_quorum::on_fenced(&mut self.quorum, node);
            self.store_record(outbox);
        }
    }

    /// See [`last_quorum::prepare_leave`].
    pub(crate) fn prepare_leave(&mut self, remove: bool, outbox: &mut Outbox) {
        last_quorum::prepare_leave(&mut self.quorum, remove);
        self.store_record(outbox);
    }

    /// See [`last_quorum::on_leave`].
    pub(crate) fn on_leave(&mut self, node: NodeId, remove: bool, outbox: &mut Outbox) {
        last_quorum::on_leave(&mut self.quorum, node, remove);
        self.store_record(outbox);
    }

    /// Requests a write if the record has changed.
    pub(super) fn store_record(&mut self, outbox: &mut Outbox) {
        if let Some(stored) = last_quorum::take_change(&mut self.quorum) {
            outbox.push(Effect::StoreQuorum(stored));
        }
    }
}
