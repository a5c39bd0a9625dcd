//! Connects relaying with the links: their probes find broken paths, and their packets are relayed.

use bytes::Bytes;

use super::envelope::PairPacket;
use super::send::Multicast;
use super::{RelayPeers, Relayed};
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::links::{LinkSet, Links};
use crate::output::Attempt;
use crate::paths::{Paths, is_answer_to_ring};
use crate::wire::{
    KIND_BEACON, KIND_COMMIT, KIND_FRAME, KIND_JOIN, KIND_PATH, KIND_RELAY, KIND_SIGNAL,
    KIND_TOKEN, Packet, Signal,
};

impl Links {
    /// Sets the nodes that relay packets for each other, see [`crate::Ring::relay_peers`].
    pub fn set_relay_peers(&mut self, peers: RelayPeers) {
        if self.relay.set_peers(self.now, peers) && !self.relay.is_large() {
            // Its path may be broken from the beginning.
            self.request_rounds();
        }
    }

    /// Removes the next relayed packet for this node. It is still encrypted. After decryption it
    /// belongs to [`Links::receive_relayed`].
    pub fn next_relayed(&mut self) -> Option<Bytes> {
        self.relay.next_arrived()
    }

    /// Processes a decrypted packet that other members have relayed. Returns the packet for the
    /// ring.
    pub fn receive_relayed(&mut self, now: Instant, from: NodeId, packet: Bytes) -> Option<Bytes> {
        self.now = now;
        self.relay.note_heard(now, from, is_answer_to_ring(&packet));
        match packet.first() {
            Some(&KIND_RELAY) => {
                match PairPacket::decode(&packet) {
                    Some(pair) => self.relay.receive_pair(now, from, pair, &mut self.actions),
                    None => self.relay.note_list(now, from, &packet, &mut self.actions),
                }
                None
            }
            Some(&KIND_PATH) | None => None,
            Some(_) => {
                // The probe may have arrived directly.
                if let Ok(Packet::Signal(Signal::Answer(nonce))) = Packet::decode(&packet) {
                    for link in &mut self.links {
                        link.paths.answered(now, from, None, nonce);
                    }
                }
                self.note_join(from, &packet);
                Some(packet)
            }
        }
    }

    /// Links for a packet to a neighbour that relays it. The sender may notice the failure of a
    /// single link only after a token timeout, so it uses all of them.
    #[must_use]
    pub fn links_to_relay(&self, neighbour: NodeId) -> LinkSet {
        let has = |link: &usize| self.paths(*link).is_some_and(|paths| paths.has(neighbour));
        self.all().iter().filter(has).collect()
    }

    /// The member that relays packets to a node, if no link reaches it.
    #[must_use]
    pub fn via(&self, node: NodeId) -> Option<NodeId> {
        self.relay.via(node)
    }

    /// Counters of relayed packets.
    #[must_use]
    pub const fn relayed(&self) -> Relayed {
        self.relay.counters
    }

    /// Takes an envelope out of the packets for the ring.
    pub(in crate::links) fn unless_relayed(
        &mut self,
        from: NodeId,
        packet: Bytes,
    ) -> Option<Bytes> {
        if packet.first() == Some(&KIND_RELAY) {
            self.relay.receive(self.now, from, &packet, &mut self.actions);
            return None;
        }
        self.relay.note_heard(self.now, from, is_answer_to_ring(&packet));
        self.note_join(from, &packet);
        Some(packet)
    }

    /// Evaluates a join or beacon, which may mention nodes that this one does not receive.
    fn note_join(&mut self, from: NodeId, packet: &Bytes) {
        if !matches!(packet.first(), Some(&(KIND_JOIN | KIND_BEACON))) {
            return;
        }
        // The lists of nodes are long in a large cluster, and pair checks do not need them.
        if self.relay.known.is_empty() || self.relay.is_large() {
            self.relay.outdated = true;
            return;
        }
        match Packet::decode(packet) {
            Ok(Packet::Join(join)) => {
                self.relay.note_join(self.now, from);
                self.relay.note_receivers(self.now, from, &join.heard);
            }
            Ok(Packet::Beacon(beacon)) => self.relay.note_beacon(from, &beacon.heard),
            Ok(_) | Err(_) => {}
        }
    }

    /// Relays a multicast packet to the nodes that it does not reach.
    pub(in crate::links) fn relay_to_all(&mut self, packet: &[u8], attempt: Attempt) {
        match packet {
            [KIND_JOIN, ..] => self.relay.note_join(self.now, self.relay.me),
            [KIND_SIGNAL, Signal::HOLD_CANCEL, ..] => {
                self.relay.note_hold_cancel(self.now, packet, attempt);
            }
            [KIND_FRAME, ..] if attempt.suggests_broken_path() => {
                return self.relay.relay_lost_frame(self.now, packet, &mut self.actions);
            }
            _ => {}
        }
        if !self.relay.is_idle() {
            let room = self.paths(0).map_or(0, Paths::max_packet);
            let packet = Multicast { packet, again: attempt.is_retransmission(), room };
            self.relay.send_to_all(self.now, &packet, &mut self.actions);
        }
    }

    /// Relays a unicast packet if its path is broken or in doubt.
    pub(in crate::links) fn relay_to(
        &mut self,
        node: NodeId,
        packet: &[u8],
        attempt: Attempt,
        fallback: bool,
    ) {
        let (relay, now) = (&mut self.relay, self.now);
        // The copy for the second port would take the same route as the first one.
        let mut is_copy = attempt.is_copy && relay.is_relayed(node);
        let is_lost = match packet {
            [KIND_TOKEN | KIND_COMMIT, ..] if fallback => {
                if attempt.is_retransmission() {
                    relay.note_resent_token(now, node);
                }
                attempt.suggests_broken_path()
            }
            [KIND_TOKEN | KIND_COMMIT, ..] => {
                if !attempt.is_retransmission() {
                    relay.pending.note_token(now, node, packet);
                }
                false
            }
            [KIND_SIGNAL, Signal::PROBE, ..] if fallback => relay.silence.note_probe(node, packet),
            _ => false,
        };
        if is_lost {
            relay.doubt(now, node);
            is_copy = false;
        }
        // After a loss the ring sends each token twice. A route loses more than a direct path does.
        is_copy &= packet.first() != Some(&KIND_TOKEN) || relay.doubts.contains_key(&node);
        if !is_copy {
            relay.send_to(now, node, packet, &mut self.actions);
        }
    }

    /// Packets to a node may be lost: relays them until the paths have been checked.
    pub(in crate::links) fn doubt(&mut self, node: NodeId) {
        self.relay.doubt(self.now, node);
    }

    fn request_rounds(&mut self) {
        for link in &mut self.links {
            link.paths.request_round();
        }
    }

    /// Evaluates the probes if a round has `ended`, and informs the other nodes.
    pub(in crate::links) fn tend_relay(&mut self, ended: bool) {
        if ended {
            let links = &self.links;
            let reaches = |node| links.iter().any(|link| link.open && link.paths.reaches(node));
            self.relay.on_round_end(self.now, reaches);
        }
        self.relay.tick(self.now, &mut self.actions);
    }
}
