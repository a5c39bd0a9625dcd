//! Integration tests of several rings over a network with a fixed delay. The simulator covers all
//! kinds of faults.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use std::format;
use std::string::String;

use kit::{LATENCY, Network};

use super::*;
use crate::config::{Identity, Limits, Timing, Tuning};
use crate::configuration::Kind;
use crate::ids::Seq;
use crate::output::{Destination, Event, Message};
use crate::wire::KIND_TOKEN;

mod agreement;
mod forming;
mod large;
mod latency;
mod old_nodes;
mod reachability;
mod recovery;
mod relays;
mod rotation;
mod script;
mod silences;
mod stalls;
mod timeouts;

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("not zero")
}

#[derive(Default)]
struct Net {
    now: Instant,
    rings: BTreeMap<NodeId, Ring>,
    network: Network<Instant, NodeId, Input>,
    /// Directed links that lose multicast packets.
    unheard: BTreeSet<(NodeId, NodeId)>,
    delivered: BTreeMap<NodeId, Vec<String>>,
    left: NodeSet,
    refusals: bool,
    /// Time and destination of the tokens that node 1 sent.
    tokens: Vec<(Instant, Destination)>,
    /// Packets that node 1 sent.
    sent: Vec<Bytes>,
    /// Selects packets that are lost on all links.
    loses: Option<fn(&[u8]) -> bool>,
    /// Nodes whose disk completes no write.
    hung_disks: NodeSet,
    /// Why nodes were left out of the last configuration that was delivered.
    evidence: BTreeMap<NodeId, Evidence>,
}

impl Net {
    fn with(ids: &[u32]) -> Self {
        let mut net = Self::default();
        for &id in ids {
            net.start(id, 1);
        }
        net
    }

    /// Nodes that have formed their first ring.
    fn formed(ids: &[u32]) -> Self {
        let mut net = Self::with(ids);
        net.until_one_ring(milliseconds(400));
        net.delivered.clear();
        net
    }

    fn start(&mut self, id: u32, boot: u64) {
        let identity = Identity { me: node(id), boot, weight: 1, seed: u64::from(id) };
        let limits = Limits { first: Seq::new(0xffff_fff0), ..Limits::for_packet(600) };
        let config = Config::new(identity, Timing::default(), limits).expect("valid");
        let last = self.rings.get(&node(id)).map_or(RingSeq::new(0), |ring| ring.status().highest);
        self.left.remove(&node(id));
        self.rings.insert(node(id), Ring::new(config, last, self.now));
        self.drain(node(id));
    }

    fn ring(&mut self, id: u32) -> &mut Ring {
        self.rings.get_mut(&node(id)).expect("known")
    }

    /// Makes a request of the application, such as [`Ring::leave`].
    fn request(&mut self, id: u32, request: fn(&mut Ring, Instant)) {
        let now = self.now;
        request(self.ring(id), now);
        self.drain(node(id));
    }

    fn inject(&mut self, from: u32, to: u32, packet: &Packet) {
        self.input(node(to), Input::Packet { from: node(from), bytes: packet.encode() });
    }

    /// The last packet of this kind that node 1 sent.
    fn last_sent(&self, kind: u8) -> Option<Packet> {
        let bytes = self.sent.iter().rfind(|bytes| bytes[0] == kind)?;
        Some(Packet::decode(bytes).expect("valid"))
    }

    fn kill(&mut self, id: u32) {
        self.left.insert(node(id));
    }

    fn drain(&mut self, id: NodeId) {
        loop {
            let ring = self.rings.get_mut(&id).expect("known");
            match ring.poll() {
                Output::Send { to, packet } => self.send(id, to, &packet),
                Output::Store(_) if self.hung_disks.contains(&id) => {}
                Output::Store(seq) => {
                    self.network.schedule(self.now + 10 * LATENCY, id, Input::Stored(seq));
                }
                Output::Event(event) => self.on_event(id, event),
                Output::Wait(_) => return,
            }
        }
    }

    fn send(&mut self, from: NodeId, to: Destination, packet: &Bytes) {
        if from == node(1) && packet.first() == Some(&KIND_TOKEN) {
            self.tokens.push((self.now, to));
        }
        if from == node(1) {
            self.sent.push(packet.clone());
        }
        if self.loses.is_some_and(|loses| loses(packet)) {
            return;
        }
        let receives = |id| to.node().map_or(!self.unheard.contains(&(from, id)), |it| it == id);
        for to in self.rings.keys().copied().filter(|&id| id != from && receives(id)) {
            self.network.send(self.now, from, to, Input::Packet { from, bytes: packet.clone() });
            let unicast = matches!(packet.first(), Some(1 | 4 | 6));
            let gone = self.left.contains(&to) && !self.network.cuts.contains(&(from, to));
            if self.refusals && gone && unicast {
                self.network.schedule(self.now + LATENCY, from, Input::Unreachable(to));
            }
        }
    }

    fn on_event(&mut self, id: NodeId, event: Event) {
        let line = match event {
            Event::Configuration(configuration) => {
                if configuration.kind == Kind::Regular {
                    let now = self.now;
                    self.rings.get_mut(&id).expect("known").open_data_lane(now);
                }
                self.evidence.clone_from(&configuration.change.evidence);
                let members: Vec<u32> = configuration.members.iter().map(|id| id.get()).collect();
                format!("{:?} {members:?}", configuration.kind)
            }
            Event::Message(Message { from, payload, .. }) if payload.len() < 100 => {
                format!("{from}:{}", String::from_utf8_lossy(&payload))
            }
            Event::Message(Message { from, payload, .. }) => format!("{from}:{}B", payload.len()),
            Event::Left => {
                self.left.insert(id);
                return;
            }
        };
        self.delivered.entry(id).or_default().push(line);
    }

    fn multicast(&mut self, id: u32, guarantee: Guarantee, message: &[u8]) {
        let (id, now) = (node(id), self.now);
        let ring = self.rings.get_mut(&id).expect("known");
        let message = Bytes::copy_from_slice(message);
        ring.multicast(now, Lane::Data, guarantee, message).expect("room");
        self.drain(id);
    }

    /// Processes the next event. Returns `false` if there is none up to `end`.
    fn step(&mut self, end: Instant) -> bool {
        let timer = self.rings.iter().filter(|(id, _)| !self.left.contains(id));
        let timer = timer.filter_map(|(&id, ring)| Some((ring.local.timers.next()?.at, id)));
        let timer = timer.min();
        let Some((id, input)) = self.network.step(&mut self.now, end, timer) else { return false };
        self.input(id, input.unwrap_or(Input::Timeout));
        true
    }

    fn run(&mut self, span: Duration) {
        let end = self.now + span;
        while self.step(end) {}
        self.now = end;
    }

    /// Runs until the ring of this node meets the condition, at most for 1 s. Returns the duration.
    #[track_caller]
    fn until(&mut self, id: u32, condition: impl Fn(&Ring) -> bool) -> Duration {
        let began = self.now;
        while !condition(self.ring(id)) {
            assert!(self.step(began + milliseconds(1_000)), "{:?}", self.ring(id).status());
        }
        self.now.since(began)
    }

    fn input(&mut self, id: NodeId, input: Input) {
        if self.left.contains(&id) {
            return;
        }
        let now = self.now;
        let ring = self.rings.get_mut(&id).expect("known");
        ring.handle(now, input).expect("a correct peer");
        self.drain(id);
    }

    fn delivered(&mut self, id: u32) -> Vec<String> {
        self.delivered.remove(&node(id)).unwrap_or_default()
    }

    /// Runs until all remaining nodes are on one ring, at most for `bound`. Returns the duration.
    fn until_one_ring(&mut self, bound: Duration) -> Duration {
        let began = self.now;
        while self.now.since(began) < bound {
            self.run(Duration::from_millis(1));
            let here: NodeSet =
                self.rings.keys().copied().filter(|id| !self.left.contains(id)).collect();
            if here.iter().all(|id| self.rings[id].status().members == here) {
                return self.now.since(began);
            }
        }
        let phases: Vec<Status> = self.rings.values().map(Ring::status).collect();
        panic!("no ring after {bound:?}: {phases:?}");
    }
}

fn milliseconds(count: u64) -> Duration {
    Duration::from_millis(count)
}

#[test]
fn nodes_that_start_together_form_one_ring_at_once() {
    let mut net = Net::with(&[1, 2, 3, 4, 5]);
    net.until_one_ring(milliseconds(300));
    for id in 1..=5 {
        assert_eq!(net.delivered(id), ["Regular [1, 2, 3, 4, 5]"]);
    }
}

#[test]
fn members_negotiate_features_once() {
    let mut net = Net::with(&[1, 2, 3]);
    net.until_one_ring(milliseconds(300));
    net.run(milliseconds(200));
    for ring in net.rings.values() {
        let status = ring.status();
        assert_eq!(status.common_features, Features::ALL);
        assert!(status.software.values().all(|&announced| announced == Software::OWN));
        assert_eq!(status.software.len(), 3);
        assert!(!ring.local.timers.is_armed(Timer::Negotiate));
    }
}

#[test]
fn a_node_alone_is_a_ring_and_delivers_its_own_messages() {
    let mut net = Net::with(&[1]);
    net.until_one_ring(milliseconds(400));
    net.multicast(1, Guarantee::Agreed, b"a");
    net.multicast(1, Guarantee::Safe, b"b");
    net.run(milliseconds(1));
    assert_eq!(net.delivered(1), ["Regular [1]", "1:a", "1:b"]);
}

#[test]
fn all_members_deliver_the_same_in_the_same_order() {
    let mut net = Net::with(&[1, 2, 3]);
    net.until_one_ring(milliseconds(300));
    for id in 1..=3 {
        for text in ["x", "y", "z"] {
            net.multicast(id, Guarantee::Agreed, text.as_bytes());
        }
        net.multicast(id, Guarantee::Safe, &[0; 20_000]);
    }
    net.run(milliseconds(200));
    let first = net.delivered(1);
    assert_eq!(first.len(), 1 + 12);
    assert_eq!(net.delivered(2), first);
    assert_eq!(net.delivered(3), first);
}

#[test]
fn an_idle_ring_holds_the_token_and_wakes_at_once() {
    let mut net = Net::with(&[1, 2, 3]);
    net.until_one_ring(milliseconds(300));
    net.run(milliseconds(1_000));
    let before = net.rings[&node(2)].stats().tokens;
    net.run(milliseconds(1_000));
    let idle = net.rings[&node(2)].stats().tokens - before;
    assert!((10..=25).contains(&idle), "{idle} rotations in an idle second");
    net.delivered(1);
    net.multicast(3, Guarantee::Agreed, b"wake");
    net.run(milliseconds(2));
    assert_eq!(net.delivered(1), ["3:wake"]);
}

#[test]
fn the_last_sender_holds_the_token_of_an_idle_ring() {
    let mut net = Net::with(&[1, 2, 3]);
    net.until_one_ring(milliseconds(500));
    for id in [3, 2, 1, 3] {
        net.multicast(id, Guarantee::Agreed, b"first");
        net.run(milliseconds(500));
        net.delivered(1 + id % 3);
        net.multicast(id, Guarantee::Agreed, b"next");
        net.run(LATENCY);
        assert_eq!(net.delivered(1 + id % 3), [format!("{id}:next")], "sent at once");
    }
}

#[test]
fn messages_await_the_token_while_it_is_elsewhere() {
    let mut net = Net::with(&[1, 2, 3]);
    net.until_one_ring(milliseconds(500));
    net.run(milliseconds(500));
    let token_delay = |net: &Net, id| net.rings[&node(id)].token_delay();
    assert_eq!([1, 2, 3].map(|id| token_delay(&net, id)), [None; 3], "nothing waits");
    net.multicast(1, Guarantee::Agreed, b"the token rests here");
    net.run(milliseconds(500));
    net.multicast(2, Guarantee::Agreed, b"hello");
    let span = token_delay(&net, 2).expect("the token is elsewhere");
    assert!(span > Duration::ZERO && span < milliseconds(10), "{span:?}");
    net.run(milliseconds(10));
    assert_eq!(token_delay(&net, 2), None, "it was sent");
    let mut alone = Net::with(&[7]);
    alone.until_one_ring(milliseconds(500));
    alone.multicast(7, Guarantee::Agreed, b"hello");
    assert_eq!(token_delay(&alone, 7), None, "the token is here");
}

#[test]
fn a_dead_daemon_is_detected_long_before_the_token_timeout() {
    let mut net = Net::with(&[1, 2, 3]);
    net.refusals = true;
    net.until_one_ring(milliseconds(300));
    net.run(milliseconds(500));
    net.kill(2);
    let took = net.until_one_ring(milliseconds(500));
    assert!(took < milliseconds(300), "{took:?}");
    for id in [1, 3] {
        let delivered = net.delivered(id);
        assert_eq!(delivered[1..], ["Transitional [1, 3]", "Regular [1, 3]"]);
    }
}

#[test]
fn a_token_that_is_sent_again_goes_to_both_ports() {
    let mut net = Net::with(&[1, 2]);
    net.until_one_ring(milliseconds(300));
    net.kill(2);
    net.multicast(1, Guarantee::Agreed, b"is anybody there?");
    net.run(milliseconds(200));
    let again = net.tokens.split_off(net.tokens.len() - 6);
    for pair in again.chunks(2) {
        let both = [Destination::Node(node(2)), Destination::Fallback(node(2))];
        assert_eq!([pair[0], pair[1]], both.map(|to| (pair[0].0, to)), "{again:?}");
    }
    assert!(again[0].0 < again[2].0 && again[2].0 < again[4].0, "{again:?}");
}

#[test]
fn a_silent_host_is_removed_after_the_token_timeout() {
    let mut net = Net::with(&[1, 2, 3]);
    net.until_one_ring(milliseconds(300));
    net.kill(3);
    let took = net.until_one_ring(milliseconds(11_000));
    assert!(took > milliseconds(9_900) && took < milliseconds(10_500), "{took:?}");
}

#[test]
fn a_goodbye_causes_no_timeout() {
    let mut net = Net::with(&[1, 2, 3]);
    net.until_one_ring(milliseconds(300));
    let now = net.now;
    net.rings.get_mut(&node(1)).expect("known").leave(now);
    net.drain(node(1));
    net.run(milliseconds(20));
    assert!(net.left.contains(&node(1)));
    let took = net.until_one_ring(milliseconds(200));
    assert!(took < milliseconds(60), "{took:?}");
}

#[test]
fn a_restarted_node_leaves_and_joins() {
    let mut net = Net::with(&[1, 2, 3]);
    net.until_one_ring(milliseconds(300));
    net.run(milliseconds(100));
    net.start(2, 2);
    let took = net.until_one_ring(milliseconds(1_000));
    assert!(took < milliseconds(500), "{took:?}");
    assert_eq!(net.delivered(1)[1..], ["Transitional [1, 3]", "Regular [1, 2, 3]"]);
}

#[test]
fn a_joining_node_costs_one_configuration() {
    let mut net = Net::with(&[1, 2]);
    net.until_one_ring(milliseconds(300));
    net.run(milliseconds(500));
    net.start(3, 1);
    let took = net.until_one_ring(milliseconds(1_000));
    assert!(took < milliseconds(300), "{took:?}");
    assert_eq!(net.delivered(1)[1..], ["Transitional [1, 2]", "Regular [1, 2, 3]"]);
    assert_eq!(net.delivered(3), ["Regular [1, 2, 3]"]);
}

#[test]
fn partitions_separate_and_merge() {
    let mut net = Net::with(&[1, 2, 3, 4]);
    net.until_one_ring(milliseconds(300));
    net.network.partition(&[node(1), node(2)], [node(3), node(4)]);
    net.run(milliseconds(11_000));
    for id in 1..=4 {
        let delivered = net.delivered(id);
        let side = if id < 3 { "[1, 2]" } else { "[3, 4]" };
        assert_eq!(delivered[1..], [format!("Transitional {side}"), format!("Regular {side}")]);
    }
    net.network.cuts.clear();
    let took = net.until_one_ring(milliseconds(2_000));
    assert!(took < milliseconds(1_000), "{took:?}");
}

#[test]
fn a_broken_link_costs_one_configuration() {
    let mut net = Net::with(&[1, 2, 3]);
    net.until_one_ring(milliseconds(300));
    net.network.cuts.extend([(node(1), node(3)), (node(3), node(1))]);
    net.run(milliseconds(87_000));
    assert_eq!(net.delivered(1)[1..], ["Transitional [1, 2]", "Regular [1, 2]"]);
    assert_eq!(net.delivered(2)[1..], ["Transitional [1, 2]", "Regular [1, 2]"]);
    assert_eq!(net.delivered(3)[1..], ["Transitional [3]", "Regular [3]"]);
    net.network.cuts.clear();
    net.until_one_ring(milliseconds(2_000));
}

#[test]
fn a_one_way_fault_costs_one_configuration() {
    let mut net = Net::with(&[1, 2, 3]);
    net.until_one_ring(milliseconds(300));
    net.network.cuts.extend([(node(3), node(1))]);
    net.run(milliseconds(60_000));
    assert_eq!(net.delivered(1)[1..], ["Transitional [1, 2]", "Regular [1, 2]"]);
    assert_eq!(net.delivered(3)[1..], ["Transitional [3]", "Regular [3]"]);
}

#[test]
fn invalid_packets_are_refused_without_harm() {
    let mut net = Net::with(&[1, 2]);
    net.until_one_ring(milliseconds(300));
    let now = net.now;
    let ring = net.rings.get_mut(&node(1)).expect("known");
    for bytes in [&b""[..], &[1], &[9, 9, 9], &[2; 40], &[0xff; 900]] {
        let input = Input::Packet { from: node(2), bytes: Bytes::copy_from_slice(bytes) };
        let _ = ring.handle(now, input);
    }
    assert_eq!(ring.stats().packets_refused, 4, "0x0202… is a frame of another ring");
    net.run(milliseconds(500));
    assert_eq!(net.delivered(1).len(), 1);
}

impl Net {
    fn retune(&mut self, id: u32, change: impl FnOnce(&mut Tuning)) {
        let now = self.now;
        let ring = self.rings.get_mut(&node(id)).expect("known");
        let mut tuning = ring.local.config.tuning();
        change(&mut tuning);
        ring.retune(now, tuning).expect("a tuning that works");
        self.drain(node(id));
    }

    fn isolate(&mut self, id: u32) {
        self.network.partition(&[node(id)], self.rings.keys().copied());
    }
}

fn impatient(tuning: &mut Tuning) {
    tuning.timing.token = milliseconds(500);
    tuning.timing.consensus = milliseconds(600);
}

#[test]
fn a_shorter_token_timeout_removes_no_active_member() {
    let mut net = Net::with(&[1, 2, 3]);
    net.until_one_ring(milliseconds(300));
    for id in 1..=3 {
        net.delivered(id);
        net.retune(id, impatient);
        net.run(milliseconds(300));
    }
    net.run(milliseconds(3_000));
    for id in 1..=3 {
        assert_eq!(net.delivered(id), Vec::<String>::new());
    }
    net.isolate(3);
    let silent = net.now;
    net.left.insert(node(3));
    net.until_one_ring(milliseconds(1_000));
    assert!(net.now.since(silent) >= milliseconds(450), "{:?}", net.now.since(silent));
    assert_eq!(net.delivered(1), ["Transitional [1, 2]", "Regular [1, 2]"]);
}

#[test]
fn a_silent_member_gets_the_new_timeout_after_a_change() {
    let mut net = Net::with(&[1, 2]);
    net.until_one_ring(milliseconds(300));
    net.isolate(2);
    net.left.insert(node(2));
    net.run(milliseconds(3_000));
    net.retune(1, impatient);
    assert!(net.until_one_ring(milliseconds(1_500)) >= milliseconds(490));
}

#[test]
fn a_longer_token_timeout_extends_a_running_one() {
    let mut net = Net::with(&[1, 2]);
    net.until_one_ring(milliseconds(300));
    let usual = *net.rings[&node(1)].local.config.timing();
    net.retune(1, impatient);
    net.isolate(2);
    net.left.insert(node(2));
    net.run(milliseconds(300));
    net.retune(1, |tuning| tuning.timing = usual);
    assert!(net.until_one_ring(milliseconds(13_000)) >= milliseconds(9_300));
}

#[test]
fn a_tuning_that_does_not_work_changes_nothing() {
    let mut net = Net::with(&[1]);
    net.until_one_ring(milliseconds(400));
    let now = net.now;
    let ring = net.rings.get_mut(&node(1)).expect("known");
    let (config, due) = (ring.local.config.clone(), ring.local.timers.next());
    let tuning = config.tuning();
    let timing = Timing { token: milliseconds(1), ..tuning.timing };
    let refused = ring.retune(now, Tuning { timing, ..tuning }).expect_err("shorter than hold");
    assert_eq!(format!("{refused}"), "token is 1ms, at least 100ms is needed");
    let too_wide = Tuning { window: config.limits().span, ..tuning };
    assert!(ring.retune(now, too_wide).is_err());
    assert_eq!((&ring.local.config, ring.local.timers.next()), (&config, due));
}
