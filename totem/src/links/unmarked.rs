//! Link selection for callers that do not pass the [`Attempt`] of a packet, as in release 0.3.0.
//! Retransmissions are recognized by their content. [`crate::Transport`] does not use this.

use alloc::vec::Vec;

use super::{LinkSet, Links};
use crate::ids::NodeId;
use crate::output::{Attempt, Destination};
use crate::wire::{KIND_COMMIT, KIND_SIGNAL, KIND_TOKEN, Signal};

/// The last packet that may be retransmitted, and the number of its copies.
#[derive(Debug, Default)]
pub(super) struct LastPacket(Vec<u8>, u32);

impl LastPacket {
    /// Counts a copy of the packet. Returns the number of earlier ones.
    fn count(&mut self, packet: &[u8]) -> u32 {
        if self.0 != packet {
            *self = Self(packet.into(), 0);
        }
        self.1 = self.1.saturating_add(1);
        self.1 - 1
    }
}

impl Links {
    /// The mark that the ring has probably given to a packet. Must be called once for each packet.
    pub fn guess_attempt(&mut self, to: Destination, packet: &[u8]) -> Attempt {
        Attempt::after(match (to, packet) {
            (Destination::Everyone, [KIND_SIGNAL, Signal::HOLD_CANCEL, ..]) => {
                self.last_multicast.count(packet)
            }
            (Destination::Everyone, _) => {
                let again = self.paths_mut(0).is_some_and(|paths| paths.note_multicast(packet));
                if again { self.last_multicast.count(packet) + 1 } else { 0 }
            }
            (Destination::Node(_), [KIND_TOKEN | KIND_COMMIT, ..]) => self.last_token.count(packet),
            // The copy for the token port was sent at the same time, and is not lost.
            (Destination::Fallback(_), [KIND_TOKEN | KIND_COMMIT, ..]) => {
                self.last_token.count(packet).saturating_sub(1)
            }
            (Destination::Node(_) | Destination::Fallback(_), _) => 0,
        })
    }

    /// Selects the links for a multicast packet. Must be called once for each packet.
    pub fn links_for_all(&mut self, packet: &[u8]) -> LinkSet {
        let attempt = self.guess_attempt(Destination::Everyone, packet);
        self.select(Destination::Everyone, packet, attempt)
    }

    /// Selects the links for a unicast packet. `fallback` means that it goes to the data port. Must
    /// be called once for each packet.
    pub fn links_for(&mut self, node: NodeId, packet: &[u8], fallback: bool) -> LinkSet {
        let to = if fallback { Destination::Fallback(node) } else { Destination::Node(node) };
        let attempt = self.guess_attempt(to, packet);
        self.select(to, packet, attempt)
    }
}
