//! Peer table: last packets, reachability, votes and hold-down time of every other node.
//!
//! A single faulty node must not disturb an intact ring. A non-member can join only if packets
//! arrive in both directions. After a failed attempt its hold-down time doubles (exponential
//! backoff).

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use crate::clique::{NodeBits, Preference, choose, weight};
use crate::config::Identity;
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::node_set::NodeSet;
use crate::wire::{Beacon, Join};

/// Maximum number of stored nodes. Only nodes with the cluster key are stored, and the one heard
/// longest ago is replaced.
const MAX_PEERS: usize = 512;

/// Weight of nodes that have sent no join or beacon yet.
const UNKNOWN_WEIGHT: u32 = 1;

/// Stored information about one node.
#[derive(Clone, Debug)]
pub(crate) struct Peer {
    /// Boot epoch.
    pub(crate) boot: u64,
    /// Serial number of its last join.
    serial: u64,
    weight: u32,
    /// Arrival of its last multicast.
    heard: Instant,
    /// Nodes whose packets it receives, according to its last join or beacon.
    hears: NodeSet,
    /// Members of its ring. While it gathers, the nodes that it proposes.
    ring: NodeSet,
    /// Failed attempts to admit the node, the time of the last one, and the end of the hold-down.
    failures: u32,
    last_failure: Instant,
    held_until: Instant,
    /// The node gathers and proposes this one as a member.
    invites: bool,
    /// Unicast to the node failed. Until this time it does not count as reachable.
    unreachable_until: Instant,
    /// The node has answered a unicast packet since its start and since the last token loss.
    answers: bool,
    /// Time of the last answer, and since when answers arrive without a long pause.
    last_answer: Instant,
    answering_since: Instant,
    /// The node was declared dead since the last ring was installed, but still sends joins.
    refuted: bool,
}

/// All other nodes.
#[derive(Debug)]
pub(crate) struct Peers {
    me: NodeId,
    my_weight: u32,
    known: BTreeMap<NodeId, Peer>,
    timeouts: PeerTimeouts,
}

/// Timeouts of the peer table.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PeerTimeouts {
    /// How long a node counts as reachable after a multicast.
    pub(crate) heard: Duration,
    /// Hold-down time after the first failed attempt to admit a node. Doubles with each further
    /// one.
    pub(crate) hold_down: Duration,
    /// Maximum hold-down time.
    pub(crate) max_hold_down: Duration,
}

impl Peers {
    pub(crate) fn new(identity: &Identity, timeouts: PeerTimeouts) -> Self {
        let Identity { me, weight: my_weight, .. } = *identity;
        Self { me, my_weight, known: BTreeMap::new(), timeouts }
    }

    /// Applies new settings.
    pub(crate) const fn retune(&mut self, my_weight: u32, timeouts: PeerTimeouts) {
        self.my_weight = my_weight;
        self.timeouts = timeouts;
    }

    fn entry(&mut self, node: NodeId) -> &mut Peer {
        if !self.known.contains_key(&node) && self.known.len() >= MAX_PEERS {
            let stalest = self.known.iter().min_by_key(|(_, peer)| peer.heard).map(|(&id, _)| id);
            self.known.remove(&stalest.expect("the table is full"));
        }
        self.known.entry(node).or_insert_with(|| Peer {
            boot: 0,
            serial: 0,
            weight: UNKNOWN_WEIGHT,
            heard: Instant::ORIGIN,
            hears: NodeSet::new(),
            ring: NodeSet::from([node]),
            failures: 0,
            last_failure: Instant::ORIGIN,
            held_until: Instant::ORIGIN,
            invites: false,
            unreachable_until: Instant::ORIGIN,
            answers: false,
            last_answer: Instant::ORIGIN,
            answering_since: Instant::ORIGIN,
            refuted: false,
        })
    }

    /// Boot epoch of a node; zero if unknown.
    pub(crate) fn boot(&self, node: NodeId) -> u64 {
        self.known.get(&node).map_or(0, |peer| peer.boot)
    }

    /// Processes a join. Returns `false` if a newer one of this node was received before.
    pub(crate) fn note_join(&mut self, now: Instant, from: NodeId, join: &Join) -> bool {
        let me = self.me;
        let peer = self.entry(from);
        if (join.boot, join.serial) <= (peer.boot, peer.serial) {
            return false;
        }
        peer.answers &= join.boot == peer.boot;
        peer.boot = join.boot;
        peer.serial = join.serial;
        peer.weight = join.weight;
        peer.heard = now;
        peer.hears.clone_from(&join.heard);
        // If the proposal includes this node, it is an invitation.
        peer.invites = join.candidates.contains(&me) && !join.failed.contains(&me);
        peer.ring = join.proposed();
        peer.ring.insert(from);
        true
    }

    /// Processes a beacon.
    pub(crate) fn note_beacon(&mut self, now: Instant, from: NodeId, beacon: &Beacon) {
        let peer = self.entry(from);
        if beacon.boot < peer.boot {
            return;
        }
        if beacon.boot > peer.boot {
            peer.answers = false;
            peer.boot = beacon.boot;
            peer.serial = 0;
        }
        peer.weight = beacon.weight;
        peer.heard = now;
        peer.invites = false;
        peer.hears.clone_from(&beacon.heard);
        peer.ring.clone_from(&beacon.members);
        peer.ring.insert(from);
    }

    /// Processes the boot epoch in a commit token. Information about earlier starts is outdated.
    pub(crate) fn note_boot(&mut self, node: NodeId, boot: u64) {
        let peer = self.entry(node);
        if boot > peer.boot {
            (peer.boot, peer.serial, peer.answers) = (boot, 0, false);
        }
    }

    /// Called when a node is proven gone. Its last packets must not invite it again: otherwise a
    /// node that died before its first beacon would be asked to join the ring that was just formed
    /// without it.
    pub(crate) fn note_gone(&mut self, node: NodeId) {
        let peer = self.entry(node);
        peer.heard = Instant::ORIGIN;
        peer.hears.clear();
        peer.invites = false;
    }

    /// Called when a node announces a release that is refused. It is not reachable any more.
    pub(crate) fn note_refused(&mut self, node: NodeId) {
        self.note_gone(node);
        self.entry(node).answers = false;
    }

    /// Stores the weight of a refused node. It counts for the rings that other nodes have with it.
    pub(crate) fn note_weight(&mut self, node: NodeId, weight: u32) {
        self.entry(node).weight = weight;
    }

    /// Marks a node as alive although other nodes declared it dead.
    pub(crate) fn refute(&mut self, node: NodeId) {
        self.entry(node).refuted = true;
    }

    /// Whether this start of a node was declared dead although it is alive.
    pub(crate) fn is_refuted(&self, node: NodeId, boot: u64) -> bool {
        self.known.get(&node).is_some_and(|peer| peer.refuted && peer.boot == boot)
    }

    /// Whether no packet has arrived since the node was proven gone or given up.
    pub(crate) fn is_gone(&self, node: NodeId) -> bool {
        self.known.get(&node).is_some_and(|peer| peer.heard == Instant::ORIGIN)
    }

    /// Unicast to this node failed.
    pub(crate) fn note_unreachable(&mut self, now: Instant, node: NodeId) {
        self.hold_down(now, node);
        let peer = self.entry(node);
        peer.unreachable_until = peer.held_until;
    }

    /// Unicast to this node succeeded.
    pub(crate) fn note_reached(&mut self, node: NodeId) {
        self.entry(node).unreachable_until = Instant::ORIGIN;
    }

    /// Records an answer to a unicast packet. Returns `true` if the node did not count as reachable
    /// by unicast before.
    pub(crate) fn confirm_unicast(&mut self, node: NodeId) -> bool {
        let known = self.known.get_mut(&node).filter(|peer| !peer.answers);
        known.map(|peer| peer.answers = true).is_some()
    }

    /// Records the time of an answer. After a longer pause than `pause`, a new series of answers
    /// begins.
    pub(crate) fn note_answer(&mut self, now: Instant, node: NodeId, pause: Duration) {
        if let Some(peer) = self.known.get_mut(&node) {
            if now.since(peer.last_answer) > pause {
                peer.answering_since = now;
            }
            peer.last_answer = now;
        }
    }

    /// Whether the node has answered for at least `long` after `since`, and until recently.
    pub(crate) fn has_answered(
        &self,
        node: NodeId,
        since: Instant,
        now: Instant,
        long: Duration,
    ) -> bool {
        self.known.get(&node).is_some_and(|peer| {
            peer.last_answer + long >= now
                && peer.last_answer >= peer.answering_since.max(since) + long
        })
    }

    /// Whether a multicast of this node has arrived since then.
    pub(crate) fn heard_since(&self, node: NodeId, since: Instant) -> bool {
        self.known.get(&node).is_some_and(|peer| peer.heard >= since)
    }

    /// After a token loss, every node must answer a unicast packet again.
    pub(crate) fn reset_reachability(&mut self) {
        for peer in self.known.values_mut() {
            peer.answers = false;
        }
    }

    /// Whether the node has answered a unicast packet since its start and since the last token
    /// loss.
    pub(crate) fn answers(&self, node: NodeId) -> bool {
        self.known.get(&node).is_some_and(|peer| peer.answers)
    }

    /// Starts or extends the hold-down of a node after a failed attempt to admit it.
    pub(crate) fn hold_down(&mut self, now: Instant, node: NodeId) {
        let PeerTimeouts { hold_down, max_hold_down, .. } = self.timeouts;
        let peer = self.entry(node);
        let doubled = 1_u32.checked_shl(peer.failures).unwrap_or(u32::MAX);
        peer.last_failure = now;
        peer.held_until = now + hold_down.saturating_mul(doubled).min(max_hold_down);
        peer.failures = peer.failures.saturating_add(1);
    }

    /// Called when a ring is installed. Invitations from the gather phase are no longer valid.
    pub(crate) fn end_gathering(&mut self) {
        for peer in self.known.values_mut() {
            (peer.invites, peer.refuted) = (false, false);
        }
    }

    /// Treats all other nodes as unreachable until they send again.
    pub(crate) fn forget_others(&mut self, members: &NodeSet) {
        for (_, peer) in self.known.iter_mut().filter(|(node, _)| !members.contains(node)) {
            peer.heard = Instant::ORIGIN;
        }
    }

    /// Called when the node has become a member.
    pub(crate) fn reset_hold_down(&mut self, node: NodeId) {
        let peer = self.entry(node);
        peer.failures = 0;
        peer.held_until = Instant::ORIGIN;
    }

    /// Nodes that are reachable: their multicast has arrived since `since`, and they answer
    /// unicast. Includes this node. A member that receives multicast but no unicast would break
    /// every ring.
    pub(crate) fn reachable_since(&self, now: Instant, since: Instant) -> NodeSet {
        let heard =
            |peer: &Peer| peer.heard >= since && peer.answers && peer.unreachable_until <= now;
        let mut reachable: NodeSet =
            self.known.iter().filter(|(_, peer)| heard(peer)).map(|(&node, _)| node).collect();
        reachable.insert(self.me);
        reachable
    }

    /// Whether `node` reports that it receives packets from `other`.
    pub(crate) fn hears(&self, node: NodeId, other: NodeId) -> bool {
        self.known.get(&node).is_some_and(|peer| peer.hears.contains(&other))
    }

    /// Nodes that are currently reachable.
    pub(crate) fn reachable(&self, now: Instant) -> NodeSet {
        self.reachable_since(now, now - self.timeouts.heard)
    }

    /// Number of nodes whose multicast has arrived recently.
    pub(crate) fn recent_count(&self, now: Instant) -> usize {
        self.known.values().filter(|peer| peer.heard >= now - self.timeouts.heard).count()
    }

    /// Nodes whose multicast has arrived recently, and those that they receive or have on their
    /// ring. All lists of a large cluster would take n² steps, so only the longest one is read.
    pub(crate) fn recent(&self, now: Instant, is_large: bool) -> (NodeSet, NodeSet) {
        let since = now - self.timeouts.heard;
        let heard = self.known.iter().filter(|(_, peer)| peer.heard >= since);
        let peers = heard.clone().map(|(_, peer)| peer);
        let longest =
            peers.clone().filter(|_| is_large).max_by_key(|it| (it.hears.len(), it.heard));
        let read = peers.filter(|_| !is_large).chain(longest);
        let mentioned = read.flat_map(|peer| peer.hears.iter().chain(&peer.ring));
        let mentioned = mentioned.copied().collect();
        (heard.map(|(&node, _)| node).collect(), mentioned)
    }

    /// Preference of a node when not all nodes can be members.
    pub(crate) fn preference(&self, node: NodeId, current: &NodeSet) -> Preference {
        let known = self.known.get(&node).map_or(UNKNOWN_WEIGHT, |peer| peer.weight);
        let weight = if node == self.me { self.my_weight } else { known };
        Preference { weight, current: current.contains(&node) }
    }

    /// Whether nodes outside of this ring are reachable.
    pub(crate) fn has_non_members(&self, now: Instant, ring: &NodeSet) -> bool {
        self.reachable(now).iter().any(|node| !ring.contains(node))
    }

    /// Searches for a better ring with the same or other members: more votes, or equal votes and
    /// more nodes, with full connectivity. The new ring must also be better than the current ring
    /// of each joining node.
    pub(crate) fn better_ring(&self, now: Instant, ring: &NodeSet) -> Option<NodeSet> {
        let reachable = self.reachable(now);
        let joining: NodeSet =
            reachable.difference(ring).copied().filter(|&node| self.may_join(now, node)).collect();
        if joining.is_empty() {
            return None;
        }
        let preference = |node| self.preference(node, ring);
        let candidates = ring | &joining;
        let facts = self.facts(&candidates, &reachable);
        let members = NodeBits::of(&candidates, ring);
        let linked = |a: usize, b: usize| {
            let mutual = |of: fn(&Facts) -> &NodeBits| of(&facts[a]).has(b) && of(&facts[b]).has(a);
            (members.has(a) && members.has(b))
                || mutual(|facts| &facts.hears)
                || mutual(|facts| &facts.ring)
        };
        let chosen = choose(candidates.as_slice(), preference, linked);
        let value = |nodes: &NodeSet| (weight(nodes, preference), nodes.len());
        let gains = |node: &NodeId| {
            self.known.get(node).is_some_and(|peer| {
                // A node that invites this one does not have to leave its ring.
                peer.invites || value(&chosen) > value(&peer.ring)
            })
        };
        let agreeable = chosen.difference(ring).all(gains);
        (agreeable && chosen.contains(&self.me) && value(&chosen) > value(ring)).then_some(chosen)
    }

    /// Whether a non-member may join: it receives packets from this node and is not held down. An
    /// invitation ends the hold-down early. Two nodes that hold each other down at different times
    /// would otherwise never merge.
    fn may_join(&self, now: Instant, node: NodeId) -> bool {
        self.known.get(&node).is_some_and(|peer| {
            let invited = peer.invites && peer.last_failure + self.timeouts.hold_down <= now;
            peer.hears.contains(&self.me) && (peer.held_until <= now || invited)
        })
    }

    /// Reachability and ring of each candidate. Two candidates are linked if each reports the other
    /// as reachable, or if both are on the same ring.
    fn facts(&self, candidates: &NodeSet, reachable: &NodeSet) -> Vec<Facts> {
        let none = NodeSet::new();
        let facts = |node: &NodeId| {
            let peer = self.known.get(node);
            let hears =
                if *node == self.me { Some(reachable) } else { peer.map(|peer| &peer.hears) };
            let ring = peer.map_or(&none, |peer| &peer.ring);
            let places = |set| NodeBits::of(candidates, set);
            Facts { hears: places(hears.unwrap_or(&none)), ring: places(ring) }
        };
        candidates.iter().map(facts).collect()
    }
}

/// Candidates that a node receives packets from, and those on its ring.
struct Facts {
    hears: NodeBits,
    ring: NodeBits,
}

/// Nodes whose port was reported as unreachable, until they answer or are declared dead.
#[derive(Debug, Default)]
pub(crate) struct Suspects(BTreeMap<NodeId, Suspicion>);

#[derive(Clone, Copy, Debug)]
struct Suspicion {
    hints: u32,
    probes: u32,
}

/// Number of unanswered probes and of ICMP errors that prove a departure. A firewall that reloads
/// its rules can refuse packets for a tenth of a second.
const PROBES: u32 = 7;
const HINTS: u32 = 2;
/// Number of unanswered probes that replaces a missing ICMP error. Kernels send only about one per
/// second.
const MANY_PROBES: u32 = 8;

impl Suspects {
    /// Records an ICMP error. Returns `true` for the first one, which requires a probe.
    pub(crate) fn hint(&mut self, node: NodeId) -> bool {
        let suspicion = self.0.entry(node).or_insert(Suspicion { hints: 0, probes: 1 });
        suspicion.hints = suspicion.hints.saturating_add(1);
        suspicion.hints == 1
    }

    /// Removes a node after an authenticated packet has arrived. Returns whether it was suspected.
    pub(crate) fn clear(&mut self, node: NodeId) -> bool {
        self.0.remove(&node).is_some()
    }

    /// Called by the probe timer. Returns the nodes that are proven dead, and those to probe again.
    pub(crate) fn tick(&mut self) -> (Vec<NodeId>, Vec<NodeId>) {
        let (mut dead, mut again) = (Vec::new(), Vec::new());
        self.0.retain(|&node, suspicion| {
            let confirmed = suspicion.probes >= PROBES && suspicion.hints >= HINTS;
            if confirmed || suspicion.probes >= MANY_PROBES {
                dead.push(node);
                return false;
            }
            suspicion.probes += 1;
            again.push(node);
            true
        });
        (dead, again)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests;
