//! Uses the results of path discovery: port, unicast copies and fragments for each packet.

use alloc::vec::Vec;

use bytes::Bytes;

use super::diagnosis::SPAN;
use super::{PathStatus, Paths, Peer, Port, SILENT_ROUNDS};
use crate::ids::NodeId;

impl Paths {
    pub(super) fn update_restricted(&mut self) {
        let restricted = |peer: &Peer| {
            peer.copies || peer.fallback.token_port_closed || peer.mtu() < self.max_packet
        };
        self.restricted = self.peers.values().any(restricted);
    }

    /// Whether plain packets of this size need neither copies nor fragments for any node.
    #[must_use]
    pub const fn is_unrestricted(&self, size: usize) -> bool {
        !self.restricted && size <= self.max_packet
    }

    pub(crate) const fn me(&self) -> NodeId {
        self.me
    }

    /// Whether the node belongs to this network.
    pub(crate) fn has(&self, node: NodeId) -> bool {
        self.peers.contains_key(&node)
    }

    /// Whether the node answered unicast packets in the last round.
    pub(crate) fn reaches(&self, node: NodeId) -> bool {
        self.peers.get(&node).is_some_and(|peer| peer.answers && !peer.fallback.unicast_lost)
    }

    /// Whether multicast packets of this size reach the node without copies or fragments.
    pub(crate) fn reaches_directly(&self, node: NodeId, size: usize) -> bool {
        self.peers.get(&node).is_some_and(|peer| !peer.copies && size <= peer.mtu())
    }

    /// Path MTU to a node, in bytes of a plain packet.
    pub(crate) fn mtu_to(&self, node: NodeId) -> usize {
        self.peers.get(&node).map_or(self.max_packet, Peer::mtu)
    }

    /// Largest plain packet that the network should carry, in bytes.
    pub(crate) const fn max_packet(&self) -> usize {
        self.max_packet
    }

    /// Port for unicast to a node.
    #[must_use]
    pub fn port(&self, node: NodeId) -> Port {
        self.peers.get(&node).map_or(Port::Token, Peer::port)
    }

    /// Nodes that need a unicast copy of a multicast packet with `size` plain bytes.
    pub fn copies(&self, size: usize) -> Vec<NodeId> {
        let needs = |peer: &Peer| peer.copies || peer.needs_fragments(size, self.max_packet);
        self.peers.iter().filter(|(_, peer)| needs(peer)).map(|(&node, _)| node).collect()
    }

    /// The packet as it must be sent to the node: whole, or as fragments.
    pub fn fragment(&mut self, node: NodeId, packet: &[u8]) -> Vec<Bytes> {
        let max_packet = self.max_packet;
        match self.peers.get_mut(&node) {
            Some(peer) if peer.needs_fragments(packet.len(), max_packet) => {
                let mtu = peer.mtu();
                peer.fragments.split(packet, mtu)
            }
            Some(_) | None => [Bytes::copy_from_slice(packet)].into(),
        }
    }

    /// Largest plain packet that reaches all nodes without fragments, in bytes.
    #[must_use]
    pub fn mtu(&self) -> usize {
        if !self.restricted {
            return self.max_packet;
        }
        self.peers.values().map(Peer::mtu).min().unwrap_or(self.max_packet)
    }

    /// Extremes of the round-trip times to a node.
    #[must_use]
    pub fn round_trips(&self, node: NodeId) -> super::RoundTrips {
        self.peers.get(&node).map(|peer| peer.quality.extremes).unwrap_or_default()
    }

    /// State of all paths. Includes only confirmed faults.
    pub fn status(&self) -> impl Iterator<Item = PathStatus> {
        let mtu = |peer: &Peer| {
            if peer.faults.mtu_reduced.is_confirmed() { peer.mtu() } else { self.max_packet }
        };
        let lasts = |peer: &Peer| self.probed_at.since(peer.since.max(peer.resumed_at)) >= SPAN;
        self.peers.iter().map(move |(&node, peer)| PathStatus {
            node,
            answers: peer.answers,
            inbound: peer.quiet_rounds < SILENT_ROUNDS && (peer.answers || lasts(peer)),
            copies: peer.faults.multicast_lost.is_confirmed(),
            inbound_copies: peer.faults.inbound_multicast_lost.is_confirmed(),
            mtu: mtu(peer),
            round_trip: peer.quality.round_trip(),
            loss: peer.quality.loss(),
            since: peer.since,
            outages: peer.outages,
        })
    }
}
