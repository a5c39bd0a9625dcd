use bytes::BytesMut;

use super::*;
use crate::links::Links;
use crate::output::{Attempt, Destination};
use crate::paths::Paths;
use crate::seal::{ClusterKey, OVERHEAD, Sealer};
use crate::wire::{KIND_SIGNAL, KIND_TOKEN, Signal};

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("not zero")
}

fn at(millis: u64) -> Instant {
    Instant::from_nanos(millis * 1_000_000)
}

fn peers(able: &[u32]) -> RelayPeers {
    RelayPeers { able: able.iter().map(|id| node(*id)).collect(), hidden: NodeSet::new() }
}

/// Node 1 of a cluster with these other nodes.
fn relay(others: &[u32]) -> Relay {
    let mut relay = Relay::new(node(1));
    relay.set_peers(at(0), peers(others));
    relay
}

/// An envelope with a packet of node `from`.
fn envelope(sealer: &mut Sealer, receivers: &[u32], hops: u8) -> Bytes {
    let mut sealed = BytesMut::new();
    sealer.seal(b"packet", &mut sealed).expect("it is small");
    let receivers = receivers.iter().map(|id| node(*id)).collect();
    Envelope { flooded: false, hops, receivers }.around(&sealed)
}

fn sealer(id: u32) -> Sealer {
    Sealer::new(&ClusterKey::new(b"secret").expect("not empty"), 1, node(id), 1)
}

fn forwarded(relay: &mut Relay, from: u32, packet: &Bytes) -> Vec<NodeId> {
    let mut actions = VecDeque::new();
    relay.receive(at(0), node(from), packet, &mut actions);
    let to = |action| if let Action::Forward(to, _) = action { Some(to) } else { None };
    actions.into_iter().filter_map(to).collect()
}

#[test]
fn a_packet_is_forwarded_once() {
    let (mut relay, mut two) = (relay(&[2, 3]), sealer(2));
    let packet = envelope(&mut two, &[3], 7);
    assert_eq!(forwarded(&mut relay, 2, &packet), [node(3)]);
    assert_eq!(forwarded(&mut relay, 2, &packet), []);
    let next = envelope(&mut two, &[3], 7);
    assert_eq!(forwarded(&mut relay, 2, &next), [node(3)]);
    let last = envelope(&mut two, &[3], 0);
    assert_eq!(forwarded(&mut relay, 2, &last), [], "the hop limit is reached");
}

#[test]
fn only_members_are_served() {
    let mut relay = relay(&[2, 3]);
    let packet = envelope(&mut sealer(2), &[4], 7);
    assert_eq!(forwarded(&mut relay, 2, &packet), [], "the receiver is unknown");
    let packet = envelope(&mut sealer(4), &[3], 7);
    assert_eq!(forwarded(&mut relay, 2, &packet), [], "the sender is unknown");
    let packet = envelope(&mut sealer(2), &[3], 7);
    assert_eq!(forwarded(&mut relay, 4, &packet), [], "the neighbour is unknown");
    relay.set_peers(at(0), peers(&[]));
    let packet = envelope(&mut sealer(2), &[3], 7);
    assert_eq!(forwarded(&mut relay, 2, &packet), [], "a member does not support it");
}

/// Nodes 1 to `count`, all of them peers since time 0.
fn cluster(count: u32) -> Vec<Relay> {
    let all: Vec<u32> = (1..=count).collect();
    let relay = |&me: &u32| {
        let others: Vec<u32> = all.iter().copied().filter(|&id| id != me).collect();
        let mut relay = Relay::new(node(me));
        relay.set_peers(at(0), peers(&others));
        relay
    };
    all.iter().map(relay).collect()
}

/// Lets the nodes continue until the given time. Packets arrive after a millisecond where `open`
/// permits it. Returns the reports to the operators.
fn run(
    relays: &mut [Relay],
    millis: core::ops::Range<u64>,
    open: impl Fn(u32, u32) -> bool,
) -> Vec<(u32, Action)> {
    let mut sorted = Sorted::default();
    for now in millis.map(at) {
        for (from, to, packet) in core::mem::take(&mut sorted.sent) {
            let relay = relays.iter_mut().find(|relay| relay.me == node(to)).expect("a node");
            let mut actions = VecDeque::new();
            if envelope::read_list(&packet).is_some() {
                relay.note_list(now, node(from), &packet, &mut actions);
            } else {
                relay.receive(now, node(from), &packet, &mut actions);
            }
            sort(relay.me.get(), actions, &open, &mut sorted);
        }
        for relay in relays.iter_mut() {
            let mut actions = VecDeque::new();
            relay.tick(now, &mut actions);
            sort(relay.me.get(), actions, &open, &mut sorted);
        }
    }
    sorted.reports
}

#[derive(Default)]
struct Sorted {
    /// Packets with their sender and receiver.
    sent: Vec<(u32, u32, Bytes)>,
    /// Reports with the node that made them.
    reports: Vec<(u32, Action)>,
}

/// Separates packets from reports. Lists are flooded, and reach every node that is reachable.
fn sort(
    from: u32,
    actions: VecDeque<Action>,
    open: impl Fn(u32, u32) -> bool,
    sorted: &mut Sorted,
) {
    for action in actions {
        match action {
            Action::Forward(to, packet) if open(from, to.get()) => {
                sorted.sent.push((from, to.get(), packet));
            }
            Action::Relay { envelopes, packet } => {
                let (_, header) = &envelopes[0];
                let sealed = [&header[..], &[0; OVERHEAD]].concat();
                let (header, _) = Envelope::decode(&sealed.into()).expect("an envelope");
                let to = header.receivers.iter().map(|to| (from, to.get(), packet.clone()));
                sorted.sent.extend(to.filter(|(_, to, _)| open(*to, *to)));
            }
            Action::Detour { .. } => sorted.reports.push((from, action)),
            Action::Forward(..) | Action::Path(..) | Action::Report { .. } => {}
        }
    }
}

#[test]
fn a_check_finds_all_broken_paths_within_40_milliseconds() {
    let mut relays = cluster(4);
    // 1 - 2 - 3 - 4, and from 4 to 1 in one direction.
    let open = |from: u32, to: u32| from.abs_diff(to) <= 1 || (from, to) == (4, 1);
    relays[1].doubt(at(1_000), node(4));
    run(&mut relays, 1_000..1_040, open);
    let via = |from: usize, to| relays[from].via(node(to)).map(NodeId::get);
    assert_eq!([2, 3, 4].map(|to| via(0, to)), [None, Some(2), Some(2)]);
    assert_eq!([1, 3, 4].map(|to| via(1, to)), [None, None, Some(3)]);
    assert_eq!([1, 2, 3].map(|to| via(3, to)), [None, Some(1), None]);
    assert!(relays.iter().all(|relay| relay.doubts.is_empty()));
}

/// Otherwise a node whose list was lost looks dead until the next check.
#[test]
fn a_lost_list_does_not_close_the_paths_to_its_node() {
    let mut check = PathCheck::new(node(1));
    check.request_urgently(at(0));
    let step = |check: &mut PathCheck, millis| check.tick(at(millis));
    assert_eq!(step(&mut check, 0), Some(Step::Hello));
    check.greeted(at(1), node(2), check.number());
    assert_eq!([8, 20].map(|at| step(&mut check, at)), [Some(Step::Hello), Some(Step::List)]);
    check.note_list(at(21), node(2), check.number(), [1, 3].map(node).into());
    assert_eq!(step(&mut check, 35), Some(Step::Evaluate));
    let open = |from, to| check.is_open(node(from), node(to));
    assert!(open(1, 2) && open(2, 3), "node 3 is alive, because node 2 receives it");
    assert!(!open(1, 3) && !open(2, 4), "node 1 does not receive node 3, and nobody node 4");
}

/// Otherwise false alarms delay the detection of the next broken path by up to a second.
#[test]
fn a_loss_after_a_quiet_time_is_checked_immediately() {
    let mut check = PathCheck::new(node(1));
    let mut started = 0;
    for now in 0..1_900 {
        if now < 1_600 {
            check.request_urgently(at(now));
        }
        while let Some(step) = check.tick(at(now)) {
            started += u32::from(step == Step::Hello);
        }
    }
    assert!(started < 20, "{started} hellos were sent, although the checks found nothing");
    assert!(check.due() > Some(at(1_900)), "the next check is postponed");
    check.request_urgently(at(1_900));
    assert_eq!(check.tick(at(1_900)), Some(Step::Hello));
}

#[test]
fn only_repeated_late_hellos_of_two_nodes_show_congestion() {
    let after = |senders: &[u32], checks: u64, behind: u64| {
        let mut check = PathCheck::new(node(1));
        for number in 10..10 + checks {
            check.greeted(at(0), node(4), number);
            for &from in senders {
                check.greeted(at(0), node(from), number - behind);
            }
        }
        [1_999, 2_000].map(|now| check.is_congested(at(now)))
    };
    assert_eq!(after(&[2, 3], 2, 4), [true, false]);
    assert_eq!(after(&[2, 2], 9, 1), [false; 2], "a deaf node");
    assert_eq!(after(&[2, 3, 2, 3], 1, 1), [false; 2], "the end of a partition");
    assert_eq!(after(&[2, 3], 9, 5), [false; 2], "nodes with checks of their own");
}

/// Node 1 after 1.6 s of losses for which the checks found no reason.
fn after_false_alarms() -> Relay {
    let mut relays = cluster(3);
    for now in (1_000..2_600).step_by(10) {
        relays[0].doubt(at(now), node(2));
        run(&mut relays, now..now + 10, |_, _| true);
    }
    assert!(relays[0].due() > Some(at(3_000)), "the next check is postponed");
    relays.remove(0)
}

/// Otherwise the next ring is formed with outdated routes, and without a node that is alive.
#[test]
fn a_node_that_starts_to_gather_ends_the_backoff() {
    for from in [1, 3] {
        let mut relay = after_false_alarms();
        relay.note_join(at(2_600), node(from));
        assert!(relay.due() <= Some(at(2_650)), "join of node {from}");
    }
}

#[test]
fn a_stalled_token_ends_the_backoff() {
    let (mut relay, token) = (after_false_alarms(), [KIND_TOKEN, 1]);
    relay.pending.note_token(at(2_600), node(2), &token);
    for now in [2_660, 2_670] {
        relay.note_resent_token(at(now), node(2));
    }
    assert!(relay.due() > Some(at(3_000)), "a held token and a few lost copies are no stall");
    relay.note_resent_token(at(2_680), node(2));
    assert_eq!(relay.due(), Some(at(2_680)));
}

/// A path may fail just after a node has joined.
#[test]
fn the_path_to_a_new_node_counts_as_broken_as_soon_as_the_node_takes_part_in_checks() {
    let mut relays = cluster(3);
    relays[0].doubt(at(110), node(2));
    run(&mut relays, 110..160, |from, to| from == to || from + to != 3);
    assert_eq!(relays[0].via(node(2)), Some(node(3)));
}

#[test]
fn no_route_leads_to_a_dead_node() {
    let mut relays = cluster(4);
    relays[0].doubt(at(1_000), node(4));
    run(&mut relays, 1_000..1_040, |from, to| from != 4 && to != 4);
    let (relay, mut actions) = (&mut relays[0], VecDeque::new());
    assert_eq!((relay.via(node(4)), relay.via(node(3))), (None, None));
    relay.send_to(at(1_050), node(4), b"token", &mut actions);
    relay.send_to(at(1_052), node(4), b"token again", &mut actions);
    assert_eq!(actions.len(), 1, "floods are limited");
    relay.set_peers(at(1_060), peers(&[2, 3]));
    relay.send_to(at(2_000), node(4), b"token", &mut actions);
    assert_eq!(actions.len(), 1);
}

/// Otherwise 40 daemons on two processors never form a ring: the packets of the path checks delay
/// each other, so that all paths look broken.
#[test]
fn a_large_cluster_checks_only_the_suspected_path() {
    for (count, hellos) in [(16, 15), (17, 1), (128, 1)] {
        let (mut relay, mut actions) = (relay(&(2..=count).collect::<Vec<_>>()), VecDeque::new());
        relay.doubt(at(1_000), node(2));
        relay.tick(at(1_000), &mut actions);
        assert_eq!(actions.len(), hellos, "{count} nodes");
    }
}

#[test]
fn a_large_cluster_limits_the_checks_of_silent_nodes() {
    let (mut relay, mut actions) = (relay(&(2..=40).collect::<Vec<_>>()), VecDeque::new());
    relay.on_round_end(at(1_000), |node| node.get() < 20);
    assert_eq!(relay.due(), None, "half of the cluster is cut off");
    (2..=40).for_each(|id| relay.doubt(at(1_000), node(id)));
    (1_000..3_000).for_each(|now| relay.tick(at(now), &mut actions));
    assert_eq!(actions.len(), 8 * (4 + 3 * 3), "eight nodes get four requests each");
    assert!(relay.is_idle() && relay.due().is_none(), "nothing is relayed without a reply");
}

#[test]
fn damaged_packets_of_a_pair_check_are_ignored() {
    for received in [None, Some(6)] {
        let packet = envelope::PairPacket { number: 7, via: Some(node(3)), received };
        let (bytes, decode) = (packet.encode(), envelope::PairPacket::decode);
        assert_eq!(decode(&bytes), Some(packet));
        assert_eq!(decode(&[&bytes[..], &[0]].concat()), None);
        assert!((0..bytes.len()).all(|length| decode(&bytes[..length]).is_none()));
    }
}

#[test]
fn a_broken_path_is_reported_with_its_relay_only_if_the_node_is_alive() {
    let mut relays = cluster(3);
    let open = |from: u32, to: u32| [from, to] != [1, 2];
    relays[0].doubt(at(1_000), node(2));
    assert_eq!(run(&mut relays, 1_000..5_000, open), []);
    relays[0].note_heard(at(5_000), node(2), false);
    let (from, to) = (1, node(2));
    let reports = run(&mut relays, 5_000..6_000, open);
    assert_eq!(reports, [(from, Action::Detour { node: to, via: Some(node(3)) })]);
    assert_eq!(run(&mut relays, 6_000..10_000, |_, _| true), []);
    assert_eq!(relays[0].via(to), None);
    assert!(!relays[0].is_idle(), "the path may fail again");
    let reports = run(&mut relays, 10_000..13_000, |_, _| true);
    assert_eq!(reports, [(from, Action::Detour { node: to, via: None })]);
    assert!(relays[0].is_idle());
}

#[test]
fn nothing_is_relayed_until_two_copies_of_a_token_are_lost() {
    let mut links = Links::new(Paths::new(node(1), 0, 1_400));
    links.set_relay_peers(peers(&[2, 3]));
    let token = [KIND_TOKEN, 1, 2, 3];
    let mut send = |to: Destination, attempt| {
        links.select(to, &token, attempt);
        relayed(core::mem::take(&mut links.actions)).len()
    };
    assert_eq!(send(Destination::Node(node(2)), Attempt::FIRST), 0);
    for (lost, relayed) in [(1, [0, 0]), (3, [0, 1])] {
        let first = send(Destination::Node(node(2)), Attempt::after(lost));
        let second = send(Destination::Fallback(node(2)), Attempt::after(lost).copy());
        assert_eq!([first, second], relayed, "{lost} lost");
    }
}

/// Receivers of relayed packets, and the packets.
fn relayed(actions: VecDeque<Action>) -> Vec<(NodeSet, Bytes)> {
    let receivers = |header: &Bytes| {
        let sealed = [&header[..], &[0; OVERHEAD]].concat();
        Envelope::decode(&sealed.into()).expect("an envelope").0.receivers
    };
    let relayed = |action| {
        let Action::Relay { envelopes, packet } = action else { return None };
        Some((receivers(&envelopes[0].1), packet))
    };
    actions.into_iter().filter_map(relayed).collect()
}

#[test]
fn a_request_for_the_token_that_remains_unanswered_starts_a_path_check() {
    let mut relay = relay(&[2, 3]);
    let (request, mut actions) = ([KIND_SIGNAL, Signal::HOLD_CANCEL], VecDeque::new());
    relay.note_hold_cancel(at(1_000), &request, Attempt::FIRST);
    relay.note_hold_cancel(at(1_003), &request, Attempt::after(1));
    relay.tick(at(1_003), &mut actions);
    assert_eq!(actions, [], "the token may be on its way");
    relay.pending.note_token(at(1_004), node(2), &[KIND_TOKEN, 1]);
    relay.note_hold_cancel(at(1_020), &request, Attempt::FIRST);
    relay.tick(at(1_020), &mut actions);
    assert_eq!(actions, [], "a request for the next token");
    relay.note_hold_cancel(at(1_030), &request, Attempt::after(1));
    relay.tick(at(1_030), &mut actions);
    assert!(matches!(actions.front(), Some(Action::Forward(..))), "{actions:?}");
}

#[test]
fn lost_packets_are_repeated_as_soon_as_a_route_is_known() {
    let mut relays = cluster(3);
    let (token, request) = ([KIND_TOKEN, 1], [KIND_SIGNAL, Signal::HOLD_CANCEL]);
    let probe = [KIND_SIGNAL, Signal::PROBE, 1];
    relays[0].pending.note_token(at(900), node(2), &token);
    relays[0].note_hold_cancel(at(900), &request, Attempt::FIRST);
    relays[0].silence.note_probe(node(2), &probe);
    let repeated = |relay: &mut Relay| {
        let mut actions = VecDeque::new();
        relay.repeat_pending(&mut actions);
        let to = NodeSet::from([node(2)]);
        let all = relayed(actions).into_iter();
        all.map(|(receivers, packet)| (receivers == to).then_some(packet)).collect::<Vec<_>>()
    };
    assert_eq!(repeated(&mut relays[0]), [], "no path is broken");
    relays[0].doubt(at(1_000), node(2));
    run(&mut relays, 1_000..1_050, |from, to| [from, to] != [1, 2]);
    let [token, request, probe] =
        [&token[..], &request, &probe].map(|packet| Some(Bytes::copy_from_slice(packet)));
    assert_eq!(repeated(&mut relays[0]), [probe, token.clone(), request]);
    relays[0].note_heard(at(1_050), node(2), true);
    relays[0].pending.note_token(at(1_050), node(3), &[KIND_TOKEN, 2]);
    assert_eq!(repeated(&mut relays[0]), [], "the node has answered, and has the token");
}

#[test]
fn unknown_nodes_in_a_beacon_are_looked_at_immediately() {
    let mut relay = relay(&[2, 3]);
    relay.note_beacon(node(2), &[1, 2, 3].map(node).into());
    assert!(!relay.take_outdated(at(100)), "all nodes are known");
    relay.note_beacon(node(2), &[1, 2, 4].map(node).into());
    assert!(relay.take_outdated(at(100)));
}

#[test]
fn damaged_envelopes_are_ignored() {
    let good = envelope(&mut sealer(2), &[3], 7);
    for length in 0..good.len() - 6 {
        let mut relay = relay(&[2, 3]);
        assert_eq!(forwarded(&mut relay, 2, &good.slice(..length)), [], "{length} bytes");
    }
    let nodes = NodeSet::from([node(3)]);
    let (hello, list) = (envelope::hello(5), envelope::list(5, &nodes));
    assert_eq!(envelope::read_hello(&hello), Some(5));
    assert_eq!(envelope::read_list(&list), Some((5, nodes)));
    for length in 0..list.len() {
        assert_eq!(envelope::read_hello(&hello[..length.min(9)]), None);
        assert_eq!(envelope::read_list(&list[..length]), None);
    }
}

#[test]
fn late_lists_postpone_the_next_check_unless_a_ring_forms() {
    for (arrival, next) in [(40, 50), (48, 74), (100, 250)] {
        let mut check = PathCheck::new(node(1));
        check.greeted(at(0), node(2), 1);
        while check.tick(at(35)).is_some() {}
        check.request_urgently(at(36));
        check.note_list(at(arrival), node(2), 1, [node(1)].into());
        assert_eq!(check.due(), Some(at(next)));
        check.request_urgently(at(arrival));
        assert_eq!(check.due(), Some(at(next)));
        check.reset_backoff(at(arrival));
        check.note_list(at(arrival), node(3), 1, [node(1)].into());
        assert_eq!(check.due(), Some(at(arrival.max(50))));
    }
}

#[test]
fn a_late_list_ends_the_relaying_unless_an_earlier_check_has_found_the_fault() {
    for (end, is_relayed) in [(1_040, false), (2_100, true)] {
        let mut relays = cluster(3);
        relays[0].doubt(at(1_000), node(2));
        run(&mut relays, 1_000..end, |from, to| (from, to) != (1, 2));
        let first = &mut relays[0];
        assert!(first.is_relayed(node(2)));
        let list = envelope::list(first.check.number(), &peers(&[1, 3]).able);
        first.note_list(at(end), node(2), &list, &mut VecDeque::new());
        assert_eq!(first.is_relayed(node(2)), is_relayed);
    }
}
