//! State of this node that survives phase changes: peers, timers, queues, counters.
//!
//! State of a single ring belongs to the phase that holds it, and is dropped with it.

use alloc::collections::{BTreeMap, VecDeque};
use core::time::Duration;

use bytes::{Bytes, BytesMut};

use crate::backlog::Backlog;
use crate::config::{Config, Timing};
use crate::configuration::{Cause, Evidence};
use crate::features::Software;
use crate::ids::{NodeId, RingSeq};
use crate::instant::Instant;
use crate::lateness::{Lateness, MAX_JOIN_FACTOR};
use crate::negotiation::Negotiation;
use crate::node_set::NodeSet;
use crate::old_nodes::OldNodes;
use crate::output::{Attempt, Destination, Event, Message, Output};
use crate::pause::Pauses;
use crate::peers::{PeerTimeouts, Peers, Suspects};
use crate::planted;
use crate::reassembly::Reassembly;
use crate::reserve::Reserve;
use crate::stats::Stats;
use crate::timers::{Timer, Timers};
use crate::wire::{Body, Departure, Frame, Join, MAX_MEMBERS, MAX_MESSAGE, Packet, Signal};

/// State of the node across all rings.
#[derive(Debug)]
pub(crate) struct Local {
    pub(crate) config: Config,
    pub(crate) timers: Timers,
    pub(crate) outbox: VecDeque<Output>,
    /// The marks of the packets in the outbox, in the same order.
    pub(crate) attempts: VecDeque<Attempt>,
    pub(crate) backlog: Backlog,
    /// Largest plain packet that reaches all members, in bytes.
    pub(crate) mtu: usize,
    /// Whether members relay packets for each other.
    pub(crate) expects_relays: bool,
    /// Whether the other members may continue without the successor.
    pub(crate) may_bypass: bool,
    /// Shared memory for new frames.
    pub(crate) frame_buffer: BytesMut,
    pub(crate) assembly: Reassembly,
    pub(crate) peers: Peers,
    pub(crate) suspects: Suspects,
    pub(crate) negotiation: Negotiation,
    pub(crate) old_nodes: OldNodes,
    pub(crate) pauses: Pauses,
    /// Total duration of pauses of this process, as far as its clock shows them.
    pub(crate) paused: Duration,
    pub(crate) lateness: Lateness,
    /// See [`crate::Gauges::outage`].
    pub(crate) outage: Duration,
    /// Time of the last input.
    pub(crate) last_active: Instant,
    /// Nodes that are proven gone since the last ring was installed.
    pub(crate) departures: BTreeMap<NodeId, Departure>,
    /// The current membership change.
    pub(crate) transition: Option<Transition>,
    /// Highest ring sequence that this node has used, including earlier starts.
    pub(crate) highest: RingSeq,
    pub(crate) reserve: Reserve,
    /// Lower bound for the sequence of rings that this node forms.
    pub(crate) min_seq: RingSeq,
    pub(crate) rotation: SmoothedDelay,
    /// Delay between passing the token on and the first sign that the successor has it.
    pub(crate) token_ack: SmoothedDelay,
    pub(crate) stats: Stats,
    serial: u64,
    jitter: u64,
}

/// A membership change in progress, with its root cause.
#[derive(Clone, Debug)]
pub(crate) struct Transition {
    pub(crate) cause: Cause,
    pub(crate) evidence: BTreeMap<NodeId, Evidence>,
    /// Members of the old ring.
    pub(crate) before: NodeSet,
    /// Non-members that this node left an intact ring for.
    pub(crate) invited: NodeSet,
    pub(crate) began: Instant,
    pub(crate) agreed: Instant,
    pub(crate) committed: Instant,
}

/// Number of join intervals in the settle time.
const SETTLE_INTERVALS: u32 = 4;

/// Longer rotations contain a pause of some member, and do not predict the next rotation.
const MAX_ROTATION_SAMPLE: Duration = Duration::from_millis(250);

/// Smoothed mean and variance of a repeated delay, such as the token rotation. The formula is that
/// of TCP round-trip times (RFC 6298).
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct SmoothedDelay {
    smoothed: Duration,
    variance: Duration,
}

impl SmoothedDelay {
    pub(crate) fn sample(&mut self, span: Duration) {
        let span = span.min(MAX_ROTATION_SAMPLE);
        if self.smoothed.is_zero() {
            (self.smoothed, self.variance) = (span, span / 2);
            return;
        }
        // If a token was lost, the sample contains the time of its retransmission. Limiting it
        // keeps each loss from delaying the next retransmission. The samples cannot be separated as
        // in Karn's algorithm, because another member may have retransmitted.
        let span = span.min(4 * self.smoothed);
        self.variance = self.variance * 3 / 4 + self.smoothed.abs_diff(span) / 4;
        self.smoothed = self.smoothed * 7 / 8 + span / 8;
    }

    pub(crate) const fn smoothed(self) -> Duration {
        self.smoothed
    }

    /// After this time the event is more likely lost than late.
    pub(crate) fn timeout(self) -> Duration {
        self.smoothed * 2 + self.variance * 4
    }
}

impl Local {
    pub(crate) fn new(config: Config, last: RingSeq) -> Self {
        let last = if planted!(config.plant, DiskIgnored) { RingSeq::default() } else { last };
        Self {
            timers: Timers::default(),
            outbox: VecDeque::new(),
            attempts: VecDeque::new(),
            backlog: Backlog::new(&config.limits),
            mtu: config.limits.packet,
            expects_relays: false,
            may_bypass: false,
            frame_buffer: BytesMut::new(),
            assembly: Reassembly::new(MAX_MESSAGE),
            peers: Peers::new(&config.identity, PeerTimeouts::from(&config.timing)),
            suspects: Suspects::default(),
            negotiation: Negotiation::default(),
            old_nodes: OldNodes::default(),
            pauses: Pauses::default(),
            paused: Duration::ZERO,
            lateness: Lateness::default(),
            outage: Duration::ZERO,
            last_active: Instant::ORIGIN,
            departures: BTreeMap::new(),
            transition: None,
            highest: last,
            reserve: Reserve::new(last),
            min_seq: RingSeq::default(),
            rotation: SmoothedDelay::default(),
            token_ack: SmoothedDelay::default(),
            stats: Stats::default(),
            serial: 0,
            jitter: config.identity.seed ^ config.identity.boot,
            config,
        }
    }

    pub(crate) const fn me(&self) -> NodeId {
        self.config.identity.me
    }

    // -- outputs ----------------------------------------------------------------------------

    pub(crate) fn send(&mut self, to: Destination, packet: &Packet) {
        self.stats.sent.count(packet);
        self.send_bytes(to, packet.encode());
    }

    pub(crate) fn send_bytes(&mut self, to: Destination, packet: Bytes) {
        self.send_marked(to, packet, Attempt::FIRST);
    }

    pub(crate) fn send_marked(&mut self, to: Destination, packet: Bytes, attempt: Attempt) {
        self.outbox.push_back(Output::Send { to, packet });
        self.attempts.push_back(attempt);
    }

    /// Sends a packet to both ports of a node, because a firewall may close one.
    pub(crate) fn send_to_both_ports(&mut self, node: NodeId, packet: Bytes, attempt: Attempt) {
        self.send_marked(Destination::Node(node), packet.clone(), attempt);
        self.send_marked(Destination::Fallback(node), packet, attempt.copy());
    }

    pub(crate) fn event(&mut self, event: Event) {
        self.outbox.push_back(Output::Event(event));
    }

    /// Delivers the messages of a frame. If the fragments of a frame do not fit together, all
    /// members drop the same ones.
    pub(crate) fn deliver(&mut self, frame: Frame) {
        let Body::Data(payload) = frame.body else { return };
        let (outbox, stats, from) = (&mut self.outbox, &mut self.stats, frame.from);
        let result = self.assembly.frame(from, payload, &mut |guarantee, payload| {
            stats.messages_delivered += 1;
            stats.bytes_delivered += u64::try_from(payload.len()).unwrap_or(u64::MAX);
            let message = Message { from, guarantee, payload };
            outbox.push_back(Output::Event(Event::Message(message)));
        });
        if let Err(error) = result {
            let seq = frame.seq;
            tracing::warn!(node = %from, %seq, %error, "cannot reassemble the messages of a frame");
        }
    }

    // -- time -------------------------------------------------------------------------------

    /// Adds up to a quarter to `span`, so that nodes that started together do not keep sending at
    /// the same time.
    pub(crate) fn jittered(&mut self, span: Duration) -> Duration {
        // SplitMix64 (Steele, Lea, Flood 2014), seeded from the configuration.
        self.jitter = self.jitter.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.jitter;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        let sixteenths = u32::try_from((mixed >> 32) % 16).expect("below 16");
        span + span / 64 * sixteenths
    }

    /// Arms a timer, unless it already expires sooner.
    pub(crate) fn arm_sooner(&mut self, timer: Timer, at: Instant) {
        if self.timers.due(timer).is_none_or(|due| due > at) {
            self.timers.arm(timer, at);
        }
    }

    /// Short delay that lets one packet answer several nodes.
    pub(crate) fn short_delay(&mut self) -> Duration {
        self.jittered(Duration::from_millis(1))
    }

    /// Timeout for agreement and recovery.
    pub(crate) fn forming_timeout(&self) -> Duration {
        self.config.timing.forming_timeout()
    }

    /// Interval between two joins. It grows with the number of nodes, because every node processes
    /// the joins of all others. On a node that runs late it grows further, as long as the settle
    /// time fits into the consensus timeout.
    pub(crate) fn join_interval(&self) -> Duration {
        let Timing { join, consensus, .. } = self.config.timing;
        let usual = join + join * self.negotiation.excess_nodes() / 16;
        let factor = self.lateness.factor().min(MAX_JOIN_FACTOR);
        (usual * factor).min(consensus / SETTLE_INTERVALS).max(usual)
    }

    /// How long a gathering node waits for nodes that may be slow or starting.
    pub(crate) fn settle_time(&self) -> Duration {
        SETTLE_INTERVALS * self.join_interval()
    }

    // -- departures -------------------------------------------------------------------------

    /// Stores a proof that one start of a node is gone. Returns `false` if it is outdated or
    /// already stored.
    pub(crate) fn note_departure(&mut self, node: NodeId, departure: Departure) -> bool {
        let outdated = self.peers.boot(node) > departure.boot;
        let known = self.departures.get(&node).is_some_and(|known| known.boot >= departure.boot);
        if outdated || known || node == self.me() {
            return false;
        }
        self.departures.insert(node, departure);
        self.peers.note_gone(node);
        true
    }

    /// Stores a proof that another node has sent. A refutable one proves nothing once this node has
    /// received joins from the node.
    pub(crate) fn note_reported_departure(&mut self, node: NodeId, departure: Departure) {
        if !departure.is_refutable() || !self.peers.is_refuted(node, departure.boot) {
            self.note_departure(node, departure);
        }
    }

    /// Clears a refutable departure, because the node sends joins.
    /// Otherwise two nodes that declared each other dead would exclude each other forever.
    pub(crate) fn refute_departure(&mut self, node: NodeId) {
        if self.is_departed(node) && self.departures.get(&node).is_some_and(Departure::is_refutable)
        {
            self.departures.remove(&node);
            self.peers.refute(node);
        }
    }

    /// Whether the current start of this node is proven gone.
    pub(crate) fn is_departed(&self, node: NodeId) -> bool {
        self.departures.get(&node).is_some_and(|gone| gone.boot >= self.peers.boot(node))
    }

    // -- suspects ---------------------------------------------------------------------------

    /// Probes a node after the kernel reported its port as unreachable.
    pub(crate) fn suspect(&mut self, now: Instant, node: NodeId) {
        if node == self.me() || self.is_departed(node) {
            return;
        }
        if self.suspects.hint(node) {
            self.probe(node);
            self.arm_sooner(Timer::Probe, now + self.config.timing.probe);
        }
    }

    /// If a busy ring had no token for this long, the token is probably lost.
    pub(crate) fn token_overdue(&self) -> Duration {
        self.config.timing.retransmit.max(self.rotation.timeout())
    }

    /// Time to wait for a sign of the successor before the token is sent again. A successor that
    /// sends data confirms the token long before it returns.
    pub(crate) fn token_retransmit_timeout(&self) -> Duration {
        let token_ack = self.token_ack.timeout();
        if token_ack.is_zero() { self.token_overdue() } else { self.token_overdue().min(token_ack) }
            .max(self.config.timing.retransmit)
    }

    /// Sends a signal to both ports of a node.
    pub(crate) fn send_signal(&mut self, node: NodeId, signal: Signal) {
        let packet = Packet::Signal(signal);
        self.stats.sent.count(&packet);
        self.stats.sent.count(&packet);
        self.send_to_both_ports(node, packet.encode(), Attempt::FIRST);
    }

    pub(crate) fn probe(&mut self, node: NodeId) {
        self.stats.probes_sent += 1;
        let nonce = self.stats.probes_sent;
        self.send_signal(node, Signal::Probe(nonce));
    }

    /// Feature negotiation: probes nodes that have not announced their features, or that may be
    /// unreachable. `members` are those of the installed ring.
    pub(crate) fn negotiate(&mut self, now: Instant, members: &NodeSet) {
        let Self { negotiation, peers, config, .. } = self;
        let answers = |node| peers.answers(node);
        let (ask, next) = negotiation.due(now, config.timing.probe, members, answers);
        for (node, turn) in ask {
            // Probes to a closed port would only cause ICMP errors.
            if self.peers.is_gone(node) {
                continue;
            }
            let at_data = turn % 2 == 1;
            let to = if at_data { Destination::Fallback(node) } else { Destination::Node(node) };
            self.send(to, &Packet::Signal(Signal::Probe(Software::OWN.probe_nonce())));
        }
        if let Some(next) = next {
            self.timers.arm(Timer::Negotiate, next);
        }
        self.probe_old_nodes(now);
    }

    /// Called after a token loss. A member may receive multicast but no unicast, so each node must
    /// answer a probe before it can join the next ring.
    pub(crate) fn reprobe_all(&mut self, now: Instant) {
        self.peers.reset_reachability();
        self.negotiation.reprobe(now);
        self.negotiate(now, &NodeSet::new());
    }

    // -- joins ------------------------------------------------------------------------------

    /// Multicasts a join with the next serial number.
    pub(crate) fn send_join(&mut self, sets: JoinSets) {
        let join = self.next_join(sets);
        self.send(Destination::Everyone, &Packet::Join(join));
    }

    /// Sends a join to each of these nodes by unicast.
    pub(crate) fn send_join_to(&mut self, nodes: &NodeSet, sets: JoinSets) {
        let join = Packet::Join(self.next_join(sets));
        let me = self.me();
        for &node in nodes.iter().filter(|&&node| node != me) {
            self.send(Destination::Node(node), &join);
        }
    }

    fn next_join(&mut self, sets: JoinSets) -> Join {
        self.serial += 1;
        let departures = self.nameable_departures(&sets.candidates);
        Join {
            boot: self.config.identity.boot,
            serial: self.serial,
            highest: sets.highest,
            weight: self.config.identity.weight,
            leaving: sets.leaving,
            candidates: sets.candidates,
            failed: sets.failed,
            heard: sets.heard,
            departures,
        }
    }

    /// Departures to include in a join. If one packet cannot hold all, only those of `candidates`
    /// are included, since receivers ignore the others.
    fn nameable_departures(&self, candidates: &NodeSet) -> BTreeMap<NodeId, Departure> {
        if self.departures.len() <= MAX_MEMBERS {
            return self.departures.clone();
        }
        let acted_on = self.departures.iter().filter(|(node, _)| candidates.contains(node));
        acted_on.take(MAX_MEMBERS).map(|(&node, &departure)| (node, departure)).collect()
    }
}

/// Contents of a join that the gather phase determines.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct JoinSets {
    pub(crate) leaving: bool,
    /// Highest ring sequence at the time when the sets were computed. A join that is repeated
    /// during the commit phase must not look newer than the commit token.
    pub(crate) highest: RingSeq,
    pub(crate) candidates: NodeSet,
    pub(crate) failed: NodeSet,
    pub(crate) heard: NodeSet,
}

#[cfg(test)]
mod tests;
