//! The wait for relays in the gather phase. A repaired link stands for a route.

use super::*;

/// The path between nodes 1 and 3 fails, and node 4 leaves.
fn gathering_with_a_broken_path() -> Net {
    let mut net = Net::with(&[1, 2, 3, 4]);
    net.rings.values_mut().for_each(Ring::expect_relays);
    net.until_one_ring(milliseconds(500));
    net.delivered.clear();
    net.network.cuts.extend([(node(1), node(3)), (node(3), node(1))]);
    let (now, leaving) = (net.now, net.rings.get_mut(&node(4)).expect("known"));
    leaving.leave(now);
    net.drain(node(4));
    net
}

#[test]
fn a_late_route_costs_no_member() {
    let mut net = gathering_with_a_broken_path();
    net.run(milliseconds(500));
    net.network.cuts.clear();
    net.until_one_ring(milliseconds(200));
    for id in 1..=3 {
        assert_eq!(net.delivered(id), ["Transitional [1, 2, 3]", "Regular [1, 2, 3]"]);
    }
}

#[test]
fn a_route_that_never_comes_is_not_waited_for_long() {
    let mut net = gathering_with_a_broken_path();
    net.run(milliseconds(900));
    assert_eq!(net.rings[&node(1)].status().members, NodeSet::from([node(1), node(2)]));
}

#[test]
fn a_node_that_receives_nobody_is_not_waited_for() {
    let mut net = gathering_with_a_broken_path();
    net.run(LATENCY);
    net.network.cuts = [(node(1), node(3)), (node(2), node(3))].into();
    net.run(milliseconds(350));
    assert_eq!(net.rings[&node(1)].status().members, NodeSet::from([node(1), node(2)]));
}
