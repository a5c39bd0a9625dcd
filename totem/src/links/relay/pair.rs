//! Pair check: in a large cluster, only the two ends of a path check it, and look for one relay.
//!
//! A node that suspects a path sends a numbered request to the other end. Without a reply it
//! repeats the request, directly and through three members, and then through three others. Each
//! reply takes the route of its request, and names the last request that arrived directly. If there
//! is none, the path is broken, and the member with the first reply becomes the relay. A relayed
//! request makes its receiver check the opposite direction.
//!
//! A false alarm costs two packets, and a check of a dead node about twenty, whatever the size of
//! the cluster. A busy node replies late on all routes, so its path does not look broken.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use super::envelope::{Envelope, PairPacket};
use super::{CHECKED, REFRESH, Relay};
use crate::cluster_size;
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::links::Action;
use crate::node_set::NodeSet;
use crate::planted;

/// Time to wait for the first reply, and its extension for each node above a small cluster. It
/// grows with each further request.
const REPLY_TIMEOUT: Duration = Duration::from_millis(20);
const REPLY_TIMEOUT_PER_NODE: Duration = Duration::from_micros(500);

/// Number of requests in one check.
const MAX_REQUESTS: u32 = 4;

/// Number of members that forward a repeated request.
const RELAYS_PER_REQUEST: usize = 3;

/// If more nodes are silent, the reason is an overload or a partition, and not a broken path.
const MAX_SUSPECTS: usize = 8;

/// Minimum interval between two checks of a node that replies, unless the ring is stalled.
const MIN_INTERVAL: Duration = Duration::from_millis(250);

/// State of the checks with one node.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pair {
    /// Number of the first request of the last check.
    first: u64,
    /// Requests sent so far; zero if no check is running.
    requests: u32,
    /// The last check has no result yet. A late reply still provides one.
    is_open: bool,
    /// When to send the next request.
    due: Option<Instant>,
    /// Suspicions are ignored until this time.
    quiet_until: Instant,
    /// Number of the last request of the node that arrived directly.
    received: u64,
}

impl Relay {
    /// Checks the path to a node now, unless a check is running.
    pub(super) fn check_pair(&mut self, now: Instant, node: NodeId) {
        planted!(self.plant, LossesNotChecked => return);
        if self.known.contains_key(&node) {
            let pair = self.pairs.entry(node).or_default();
            if pair.requests == 0 {
                pair.due = Some(now);
            }
        }
    }

    /// Checks the paths to silent nodes, with a rate limit.
    pub(super) fn suspect(&mut self, now: Instant, nodes: &[NodeId]) {
        for &node in nodes.iter().filter(|_| nodes.len() <= MAX_SUSPECTS) {
            let is_busy = |pair: &&Pair| pair.requests > 0 || pair.due == Some(now);
            if self.pairs.get(&node).is_none_or(|pair| pair.quiet_until <= now)
                && self.pairs.values().filter(is_busy).count() < MAX_SUSPECTS
            {
                self.check_pair(now, node);
            }
        }
    }

    /// A node has not answered the ring, or its port was refused.
    pub(super) fn suspect_silent(&mut self, now: Instant, node: NodeId) {
        let silent = self.silence.unanswered().filter(|(node, _)| self.known.contains_key(node));
        if silent.take(MAX_SUSPECTS + 1).count() <= MAX_SUSPECTS {
            self.suspect(now, &[node]);
        }
    }

    /// A frame was retransmitted twice. The first member after a node serves its requests, so the
    /// path to the predecessor may be broken.
    pub(super) fn check_predecessor(&mut self, now: Instant) {
        let able = &self.peers.able;
        if let Some(&node) = able.iter().take(able.rank(self.me)).next_back().or(able.last()) {
            self.check_pair(now, node);
        }
    }

    /// When to call [`Relay::tick_pairs`] next.
    pub(super) fn pairs_due(&self) -> Option<Instant> {
        self.pairs.values().filter_map(|pair| pair.due).min()
    }

    /// Sends the requests that are due.
    pub(super) fn tick_pairs(&mut self, now: Instant, actions: &mut VecDeque<Action>) {
        if (1..=MAX_SUSPECTS).contains(&self.peers.hidden.len()) {
            self.suspect(now, &self.late_hidden(now, CHECKED));
        }
        let is_due =
            |(&node, pair): (&NodeId, &Pair)| pair.due.filter(|at| *at <= now).map(|_| node);
        for node in self.pairs.iter().filter_map(is_due).collect::<Vec<_>>() {
            self.send_request(now, node, actions);
        }
        // Timers and packets are frequent, so the map keeps only nodes with recent checks.
        self.pairs.retain(|_, pair| pair.due.is_some() || now < pair.quiet_until + REFRESH);
    }

    fn send_request(&mut self, now: Instant, node: NodeId, actions: &mut VecDeque<Action>) {
        // The clock keeps the numbers of a restarted daemon above its earlier ones.
        self.request_number = self.request_number.saturating_add(1).max(now.as_nanos());
        let number = self.request_number;
        let timeout =
            REPLY_TIMEOUT + REPLY_TIMEOUT_PER_NODE * cluster_size::excess(self.known.len() + 1);
        let pair = self.pairs.entry(node).or_default();
        if pair.requests == MAX_REQUESTS {
            self.detours.remove(&node);
            return self.end_check(now, node, REFRESH);
        }
        if pair.requests == 0 {
            (pair.first, pair.is_open) = (number, true);
        }
        pair.requests += 1;
        pair.due = Some(now + timeout * pair.requests);
        let relays = if pair.requests == 1 {
            self.detours.get(&node).into_iter().copied().collect()
        } else {
            self.next_relays(node)
        };
        // A hidden node may not support the packet. Relays forward it only if it does.
        if self.peers.able.contains(&node) {
            self.send_pair(node, PairPacket { number, via: None, received: None }, actions);
        }
        for via in relays.into_iter().map(Some) {
            self.send_pair(node, PairPacket { number, via, received: None }, actions);
        }
    }

    /// Other members with each call. They are far apart, since nodes with adjacent ids often share
    /// a switch.
    fn next_relays(&mut self, node: NodeId) -> NodeSet {
        let is_usable = |it: &NodeId| *it != node && !self.broken.contains_key(it);
        let usable: Vec<NodeId> = self.peers.able.iter().copied().filter(is_usable).collect();
        self.relay_offset = self.relay_offset.wrapping_add(1);
        let start = (self.peers.able.rank(node) + self.relay_offset) % usable.len().max(1);
        let stride = (usable.len() / RELAYS_PER_REQUEST).max(1);
        usable
            .iter()
            .cycle()
            .skip(start)
            .step_by(stride)
            .take(RELAYS_PER_REQUEST)
            .copied()
            .collect()
    }

    fn send_pair(&mut self, node: NodeId, packet: PairPacket, actions: &mut VecDeque<Action>) {
        let Some(via) = packet.via else {
            return actions.push_back(Action::Forward(node, packet.encode()));
        };
        if self.peers.able.contains(&via) {
            let header = Envelope { flooded: false, hops: 1, receivers: NodeSet::from([node]) };
            let envelopes: [(NodeId, Bytes); 1] = [(via, header.encode().freeze())];
            self.wrap(envelopes.into(), packet.encode(), actions);
        }
    }

    /// Processes a request or a reply.
    pub(super) fn receive_pair(
        &mut self,
        now: Instant,
        from: NodeId,
        packet: PairPacket,
        actions: &mut VecDeque<Action>,
    ) {
        if !self.known.contains_key(&from) {
            return;
        }
        self.note_heard(now, from, false);
        let pair = self.pairs.entry(from).or_default();
        let Some(received) = packet.received else {
            if packet.via.is_none() {
                pair.received = pair.received.max(packet.number);
            }
            // The node is alive, so a check that it did not reply to is outdated.
            let quiet_until = if pair.is_open { now } else { pair.quiet_until };
            pair.quiet_until = quiet_until.max(now);
            let reply = PairPacket { received: Some(pair.received), ..packet };
            self.send_pair(from, reply, actions);
            if packet.via.is_some() && self.is_large() {
                self.suspect(now, &[from]);
            }
            return;
        };
        let (first, is_open) = (pair.first, pair.is_open);
        let is_current = |number| first > 0 && (first..=self.request_number).contains(&number);
        if !self.is_large() || !is_current(packet.number) {
            return;
        }
        // A relayed request may overtake the direct one, so only a repetition proves a new fault.
        let is_proof = packet.number > first || self.unreached().any(|node| node == from);
        let via = packet.via.filter(|via| is_open && is_proof && self.peers.able.contains(via));
        if is_current(received) {
            self.note_working(now, from);
        } else if let Some(via) = via {
            self.note_broken(now, from);
            self.detours.insert(from, via);
            self.repeat_pending(actions);
        } else {
            return;
        }
        self.pairs.entry(from).or_default().is_open = false;
        self.forget_repaired(now, actions);
        self.report(now, actions);
        self.end_check(now, from, MIN_INTERVAL);
    }

    fn end_check(&mut self, now: Instant, node: NodeId, quiet: Duration) {
        let is_refreshed =
            self.broken.contains_key(&node) && !planted!(self.plant, BrokenPathsNotChecked);
        let pair = self.pairs.entry(node).or_default();
        (pair.requests, pair.quiet_until) = (0, now + quiet);
        pair.due = is_refreshed.then_some(now + REFRESH);
    }
}
