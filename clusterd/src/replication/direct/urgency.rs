//! Which forwarded messages a follower waits for. The others may share a packet with later ones.
//!
//! Each replica sends an `Ack` for each write, and the sequencer forwards it to everybody. With
//! three nodes that is eleven packets for one write, and most of them wake a process that waits for
//! nothing. Deferring them, like a delayed ACK of TCP, leaves four to seven. The order is the same,
//! so a wrong decision here only costs the delay.

use bytes::Bytes;
use prost::Message;

use super::super::epoch::is_majority;
use super::super::wire::{Body, Envelope};
use super::super::{Core, State};

/// A longer message is of [`Kind::Other`], bytes.
const SHORT: usize = 64;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Ack,
    Confirm,
    Barrier,
    Other,
}

impl Kind {
    pub(super) fn of(message: &Bytes) -> Self {
        let short = (message.len() <= SHORT).then(|| Envelope::decode(message.clone()));
        match short.and_then(|envelope| envelope.ok()?.body) {
            Some(Body::Ack(_)) => Self::Ack,
            Some(Body::Confirm(_)) => Self::Confirm,
            Some(Body::Barrier(_)) => Self::Barrier,
            Some(_) | None => Self::Other,
        }
    }
}

/// The last entry and the last read barrier that a follower waits for.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Awaited {
    index: u64,
    barrier: u64,
}

impl<S: State> Core<S> {
    /// Notes what a follower waits for, after its message has been delivered here.
    pub(super) fn note_awaited(&mut self, node: u32, kind: Kind) {
        let connection = self.direct.peers.connections.get_mut(&node);
        let (Some(epoch), Some(connection)) = (&self.epoch, connection) else { return };
        match kind {
            Kind::Barrier => {
                connection.awaited = Awaited { index: epoch.head, barrier: epoch.barriers };
            }
            Kind::Other => connection.awaited.index = epoch.head,
            Kind::Ack | Kind::Confirm => {}
        }
    }

    /// Whether a request of any node may wait until node `to` has this message of node `from`.
    pub(super) fn is_urgent(&self, kind: Kind, from: u32, to: u32) -> bool {
        let epoch = self.followed().filter(|it| it.has_stable_voters() && it.alone.is_none());
        let connection = self.direct.peers.connections.get(&to);
        let (Some(epoch), Some(connection)) = (epoch, connection) else { return true };
        match kind {
            // A follower counts its own acknowledgement by itself.
            Kind::Ack => to != from && epoch.commit < connection.awaited.index,
            Kind::Confirm => {
                let id = epoch.voters.current.get(&to).copied().unwrap_or(0);
                epoch.confirmed(to, id) < connection.awaited.barrier
            }
            Kind::Barrier => {
                to == from || !is_majority(&self.roster.voters, |it| [from, self.node].contains(it))
            }
            Kind::Other => true,
        }
    }
}
