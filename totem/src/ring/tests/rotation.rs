//! Token rotation on idle and busy rings: hold time, measured rotation time and redundant tokens.

use super::*;

#[test]
fn the_hold_time_of_an_idle_ring_doubles_without_token_retransmissions() {
    let mut net = Net::formed(&[1, 2, 3]);
    net.multicast(1, Guarantee::Agreed, b"last");
    for (wait, rotations) in [(25, 10), (1_000, 5)] {
        net.run(milliseconds(wait));
        net.tokens.clear();
        net.run(milliseconds(500));
        assert_eq!(net.tokens.len(), rotations);
    }
    assert_eq!([1, 2, 3].map(|id| net.ring(id).stats().token_retransmits), [0; 3]);
}

#[test]
fn the_rotation_time_excludes_the_hold_time() {
    let mut net = Net::formed(&[1, 2, 3]);
    net.run(milliseconds(200));
    net.multicast(1, Guarantee::Safe, b"one");
    net.run(milliseconds(200));
    assert_eq!([1, 2, 3].map(|id| net.ring(id).gauges().rotation), [3 * LATENCY; 3]);
}

#[test]
fn only_a_busy_ring_keeps_using_both_ports_after_a_lost_token() {
    for is_busy in [false, true] {
        let mut net = Net::formed(&[1, 2, 3]);
        net.run(milliseconds(20));
        net.network.cuts.insert((node(1), node(2)));
        if is_busy {
            net.multicast(1, Guarantee::Safe, b"one");
        }
        net.until(1, |ring| ring.stats().token_retransmits == 1);
        net.network.cuts.clear();
        net.tokens.clear();
        net.run(milliseconds(200));
        let uses_fallback = net.tokens.iter().any(|&(_, to)| to == Destination::Fallback(node(2)));
        assert_eq!(uses_fallback, is_busy);
    }
}

#[test]
fn a_slow_rotation_of_a_busy_ring_raises_the_rotation_time() {
    let mut net = Net::formed(&[1, 2, 3]);
    net.run(milliseconds(20));
    net.multicast(1, Guarantee::Safe, b"one");
    net.run(3 * LATENCY);
    net.now = net.now + 5 * LATENCY;
    net.run(2 * LATENCY);
    assert!(net.ring(1).gauges().rotation > 3 * LATENCY);
}
