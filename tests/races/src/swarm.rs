//! Scalability of the protocol: simulates clusters of many nodes in one process with virtual time.
//!
//! The results are packets, bytes, token rotations and the number of rings until all nodes are on
//! one. They do not predict the speed of real machines, because latency and processing times are
//! the assumptions below.

use core::time::Duration;

use bytes::Bytes;
use kit::EventQueue;
use totem::wire::Packet;
use totem::{
    Config, Destination, Event, Guarantee, Identity, Input, Instant, Kind, Lane, Limits, NodeId,
    NodeSet, Output, Ring, RingSeq, Timing,
};

use self::instructions::{counted, end_period};
use lab::record::{Journal, Measurement};

pub mod instructions;

/// Latency between two nodes.
const WIRE: Duration = Duration::from_micros(25);

/// Processing time of a packet.
const HANDLING: Duration = Duration::from_micros(5);

/// Duration of a disk write.
const DISK: Duration = Duration::from_millis(1);

/// Nodes start within this period, in nanoseconds.
const START_PERIOD: u64 = 50_000_000;

/// Interval between the starts of nodes that return to a running cluster.
const RETURN_INTERVAL: Duration = Duration::from_millis(10);

/// Messages of each node in the busy second, and their size in bytes.
const MESSAGES: u32 = 50;
const MESSAGE_SIZE: usize = 1024;

/// Maximum virtual time for a membership change.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Unencrypted packet size on Ethernet in bytes.
const PACKET: usize = 1428;

/// Measured periods, in their order.
const PERIODS: [&str; 6] =
    ["form", "idle second", "busy second", "lose one", "a quarter is down", "a quarter returns"];

#[derive(Debug)]
enum EventKind {
    Start,
    Send,
    Arrive(NodeId, Bytes),
    Alarm(Instant),
    Stored(RingSeq),
    Hint(NodeId),
}

struct Node {
    id: NodeId,
    ring: Option<Ring>,
    boot: u64,
    stored: RingSeq,
    free: Instant,
    alarm: Option<Instant>,
    members: NodeSet,
    rings: u64,
}

/// Sent packets. A multicast counts once.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
struct Traffic {
    packets: u64,
    /// Packets that the nodes have processed, and messages that they have delivered.
    received: u64,
    delivered: u64,
    bytes: u64,
    beacons: u64,
    joins: u64,
    largest_join: u64,
    commits: u64,
    largest_commit: u64,
}

struct Cluster {
    now: Instant,
    /// Start of the measured period.
    began: Instant,
    queue: EventQueue<Instant, (usize, EventKind)>,
    nodes: Vec<Node>,
    sent: Traffic,
}

/// Simulates each of these cluster sizes: formation, an idle and a busy second, the loss of a node,
/// and the return of a quarter of the nodes.
///
/// # Errors
/// The cluster does not form, or the results file cannot be written.
pub fn run(sizes: &[usize], journal: &mut Journal) -> Result<(), String> {
    for &count in sizes {
        if count > totem::wire::MAX_MEMBERS {
            let max = totem::wire::MAX_MEMBERS;
            journal.failures.push(format!("{count} nodes: a ring takes {max}"));
            continue;
        }
        let [form, idle, busy, lose_one, down, back] = PERIODS;
        let mut swarm = Cluster::new(count);
        swarm.until(count)?;
        journal.note(&swarm.record(form))?;
        swarm.go(swarm.now + Duration::from_secs(1));
        journal.note(&swarm.record(idle))?;
        swarm.send_for_a_second();
        journal.note(&swarm.record(busy))?;
        swarm.kill_all_except(count - 1)?;
        journal.note(&swarm.record(lose_one))?;
        swarm.kill_a_quarter()?;
        journal.note(&swarm.record(down))?;
        swarm.restart_the_dead()?;
        journal.note(&swarm.record(back))?;
    }
    Ok(())
}

impl Cluster {
    fn new(count: usize) -> Self {
        let node = |index: usize| {
            let id = u32::try_from(index + 1).ok().and_then(NodeId::new).expect("a few nodes");
            let (free, members) = (Instant::default(), NodeSet::new());
            let stored = RingSeq::new(0);
            Node { id, ring: None, boot: 0, stored, free, alarm: None, members, rings: 0 }
        };
        let mut swarm = Self {
            now: Instant::default(),
            began: Instant::default(),
            queue: EventQueue::default(),
            nodes: (0..count).map(node).collect(),
            sent: Traffic::default(),
        };
        for index in 0..count {
            // Distributes the start times by a fixed rule, independent of the node ids.
            let share = u64::try_from(index * 37 % count.max(1)).unwrap_or(0);
            let nanos = START_PERIOD / u64::try_from(count.max(1)).unwrap_or(1) * share;
            swarm.plan(Instant::default() + Duration::from_nanos(nanos), index, EventKind::Start);
        }
        swarm
    }

    /// Every node sends at a steady rate, each at other instants.
    fn send_for_a_second(&mut self) {
        let (count, second) = (self.nodes.len(), Duration::from_secs(1));
        let messages = MESSAGES * u32::try_from(count).expect("a few nodes");
        for (message, node) in (0..messages).zip((0..count).rev().cycle()) {
            self.plan(self.now + second / messages * message, node, EventKind::Send);
        }
        self.go(self.now + second);
    }

    /// Kills all nodes except the first `count`, and waits for the ring of the others.
    fn kill_all_except(&mut self, count: usize) -> Result<(), String> {
        self.nodes.iter_mut().skip(count).for_each(|node| node.ring = None);
        self.until(count)
    }

    /// Kills a quarter of the nodes, and lets the ring of the others run for five seconds.
    fn kill_a_quarter(&mut self) -> Result<(), String> {
        let count = self.nodes.len();
        self.kill_all_except(count - count.div_ceil(4))?;
        self.go(self.now + Duration::from_secs(5));
        Ok(())
    }

    /// Starts the killed nodes one after the other, and waits for the ring of all nodes.
    fn restart_the_dead(&mut self) -> Result<(), String> {
        let count = self.nodes.len();
        let staying = self.nodes.iter().filter(|node| node.ring.is_some()).count();
        for (turn, node) in (0..).zip(staying..count) {
            self.nodes[node].members.clear();
            self.plan(self.now + RETURN_INTERVAL * turn, node, EventKind::Start);
        }
        self.until(count)
    }

    fn plan(&mut self, at: Instant, node: usize, what: EventKind) {
        self.queue.push(at, (node, what));
    }

    /// Runs until the first `count` nodes are on one ring.
    fn until(&mut self, count: usize) -> Result<(), String> {
        let end = self.now + TIMEOUT;
        let wanted: NodeSet = self.nodes.iter().take(count).map(|node| node.id).collect();
        let done = |swarm: &Self| swarm.nodes.iter().take(count).all(|it| it.members == wanted);
        while !done(self) {
            if self.now >= end || !self.step() {
                return Err(format!("{count} nodes do not form one ring"));
            }
        }
        Ok(())
    }

    fn go(&mut self, end: Instant) {
        while self.queue.next_time().is_some_and(|at| at <= end) {
            self.step();
        }
        self.now = end;
    }

    /// Processes the next event; false if there is none.
    fn step(&mut self) -> bool {
        let Some((at, (index, what))) = self.queue.pop() else { return false };
        self.now = self.now.max(at);
        let node = &mut self.nodes[index];
        let (busy, started) = (node.free > at, node.ring.is_some());
        if busy && !matches!(what, EventKind::Start) {
            let free = node.free;
            self.plan(free, index, what);
            return true;
        }
        let input = match what {
            EventKind::Start => {
                node.boot += 1;
                node.ring = Some(node.start(at));
                None
            }
            _ if !started => return true,
            EventKind::Send => {
                let message = Bytes::from_static(&[0; MESSAGE_SIZE]);
                let ring = node.ring.as_mut().expect("the node runs");
                let sent = counted(|| ring.multicast(at, Lane::Data, Guarantee::Agreed, message));
                sent.expect("there is room");
                None
            }
            EventKind::Arrive(from, bytes) => {
                self.sent.received += 1;
                Some(Input::Packet { from, bytes })
            }
            EventKind::Alarm(due) if node.alarm == Some(due) => Some(Input::Timeout),
            EventKind::Alarm(_) => return true,
            EventKind::Stored(seq) => {
                node.stored = seq;
                Some(Input::Stored(seq))
            }
            EventKind::Hint(node) => Some(Input::Unreachable(node)),
        };
        node.free = at + HANDLING;
        let free = node.free;
        if let (Some(input), Some(ring)) = (input, &mut node.ring) {
            counted(|| ring.handle(at, input)).expect("a correct peer");
        }
        self.drain(index, free);
        true
    }

    fn drain(&mut self, index: usize, now: Instant) {
        loop {
            let node = &mut self.nodes[index];
            let Some(ring) = &mut node.ring else { return };
            match counted(|| ring.poll()) {
                Output::Send { to, packet } => self.send(index, to, &packet),
                Output::Store(seq) => self.plan(now + DISK, index, EventKind::Stored(seq)),
                Output::Event(Event::Configuration(change)) if change.kind == Kind::Regular => {
                    node.members.clone_from(&change.members);
                    node.rings += 1;
                    ring.open_data_lane(now);
                }
                Output::Event(Event::Message(_)) => self.sent.delivered += 1,
                Output::Event(_) => {}
                Output::Wait(deadline) => {
                    let at = deadline.map(|deadline| deadline.at);
                    if at != node.alarm {
                        node.alarm = at;
                        if let Some(at) = at {
                            self.plan(at.max(now), index, EventKind::Alarm(at));
                        }
                    }
                    return;
                }
            }
        }
    }

    fn send(&mut self, index: usize, to: Destination, packet: &Bytes) {
        let Node { id, free, .. } = self.nodes[index];
        let size = u64::try_from(packet.len()).unwrap_or(u64::MAX);
        self.sent.packets += 1;
        self.sent.bytes += size;
        match Packet::decode(packet) {
            Ok(Packet::Join(_)) => {
                self.sent.joins += 1;
                self.sent.largest_join = self.sent.largest_join.max(size);
            }
            Ok(Packet::Commit(_)) => {
                self.sent.commits += 1;
                self.sent.largest_commit = self.sent.largest_commit.max(size);
            }
            Ok(Packet::Beacon(_)) => self.sent.beacons += 1,
            Ok(Packet::Token(_) | Packet::Frame(_) | Packet::Signal(_)) | Err(_) => {}
        }
        for other in 0..self.nodes.len() {
            let addressed = to.node().map_or(other != index, |node| self.nodes[other].id == node);
            if addressed && self.nodes[other].ring.is_some() {
                self.plan(free + WIRE, other, EventKind::Arrive(id, packet.clone()));
            } else if addressed && to.node().is_some() {
                let about = self.nodes[other].id;
                self.plan(free + 2 * WIRE, index, EventKind::Hint(about));
            }
        }
    }

    /// Ends the measured period, and starts the next one.
    fn record(&mut self, what: &'static str) -> Measurement {
        end_period();
        let took = self.now.since(std::mem::replace(&mut self.began, self.now));
        let count = u64::try_from(self.nodes.len()).unwrap_or(u64::MAX);
        let sent = std::mem::take(&mut self.sent);
        let rings = self.nodes.iter_mut().map(|node| std::mem::take(&mut node.rings)).max();
        let mut record = Measurement::new("swarm");
        record
            .count("nodes", self.nodes.len())
            .text("what", what)
            .hundredths("ms", u64::try_from(took.as_micros() / 10).unwrap_or(u64::MAX))
            .count("rings", rings.unwrap_or(0))
            .count("packets", sent.packets)
            .count("bytes", sent.bytes)
            .count("received_per_node", sent.received / count)
            .count("delivered_per_node", sent.delivered / count)
            .count("beacons", sent.beacons)
            .count("joins", sent.joins)
            .count("largest_join", sent.largest_join)
            .count("commits", sent.commits)
            .count("largest_commit", sent.largest_commit);
        record
    }
}

impl Node {
    fn start(&self, now: Instant) -> Ring {
        let identity =
            Identity { me: self.id, boot: self.boot, weight: 1, seed: u64::from(self.id.get()) };
        let config = Config::new(identity, Timing::default(), Limits::for_packet(PACKET));
        Ring::new(config.expect("the defaults fit together"), self.stored, now)
    }
}

#[cfg(test)]
mod tests;
