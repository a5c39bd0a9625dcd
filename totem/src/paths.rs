//! Path discovery in one network: the address of each node, and whether multicast, unicast or
//! fragments reach it.
//!
//! Nodes are probed in rounds. A node that answers a unicast probe but no multicast probe gets
//! unicast copies of multicast packets. Padded probes find the path MTU, and larger packets are
//! fragmented. If the token port of a node is blocked, unicast goes to its data port. Only answers
//! change a path, and answers are authenticated. The ring does not notice any of this.
//!
//! A round starts every few seconds, or immediately after a retransmission. Faults are reported to
//! the operator only when further rounds confirm them. Large clusters start fewer rounds, to avoid
//! a congestion collapse (`postpone.rs`).
//!
//! Probes are ordinary [`Signal`] packets, which every release answers. Padded probes and fragments
//! are packets of kind 7. They are sent only to nodes that have recently shown support for it by a
//! probe of their own. As everywhere in this crate, there is no I/O here: see [`Paths::poll`].

mod address_change;
mod diagnosis;
mod fallback;
mod fragments;
mod mtu;
mod peer;
mod postpone;
mod quality;
mod route;

use alloc::collections::{BTreeMap, VecDeque};
use core::net::IpAddr;
use core::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};

use self::mtu::PathMtu;
use self::peer::{COPIES_PROVE_LOSS, Peer};
use self::postpone::Postponement;
pub use self::quality::RoundTrips;
use crate::ids::{NodeId, Seq};
use crate::instant::Instant;
use crate::node_set::NodeSet;
use crate::wire::{
    KIND_BEACON, KIND_COMMIT, KIND_FRAME, KIND_JOIN, KIND_PATH, KIND_SIGNAL, KIND_TOKEN, Packet,
    Signal,
};

/// Interval between two rounds without faults, and its extension per node.
const ROUND_INTERVAL: Duration = Duration::from_secs(2);
const ROUND_INTERVAL_PER_NODE: Duration = Duration::from_millis(100);
/// Minimum interval between two rounds.
const MIN_ROUND_INTERVAL: Duration = Duration::from_millis(500);
/// How long to wait for an answer before the next probe.
const REPLY_TIMEOUT: Duration = Duration::from_millis(100);
/// Each node above a small cluster extends both times, because all nodes probe all others and the
/// answers arrive together.
const REPLY_TIMEOUT_PER_NODE: Duration = Duration::from_millis(5);
const MIN_ROUND_INTERVAL_PER_NODE: Duration = Duration::from_millis(50);
/// Maximum number of probes to a node in one round.
const PROBES_PER_ROUND: u32 = 3;
/// Consecutive successful rounds that end the unicast copies to a node.
const GOOD_ROUNDS: u32 = 2;
/// Rounds until support for packets of kind 7 expires, unless the node shows it again.
const SUPPORT_ROUNDS: u32 = 3;
/// Rounds without an answer until the state of a path is reset.
const SILENT_ROUNDS: u32 = 4;

/// Prefix of probe nonces in this module. The probes of the ring use small numbers. A node that
/// sends a probe with this prefix supports packets of kind 7.
const NONCE_MARK: u64 = 0x5759 << 48;
const NONCE_MASK: u64 = 0xffff << 48;

/// Types of packets of kind 7: a probe padded to a certain size, and a fragment of a larger packet.
const PADDED_PROBE: u8 = 1;
const FRAGMENT: u8 = 2;

/// UDP port of a received packet, or destination port.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Port {
    /// Data port, for multicast.
    Data,
    /// Token port, for unicast.
    Token,
}

/// Where a received packet came from.
#[derive(Clone, Copy, Debug)]
pub struct PacketOrigin {
    /// Sender of the packet, as authenticated.
    pub from: NodeId,
    /// Source address, if known.
    pub source: Option<IpAddr>,
    /// Port where the packet arrived.
    pub port: Port,
}

/// An action that the caller must execute.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Action {
    /// Send this probe to all nodes.
    ProbeAll(Bytes),
    /// Send this probe or answer to one node, at this port.
    Probe(NodeId, Port, Bytes),
    /// Send this probe or answer to one node, at this address.
    ProbeAt(NodeId, IpAddr, Bytes),
    /// Use this address for the node from now on.
    Moved(NodeId, IpAddr),
    /// Report this change to the operator.
    Report(NodeId, PathChange),
}

/// A confirmed change of the path to a node, or from it. "Multicast" stands for packets to all
/// nodes, even if the transport sends them by unicast.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PathChange {
    /// Unicast reaches the node, multicast does not. It gets unicast copies.
    MulticastLost,
    /// Multicast reaches the node again.
    MulticastRestored,
    /// Multicast from the node does not arrive, only unicast copies.
    InboundMulticastLost,
    /// Multicast from the node arrives again.
    InboundMulticastRestored,
    /// Plain packets above this size in bytes do not reach the node.
    MtuReduced(usize),
    /// Packets of all sizes reach the node again.
    MtuRestored,
    /// Unicast to the token port of the node is lost, and goes to its data port.
    TokenPortClosed,
    /// The token port of the node is reachable again.
    TokenPortOpen,
    /// Multicast reaches the node, unicast does not. It cannot be a ring member.
    UnicastLost,
}

/// State of the path to one node, for monitoring.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct PathStatus {
    /// The node at the other end.
    pub node: NodeId,
    /// Whether the node answered in the last round.
    pub answers: bool,
    /// Whether packets from the node arrive. If it does not answer, this becomes true only after a
    /// while, because the node may be starting or busy.
    pub inbound: bool,
    /// Whether the node gets unicast copies of multicast packets.
    pub copies: bool,
    /// Whether multicast from the node arrives only as unicast copies.
    pub inbound_copies: bool,
    /// Path MTU: the largest plain packet that reaches the node, in bytes.
    pub mtu: usize,
    /// Smoothed round-trip time; `None` before the first answer.
    pub round_trip: Option<Duration>,
    /// Loss of small packets in both directions, in thousandths.
    pub loss: u32,
    /// Since when the node answers, or does not.
    pub since: Instant,
    /// Number of times that the node stopped answering.
    pub outages: u32,
}

/// Paths to all other nodes in one network.
#[derive(Debug)]
pub struct Paths {
    me: NodeId,
    salt: u64,
    nonces_used: u64,
    max_packet: usize,
    peers: BTreeMap<NodeId, Peer>,
    /// Number of probes sent in the current round; zero between rounds.
    tries: u32,
    multicast_nonce: u64,
    unicast_nonce: u64,
    fallback_nonce: u64,
    /// When the last probes were sent.
    probed_at: Instant,
    next_round: Instant,
    /// Earliest start of the next round.
    earliest_round: Instant,
    probe_early: bool,
    postponement: Postponement,
    actions: VecDeque<Action>,
    restricted: bool,
    /// Factor of the reply timeout while this node runs late.
    pub(crate) lateness: u32,
}

impl Paths {
    /// `max_packet` is the largest plain packet that the network should carry, in bytes. `salt`
    /// must be secret and unique for each start, so that recorded answers are useless.
    #[must_use]
    pub const fn new(me: NodeId, salt: u64, max_packet: usize) -> Self {
        Self {
            me,
            salt,
            nonces_used: 0,
            max_packet,
            peers: BTreeMap::new(),
            tries: 0,
            multicast_nonce: 0,
            unicast_nonce: 0,
            fallback_nonce: 0,
            probed_at: Instant::ORIGIN,
            next_round: Instant::ORIGIN,
            earliest_round: Instant::ORIGIN,
            probe_early: false,
            postponement: Postponement::new(),
            actions: VecDeque::new(),
            restricted: false,
            lateness: 1,
        }
    }

    /// Sets the nodes of the network.
    pub fn set_nodes(&mut self, nodes: &NodeSet) {
        self.peers.retain(|node, _| nodes.contains(node));
        let me = self.me;
        for &node in nodes.iter().filter(|&&node| node != me) {
            if !self.peers.contains_key(&node) {
                let [.., a, b, c, d] = self.nonce().to_be_bytes();
                let first = u32::from_be_bytes([a, b, c, d]);
                self.peers.insert(node, Peer::new(self.max_packet, first));
            }
        }
        self.update_restricted();
    }

    /// Marks all nodes as unreachable, because this node has lost its address in the network.
    pub(crate) fn close(&mut self, now: Instant) {
        for peer in self.peers.values_mut().filter(|peer| peer.answers) {
            (peer.answers, peer.since) = (false, now);
            peer.outages = peer.outages.saturating_add(1);
            peer.quiet_rounds = SILENT_ROUNDS;
        }
        self.tries = 0;
    }

    // -- inputs -----------------------------------------------------------------------------

    /// Processes an authenticated packet. Returns the packet for the ring, or `None` if it is for
    /// this module only.
    pub fn receive(&mut self, now: Instant, origin: PacketOrigin, packet: Bytes) -> Option<Bytes> {
        let PacketOrigin { from, source, port } = origin;
        let kind = *packet.first()?;
        let Some(peer) = self.peers.get_mut(&from) else {
            return (kind != KIND_PATH).then_some(packet);
        };
        if core::mem::take(&mut peer.quiet_rounds) >= SILENT_ROUNDS {
            peer.resumed_at = now;
        }
        match kind {
            KIND_SIGNAL => match Packet::decode(&packet) {
                Ok(Packet::Signal(Signal::Answer(nonce))) => {
                    self.answered(now, from, source, nonce);
                }
                Ok(Packet::Signal(Signal::Probe(nonce))) if nonce & NONCE_MASK == NONCE_MARK => {
                    // The node can now be probed for its path MTU.
                    self.probe_early |= peer.kind7_rounds == 0;
                    peer.kind7_rounds = SUPPORT_ROUNDS;
                    match port {
                        Port::Data => peer.got_inbound_multicast = true,
                        // The peer probes by unicast only those nodes that did not answer its
                        // multicast.
                        Port::Token => peer.copied = peer.copied.saturating_add(1),
                    }
                }
                Ok(_) | Err(_) => {}
            },
            KIND_PATH => {
                peer.kind7_rounds = SUPPORT_ROUNDS;
                return self.read_path_packet(from, &packet);
            }
            KIND_FRAME | KIND_JOIN | KIND_BEACON => match port {
                Port::Data => peer.got_inbound_multicast = true,
                Port::Token => peer.copied = peer.copied.saturating_add(COPIES_PROVE_LOSS),
            },
            _ => {}
        }
        if kind == KIND_JOIN && port == Port::Data {
            self.note_join(now);
        }
        self.accepts_from(from, source, &packet).then_some(packet)
    }

    /// Processes an answer. `source` is the address it came from, if it arrived over the link of
    /// the probe. An answer over any link proves that the probe has arrived.
    pub(crate) fn answered(
        &mut self,
        now: Instant,
        from: NodeId,
        source: Option<IpAddr>,
        nonce: u64,
    ) {
        let Some(peer) = self.peers.get_mut(&from) else { return };
        if nonce == self.multicast_nonce && !peer.got_multicast {
            peer.got_multicast = true;
            if self.tries == 1 {
                peer.quality.answered(now.since(self.probed_at));
            }
        }
        peer.got_unicast |= nonce == self.unicast_nonce;
        peer.fallback.answered |= nonce == self.fallback_nonce;
        let small =
            if peer.fallback.token_port_closed { self.fallback_nonce } else { self.unicast_nonce };
        peer.first_try |= nonce == small && self.tries == 1;
        peer.mtu.answered(nonce);
        if let Some(change) = &mut peer.address_change {
            change.answered(nonce, source);
        }
    }

    /// Processes a packet of kind 7. Invalid ones are dropped. The sender is authenticated, so they
    /// can only be the result of a programming error.
    fn read_path_packet(&mut self, from: NodeId, packet: &Bytes) -> Option<Bytes> {
        let rest = packet.get(2..).unwrap_or_default();
        match packet.get(1) {
            Some(&PADDED_PROBE) => {
                let nonce = u64::from_be_bytes(*rest.first_chunk()?);
                let answer = Packet::Signal(Signal::Answer(nonce)).encode();
                // The token port of the peer may be closed, so the answer goes to both.
                for port in [Port::Token, Port::Data] {
                    self.actions.push_back(Action::Probe(from, port, answer.clone()));
                }
                None
            }
            Some(&FRAGMENT) => self.peers.get_mut(&from)?.fragments.receive(&packet.slice(2..)),
            Some(_) | None => None,
        }
    }

    /// Must be called before a unicast packet is sent to the data port. If it is a token, the copy
    /// for the token port may have been lost, and the ports are probed. A large cluster leaves this
    /// to the next regular round: its tokens are often only late, and rounds would delay them more.
    pub fn note_fallback(&mut self, node: NodeId, packet: &[u8]) {
        if let (Some(peer), Some(&(KIND_TOKEN | KIND_COMMIT))) =
            (self.peers.get_mut(&node), packet.first())
        {
            peer.fallback.unconfirmed = true;
            self.probe_early |= self.excess_nodes() == 0;
        }
    }

    /// Starts the next round early, because a packet was lost.
    pub(crate) const fn request_round(&mut self) {
        self.probe_early = true;
    }

    /// Whether results of a pending or running round are still missing.
    pub(crate) const fn is_probing(&self) -> bool {
        self.probe_early || self.tries > 0
    }

    // -- outputs ----------------------------------------------------------------------------

    /// When to call [`Paths::tick`] next.
    #[must_use]
    pub fn due(&self) -> Instant {
        if self.probe_early && self.tries == 0 {
            self.next_round.min(self.earliest_round)
        } else {
            self.next_round
        }
    }

    /// Sends the next probes or evaluates the answers, if it is time. Returns whether a round has
    /// ended.
    pub fn tick(&mut self, now: Instant) -> bool {
        if now < self.due() || self.postpones_round(now) {
            return false;
        }
        if self.tries > 0
            && (self.tries >= PROBES_PER_ROUND || self.peers.values().all(Peer::is_answered))
        {
            self.end_round(now);
            return true;
        }
        if self.tries == 0 {
            self.begin_round();
        }
        self.tries += 1;
        (self.probed_at, self.next_round) = (now, now + self.reply_timeout());
        // All nodes answer each multicast probe. In a large cluster it is not repeated for a node
        // that is down. Such a node gets unicast probes, and is included again when it answers.
        let skips_silent = self.tries > 1 && self.excess_nodes() > 0;
        let is_missing = |peer: &Peer| {
            !(peer.got_multicast || skips_silent && peer.quiet_rounds >= SILENT_ROUNDS)
        };
        if self.peers.values().any(is_missing) {
            let packet = Packet::Signal(Signal::Probe(self.multicast_nonce)).encode();
            self.actions.push_back(Action::ProbeAll(packet));
        }
        let probe = |nonce| Packet::Signal(Signal::Probe(nonce)).encode();
        let (unicast, fallback) = (probe(self.unicast_nonce), probe(self.fallback_nonce));
        for (&node, peer) in &mut self.peers {
            let missed = self.tries > 1 && !peer.got_multicast;
            if missed && self.tries == 2 && peer.answers && !peer.copies {
                peer.quality.unanswered();
            }
            // Padded probes are lost as well if the token port is closed.
            peer.fallback.unconfirmed |=
                self.tries > 1 && !peer.got_unicast && !peer.mtu.probes().is_empty();
            if (missed || peer.fallback.is_probed()) && !peer.got_unicast {
                self.actions.push_back(Action::Probe(node, Port::Token, unicast.clone()));
                if peer.fallback.is_probed() && !peer.fallback.answered {
                    self.actions.push_back(Action::Probe(node, Port::Data, fallback.clone()));
                }
            }
            for &(nonce, size) in peer.mtu.probes() {
                self.actions.push_back(Action::Probe(node, peer.port(), padded_probe(nonce, size)));
            }
            if let Some(change) =
                peer.address_change.as_mut().filter(|change| change.is_undecided())
            {
                change.probes += 1;
                self.actions.push_back(Action::ProbeAt(
                    node,
                    change.to(),
                    probe(change.new_nonce()),
                ));
                self.actions.push_back(Action::Probe(node, Port::Token, probe(change.old_nonce())));
            }
        }
        false
    }

    fn reply_timeout(&self) -> Duration {
        (REPLY_TIMEOUT + REPLY_TIMEOUT_PER_NODE * self.excess_nodes()) * self.lateness
    }

    fn excess_nodes(&self) -> u32 {
        crate::cluster_size::excess(self.peers.len() + 1)
    }

    fn begin_round(&mut self) {
        self.probe_early = false;
        (self.multicast_nonce, self.unicast_nonce, self.fallback_nonce) =
            (self.nonce(), self.nonce(), self.nonce());
        let first = self.nonces_used + 1;
        self.nonces_used += u64::try_from(self.peers.len() * mtu::MAX_PROBES).unwrap_or(0);
        let salt = self.salt;
        let mut nonces = (first..).map(|number| scramble(salt, number));
        for peer in self.peers.values_mut() {
            (peer.got_multicast, peer.got_unicast, peer.fallback.answered) = (false, false, false);
            peer.first_try = false;
            // If the path MTU is too small, only large packets are lost. Small probes confirm that.
            peer.fallback.unconfirmed |=
                peer.mtu.is_reduced() && !peer.faults.mtu_reduced.is_confirmed();
            if peer.kind7_rounds > 0 {
                peer.kind7_rounds -= 1;
                peer.mtu.begin_round(peer.faults.mtu_reduced.is_confirmed(), &mut nonces);
            }
        }
    }

    fn end_round(&mut self, now: Instant) {
        let (mut searching, mut pending) = (false, false);
        // If this node was busy, answers may still be unread.
        let late = now.since(self.next_round) >= REPLY_TIMEOUT;
        for (&node, peer) in &mut self.peers {
            let (found, measured) = peer.end_round(now);
            if peer.silent_rounds >= SILENT_ROUNDS {
                // Another host with another path may replace the node.
                peer.mtu = PathMtu::new(self.max_packet);
                peer.kind7_rounds = 0;
            }
            if late || !peer.answers {
                peer.faults.discard();
            } else {
                let report = |change| self.actions.push_back(Action::Report(node, change));
                peer.faults.end_round(now, found, report);
            }
            searching |= measured && peer.mtu.is_searching();
            pending |= peer.faults.is_pending();
            if let Some(change) = &mut peer.address_change {
                let moved = change.end_round(PROBES_PER_ROUND);
                searching |= change.is_undecided();
                if let Some(to) = moved {
                    self.actions.push_back(Action::Moved(node, to));
                }
                if moved.is_some() || change.is_over() {
                    peer.address_change = None;
                }
            }
        }
        self.update_restricted();
        self.tries = 0;
        let nodes = u32::try_from(self.peers.len()).unwrap_or(u32::MAX);
        self.earliest_round =
            now + MIN_ROUND_INTERVAL + MIN_ROUND_INTERVAL_PER_NODE * self.excess_nodes();
        self.next_round = match (searching, pending) {
            (true, _) => now,
            (false, true) => self.earliest_round,
            (false, false) => now + ROUND_INTERVAL + ROUND_INTERVAL_PER_NODE * nodes,
        };
    }

    /// Removes the next action.
    pub fn poll(&mut self) -> Option<Action> {
        self.actions.pop_front()
    }

    /// An unpredictable and unique nonce for a probe.
    pub fn nonce(&mut self) -> u64 {
        self.nonces_used += 1;
        scramble(self.salt, self.nonces_used)
    }
}

/// Whether a packet is for the ring and not for this module.
pub(crate) fn is_for_ring(packet: &[u8]) -> bool {
    packet.first().is_some_and(|&kind| kind != KIND_PATH)
}

/// Ring, sequence number and sender of an encoded frame.
pub(crate) fn frame_header(packet: &[u8]) -> Option<([u8; 12], Seq, u32)> {
    let (&KIND_FRAME, rest) = packet.split_first()? else { return None };
    let (ring, rest) = rest.split_first_chunk::<12>()?;
    let (place, rest) = rest.split_first_chunk::<4>()?;
    let originator = rest.first_chunk::<4>()?;
    let place = Seq::new(u32::from_be_bytes(*place));
    Some((*ring, place, u32::from_be_bytes(*originator)))
}

/// Whether this is an answer to a probe of the ring, and not to one of a link.
pub(crate) fn is_answer_to_ring(packet: &[u8]) -> bool {
    let [a, b, ..] = NONCE_MARK.to_be_bytes();
    packet.starts_with(&[KIND_SIGNAL, Signal::ANSWER]) && packet.get(2..4) != Some(&[a, b])
}

/// Derives a nonce that cannot be guessed without the salt.
const fn scramble(salt: u64, number: u64) -> u64 {
    // Finalizer of SplitMix64 (Steele, Lea, Flood 2014).
    let mut mixed = salt.wrapping_add(number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    NONCE_MARK | (mixed ^ (mixed >> 31)) & !NONCE_MASK
}

/// A probe padded to `size` bytes.
fn padded_probe(nonce: u64, size: usize) -> Bytes {
    let mut packet = BytesMut::with_capacity(size);
    packet.put_u8(KIND_PATH);
    packet.put_u8(PADDED_PROBE);
    packet.put_u64(nonce);
    packet.resize(size.max(packet.len()), 0);
    packet.freeze()
}

#[cfg(test)]
mod tests;
