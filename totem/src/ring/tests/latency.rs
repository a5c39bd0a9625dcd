//! The token after a message on an idle ring.

use super::*;

/// An idle ring of three whose token is at node 1.
fn idle_ring() -> Net {
    let mut net = Net::with(&[1, 2, 3]);
    net.until_one_ring(milliseconds(500));
    net.multicast(1, Guarantee::Agreed, b"the token stays here");
    net.run(milliseconds(510));
    net.delivered.clear();
    net.tokens.clear();
    net
}

#[test]
fn a_single_message_is_delivered_before_the_token_moves() {
    let mut net = idle_ring();
    net.multicast(1, Guarantee::Agreed, b"one");
    net.run(5 * LATENCY);
    assert_eq!([1, 2, 3].map(|id| net.delivered(id)), [["1:one"]; 3]);
    assert_eq!(net.tokens, []);
}

#[test]
fn a_lost_single_message_is_retransmitted_within_milliseconds() {
    let mut net = idle_ring();
    net.unheard.insert((node(1), node(3)));
    net.multicast(1, Guarantee::Agreed, b"one");
    net.unheard.clear();
    net.run(milliseconds(2));
    assert_eq!(net.delivered(3), ["1:one"]);
}

#[test]
fn further_messages_do_not_wait_for_a_lingering_token() {
    for (sender, hops) in [(1, 1), (2, 3)] {
        let mut net = idle_ring();
        net.multicast(1, Guarantee::Agreed, b"one");
        net.multicast(sender, Guarantee::Agreed, b"two");
        net.run(hops * LATENCY);
        assert_eq!(net.delivered(3), ["1:one".into(), format!("{sender}:two")]);
    }
}

#[test]
fn a_safe_message_releases_the_token_at_once() {
    let mut net = idle_ring();
    net.multicast(1, Guarantee::Safe, b"one");
    assert_eq!(net.tokens, [(net.now, Destination::Node(node(2)))]);
}
