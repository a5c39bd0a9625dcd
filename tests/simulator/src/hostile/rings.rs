//! Up to three rings on a network with a fixed delay, and an attacker that holds the cluster key.
//!
//! All loops have a limit, because forged state may keep a ring busy forever.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use kit::{LATENCY, Network};
use totem::wire::Packet;
use totem::{
    Config, Destination, Event, Guarantee, Identity, Input, Instant, Kind, Lane, Limits, NodeId,
    NodeSet, Output, Ring, RingSeq, Seq, Timing,
};

use super::choices::Choices;
use super::forge::{forge, node};

/// Maximum number of events in one run of the network.
const MAX_COUNT: usize = 2_000;

/// Maximum number of outputs of one event: the whole window retransmitted and delivered.
const MAX_OUTPUTS: usize = 4_096;

/// How long the network runs between two forged packets.
const SPANS: [Duration; 6] = [
    Duration::from_micros(100),
    Duration::from_millis(1),
    Duration::from_millis(20),
    Duration::from_millis(300),
    Duration::from_secs(2),
    Duration::from_secs(11),
];

/// Plays the input of a fuzzer to a ring.
///
/// # Panics
/// If the ring panics. That is the purpose.
pub fn ring(bytes: &[u8]) {
    let mut choices = Choices::new(bytes);
    let mut play = Play::new(&mut choices);
    while !choices.is_over() {
        play.step(&mut choices);
    }
}

struct Play {
    now: Instant,
    rings: BTreeMap<NodeId, Ring>,
    victim: NodeId,
    network: Network<Instant, NodeId, Input>,
    /// The last genuine packet of each kind, as templates for forged ones.
    seen: BTreeMap<u8, Packet>,
    /// Nodes whose packets are dropped.
    cut: NodeSet,
    left: NodeSet,
}

impl Play {
    fn new(choices: &mut Choices<'_>) -> Self {
        let count = u32::from(choices.byte() % 3) + 1;
        let victim = u32::from(choices.byte()) % count + 1;
        let first = choices.one(&[0, u32::MAX - 8, (1 << 31) - 8]);
        let mut play = Self {
            now: Instant::from_nanos(1_000_000_000),
            rings: BTreeMap::new(),
            victim: NodeId::new(victim).expect("counted from one"),
            network: Network::default(),
            seen: BTreeMap::new(),
            cut: NodeSet::new(),
            left: NodeSet::new(),
        };
        for id in (1..=count).filter_map(NodeId::new) {
            let identity = Identity { me: id, boot: 1, weight: 1, seed: u64::from(id.get()) };
            let limits = Limits {
                span: 64,
                window: 16,
                per_turn: 8,
                accelerated: 4,
                first: Seq::new(first),
                ..Limits::for_packet(300)
            };
            let config = Config::new(identity, Timing::default(), limits).expect("it is valid");
            play.rings.insert(id, Ring::new(config, RingSeq::new(0), play.now));
            play.drain(id);
        }
        play.run(Duration::from_millis(500));
        play
    }

    fn step(&mut self, choices: &mut Choices<'_>) {
        match choices.byte() % 16 {
            0..=2 => self.run(choices.one(&SPANS)),
            3 => {
                let from = self.genuine(choices);
                self.send_message(choices, from);
            }
            4 => self.send_message(choices, self.victim),
            5 => {
                let node = node(choices);
                self.input(self.victim, Input::Unreachable(node));
            }
            6 => {
                let node = self.genuine(choices);
                if !self.cut.remove(&node) {
                    self.cut.insert(node);
                }
                self.network.cuts.clear();
                for &node in &self.cut {
                    self.network.partition(&[node], self.rings.keys().copied());
                }
            }
            7 if choices.byte().is_multiple_of(8) => {
                let (now, node) = (self.now, self.genuine(choices));
                self.rings.get_mut(&node).expect("it is genuine").leave(now);
                self.drain(node);
            }
            _ => self.forge(choices),
        }
    }

    fn genuine(&self, choices: &mut Choices<'_>) -> NodeId {
        let nodes: Vec<NodeId> = self.rings.keys().copied().collect();
        choices.one(&nodes)
    }

    /// Sends a forged packet to the victim from any node except the victim itself.
    fn forge(&mut self, choices: &mut Choices<'_>) {
        let kinds: Vec<u8> = self.seen.keys().copied().collect();
        let template = self.seen.get(&choices.one(&kinds)).expect("it is one of the kinds");
        let bytes = forge(choices, template).encode();
        let from = node(choices);
        if from != self.victim {
            self.input(self.victim, Input::Packet { from, bytes });
        }
    }

    fn send_message(&mut self, choices: &mut Choices<'_>, from: NodeId) {
        let guarantee = if choices.flag() { Guarantee::Safe } else { Guarantee::Agreed };
        let lane = if choices.flag() { Lane::Sync } else { Lane::Data };
        let message =
            Bytes::from(vec![from.get().to_be_bytes()[3]; 8 * usize::from(choices.byte())]);
        let ring = self.rings.get_mut(&from).expect("it is genuine");
        // The queue may be full.
        let _ = ring.multicast(self.now, lane, guarantee, message);
        self.drain(from);
    }

    fn input(&mut self, to: NodeId, input: Input) {
        if self.left.contains(&to) {
            return;
        }
        let ring = self.rings.get_mut(&to).expect("only genuine nodes are addressed");
        // The ring may reject the input.
        let _ = ring.handle(self.now, input);
        self.drain(to);
    }

    fn drain(&mut self, id: NodeId) {
        for outputs in 0.. {
            assert!(outputs < MAX_OUTPUTS, "node {id} does not come to an end");
            match self.rings.get_mut(&id).expect("only genuine nodes are drained").poll() {
                Output::Send { to, packet } => self.send(id, to, &packet),
                Output::Store(seq) => {
                    self.network.schedule(self.now + 10 * LATENCY, id, Input::Stored(seq));
                }
                Output::Event(Event::Configuration(change)) if change.kind == Kind::Regular => {
                    let now = self.now;
                    self.rings.get_mut(&id).expect("it was polled").open_data_lane(now);
                }
                Output::Event(Event::Left) => {
                    self.left.insert(id);
                }
                Output::Event(Event::Configuration(_) | Event::Message(_)) => {}
                Output::Wait(_) => return,
            }
        }
    }

    fn send(&mut self, from: NodeId, to: Destination, packet: &Bytes) {
        if let (Some(&kind), Ok(decoded)) = (packet.first(), Packet::decode(packet)) {
            self.seen.insert(kind, decoded);
        }
        let meant = |id: NodeId| id != from && to.node().is_none_or(|node| id == node);
        for to in self.rings.keys().copied().filter(|&id| meant(id)) {
            self.network.send(self.now, from, to, Input::Packet { from, bytes: packet.clone() });
        }
    }

    fn run(&mut self, span: Duration) {
        let end = self.now + span;
        for _ in 0..MAX_COUNT {
            let timer = self.timer();
            let Some((id, input)) = self.network.step(&mut self.now, end, timer) else { break };
            self.input(id, input.unwrap_or(Input::Timeout));
        }
        self.now = self.now.max(end);
    }

    fn timer(&mut self) -> Option<(Instant, NodeId)> {
        let left = &self.left;
        let rings = self.rings.iter_mut().filter(|(id, _)| !left.contains(id));
        let due = rings.filter_map(|(&id, ring)| match ring.poll() {
            Output::Wait(deadline) => Some((deadline?.at, id)),
            Output::Send { .. } | Output::Store(_) | Output::Event(_) => {
                unreachable!("it was drained")
            }
        });
        due.min()
    }
}
