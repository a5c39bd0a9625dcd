//! Sends packets of this node through relays: along the known routes, or flooded while a path is in
//! doubt.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use super::envelope::Envelope;
use super::{MAX_HOPS, Relay};
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::links::Action;
use crate::node_set::NodeSet;
use crate::planted;
use crate::wire::{KIND_FRAME, KIND_JOIN, KIND_RELAY, KIND_TOKEN};

/// Without a route, packets of one kind for a node are flooded at this interval.
const FLOOD_INTERVAL: Duration = Duration::from_millis(40);

/// In larger clusters, flooded lists go to this many neighbours, which forward them only to the
/// receivers.
const SMALL_CLUSTER: usize = 8;

/// In larger clusters, flooded packets of the ring go to `FLOOD_NEIGHBOURS` neighbours, which
/// forward them only to the receivers. They follow the routes a moment later.
const TINY_CLUSTER: usize = 6;
const FLOOD_NEIGHBOURS: usize = 3;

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
            Some(&KIND_FRAME) if !self.is_tiny() => {
                self.send_routed(&receivers, packet, actions);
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
        if self.is_relayed(node) {
            self.relay(now, &NodeSet::from([node]), packet, actions);
        }
    }

    /// Whether the path to a node is broken or in doubt.
    pub(super) fn is_relayed(&self, node: NodeId) -> bool {
        !self.is_idle() && (self.broken.contains_key(&node) || self.doubts.contains_key(&node))
    }

    /// Sends a frame that was retransmitted before to all nodes through all neighbours, unless all
    /// paths work.
    pub(super) fn flood_frame(
        &mut self,
        now: Instant,
        frame: &[u8],
        actions: &mut VecDeque<Action>,
    ) {
        if self.known.is_empty() {
            return;
        }
        self.check.request_urgently(now);
        if !self.is_tiny() {
            let receivers = self.broken.keys().copied().collect();
            self.send_routed(&receivers, frame, actions);
        } else if !self.broken.is_empty() || !self.check.is_postponed(now) {
            self.flood(self.peers.able.clone(), Bytes::copy_from_slice(frame), actions);
        }
    }

    /// Whether the cluster is so small that retransmitted frames are flooded. Larger ones wait for
    /// the routes, because a flood for each lost frame would overload busy hosts when a network
    /// fails.
    pub(super) fn is_tiny(&self) -> bool {
        self.peers.able.len() < TINY_CLUSTER
    }

    fn relay(
        &mut self,
        now: Instant,
        receivers: &NodeSet,
        packet: &[u8],
        actions: &mut VecDeque<Action>,
    ) {
        if planted!(self.plant, TokensNotRelayed) && packet.first() == Some(&KIND_TOKEN) {
            return;
        }
        let doubted = receivers.iter().any(|node| self.doubts.contains_key(node));
        let routed =
            if doubted { NodeSet::new() } else { self.send_routed(receivers, packet, actions) };
        let kind = packet.first().copied().unwrap_or_default();
        let mut rest = receivers - &routed;
        if !doubted {
            rest.retain(|&node| {
                // The only path to the node has been repaired.
                if self.broken.get(&node).is_some_and(|broken| broken.repaired.is_some()) {
                    return false;
                }
                let last = self.flooded.get(&(kind, node));
                last.is_none_or(|last| now.since(*last) >= FLOOD_INTERVAL)
            });
            self.flooded.extend(rest.iter().map(|&node| ((kind, node), now)));
        }
        if !rest.is_empty() {
            self.flood(rest, Bytes::copy_from_slice(packet), actions);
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
            let hops = if planted!(self.plant, OneRelayPerPacket) { 1 } else { MAX_HOPS };
            let header = Envelope { flooded: false, hops, receivers };
            (neighbour, header.encode().freeze())
        };
        let packet = Bytes::copy_from_slice(packet);
        self.wrap(routes.into_iter().map(envelope).collect(), packet, actions);
        routed
    }

    pub(super) fn flood(
        &mut self,
        receivers: NodeSet,
        packet: Bytes,
        actions: &mut VecDeque<Action>,
    ) {
        let able = &self.peers.able;
        // The lists of the path check must reach every node.
        let is_list = packet.first() == Some(&KIND_RELAY);
        let small = able.len() < if is_list { SMALL_CLUSTER } else { TINY_CLUSTER };
        // Different receivers use different neighbours.
        let start = receivers.first().copied().unwrap_or(self.me);
        let (before, after) = able.as_slice().split_at(able.rank(start));
        let neighbours = after.iter().chain(before);
        let only = receivers.first().copied().filter(|_| receivers.len() == 1);
        let neighbours = neighbours.filter(|node| Some(**node) != only);
        let hops = if small { MAX_HOPS } else { 1 };
        let header = Envelope { flooded: true, hops, receivers }.encode().freeze();
        let count = if small || is_list { SMALL_CLUSTER } else { FLOOD_NEIGHBOURS };
        let count = if planted!(self.plant, FloodsUseOneNeighbour) { 1 } else { count };
        let envelopes = neighbours.take(count).map(|&node| (node, header.clone()));
        self.wrap(envelopes.collect(), packet, actions);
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
