//! Relaying: members forward packets between two nodes that no link connects.
//!
//! The first node that loses packets starts a path check ([`check`]), after which all nodes have
//! the same graph of working paths. From then on, every relay selects the next neighbour from this
//! graph ([`route`]). While the check runs, packets are flooded: two lost copies of a token are
//! sufficient evidence, so a broken path costs milliseconds and no timeout.
//!
//! The packets of that check grow with the square of the number of nodes. In a large cluster, only
//! the two ends check a path, and one member relays between them ([`pair`]).
//!
//! Relayed copies are sent in addition to the direct ones. A wrong decision thus costs packets, but
//! cannot disconnect anybody. New frames that do not fit into one packet with the envelope are not
//! relayed, because all members retransmit missing frames.
//!
//! The envelope contains the packet as its sender has encrypted it, and is itself encrypted between
//! neighbours. A relay forwards each packet once, and only between members or joining nodes.

mod check;
mod congestion;
mod envelope;
mod flood;
mod forward;
mod glue;
mod pair;
mod pending;
mod route;
mod send;
mod silence;

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use self::check::{PathCheck, Step};
use self::envelope::Envelope;
use self::pair::Pair;
use self::pending::Pending;
use self::silence::Silence;
use super::Action;
use crate::cluster_size;
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::node_set::NodeSet;
use crate::planted;
use crate::planted::Plant;

/// A repaired path must work for this long before packets for the node are no longer relayed.
const STABLE: Duration = Duration::from_secs(5);

/// A path to a new node counts as broken only after this time, because the node may just be
/// starting.
const KNOWN: Duration = Duration::from_millis(400);

/// The same if the node takes part in path checks.
const CHECKED: Duration = Duration::from_millis(100);

/// A node that others receive and this one does not is asked for after this time.
const HIDDEN: Duration = Duration::from_millis(40);

/// How long packets to a node are flooded after some were lost, unless a path check ends earlier.
const DOUBT: Duration = Duration::from_millis(50);

/// Minimum interval between two updates of the nodes that take part.
const PEERS_INTERVAL: Duration = Duration::from_millis(20);

/// Interval between two path checks while a path is broken.
const REFRESH: Duration = Duration::from_secs(1);

/// A broken path is reported after this time, since a cable may just have been moved.
const REPORT_DELAY: Duration = Duration::from_secs(3);

/// A node is alive if a packet has arrived from it within this time.
const ALIVE: Duration = Duration::from_secs(1);

/// Maximum number of relays between two nodes.
const MAX_HOPS: u8 = 7;

/// Number of stored packet ids. Copies of a packet arrive within milliseconds.
const MAX_SEEN: usize = 4096;

/// Maximum number of relayed packets that wait to be decrypted.
const MAX_ARRIVED: usize = 4096;

/// Nodes that take part in relaying. Empty if a ring member does not support it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RelayPeers {
    /// Members and joining nodes that support relaying.
    pub able: NodeSet,
    /// Nodes that other members receive and this one does not, so that their features are unknown.
    pub hidden: NodeSet,
}

/// Counters of relayed packets.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Relayed {
    /// Packets of this node that were sent through other members.
    pub sent: u64,
    /// Packets that this node has forwarded between others.
    pub forwarded: u64,
    /// Packets for this node that arrived through other members.
    pub received: u64,
}

/// A broken path from this node.
#[derive(Clone, Copy, Debug)]
struct Broken {
    since: Instant,
    /// Number of the check that found it first.
    check: u64,
    /// When packets began to arrive again.
    repaired: Option<Instant>,
    /// Last packet from the node, directly or through relays.
    heard: Option<Instant>,
    reported: bool,
}

#[derive(Debug)]
pub(super) struct Relay {
    me: NodeId,
    peers: RelayPeers,
    /// Whether joins may have changed the nodes, and when this was last looked at.
    outdated: bool,
    updated: Instant,
    /// Nodes that take part, and since when.
    known: BTreeMap<NodeId, Instant>,
    broken: BTreeMap<NodeId, Broken>,
    /// Nodes that may have missed packets, and until when packets to them are flooded.
    doubts: BTreeMap<NodeId, Instant>,
    pending: Pending,
    check: PathCheck,
    /// Pair checks of a large cluster, the number of their last request, and the position of the
    /// members that were last asked to relay one.
    pairs: BTreeMap<NodeId, Pair>,
    request_number: u64,
    relay_offset: usize,
    /// Next neighbour on the route to each node, according to the last path check.
    routes: BTreeMap<NodeId, NodeId>,
    /// The same for nodes with a broken path, without using that path.
    detours: BTreeMap<NodeId, NodeId>,
    silence: Silence,
    /// When packets of a kind were last flooded for a node without a route.
    flooded: BTreeMap<(u8, NodeId), Instant>,
    /// Receivers of the last packets, by packet id.
    seen: BTreeMap<[u8; 20], NodeSet>,
    seen_order: VecDeque<[u8; 20]>,
    arrived: VecDeque<Bytes>,
    pub(super) counters: Relayed,
    pub(super) plant: Plant,
}

impl Relay {
    pub(super) fn new(me: NodeId) -> Self {
        Self {
            me,
            peers: RelayPeers::default(),
            outdated: false,
            updated: Instant::ORIGIN,
            known: BTreeMap::new(),
            broken: BTreeMap::new(),
            doubts: BTreeMap::new(),
            pending: Pending::new(),
            check: PathCheck::new(me),
            pairs: BTreeMap::new(),
            request_number: 0,
            relay_offset: 0,
            routes: BTreeMap::new(),
            detours: BTreeMap::new(),
            silence: Silence::default(),
            flooded: BTreeMap::new(),
            seen: BTreeMap::new(),
            seen_order: VecDeque::new(),
            arrived: VecDeque::new(),
            counters: Relayed::default(),
            plant: Plant::default(),
        }
    }

    /// This node or another one has sent a join, so the nodes that take part may have changed.
    pub(super) fn note_join(&mut self, now: Instant, from: NodeId) {
        self.outdated = true;
        let takes_part = from == self.me || self.known.contains_key(&from);
        if takes_part && self.silence.starts_gathering(now, from) {
            self.check.reset_backoff(now);
        } else if takes_part {
            self.check.suspend_pauses(now);
        }
    }

    /// A beacon arrived from a node that receives these others.
    pub(super) fn note_beacon(&mut self, from: NodeId, heard: &NodeSet) {
        let is_known = |node: &NodeId| *node == self.me || self.known.contains_key(node);
        self.outdated |= !is_known(&from) || !heard.iter().all(is_known);
    }

    /// Evaluates a join of another node, which lists the nodes that its sender receives. A node
    /// that does not receive this one would form a ring without it.
    pub(super) fn note_receivers(&mut self, now: Instant, from: NodeId, heard: &NodeSet) {
        if self.silence.is_missed(self.me, from, heard) {
            self.doubt(now, from);
        }
    }

    /// Whether [`Relay::set_peers`] should be called because of joins.
    pub(super) fn take_outdated(&mut self, now: Instant) -> bool {
        let due = self.outdated && now.since(self.updated) >= PEERS_INTERVAL;
        if due {
            (self.outdated, self.updated) = (false, now);
        }
        due
    }

    /// Sets the nodes that take part. Returns whether there is a new one.
    pub(super) fn set_peers(&mut self, now: Instant, peers: RelayPeers) -> bool {
        if self.peers == peers {
            return false;
        }
        let was_large = self.is_large();
        self.peers = peers;
        let nodes = &self.peers.able | &self.peers.hidden;
        self.known.retain(|node, _| nodes.contains(node));
        let is_new = nodes.iter().any(|node| !self.known.contains_key(node));
        for &node in &nodes {
            self.known.entry(node).or_insert(now);
        }
        self.broken.retain(|node, _| nodes.contains(node));
        self.doubts.retain(|node, _| nodes.contains(node));
        self.flooded.retain(|(_, node), _| nodes.contains(node));
        self.silence.retain(|node| nodes.contains(&node));
        self.pairs.retain(|node, _| nodes.contains(node));
        if self.is_large() != was_large {
            self.change_checks(now);
        }
        if self.is_large() {
            let able = &self.peers.able;
            self.detours.retain(|node, via| nodes.contains(node) && able.contains(via));
        } else {
            self.update_routes();
        }
        is_new
    }

    /// Whether pair checks replace the check of all paths.
    pub(super) fn is_large(&self) -> bool {
        !cluster_size::is_small(self.known.len() + 1)
    }

    /// The cluster has become large or small. The other kind of check takes over the broken paths.
    fn change_checks(&mut self, now: Instant) {
        self.check.reset();
        self.pairs.clear();
        self.routes.clear();
        self.doubts.clear();
        for node in self.broken.keys().copied().collect::<Vec<_>>() {
            if self.is_large() {
                self.check_pair(now, node);
            } else {
                self.check.request_urgently(now);
            }
        }
    }

    // -- detection --------------------------------------------------------------------------

    /// Whether all packets use direct paths.
    pub(super) fn is_idle(&self) -> bool {
        self.broken.is_empty() && self.doubts.is_empty()
    }

    /// Packets to this node may be lost: floods them until the paths have been checked.
    pub(super) fn doubt(&mut self, now: Instant, node: NodeId) {
        if !self.known.contains_key(&node) || self.known.len() < 2 {
            return;
        }
        if self.is_large() {
            return self.suspect_silent(now, node);
        }
        planted!(self.plant, LossesNotChecked => return);
        self.check.request_urgently(now);
        let is_dead = self.broken.contains_key(&node) && !self.routes.contains_key(&node);
        // If all paths work, the losses have another reason, and a flood would make them worse.
        if is_dead || self.broken.is_empty() && self.check.is_postponed(now) {
            return;
        }
        self.doubts.insert(node, now + DOUBT);
    }

    /// A packet of this node has arrived directly or through relays.
    pub(super) fn note_heard(&mut self, now: Instant, from: NodeId, is_answer: bool) {
        if is_answer {
            self.silence.answered(from);
        }
        if let Some(broken) = self.broken.get_mut(&from) {
            broken.heard = Some(now);
        }
    }

    /// Evaluates a round of probes. `answers` is whether a node answered on any link.
    pub(super) fn on_round_end(&mut self, now: Instant, answers: impl Fn(NodeId) -> bool) {
        let is_lost = |(&node, &known): (&NodeId, &Instant)| {
            !answers(node) && now.since(known) >= KNOWN && !self.broken.contains_key(&node)
        };
        let lost: Vec<NodeId> =
            self.known.iter().filter(|it| is_lost(*it)).map(|it| *it.0).collect();
        if self.is_large() {
            self.suspect(now, &lost);
        } else if !lost.is_empty() {
            self.check.request_urgently(now);
        }
    }

    /// Nodes that have been hidden for this long, and whose path does not count as broken yet.
    fn late_hidden(&self, now: Instant, delay: Duration) -> Vec<NodeId> {
        let is_late =
            |node: &NodeId| self.known.get(node).is_some_and(|at| now.since(*at) >= delay);
        let hidden = self.peers.hidden.iter().copied();
        hidden.filter(|node| is_late(node) && !self.broken.contains_key(node)).collect()
    }

    // -- path check -------------------------------------------------------------------------

    /// When to call [`Relay::tick`] next.
    pub(super) fn due(&self) -> Option<Instant> {
        if self.is_large() { self.pairs_due() } else { self.check.due() }
    }

    /// Continues the path check.
    pub(super) fn tick(&mut self, now: Instant, actions: &mut VecDeque<Action>) {
        if !self.doubts.is_empty() {
            self.doubts.retain(|_, until| now < *until);
        }
        if self.is_large() {
            return self.tick_pairs(now, actions);
        }
        if !self.peers.hidden.is_empty() {
            self.late_hidden(now, HIDDEN).into_iter().for_each(|node| self.doubt(now, node));
        }
        while let Some(step) = self.check.tick(now) {
            match step {
                Step::Hello => self.greet_all(now, actions),
                Step::List => self.send_list(actions),
                Step::Evaluate => self.evaluate(now, actions),
            }
        }
    }

    fn greet_all(&mut self, now: Instant, actions: &mut VecDeque<Action>) {
        let hello = envelope::hello(self.check.number());
        let able = self.peers.able.iter();
        actions.extend(able.map(|&node| Action::Forward(node, hello.clone())));
        self.relay_pending(now, actions);
    }

    /// Sends the nodes whose hello has arrived to all others. If all paths work, one packet for
    /// each node is enough.
    fn send_list(&mut self, actions: &mut VecDeque<Action>) {
        let list = envelope::list(self.check.number(), self.check.receives());
        let receivers: NodeSet = self.known.keys().copied().collect();
        if !receivers.is_subset(self.check.receives()) {
            self.check.flood_lists();
        }
        if self.check.floods() {
            return self.flood(receivers, list, actions);
        }
        let header = Envelope { flooded: false, hops: 0, receivers }.encode().freeze();
        let envelopes = self.peers.able.iter().map(|&node| (node, header.clone())).collect();
        self.wrap(envelopes, list, actions);
    }

    /// Updates the broken paths of this node, and reports them to the operator.
    fn evaluate(&mut self, now: Instant, actions: &mut VecDeque<Action>) {
        // A list that is only late shows that a path worked during this check. Copies of its
        // packets would add to the load of a host that is already slow.
        self.broken.retain(|&node, broken| {
            let is_unconfirmed = broken.check == self.check.number() && !broken.reported;
            !(is_unconfirmed && self.check.is_open(self.me, node))
        });
        for (node, known) in self.known.clone() {
            if self.check.is_open(self.me, node) {
                self.note_working(now, node);
            } else if now.since(known) >= if self.check.has_list(node) { CHECKED } else { KNOWN }
                || self.peers.hidden.contains(&node)
            {
                self.note_broken(now, node);
            }
        }
        self.doubts.clear();
        self.forget_repaired(now, actions);
        self.update_routes();
        self.repeat_pending(actions);
        self.report(now, actions);
        if !self.broken.is_empty() && !planted!(self.plant, BrokenPathsNotChecked) {
            self.check.request(now, REFRESH);
        }
    }

    /// A check has shown that packets arrive directly at a node.
    fn note_working(&mut self, now: Instant, node: NodeId) {
        planted!(self.plant, RepairsIgnored => return);
        if let Some(broken) = self.broken.get_mut(&node) {
            broken.repaired.get_or_insert(now);
        }
    }

    /// A check has shown that they do not.
    fn note_broken(&mut self, now: Instant, node: NodeId) {
        let check = self.check.number();
        let new = Broken { since: now, check, repaired: None, heard: None, reported: false };
        let broken = self.broken.entry(node).or_insert(new);
        if broken.repaired.take().is_some() {
            broken.since = now;
        }
    }

    /// Ends the relaying for paths that have worked for [`STABLE`].
    fn forget_repaired(&mut self, now: Instant, actions: &mut VecDeque<Action>) {
        self.broken.retain(|&node, broken| {
            let over = broken.repaired.is_some_and(|since| now.since(since) >= STABLE);
            if over && broken.reported {
                actions.push_back(Action::Detour { node, via: None });
            }
            !over
        });
        self.detours.retain(|node, _| self.broken.contains_key(node));
    }

    fn report(&mut self, now: Instant, actions: &mut VecDeque<Action>) {
        let late = |broken: &Broken| {
            let alive = broken.heard.is_some_and(|heard| now.since(heard) < ALIVE);
            alive && broken.repaired.is_none() && now.since(broken.since) >= REPORT_DELAY
        };
        let late = self.broken.iter().filter(|(_, broken)| !broken.reported && late(broken));
        let reports: Vec<NodeId> = late.map(|(&node, _)| node).collect();
        for node in reports {
            if let Some(via) = self.via(node) {
                self.broken.entry(node).and_modify(|broken| broken.reported = true);
                actions.push_back(Action::Detour { node, via: Some(via) });
            }
        }
    }

    /// Stores a list of the path check.
    pub(super) fn note_list(
        &mut self,
        now: Instant,
        from: NodeId,
        packet: &[u8],
        actions: &mut VecDeque<Action>,
    ) {
        if !self.known.contains_key(&from) || self.is_large() {
            return;
        }
        let Some((number, receives)) = envelope::read_list(packet) else { return };
        let is_missing = |node: &NodeId| *node != from && !receives.contains(node);
        let is_complete = !is_missing(&self.me) && !self.known.keys().any(is_missing);
        if !is_complete && number == self.check.number() && self.check.flood_lists() {
            self.send_list(actions);
        }
        if self.check.note_list(now, from, number, receives) {
            self.evaluate(now, actions);
        }
    }

    /// The neighbour that forwards packets to a node, if its path is broken.
    pub(super) fn via(&self, node: NodeId) -> Option<NodeId> {
        self.broken.get(&node).filter(|broken| broken.repaired.is_none())?;
        self.detours.get(&node).copied()
    }

    /// Whether the broken path to a node was reported to the operator.
    pub(super) fn is_reported(&self, node: NodeId) -> bool {
        self.broken.get(&node).is_some_and(|broken| broken.reported)
    }

    /// Recomputes the routes.
    fn update_routes(&mut self) {
        let able = &self.peers.able;
        let nodes: NodeSet = self.known.keys().copied().collect();
        let hops = route::next_hops(self.me, able, &nodes, |from, to| self.is_cut(from, to));
        let each = |(neighbour, nodes): (NodeId, NodeSet)| {
            nodes.into_iter().map(move |node| (node, neighbour))
        };
        let routes = hops.into_iter().flat_map(each).collect();
        // A repaired path may fail again, so the copies for its node use another one.
        let detour = |&node: &NodeId| {
            let is_cut = |from, to| (from, to) == (self.me, node) || self.is_cut(from, to);
            let hops = route::next_hops(self.me, able, &NodeSet::from([node]), is_cut);
            hops.into_keys().next().map(|neighbour| (node, neighbour))
        };
        let detours = self.broken.keys().filter_map(detour).collect();
        (self.routes, self.detours) = (routes, detours);
    }

    /// Whether packets from one node do not arrive at another one.
    fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        from == self.me && self.peers.hidden.contains(&to) || !self.check.is_open(from, to)
    }
}

#[cfg(test)]
mod tests;
