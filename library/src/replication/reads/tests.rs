//! When a read returns, and when it is an entry.

use super::super::tests::{Replica, history, report};
use super::super::wire::Seat;
use super::super::{Outcome, Output};
use super::*;

/// A ready replica that has sent the barrier of one read.
fn reading() -> Replica {
    let mut replica = Replica::ready(1);
    replica.sent();
    replica.read();
    assert_eq!(replica.sent_kinds(), "Barrier");
    replica
}

fn confirm(replica: &mut Replica, node: u32, index: u64) {
    replica.receive(node, Body::Confirm(Ack { id: node.into(), index }));
}

fn returned(replica: &mut Replica) -> usize {
    replica.sent();
    let outputs = std::mem::take(&mut replica.outputs);
    outputs.iter().filter(|it| matches!(it, Output::Done(_, Outcome::Applied(None)))).count()
}

#[test]
fn a_read_needs_a_majority_of_the_seats_after_its_barrier() {
    let mut replica = reading();
    replica.receive(1, Body::Confirm(Ack { id: 99, index: 1 }));
    assert_eq!(returned(&mut replica), 0, "that replica has no seat");
    replica.read();
    assert_eq!(replica.sent_kinds(), "Barrier");
    for index in [1, 2] {
        confirm(&mut replica, 3, index);
        assert_eq!(returned(&mut replica), 1);
    }
    assert_eq!(replica.consensus.log().last().index, 2);
}

#[test]
fn a_read_waits_for_the_entries_before_its_barrier_only() {
    let mut replica = Replica::ready(1);
    replica.receive_commands(1);
    replica.read();
    replica.sent();
    replica.receive_commands(1);
    confirm(&mut replica, 1, 1);
    assert_eq!(returned(&mut replica), 0);
    replica.receive(1, Body::Ack(Ack { id: 1, index: 3 }));
    assert_eq!(returned(&mut replica), 1);
}

#[test]
fn a_change_of_the_seats_needs_the_confirmations_of_both_sets() {
    let mut replica = reading();
    replica.receive(1, Body::Seat(Seat { node: 1, id: 0 }));
    confirm(&mut replica, 1, 1);
    assert_eq!(returned(&mut replica), 0);
    confirm(&mut replica, 3, 1);
    assert_eq!(returned(&mut replica), 1);
}

#[test]
fn one_barrier_and_one_confirmation_stand_for_many() {
    let mut replica = Replica::ready(1);
    replica.sent();
    for _ in 0..3 {
        replica.read();
        replica.flush(|_| false).unwrap();
    }
    assert_eq!(replica.sent_kinds(), "Barrier Barrier");
    [1, 3].into_iter().for_each(|node| replica.receive(node, Body::Barrier(1)));
    assert_eq!(replica.sent(), [Body::Confirm(Ack { id: 2, index: 4 })]);
}

#[test]
fn a_barrier_is_sent_again_in_the_next_epoch() {
    let mut replica = reading();
    replica.start_epoch(report(1, 1, history(7)));
    assert_eq!(replica.sent_kinds(), "Ack Barrier");
    replica.commit();
    assert_eq!(returned(&mut replica), 0);
    confirm(&mut replica, 1, 1);
    assert_eq!(returned(&mut replica), 1);
}

#[test]
fn a_read_does_not_overtake_the_command_of_a_guest() {
    let mut replica = Replica::ready(1);
    replica.receive_commands(super::super::consensus::MAX_UNCOMMITTED.try_into().unwrap());
    let epoch = replica.consensus.promised();
    replica.submit_in(epoch, "given up".into());
    replica.read();
    assert_eq!(replica.sent_kinds(), "Ack");
    replica.commit();
    assert_eq!(replica.sent_kinds(), "Requests Barrier Ack");
}
