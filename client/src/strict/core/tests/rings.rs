//! Quorum that changes without a view of the group, because node 3 has no member.

use super::*;
use crate::groups::Ring;

/// Replicas 1 and 2 with the log "1a".
fn two() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.start(1);
    cluster.start(2);
    cluster.ring(&[1, 2], &[1, 2], &[], true);
    cluster.settle(&[1, 2]);
    cluster.send(1, b"a");
    cluster.settle(&[1, 2]);
    cluster
}

/// The same replicas on two rings with the same number. Only replica 2 is quorate.
fn separated() -> Cluster {
    let mut cluster = two();
    let before = cluster.generation;
    for (node, lost, quorate) in [(1, 2, false), (2, 1, true)] {
        cluster.generation = before;
        cluster.ring(&[node], &[], &[lost], quorate);
        cluster.settle(&[node]);
    }
    cluster
}

/// Moves replica 1 to a new ring, with or without node 3.
fn move_first(cluster: &mut Cluster, quorate: bool) {
    cluster.generation += 4;
    let members = if quorate { vec![1, 3] } else { vec![1] };
    let ring = Ring { generation: cluster.generation, representative: 1, members };
    for input in [Input::Quorum(quorate), Input::Group(GroupEvent::Ring(ring))] {
        let actions = cluster.core(1).on_input(Instant::now(), input).unwrap();
        cluster.carry_out(1, actions);
    }
}

fn assert_merged(mut cluster: Cluster, log: &[u8]) {
    cluster.ring(&[1, 2], &[], &[], true);
    cluster.settle(&[1, 2]);
    assert_eq!(cluster.open(), [1, 2]);
    assert_eq!((&cluster.logs[&1][..], &cluster.logs[&2][..]), (log, log));
}

#[test]
fn the_state_of_the_last_quorate_ring_continues() {
    let mut cluster = separated();
    move_first(&mut cluster, true);
    cluster.settle(&[1]);
    cluster.send(1, b"b");
    cluster.settle(&[1]);
    assert_merged(cluster, b"1ab");
}

#[test]
fn a_late_flush_does_not_rank_a_state_by_a_ring_without_quorum() {
    let mut cluster = separated();
    cluster.send(2, b"b");
    cluster.settle(&[2]);
    move_first(&mut cluster, true);
    move_first(&mut cluster, false);
    cluster.settle(&[1]);
    assert_merged(cluster, b"1ab");
}

/// Replica 2 becomes quorate without the number of the new ring.
#[test]
fn a_replica_that_ignores_the_ring_gets_the_state_again() {
    let mut cluster = two();
    cluster.ring(&[1, 2], &[], &[], false);
    cluster.settle(&[1, 2]);
    move_first(&mut cluster, true);
    let actions = cluster.core(2).on_verdict(true);
    cluster.carry_out(2, actions);
    cluster.settle(&[1, 2]);
    assert_eq!(cluster.open(), [1, 2]);
    // This message arrives after the next view has begun.
    cluster.send(2, b"b");
    assert_merged(cluster, b"1ab");
}
