//! State exchange after a ring change. Each node sends the states of its services, followed by a
//! barrier. Messages are totally ordered, so a node that has received the barriers of all members
//! has received all states, and all nodes apply the same states at the same position.
//!
//! No state is applied before the last barrier. If the ring changes again in between, the exchange
//! starts over. Messages contain the ring id, so those of another ring are ignored.
//!
//! The format of these messages must not change between releases (see [`super::wire`]):
//!
//! | bytes | content |
//! |---|---|
//! | 1 | kind: 1 state, 2 barrier |
//! | 8 | sequence of the ring |
//! | 4 | representative of the ring |
//! | 1 | state only: service id |
//! | … | state only: content, defined by the service |

use std::collections::BTreeMap;

use bytes::Bytes;
use totem::{NodeId, NodeSet, Plant, RingId, RingSeq, planted};

use super::outbox::Outbox;
use super::wire::{LARGEST, MessageError, PROTOCOL, Reader, ServiceId};

const STATE: u8 = 1;
const BARRIER: u8 = 2;

/// Maximum number of pieces in the state of one service on one node.
const MAX_PIECES: usize = 256;

/// The state exchange of one node.
#[derive(Debug)]
pub(crate) struct Synchronization {
    /// The exchange on the current ring, in progress or complete; `None` between rings.
    round: Option<Round>,
    plant: Plant,
}

/// The exchange on one ring.
#[derive(Debug)]
struct Round {
    ring: RingId,
    /// Nodes whose barrier was not received yet.
    awaited: NodeSet,
    states: States,
}

/// States received from the members of a ring.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct States {
    pub(crate) members: NodeSet,
    /// State of each service on each node, in pieces.
    pub(crate) received: BTreeMap<(ServiceId, NodeId), Vec<Bytes>>,
    /// Nodes with another version of the service protocol, and that version.
    pub(crate) foreign: BTreeMap<NodeId, u8>,
}

impl States {
    /// State of a service on a node, in pieces. Empty if the node sent none.
    pub(crate) fn pieces(&self, service: ServiceId, from: NodeId) -> &[Bytes] {
        self.received.get(&(service, from)).map_or(&[], Vec::as_slice)
    }

    /// State of a service on a node, for services whose state is one piece.
    pub(crate) fn piece(&self, service: ServiceId, from: NodeId) -> Option<&Bytes> {
        self.pieces(service, from).first()
    }
}

impl Synchronization {
    /// Creates an exchange without a ring. `plant` enables faults for tests of the simulator.
    pub(crate) const fn new(plant: Plant) -> Self {
        Self { round: None, plant }
    }

    /// Ends the exchange with its ring. Later messages of that ring are ignored.
    pub(crate) fn abandon(&mut self) {
        self.round = None;
    }

    /// Starts the exchange on a new ring.
    pub(crate) fn begin(&mut self, ring: RingId, members: &NodeSet, outbox: &mut Outbox) {
        let states = States { members: members.clone(), ..States::default() };
        self.round = Some(Round { ring, awaited: members.clone(), states });
        outbox.drop_ring_messages();
    }

    /// Sends the states of this node, followed by its barrier.
    pub(crate) fn send_states(&self, states: &[(ServiceId, Vec<u8>)], outbox: &mut Outbox) {
        let Some(ring) = self.round.as_ref().map(|round| round.ring) else { return };
        for (service, state) in states {
            let mut message = start(STATE, ring, state.len() + 1);
            message.push(service.number());
            message.extend_from_slice(state);
            outbox.send_on_ring(ring, message);
        }
        outbox.send_on_ring(ring, start(BARRIER, ring, 0));
    }

    /// Handles a message of the exchange. Returns all states with the last barrier.
    pub(crate) fn on_message(
        &mut self,
        from: NodeId,
        version: u8,
        body: Bytes,
    ) -> Result<Option<States>, MessageError> {
        let mut reader = Reader::new("sync message", body);
        let kind = reader.u8()?;
        let seq = RingSeq::new(reader.u64()?);
        let representative = reader.u32()?;
        let representative = NodeId::new(representative)
            .ok_or_else(|| reader.bad("representative", representative))?;
        let ring = RingId { seq, representative };
        let Some(round) = self.round.as_mut().filter(|round| round.ring == ring) else {
            return Ok(None);
        };
        planted!(self.plant, BarrierNotAwaited => round.awaited.retain(|&node| node == from));
        if !round.awaited.contains(&from) {
            return Ok(None);
        }
        if version != PROTOCOL {
            round.states.foreign.insert(from, version);
        }
        match kind {
            STATE if version != PROTOCOL => Ok(None),
            STATE => round.on_state(from, reader).map(|()| None),
            BARRIER => Ok(round.on_barrier(from)),
            unknown => Err(reader.bad("kind", unknown)),
        }
    }

    /// State that a node has sent for a service on the current ring.
    pub(crate) fn state_of(&self, service: ServiceId, from: NodeId) -> Option<Bytes> {
        self.round.as_ref()?.states.piece(service, from).cloned()
    }

    /// Whether all barriers of the current ring were received.
    pub(crate) fn is_done(&self) -> bool {
        self.round.as_ref().is_some_and(|round| round.awaited.is_empty())
    }
}

impl Round {
    fn on_state(&mut self, from: NodeId, mut reader: Reader) -> Result<(), MessageError> {
        let number = reader.u8()?;
        let service = ServiceId::from_number(number).ok_or(MessageError::UnknownService(number))?;
        let state = reader.rest();
        if state.len() > LARGEST {
            let size = state.len();
            return Err(MessageError::TooLarge { what: "state", size, most: LARGEST });
        }
        let pieces = self.states.received.entry((service, from)).or_default();
        if pieces.len() >= MAX_PIECES {
            return Err(MessageError::TooManyPieces { size: pieces.len() + 1, most: MAX_PIECES });
        }
        pieces.push(state);
        Ok(())
    }

    fn on_barrier(&mut self, from: NodeId) -> Option<States> {
        self.awaited.remove(&from);
        self.awaited.is_empty().then(|| std::mem::take(&mut self.states))
    }
}

/// Header of a message for `ring`, with capacity for `size` more bytes.
fn start(kind: u8, ring: RingId, size: usize) -> Vec<u8> {
    let mut message = ServiceId::Sync.message(13 + size);
    message.push(kind);
    message.extend(ring.seq.get().to_be_bytes());
    message.extend(ring.representative.get().to_be_bytes());
    message
}

#[cfg(test)]
mod tests;
