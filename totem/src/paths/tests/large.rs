//! Probes in clusters with more than 16 nodes.

use super::*;

const NODES: u32 = 40;

/// Lets node 1 receive a join by multicast every 100 ms. Returns when it first probes.
fn first_probe_during_joins(net: &mut Net, span: Duration) -> Option<Duration> {
    let (began, join) = (net.now, Bytes::from_static(&[KIND_JOIN]));
    while net.now.since(began) < span {
        let now = net.now;
        net.of(1).receive(now, origin(2, home(2), Port::Data), join.clone());
        net.of(1).tick(now);
        if net.of(1).poll().is_some() {
            return Some(now.since(began));
        }
        net.now = now + Duration::from_millis(100);
    }
    None
}

#[test]
fn joins_postpone_a_round_for_a_limited_time() {
    let limit = Duration::from_secs(5);
    let waited = first_probe_during_joins(&mut Net::new(NODES, 0), limit);
    assert!(waited.is_some_and(|waited| waited >= Duration::from_secs(4)), "{waited:?}");
    assert_eq!(first_probe_during_joins(&mut Net::new(16, 0), limit), Some(Duration::ZERO));
}

#[test]
fn without_multicast_the_first_round_does_not_wait_for_joins() {
    let mut net = Net::new(NODES, 0);
    net.path = Box::new(|_, _, port, _| port == Port::Token);
    net.run(Duration::from_secs(1));
    assert!(net.paths.iter().all(|paths| paths.copies(100).len() == place(NODES)));
}

#[test]
fn a_node_that_is_down_does_not_multiply_the_answers() {
    let packets = |down: u32| {
        let mut net = Net::new(NODES, 0);
        net.path = Box::new(move |from, to, _, _| from != down && to != down);
        net.run(Duration::from_secs(60));
        net.packets = 0;
        net.run(Duration::from_secs(60));
        net.packets
    };
    let (healthy, degraded) = (packets(0), packets(7));
    assert!(degraded < healthy * 5 / 4, "{degraded} packets instead of {healthy}");
}

#[test]
fn a_retransmitted_token_starts_no_round() {
    for (nodes, is_probing) in [(16, true), (NODES, false)] {
        let mut net = Net::new(nodes, 0);
        net.run(Duration::from_secs(10));
        net.of(1).note_fallback(node(2), &[KIND_TOKEN]);
        assert_eq!(net.of(1).is_probing(), is_probing, "{nodes} nodes");
    }
}
