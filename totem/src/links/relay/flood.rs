//! Flooding: a packet goes to several neighbours at once, because its route is in doubt.
//!
//! [`Relay::must_flood`] is the only rule. A flood costs up to n² packets, so it also has limits:
//! it reaches all neighbours only if there are few, and receivers that have no route at all, and
//! are probably dead, get one packet of each kind per [`NO_ROUTE_INTERVAL`].

use alloc::collections::VecDeque;
use core::time::Duration;

use bytes::Bytes;

use super::envelope::Envelope;
use super::{MAX_HOPS, Relay};
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::links::Action;
use crate::node_set::NodeSet;
use crate::wire::{KIND_COMMIT, KIND_RELAY, KIND_TOKEN};

const NO_ROUTE_INTERVAL: Duration = Duration::from_millis(40);

/// Number of neighbours that a flood uses.
#[derive(Clone, Copy)]
struct FanOut {
    /// Up to this number, all of them forward the packet to all others.
    all: usize,
    /// If there are more, this many forward it to the receivers only.
    some: usize,
}

/// More copies of each lost frame would overload busy hosts when a network fails.
const RING_FAN_OUT: FanOut = FanOut { all: 5, some: 3 };

/// The lists of a path check are rare, and must reach every node.
const LIST_FAN_OUT: FanOut = FanOut { all: 7, some: 8 };

impl Relay {
    /// Whether the route of a packet is in doubt. `is_lost` means that an earlier copy may have
    /// been lost on a path that no check has found yet.
    ///
    /// After losses to a node, its route is in doubt until the next check ends. With few
    /// neighbours, floods are cheap enough for the packets that stall the ring: lost ones, and
    /// tokens from a change of the routes until the end of the next check. During congestion,
    /// packets are late and not lost.
    pub(super) fn must_flood(
        &self,
        now: Instant,
        node: NodeId,
        packet: &[u8],
        is_lost: bool,
    ) -> bool {
        if self.check.is_congested(now) {
            return false;
        }
        if is_lost {
            return self.has_few_neighbours();
        }
        let is_token = matches!(packet.first(), Some(&(KIND_TOKEN | KIND_COMMIT)));
        let has_new_routes = || !self.broken.is_empty() && self.check.is_unconfirmed(now);
        self.doubts.contains_key(&node) || is_token && self.has_few_neighbours() && has_new_routes()
    }

    /// Whether a flood of the ring's packets uses all neighbours.
    pub(super) fn has_few_neighbours(&self) -> bool {
        self.peers.able.len() <= RING_FAN_OUT.all && !self.is_large()
    }

    /// Whether the rate limit lets a packet of this kind be flooded to a node without a route.
    pub(super) fn may_search(&mut self, now: Instant, node: NodeId, kind: u8) -> bool {
        if self.check.is_congested(now) {
            return false;
        }
        // The only path to the node has been repaired.
        let is_repaired = self.broken.get(&node).is_some_and(|broken| broken.repaired.is_some());
        let last = self.flooded.get(&(kind, node));
        let is_due = !is_repaired && last.is_none_or(|last| now.since(*last) >= NO_ROUTE_INTERVAL);
        if is_due {
            self.flooded.insert((kind, node), now);
        }
        is_due
    }

    pub(super) fn flood(
        &mut self,
        receivers: NodeSet,
        packet: Bytes,
        actions: &mut VecDeque<Action>,
    ) {
        let able = &self.peers.able;
        let fan_out = if packet.first() == Some(&KIND_RELAY) { LIST_FAN_OUT } else { RING_FAN_OUT };
        let (count, hops) =
            if able.len() <= fan_out.all { (fan_out.all, MAX_HOPS) } else { (fan_out.some, 1) };
        // Different receivers use different neighbours.
        let start = receivers.first().copied().unwrap_or(self.me);
        let (before, after) = able.as_slice().split_at(able.rank(start));
        let only = receivers.first().copied().filter(|_| receivers.len() == 1);
        let neighbours = after.iter().chain(before).filter(|node| Some(**node) != only);
        let header = Envelope { flooded: true, hops, receivers }.encode().freeze();
        let envelopes = neighbours.take(count).map(|&node| (node, header.clone()));
        self.wrap(envelopes.collect(), packet, actions);
    }
}
