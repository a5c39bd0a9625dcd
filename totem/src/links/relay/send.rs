//! Sends packets of this node through relays: along the known routes, or flooded while a route is
//! in doubt (`flood.rs`).

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use bytes::Bytes;

use super::envelope::Envelope;
use super::{MAX_HOPS, Relay};
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::links::Action;
use crate::node_set::NodeSet;
use crate::planted;
use crate::wire::{KIND_FRAME, KIND_JOIN, KIND_TOKEN};

/// A packet for all nodes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Multicast<'a> {
    pub(super) packet: &'a [u8],
    /// The packet is a retransmitted frame.
    pub(super) again: bool,
    /// Size of the largest packet that fits without fragments.
    pub(super) room: usize,
}

impl Relay {
    /// Relays a packet for all nodes to those with a broken path.
    pub(super) fn send_to_all(
        &mut self,
        now: Instant,
        packet: &Multicast<'_>,
        actions: &mut VecDeque<Action>,
    ) {
        let &Multicast { packet, again, room } = packet;
        let mut receivers: NodeSet = self.broken.keys().copied().collect();
        match packet.first() {
            Some(&KIND_FRAME) if !again => {
                // The members retransmit missing frames, so only broken paths are worth a copy.
                receivers = self.unreached().collect();
                if !receivers.is_empty() && packet.len() + self.envelope_size() <= room {
                    self.send_routed(&receivers, packet, actions);
                }
                return;
            }
            Some(&KIND_FRAME) if !self.has_few_neighbours() => {
                // After a false alarm, all paths count as repaired. Copies for all of them would
                // overload the relay. A frame that is lost again gets them.
                self.send_routed(&self.unreached().collect(), packet, actions);
                return;
            }
            // The relays may have changed as well.
            Some(&KIND_JOIN) => self.check.request_urgently(now),
            _ => {}
        }
        receivers.extend(self.doubts.keys());
        self.relay(now, &receivers, packet, actions);
    }

    /// Relays a packet for one node, if its path is broken or in doubt.
    pub(super) fn send_to(
        &mut self,
        now: Instant,
        node: NodeId,
        packet: &[u8],
        actions: &mut VecDeque<Action>,
    ) {
        let is_doubted =
            || self.known.contains_key(&node) && self.must_flood(now, node, packet, false);
        if !self.is_idle() && (self.broken.contains_key(&node) || is_doubted()) {
            self.relay(now, &NodeSet::from([node]), packet, actions);
        }
    }

    /// Whether the path to a node is broken, or has lost packets since the last check.
    pub(super) fn is_relayed(&self, node: NodeId) -> bool {
        self.broken.contains_key(&node) || self.doubts.contains_key(&node)
    }

    /// Relays a frame that was retransmitted before, unless all paths work.
    pub(super) fn relay_lost_frame(
        &mut self,
        now: Instant,
        frame: &[u8],
        actions: &mut VecDeque<Action>,
    ) {
        if self.known.is_empty() {
            return;
        }
        if self.is_large() {
            self.check_predecessor(now);
        }
        self.check.request_urgently(now);
        if !self.broken.is_empty() || !self.check.is_postponed(now) {
            self.relay_lost(now, None, frame, actions);
        }
    }

    /// Relays a packet for one node, or for all, that may have been lost on an unknown path.
    pub(super) fn relay_lost(
        &mut self,
        now: Instant,
        node: Option<NodeId>,
        packet: &[u8],
        actions: &mut VecDeque<Action>,
    ) {
        let only = node.map(|node| NodeSet::from([node]));
        if self.must_flood(now, node.unwrap_or(self.me), packet, true) {
            let receivers = only.unwrap_or_else(|| self.peers.able.clone());
            self.flood(receivers, Bytes::copy_from_slice(packet), actions);
        } else {
            let receivers = only.unwrap_or_else(|| self.broken.keys().copied().collect());
            self.send_routed(&receivers, packet, actions);
        }
    }

    fn relay(
        &mut self,
        now: Instant,
        receivers: &NodeSet,
        packet: &[u8],
        actions: &mut VecDeque<Action>,
    ) {
        let kind = packet.first().copied().unwrap_or_default();
        if planted!(self.plant, TokensNotRelayed) && kind == KIND_TOKEN {
            return;
        }
        let mut flooded = receivers.clone();
        if !receivers.iter().any(|&node| self.must_flood(now, node, packet, false)) {
            flooded = receivers - &self.send_routed(receivers, packet, actions);
            flooded.retain(|&node| self.may_search(now, node, kind));
        }
        if !flooded.is_empty() {
            self.flood(flooded, Bytes::copy_from_slice(packet), actions);
        }
    }

    /// Sends a packet to the next neighbours. Returns the receivers that have a route.
    pub(super) fn send_routed(
        &mut self,
        receivers: &NodeSet,
        packet: &[u8],
        actions: &mut VecDeque<Action>,
    ) -> NodeSet {
        let mut routes: BTreeMap<NodeId, NodeSet> = BTreeMap::new();
        for receiver in receivers {
            if let Some(&neighbour) = self.detours.get(receiver) {
                routes.entry(neighbour).or_default().insert(*receiver);
            }
        }
        let routed = routes.values().flatten().copied().collect();
        let envelope = |(neighbour, receivers)| {
            let header = Envelope { flooded: false, hops: MAX_HOPS, receivers };
            (neighbour, header.encode().freeze())
        };
        let packet = Bytes::copy_from_slice(packet);
        self.wrap(routes.into_iter().map(envelope).collect(), packet, actions);
        routed
    }

    pub(super) fn wrap(
        &mut self,
        envelopes: Vec<(NodeId, Bytes)>,
        packet: Bytes,
        actions: &mut VecDeque<Action>,
    ) {
        if !envelopes.is_empty() {
            self.counters.sent += 1;
            actions.push_back(Action::Relay { envelopes, packet });
        }
    }
}
