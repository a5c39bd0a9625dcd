use core::cell::Cell;
use core::net::Ipv4Addr;

use std::boxed::Box;
use std::rc::Rc;
use std::vec;
use std::vec::Vec;

use super::address_change::AddressChange;
use super::fragments::Fragments;
use super::*;

mod large;

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("tests use positive ids")
}

fn place(id: u32) -> usize {
    usize::try_from(id).expect("few") - 1
}

/// Usual address of a node.
fn home(id: u32) -> IpAddr {
    Ipv4Addr::from(0x0a00_0000 + id).into()
}

fn origin(from: u32, source: IpAddr, port: Port) -> PacketOrigin {
    PacketOrigin { from: node(from), source: Some(source), port }
}

const MAX: usize = 1428;

/// Whether a packet passes, by sender, receiver, port and size.
type Path = Box<dyn Fn(u32, u32, Port, usize) -> bool>;

/// A network without latency.
struct Net {
    now: Instant,
    paths: Vec<Paths>,
    /// Actual address of each node, and the address that the others use.
    at: Vec<IpAddr>,
    known: Vec<IpAddr>,
    /// Number of nodes, from node 1 on, that run the first release. They only answer probes.
    old: u32,
    path: Path,
    changes: Vec<(u32, u32, PathChange)>,
    packets: usize,
}

impl Net {
    fn new(count: u32, old: u32) -> Self {
        let nodes: NodeSet = (1..=count).map(node).collect();
        let paths = nodes.iter().map(|&me| {
            let mut paths = Paths::new(me, u64::from(me.get()) << 32, MAX);
            paths.set_nodes(&nodes);
            paths
        });
        let homes: Vec<IpAddr> = (1..=count).map(home).collect();
        let (at, known) = (homes.clone(), homes);
        let path = Box::new(|_, _, _, _| true);
        let (now, changes) = (Instant::ORIGIN, Vec::new());
        Self { now, paths: paths.collect(), at, known, old, path, changes, packets: 0 }
    }

    fn of(&mut self, id: u32) -> &mut Paths {
        &mut self.paths[place(id)]
    }

    /// Sends a packet. The ring of the receiver answers probes.
    fn carry(&mut self, from: u32, to: u32, port: Port, packet: &Bytes) -> Option<Bytes> {
        self.packets += 1;
        if !(self.path)(from, to, port, packet.len()) {
            return None;
        }
        let source = self.at[place(from)];
        if source != self.known[place(from)] && to > self.old {
            self.of(to).note_source_address(node(from), source);
        }
        let up = if to > self.old {
            let now = self.now;
            self.of(to).receive(now, origin(from, source, port), packet.clone())?
        } else {
            assert_ne!(
                packet.first(),
                Some(&KIND_PATH),
                "the first release does not support fragments"
            );
            packet.clone()
        };
        if let Ok(Packet::Signal(Signal::Probe(nonce))) = Packet::decode(&up) {
            let answer = Packet::Signal(Signal::Answer(nonce)).encode();
            self.carry(to, from, Port::Token, &answer);
            if to > self.old {
                self.carry(to, from, Port::Data, &answer);
            }
        }
        Some(up)
    }

    fn run(&mut self, span: Duration) {
        let end = self.now + span;
        let count = u32::try_from(self.paths.len()).expect("few");
        loop {
            let due = self.paths.iter().skip(place(self.old + 1)).map(Paths::due).min();
            self.now = due.expect("a new node").max(self.now).min(end);
            if self.now == end {
                return;
            }
            for id in self.old + 1..=count {
                let now = self.now;
                self.of(id).tick(now);
            }
            while let Some((id, step)) =
                (self.old + 1..=count).find_map(|id| Some((id, self.of(id).poll()?)))
            {
                match step {
                    Action::ProbeAll(packet) => {
                        for to in (1..=count).filter(|&to| to != id) {
                            self.carry(id, to, Port::Data, &packet);
                        }
                    }
                    Action::Probe(to, port, packet) => {
                        let to = to.get();
                        if self.at[place(to)] == self.known[place(to)] {
                            self.carry(id, to, port, &packet);
                        }
                    }
                    Action::ProbeAt(to, at, packet) => {
                        if self.at[place(to.get())] == at {
                            self.carry(id, to.get(), Port::Token, &packet);
                        }
                    }
                    Action::Moved(who, to) => self.known[place(who.get())] = to,
                    Action::Report(about, changes) => self.changes.push((id, about.get(), changes)),
                }
            }
        }
    }
}

#[test]
fn a_healthy_network_needs_few_probes() {
    let mut net = Net::new(3, 0);
    net.run(Duration::from_secs(1));
    net.packets = 0;
    net.run(Duration::from_secs(60));
    assert!(net.paths.iter().all(|paths| paths.is_unrestricted(1)));
    assert_eq!(net.changes, []);
    assert!(net.packets < 3 * 30 * 12, "{} packets in a minute", net.packets);
}

#[test]
fn a_node_without_multicast_gets_unicast_copies() {
    for old in [0, 1] {
        let mut net = Net::new(3, old);
        net.run(Duration::from_secs(10));
        net.path = Box::new(|from, to, port, _| (from, to, port) != (3, 1, Port::Data));
        net.run(Duration::from_secs(3));
        assert_eq!(net.of(3).copies(100), [node(1)]);
        assert_eq!(net.of(2).copies(100), []);
        assert_eq!(net.changes, [], "the fault is not confirmed yet");
        let mut expected = vec![(3, 1, PathChange::MulticastLost)];
        net.run(Duration::from_secs(40));
        if old == 0 {
            // Node 1 is probed by unicast in each round, even on an idle ring.
            expected.push((1, 3, PathChange::InboundMulticastLost));
        }
        assert_eq!(net.changes, expected);
        net.path = Box::new(|_, _, _, _| true);
        net.run(Duration::from_secs(8));
        assert!(net.of(3).is_unrestricted(1));
        assert_eq!(net.changes.len(), 2 * expected.len(), "{:?}", net.changes);
    }
}

/// For example the commit token of a large cluster.
#[test]
fn the_first_release_gets_no_fragments() {
    let mut net = Net::new(3, 1);
    net.run(Duration::from_secs(10));
    let packet = [KIND_COMMIT; 2 * MAX];
    assert_eq!(net.of(3).fragment(node(1), &packet), [&packet[..]]);
    assert_eq!(net.of(3).copies(packet.len()), [node(2)]);
    assert!(net.of(3).fragment(node(2), &packet).iter().all(|part| part.len() <= MAX));
}

#[test]
fn a_closed_token_port_is_replaced_by_the_data_port() {
    for old in [0, 1] {
        let mut net = Net::new(3, old);
        net.run(Duration::from_secs(10));
        net.path = Box::new(|_, to, port, _| (to, port) != (1, Port::Token));
        net.of(3).note_fallback(node(1), &[KIND_TOKEN]);
        net.run(Duration::from_secs(5));
        let ports = [1, 2].map(|id| net.of(3).port(node(id)));
        assert_eq!(ports, [Port::Data, Port::Token]);
        assert_eq!(net.changes, []);
        net.run(diagnosis::SPAN);
        let told = |net: &Net| -> Vec<PathChange> {
            net.changes
                .iter()
                .filter(|(by, _, _)| *by == 3)
                .map(|(_, _, changes)| *changes)
                .collect()
        };
        assert_eq!(told(&net), [PathChange::TokenPortClosed]);
        assert!(net.paths.iter().all(|paths| paths.mtu() == MAX), "{:?}", net.changes);
        net.path = Box::new(|_, _, _, _| true);
        net.run(Duration::from_secs(5));
        assert_eq!(net.of(3).port(node(1)), Port::Token);
        assert_eq!(told(&net), [PathChange::TokenPortClosed, PathChange::TokenPortOpen]);
    }
}

#[test]
fn a_single_lost_token_does_not_start_the_fallback() {
    let mut net = Net::new(2, 0);
    net.run(Duration::from_secs(10));
    net.of(1).note_fallback(node(2), &[KIND_TOKEN]);
    net.run(Duration::from_secs(3));
    assert!(net.of(1).is_unrestricted(1) && net.changes.is_empty());
}

/// Effects of an unplugged cable, a busy host and a flood of packets on the probes between two
/// nodes.
fn disturbances() -> Vec<(&'static str, Path)> {
    let dice = Cell::new(7_u64);
    let lost = move |of_100: u64| {
        // Xorshift (Marsaglia 2003).
        let mut next = dice.get();
        next ^= next << 13;
        next ^= next >> 7;
        next ^= next << 17;
        dice.set(next);
        (next >> 33) % 100 < of_100
    };
    let lost = Rc::new(lost);
    let flood = |port: Option<Port>| -> Path {
        let lost = Rc::clone(&lost);
        Box::new(move |_, _, to, _| port.is_some_and(|port| port != to) || !lost(75))
    };
    vec![
        ("a cable", Box::new(|_, _, _, _| false)),
        ("a full queue for multicast", Box::new(|_, _, port, _| port != Port::Data)),
        ("a full queue for unicast", Box::new(|_, _, port, _| port != Port::Token)),
        ("only small packets pass", Box::new(|_, _, _, size| size < 600)),
        ("a flood", flood(None)),
        ("a flood of multicast", flood(Some(Port::Data))),
        ("a flood of unicast", flood(Some(Port::Token))),
    ]
}

#[test]
fn a_short_disturbance_is_not_reported() {
    for (what, path) in disturbances() {
        let path = Rc::new(path);
        let mut net = Net::new(3, 0);
        net.run(Duration::from_secs(10));
        for millis in [300, 1000, 3000, 8000] {
            let path = Rc::clone(&path);
            net.path = Box::new(move |from, to, port, size| path(from, to, port, size));
            net.of(1).note_fallback(node(2), &[KIND_TOKEN]);
            net.run(Duration::from_millis(millis));
            net.path = Box::new(|_, _, _, _| true);
            net.run(Duration::from_secs(7));
        }
        assert_eq!(net.changes, [], "{what}");
        assert!(
            net.paths
                .iter()
                .all(|paths| paths.status().all(|path| !path.copies && !path.inbound_copies))
        );
    }
}

/// The search for the path MTU ends just below the maximum, because one large probe was lost.
#[test]
fn a_lost_large_probe_does_not_reduce_the_path_mtu() {
    let mut net = Net::new(2, 0);
    net.run(Duration::from_secs(10));
    for millis in [300, 1000, 3000, 8000] {
        net.path = Box::new(|_, _, _, size| size < 600);
        net.run(Duration::from_millis(millis));
        net.path = Box::new(|_, _, _, _| true);
        net.run(Duration::from_secs(60));
        assert_eq!(net.changes, [], "after {millis} ms");
        assert!(net.of(1).mtu() == MAX, "after {millis} ms: {}", net.of(1).mtu());
    }
}

#[test]
fn a_long_flood_is_not_reported() {
    for (what, path) in disturbances().split_off(4) {
        let mut net = Net::new(3, 0);
        net.run(Duration::from_secs(10));
        net.path = path;
        for _ in 0..240 {
            net.of(1).note_fallback(node(2), &[KIND_TOKEN]);
            net.run(Duration::from_millis(500));
        }
        assert_eq!(net.changes, [], "{what}");
    }
}

/// The node reads the answers late, so they prove nothing.
#[test]
fn a_busy_node_reports_no_fault() {
    let mut net = Net::new(2, 0);
    net.run(Duration::from_secs(10));
    net.path = Box::new(|_, _, port, _| port == Port::Token);
    for _ in 0..100 {
        // The node does not run for a while.
        net.now = net.now + Duration::from_millis(400);
        net.run(Duration::from_millis(1));
    }
    assert_eq!(net.changes, []);
}

#[test]
fn a_requested_probe_round_starts_early() {
    let mut net = Net::new(2, 0);
    net.run(Duration::from_secs(10));
    net.run(Duration::from_millis(700));
    net.path = Box::new(|_, _, port, _| port == Port::Token);
    net.run(Duration::from_millis(400));
    assert!(net.of(1).is_unrestricted(1), "no round is due");
    net.of(1).request_round();
    net.run(Duration::from_millis(400));
    assert_eq!(net.of(1).copies(1), [node(2)]);
}

#[test]
fn the_path_mtu_is_found_and_larger_packets_are_fragmented() {
    let mut net = Net::new(3, 1);
    net.run(Duration::from_secs(10));
    net.path = Box::new(|from, to, _, size| (from, to) != (2, 3) || size <= 1000);
    net.run(Duration::from_secs(5));
    let mtu = net.of(2).mtu();
    assert!((984..=1000).contains(&mtu), "{mtu}");
    assert_eq!(net.changes, []);
    net.run(Duration::from_secs(15));
    assert_eq!(net.changes, [(2, 3, PathChange::MtuReduced(mtu))]);
    assert_eq!(net.of(3).mtu(), MAX, "the other direction has not changed");
    assert_eq!((net.of(2).copies(mtu), net.of(2).copies(mtu + 1)), (vec![], vec![node(3)]));

    let large: Vec<u8> = (0..MAX).map(|at| u8::try_from(at % 200).expect("small")).collect();
    let fragments = net.of(2).fragment(node(3), &large);
    let receive: Vec<Bytes> =
        fragments.iter().filter_map(|fragment| net.carry(2, 3, Port::Token, fragment)).collect();
    assert_eq!(receive, [Bytes::from(large)]);

    net.path = Box::new(|_, _, _, _| true);
    net.run(Duration::from_secs(60));
    assert_eq!(net.of(2).mtu(), MAX);
    assert_eq!(net.changes.last(), Some(&(2, 3, PathChange::MtuRestored)));
}

#[test]
fn an_address_changes_only_if_the_node_answers_there() {
    let mut net = Net::new(3, 0);
    net.run(Duration::from_secs(10));
    // Replayed packets arrive from another address, while the node still answers at the old one.
    let join = Bytes::from_static(&[KIND_JOIN]);
    net.of(1).note_source_address(node(3), home(9));
    let now = net.now;
    let hear = |net: &mut Net| net.of(1).receive(now, origin(3, home(9), Port::Data), join.clone());
    assert_eq!(hear(&mut net), None);
    net.run(Duration::from_secs(2));
    assert_eq!(net.known[2], home(3));
    assert!(hear(&mut net).is_some());
    // Now the node has moved and sends packets.
    net.at[2] = home(8);
    net.run(Duration::from_secs(5));
    assert_eq!(net.known[2], home(8));
}

#[test]
fn a_node_that_answers_at_both_addresses_stays_at_the_old_one() {
    let answers = |old: bool| {
        let mut change = AddressChange::new(home(9), 1, 2, false);
        change.probes = PROBES_PER_ROUND;
        change.answered(1, Some(home(9)));
        if old {
            change.answered(2, None);
        }
        change.end_round(PROBES_PER_ROUND)
    };
    assert_eq!([answers(true), answers(false)], [None, Some(home(9))]);
}

#[test]
fn packets_from_the_old_address_are_accepted_during_a_trial() {
    let mut net = Net::new(2, 0);
    net.run(Duration::from_secs(10));
    net.of(1).note_source_address(node(2), home(9));
    let (now, join) = (net.now, Bytes::from_static(&[KIND_JOIN]));
    let mut hear =
        |source| net.of(1).receive(now, origin(2, source, Port::Data), join.clone()).is_some();
    assert_eq!([hear(home(2)), hear(home(9))], [true, false]);
}

#[test]
fn two_nodes_that_have_moved_answer_the_source_of_a_probe() {
    let mut net = Net::new(2, 0);
    net.run(Duration::from_secs(10));
    net.of(1).note_source_address(node(2), home(9));
    let (now, from) = (net.now, origin(2, home(9), Port::Token));
    for (nonce, answered) in [(7, false), (NONCE_MARK | 7, true)] {
        let question = Packet::Signal(Signal::Probe(nonce)).encode();
        assert_eq!(net.of(1).receive(now, from, question), None);
        let answer = Packet::Signal(Signal::Answer(nonce)).encode();
        let answer = answered.then(|| Action::ProbeAt(node(2), home(9), answer));
        assert_eq!(net.of(1).poll(), answer);
    }
}

#[test]
fn a_resolved_address_is_tried_again_after_each_lookup() {
    let mut net = Net::new(2, 0);
    net.run(Duration::from_secs(10));
    // The name has changed before the node listens at its new address.
    (net.at[1], net.path) = (home(9), Box::new(|_, _, _, _| false));
    net.of(1).note_resolved_address(node(2), home(9));
    net.run(Duration::from_secs(3));
    // Node 1 has moved too, so the probes of node 2 do not reach it.
    (net.at[0], net.path) = (home(8), Box::new(|_, _, port, _| port == Port::Token));
    net.of(1).note_resolved_address(node(2), home(9));
    net.run(Duration::from_secs(2));
    assert_eq!(net.known[1], home(9));
}

#[test]
fn a_source_address_is_tried_after_a_failed_resolved_address() {
    let mut guess = AddressChange::new(home(9), 1, 2, true);
    assert!(!guess.is_replaced_by(home(9), false), "it is being tried");
    guess.probes = PROBES_PER_ROUND;
    assert_eq!(guess.end_round(PROBES_PER_ROUND), None);
    assert!(guess.is_replaced_by(home(9), false));
    let seen = AddressChange::new(home(9), 1, 2, false);
    assert!(!seen.is_replaced_by(home(8), true) && seen.is_replaced_by(home(8), false));
}

#[test]
fn invalid_fragments_are_dropped() {
    let mut fragments = Fragments::new(7);
    for fragment in [&b""[..], &[0; 7], &[0; 8], &[0, 0, 0, 1, 0, 2, 0, 2, 9], &[255; 40]] {
        assert_eq!(fragments.receive(&Bytes::copy_from_slice(fragment)), None);
    }
    // Many incomplete packets. The latest ones can still be completed.
    let parts: Vec<Vec<Bytes>> = (0..100).map(|_| fragments.split(&[2; 600], 300)).collect();
    let mut other = Fragments::new(7);
    for parts in &parts {
        assert_eq!(other.receive(&parts[0].slice(2..)), None);
    }
    let whole =
        parts.last().expect("some")[1..].iter().find_map(|it| other.receive(&it.slice(2..)));
    assert_eq!(whole, Some(Bytes::from_static(&[2; 600])));
}

/// A node restarts while a fragment of its packet is on the way.
#[test]
fn fragments_of_two_starts_are_not_combined() {
    let others: NodeSet = [node(2)].into();
    let fragments = |salt: u64, byte: u8| {
        let mut paths = Paths::new(node(1), salt, MAX);
        paths.set_nodes(&others);
        let peer = paths.peers.get_mut(&node(2)).expect("just set");
        peer.fragments.split(&[byte; 600], 300)
    };
    let (before, after) = (fragments(1 << 8, 2), fragments(2 << 8, 3));
    let mut other = Fragments::new(0);
    assert_eq!(other.receive(&before[0].slice(2..)), None);
    let whole: Vec<Bytes> = after.iter().filter_map(|it| other.receive(&it.slice(2..))).collect();
    assert_eq!(whole, [Bytes::from_static(&[3; 600])]);
}

#[test]
fn a_one_way_fault_is_distinguished_from_a_dead_node() {
    let mut net = Net::new(2, 0);
    let hears = |net: &mut Net, id: u32| net.of(id).status().all(|path| path.inbound);
    assert!(!hears(&mut net, 1), "no packet has arrived yet");
    net.run(Duration::from_secs(20));
    assert!(hears(&mut net, 1) && hears(&mut net, 2));
    net.path = Box::new(|_, to, _, _| to != 2);
    net.run(Duration::from_secs(5));
    assert!(!hears(&mut net, 1), "the second may be busy");
    net.run(Duration::from_secs(15));
    assert!(
        hears(&mut net, 1) && !hears(&mut net, 2),
        "the second node sends but does not receive"
    );
    net.path = Box::new(|_, _, _, _| true);
    net.run(Duration::from_secs(20));
    assert!(hears(&mut net, 1) && hears(&mut net, 2));
}
