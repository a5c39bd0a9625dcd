//! Randomized tests of rings over networks that lose multicast or large packets. The ring must
//! remain stable.
//!
//! Calls [`Ring`] and [`Paths`] as the daemon does, in simulated time. Each directed path may lose
//! multicast, or packets above a certain size, from the start or from a later time on. In large
//! clusters it may also close the token port. Small unicast packets to the data port always pass.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use totem::paths::{Action, PacketOrigin, Paths, Port};
use totem::{
    Config, Destination, Event, Guarantee, Identity, Input, Instant, Kind, Lane, Limits, NodeId,
    NodeSet, Output, Ring, RingSeq, Timing,
};

const MAX_PACKET: usize = 1428;
const MAX_LISTED_FAULTS: usize = 20;
const LATENCY: Duration = Duration::from_micros(100);

/// Xorshift generator (Marsaglia 2003), so that all runs are the same.
struct Dice(u64);

impl Dice {
    fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        usize::try_from(self.0 >> 33).expect("31 bits") % bound
    }
}

/// Packets that pass from one node to another.
#[derive(Clone, Copy, PartialEq, Debug)]
struct Path {
    for_everyone: bool,
    token_port: bool,
    largest: usize,
}

const OPEN: Path = Path { for_everyone: true, token_port: true, largest: MAX_PACKET };

/// Faults by sender and receiver.
type Faults = BTreeMap<(usize, usize), Path>;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum SimEvent {
    Arrive { to: usize, from: usize, for_everyone: bool, packet: Bytes },
    Stored { node: usize, seq: RingSeq },
    Wake { node: usize },
}

struct Node {
    ring: Ring,
    paths: Paths,
    members: usize,
    configurations: usize,
    delivered: Vec<Bytes>,
}

struct World {
    now: Instant,
    order: u64,
    heap: BinaryHeap<Reverse<(Instant, u64, SimEvent)>>,
    nodes: Vec<Node>,
    paths: Faults,
}

fn id(index: usize) -> NodeId {
    NodeId::new(u32::try_from(index + 1).expect("few")).expect("above zero")
}

fn index(id: NodeId) -> usize {
    usize::try_from(id.get()).expect("few") - 1
}

impl World {
    fn new(count: usize, seed: u64, token: Duration, paths: Faults) -> Self {
        let all: NodeSet = (0..count).map(id).collect();
        let node = |index: usize| {
            let identity = Identity { me: id(index), boot: 1, weight: 1, seed };
            let timing = Timing { token, ..Timing::default() };
            let config = Config::new(identity, timing, Limits::for_packet(MAX_PACKET));
            let ring = Ring::new(config.expect("it works"), RingSeq::new(0), Instant::ORIGIN);
            let mut paths = Paths::new(id(index), seed ^ u64::from(id(index).get()), MAX_PACKET);
            paths.set_nodes(&all);
            Node { ring, paths, members: 0, configurations: 0, delivered: Vec::new() }
        };
        let nodes = (0..count).map(node).collect();
        let mut world =
            Self { now: Instant::ORIGIN, order: 0, heap: BinaryHeap::new(), nodes, paths };
        (0..count).for_each(|node| world.settle(node));
        world
    }

    fn schedule(&mut self, at: Instant, what: SimEvent) {
        self.order += 1;
        self.heap.push(Reverse((at, self.order, what)));
    }

    /// Sends a packet to this port by unicast, or without a port by multicast.
    fn carry(&mut self, from: usize, to: usize, port: Option<Port>, packet: &Bytes) {
        let path = self.paths.get(&(from, to)).copied().unwrap_or(OPEN);
        let is_open = port.map_or(path.for_everyone, |port| port == Port::Data || path.token_port);
        if packet.len() <= path.largest && is_open {
            let (packet, for_everyone) = (packet.clone(), port.is_none());
            let arrival = SimEvent::Arrive { to, from, for_everyone, packet };
            self.schedule(self.now + LATENCY, arrival);
        }
    }

    fn send_all(&mut self, from: usize, packet: &Bytes) {
        for to in (0..self.nodes.len()).filter(|&to| to != from) {
            self.carry(from, to, None, packet);
        }
    }

    fn fragment(&mut self, from: usize, to: NodeId, port: Option<Port>, packet: &Bytes) {
        let port = port.unwrap_or_else(|| self.nodes[from].paths.port(to));
        for part in self.nodes[from].paths.fragment(to, packet) {
            self.carry(from, index(to), Some(port), &part);
        }
    }

    /// Executes the outputs of a node.
    fn settle(&mut self, at: usize) {
        let now = self.now;
        let deadline = loop {
            match self.nodes[at].ring.poll() {
                Output::Send { to: Destination::Everyone, packet } => {
                    self.nodes[at].paths.note_multicast(&packet);
                    self.send_all(at, &packet);
                    for to in self.nodes[at].paths.copies(packet.len()) {
                        self.fragment(at, to, None, &packet);
                    }
                }
                Output::Send { to: Destination::Node(to), packet } => {
                    self.fragment(at, to, None, &packet);
                }
                Output::Send { to: Destination::Fallback(to), packet } => {
                    self.nodes[at].paths.note_fallback(to, &packet);
                    self.fragment(at, to, Some(Port::Data), &packet);
                }
                Output::Store(seq) => {
                    let stored = SimEvent::Stored { node: at, seq };
                    self.schedule(now + Duration::from_millis(1), stored);
                }
                Output::Event(Event::Configuration(new)) => {
                    let node = &mut self.nodes[at];
                    if new.kind == Kind::Regular {
                        node.configurations += 1;
                        node.members = new.members.len();
                        node.ring.open_data_lane(now);
                    }
                }
                Output::Event(Event::Message(message)) => {
                    self.nodes[at].delivered.push(message.payload);
                }
                Output::Event(Event::Left) => {}
                Output::Wait(deadline) => break deadline,
            }
        };
        self.nodes[at].paths.tick(now);
        while let Some(step) = self.nodes[at].paths.poll() {
            match step {
                Action::ProbeAll(packet) => self.send_all(at, &packet),
                Action::Probe(to, port, packet) => {
                    self.carry(at, index(to), Some(port), &packet);
                }
                Action::ProbeAt(..) | Action::Moved(..) => panic!("nobody moves"),
                Action::Report(..) => {}
            }
        }
        let node = &mut self.nodes[at];
        node.ring.set_mtu(node.paths.mtu());
        let due = deadline.map_or(node.paths.due(), |it| it.at.min(node.paths.due()));
        self.schedule(due.max(now + Duration::from_nanos(1)), SimEvent::Wake { node: at });
    }

    fn run(&mut self, span: Duration) {
        let end = self.now + span;
        while self.heap.peek().is_some_and(|Reverse((at, _, _))| *at <= end) {
            let Some(Reverse((at, _, what))) = self.heap.pop() else { return };
            self.now = at;
            let (node, input) = match what {
                SimEvent::Arrive { to, from, for_everyone, packet } => {
                    let port = if for_everyone { Port::Data } else { Port::Token };
                    let origin = PacketOrigin { from: id(from), source: None, port };
                    let up = self.nodes[to].paths.receive(at, origin, packet);
                    (to, up.map(|bytes| Input::Packet { from: id(from), bytes }))
                }
                SimEvent::Stored { node, seq } => (node, Some(Input::Stored(seq))),
                // Outdated wakeups schedule no further ones.
                SimEvent::Wake { node } => {
                    let Output::Wait(deadline) = self.nodes[node].ring.poll() else {
                        panic!("something was left over");
                    };
                    let due = deadline.is_some_and(|it| it.at <= at);
                    if !due && self.nodes[node].paths.due() > at {
                        continue;
                    }
                    (node, Some(Input::Timeout))
                }
            };
            if let Some(input) = input {
                self.nodes[node].ring.handle(at, input).expect("members understand each other");
            }
            self.settle(node);
        }
        self.now = end;
    }

    /// Each node sends a message of up to 20 frames. Returns the number of messages.
    fn talk(&mut self, dice: &mut Dice) -> usize {
        for at in 0..self.nodes.len() {
            let message = vec![u8::try_from(at).expect("few"); 1 + dice.below(20 * MAX_PACKET)];
            let (now, guarantee) = (self.now, Guarantee::Safe);
            let node = &mut self.nodes[at];
            node.ring.multicast(now, Lane::Data, guarantee, message.into()).expect("there is room");
            self.settle(at);
        }
        self.nodes.len()
    }
}

/// Random faults for all pairs of nodes.
fn faults(dice: &mut Dice, count: usize) -> Faults {
    let mut paths = BTreeMap::new();
    for from in 0..count {
        for to in (0..count).filter(|&to| to != from) {
            let largest = if dice.below(4) == 0 { 500 + dice.below(900) } else { MAX_PACKET };
            let path = Path { for_everyone: dice.below(3) > 0, largest, ..OPEN };
            paths.insert((from, to), path);
        }
    }
    paths
}

/// One fault, on all paths or on those to a few nodes.
fn fault_of_hosts(dice: &mut Dice, count: usize) -> Faults {
    let path = match dice.below(3) {
        0 => Path { for_everyone: false, ..OPEN },
        1 => Path { token_port: false, ..OPEN },
        _ => Path { largest: 500 + dice.below(900), ..OPEN },
    };
    let hosts = [1, 3, count][dice.below(3)];
    let first = dice.below(count);
    let receivers = (first..first + hosts).map(|to| to % count);
    receivers.flat_map(|to| (0..count).map(move |from| ((from, to), path))).collect()
}

/// A kind of random worlds.
struct Worlds {
    nodes: Range<usize>,
    faults: fn(&mut Dice, usize) -> Faults,
    token: Duration,
    /// Time to form a ring of all nodes.
    formation: Duration,
}

/// Runs the world of a seed. Returns a description of the first failure.
fn judge(worlds: &Worlds, seed: u64) -> Result<(), String> {
    let mut dice = Dice(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let count = worlds.nodes.start + dice.below(worlds.nodes.len());
    let late = dice.below(2) == 0;
    let faults = (worlds.faults)(&mut dice, count);
    let first = if late { BTreeMap::new() } else { faults.clone() };
    let mut world = World::new(count, seed, worlds.token, first);
    world.run(worlds.formation);
    let wrong = |what: &str, found: String| {
        let faults: String = faults
            .iter()
            .filter(|(_, path)| **path != OPEN)
            .take(MAX_LISTED_FAULTS)
            .map(|((from, to), path)| format!(" {}>{} {path:?}", id(*from), id(*to)))
            .collect();
        Err(format!("seed {seed}, {count} nodes, late {late}: {what}: {found};{faults}\n"))
    };
    let members: Vec<usize> = world.nodes.iter().map(|node| node.members).collect();
    if members != vec![count; count] {
        return wrong("no ring of all", format!("{members:?}"));
    }
    if late {
        world.paths = faults.clone();
    }
    let configurations =
        |world: &World| -> Vec<usize> { world.nodes.iter().map(|it| it.configurations).collect() };
    let before = configurations(&world);
    let mut sent = 0;
    for _ in 0..10 {
        sent += world.talk(&mut dice);
        world.run(Duration::from_millis(500));
    }
    world.run(Duration::from_secs(3));
    let after = configurations(&world);
    if before != after {
        return wrong("somebody was put out", format!("{before:?} {after:?}"));
    }
    let first = &world.nodes[0].delivered;
    if first.len() != sent || world.nodes.iter().any(|node| node.delivered != *first) {
        let counts: Vec<usize> = world.nodes.iter().map(|node| node.delivered.len()).collect();
        return wrong("messages are missing", format!("{counts:?} of {sent}"));
    }
    Ok(())
}

#[test]
fn small_unicast_packets_are_enough_for_a_stable_ring() {
    let (token, formation) = (Duration::from_secs(1), Duration::from_secs(8));
    let worlds = Worlds { nodes: 2..6, faults, token, formation };
    let wrong: String = (1..=150).filter_map(|seed| judge(&worlds, seed).err()).collect();
    assert!(wrong.is_empty(), "{wrong}");
}

/// These clusters postpone their probe rounds, and send fewer probes and answers.
#[test]
fn large_clusters_survive_the_same_faults_and_closed_token_ports() {
    let (token, formation) = (Duration::from_secs(10), Duration::from_secs(15));
    let worlds = Worlds { nodes: 18..24, faults: fault_of_hosts, token, formation };
    let wrong: String = (1..=24).filter_map(|seed| judge(&worlds, seed).err()).collect();
    assert!(wrong.is_empty(), "{wrong}");
}
