//! Nodes that announce an unsupported release.

use super::*;
use crate::features::Release;

const OLD: Release = Release { major: 0, minor: 4, patch: 9 };

fn announce(net: &mut Net, release: Release) {
    let nonce = Software { release, ..Software::OWN }.probe_nonce();
    net.inject(9, 1, &Packet::Signal(Signal::Probe(nonce)));
}

fn refused(net: &mut Net) -> Vec<(NodeId, Release)> {
    net.ring(1).old_nodes().collect()
}

#[test]
fn an_old_node_is_refused_until_it_announces_a_supported_release() {
    let mut net = Net::formed(&[1, 2]);
    net.inject(9, 1, &Packet::Signal(Signal::Probe(1)));
    assert_eq!(refused(&mut net), [], "a node that has announced nothing is not old");
    net.sent.clear();
    announce(&mut net, OLD);
    assert_eq!(refused(&mut net), [(node(9), OLD)]);
    assert!(net.sent.is_empty(), "an answer would make this node reachable");
    announce(&mut net, Release::MIN_SUPPORTED);
    assert_eq!(refused(&mut net), []);
    assert!(!net.sent.is_empty());
}

#[test]
fn an_old_node_that_stops_answering_is_forgotten() {
    let mut net = Net::formed(&[1, 2]);
    announce(&mut net, OLD);
    net.run(Timing::default().token);
    assert_eq!(refused(&mut net), [(node(9), OLD)]);
    net.run(Timing::default().token / 5);
    assert_eq!(refused(&mut net), []);
}
