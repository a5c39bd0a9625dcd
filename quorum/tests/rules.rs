//! Rules that a program sees through the public interface.

use std::collections::BTreeMap;

use quorum::{Config, Departure, Message, Output, Quorum, Rules, State, TieBreaker, Votes};
use totem::{Instant, NodeId, NodeSet};

const NOW: Instant = Instant::ORIGIN;

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("not zero")
}

/// Node 1 of two, alone. Its device is registered, and has not sent a heartbeat.
fn alone_with_device() -> Quorum {
    let votes = BTreeMap::from([(node(1), Votes::ONE), (node(2), Votes::ONE)]);
    let config = Config::new(node(1), votes, Some(Votes::new(3)), false).expect("valid");
    let mut quorum = Quorum::new(&config);
    let state = quorum.state();
    exchange(&mut quorum, state);
    quorum.register_device("disk", Votes::ONE).expect("the node is a member");
    quorum
}

/// Completes an exchange of states in which node 1 is alone, and has announced `state`.
fn exchange(quorum: &mut Quorum, state: State) {
    quorum.on_states(NOW, &BTreeMap::from([(node(1), state)]));
}

fn sent(quorum: &mut Quorum) -> Vec<Message> {
    let message = |output| if let Output::Multicast(it) = output { Some(it) } else { None };
    std::iter::from_fn(|| quorum.poll()).filter_map(message).collect()
}

fn deliver(quorum: &mut Quorum) {
    for message in sent(quorum) {
        quorum.on_message(node(1), &message).expect("it is no request");
    }
}

#[test]
fn an_exchange_counts_the_own_device_only_while_it_is_alive() {
    let mut quorum = alone_with_device();
    quorum.poll_device(NOW, true).expect("it is registered");
    deliver(&mut quorum);
    let with_device = quorum.state();
    exchange(&mut quorum, with_device.clone());
    assert!(quorum.verdict().quorate);
    quorum.lose_device();
    exchange(&mut quorum, with_device);
    assert!(!quorum.verdict().quorate, "the device was lost after the state was sent");
}

#[test]
fn a_node_that_joins_again_repeats_what_the_members_have_ignored() {
    let mut quorum = alone_with_device();
    quorum.on_departure(NOW, &Departure { all: NodeSet::from([node(1)]), ..Departure::default() });
    let without_device = quorum.state();
    quorum.poll_device(NOW, true).expect("it is registered");
    let ignored = sent(&mut quorum);
    assert_eq!(ignored, [Message::DeviceStatus(Votes::ONE)]);
    exchange(&mut quorum, without_device);
    assert_eq!(sent(&mut quorum), ignored);
}

/// Completes an exchange of states among these members.
fn meet(members: &mut [(u32, Quorum)]) {
    let states = members.iter().map(|(id, it)| (node(*id), it.state())).collect();
    members.iter_mut().for_each(|(_, it)| it.on_states(NOW, &states));
}

#[test]
fn a_new_member_without_a_vote_agrees_with_the_half_that_has_won_a_tie() {
    let start = |me| {
        let votes = (1..).zip([1, 1, 1, 1, 0]).map(|(id, it)| (node(id), Votes::new(it))).collect();
        let tie_breaker = Some(TieBreaker::List(vec![node(1), node(3)]));
        let config = Config::new(node(me), votes, None, false)
            .and_then(|it| it.with_rules(Rules { tie_breaker, ..Rules::default() }));
        (me, Quorum::new(&config.expect("valid")))
    };
    let mut members = Vec::from([1, 2, 3, 4].map(start));
    meet(&mut members);
    members.truncate(2);
    let gone = Departure { all: NodeSet::from([node(3), node(4)]), ..Departure::default() };
    members.iter_mut().for_each(|(_, it)| it.on_departure(NOW, &gone));
    members.push(start(5));
    meet(&mut members);
    for (id, member) in &members {
        assert!(member.verdict().quorate, "node {id}");
    }
}
