//! The gather phase with candidates that do not agree, and with disks that hang.

use super::script::{answer, nodes};
use super::*;
use crate::wire::{Join, KIND_JOIN};

/// A join that proposes all candidates. Its sender receives packets from nodes 1 and 2.
fn join(candidates: &[u32]) -> Join {
    script::join(candidates, &[1, 2])
}

/// Passes node 1 the join of a scripted peer, and the answer that makes this peer reachable.
fn receive(net: &mut Net, from: u32, join: Join) {
    net.inject(from, 1, &Packet::Join(join));
    net.inject(from, 1, &answer());
}

/// Node 1 gives up on the silent node 3 after one settle time of 240 ms, but node 2 never does.
#[test]
fn a_node_forms_a_ring_alone_after_six_settle_times_of_disagreement() {
    let mut net = Net::with(&[1]);
    for serial in 1..=16 {
        receive(&mut net, 2, Join { serial, ..join(&[1, 2, 3]) });
        net.run(milliseconds(100));
    }
    assert_eq!(net.ring(1).stats().rings, 0);
    net.run(milliseconds(100));
    assert_eq!(net.delivered(1), ["Regular [1]"]);
    assert_eq!(net.ring(1).stats().disagreements, 1);
}

#[test]
fn a_candidate_that_proposes_only_itself_is_not_waited_for() {
    let mut net = Net::formed(&[1]);
    net.request(1, Ring::gather);
    receive(&mut net, 2, Join { failed: nodes(&[1]), ..join(&[1, 2]) });
    net.run(LATENCY);
    assert_eq!(net.delivered(1), ["Transitional [1]", "Regular [1]"]);
}

#[test]
fn a_node_that_starts_with_a_hung_disk_does_not_delay_the_others() {
    let mut net = Net::with(&[1, 2]);
    net.hung_disks.insert(node(3));
    net.start(3, 1);
    net.run(milliseconds(300));
    assert_eq!([1, 2].map(|id| net.delivered(id)), [["Regular [1, 2]"]; 2]);
}

#[test]
fn candidates_that_need_a_late_disk_write_count_as_unheard() {
    let mut net = Net::formed(&[1]);
    net.retune(1, |tuning| tuning.timing.token = milliseconds(100));
    net.hung_disks.insert(node(1));
    net.request(1, Ring::gather);
    let stored = net.ring(1).status().highest.get();
    for (id, highest) in [(2, stored - RingSeq::STEP), (3, stored)] {
        receive(&mut net, id, Join { highest: RingSeq::new(highest), ..join(&[1, 2, 3]) });
    }
    // The disk is late after one token timeout.
    for (span, heard) in [(99, nodes(&[1, 2, 3])), (5, nodes(&[1, 2]))] {
        net.run(milliseconds(span));
        let Some(Packet::Join(join)) = net.last_sent(KIND_JOIN) else { panic!("no join") };
        assert_eq!(join.heard, heard);
    }
}

#[test]
fn a_configuration_reports_why_each_member_is_missing() {
    let mut net = Net::formed(&[1, 2, 3]);
    net.retune(1, impatient);
    net.request(2, Ring::leave);
    net.kill(3);
    net.until_one_ring(milliseconds(1_000));
    assert_eq!(net.evidence, [(node(2), Evidence::Left), (node(3), Evidence::Silent)].into());
}

#[test]
fn a_goodbye_has_the_sequence_of_the_ring_that_the_node_leaves() {
    let mut net = Net::formed(&[1, 2, 3]);
    let ring = net.ring(1).in_use().expect("a ring");
    net.request(1, Ring::leave);
    net.until(1, |ring| ring.in_use().is_none());
    let Some(Packet::Join(join)) = net.last_sent(KIND_JOIN) else { panic!("no join") };
    assert_eq!((join.leaving, join.highest), (true, ring.seq));
}
