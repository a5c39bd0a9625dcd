//! The seats of a replica, and the reasons for its exclusion.

use super::*;
use crate::replication::tests::{self as peers, Replica, Text, history, setup};
use crate::replication::wire::{Entry, Meta, Position, Promise};
use crate::replication::{Input, Stored};

fn report(voters: &[u32], seats: &[u32]) -> Report {
    let current = seats.iter().map(|node| (*node, 1)).collect();
    let last = Position { index: 1, ..Position::default() };
    let log =
        Promise { last, voters: Voters { current, ..Voters::default() }, ..Promise::default() };
    Report { log, voters: voters.to_vec(), ..Report::default() }
}

#[test]
fn a_damaged_replica_does_not_trust_that_it_is_the_only_voter() {
    for (id, is_only) in [(1, true), (2, false)] {
        let voters = Some(Box::new(report(&[1], &[1]).log.voters));
        let entries = vec![Entry { voters, ..Entry::default() }];
        let meta = Some(Meta { id, ..Meta::default() });
        let mut core = Replica::new(setup(1), Text::default());
        core.load(Stored { meta, entries, ..Stored::default() }).unwrap();
        assert_eq!(
            (core.consensus.claim().seats, core.consensus.is_only_voter()),
            (vec![1], is_only)
        );
    }
}

#[test]
fn a_node_without_a_view_is_refused_only_by_the_reports_of_a_majority() {
    let mut core = Replica::new(setup(3), Text::default());
    core.take(Input::Members(vec![1, 2, 3]));
    assert_eq!(core.wait(), Some(Wait::Majority));
    core.consensus.on_report(1, report(&[1], &[1]));
    assert_eq!(core.wait(), Some(Wait::Majority), "node 2 may list it");
    for (second, wait) in [
        (report(&[1, 2, 3], &[1, 2]), Wait::Majority),
        (report(&[1, 2], &[1, 2, 3]), Wait::Majority),
        (report(&[1, 2], &[1, 2]), Wait::Refused),
    ] {
        core.consensus.on_report(1, report(&[1, 2], &[1, 2]));
        core.consensus.on_report(2, second);
        assert_eq!(core.wait(), Some(wait));
    }
    core.take(Input::Members(vec![1, 3]));
    assert_eq!(core.wait(), Some(Wait::Majority));
}

#[test]
fn another_roster_is_reported_and_only_a_refusal_ends_the_epoch() {
    let mut replica = Replica::ready(1);
    replica.sent();
    for (is_admitted, sent) in [(true, "Report"), (true, ""), (false, "Report")] {
        replica.take(Input::Roster(Roster {
            voters: vec![1, 2, 3],
            observers: vec![4],
            is_admitted,
        }));
        assert_eq!((replica.sent_kinds().as_str(), replica.wait().is_none()), (sent, is_admitted));
    }
    assert_eq!(replica.consensus.seating(), Seating::Changing);
    assert_eq!(Replica::with_log(0, history(7)).consensus.seating(), Seating::Empty);
}

#[test]
fn a_node_outside_reports_another_history_only_if_that_would_replace_its_state() {
    for (own, count, voters, is_rival) in [
        (1, 1, history(8), true),
        (0, 1, history(8), false),
        (1, 0, history(8), false),
        (1, 1, history(7), false),
    ] {
        let mut replica = Replica::with_log(own, history(7));
        replica.consensus.group_mut().roster.is_admitted = false;
        replica.consensus.on_report(1, peers::report(1, count, voters));
        assert_eq!(replica.consensus.exclusion(), is_rival.then_some(Wait::OtherHistory));
    }
}

#[test]
fn only_a_history_of_release_0_4_after_a_loss_is_claimed_by_its_ids() {
    let seats = || [(1, 11), (2, 12), (3, 0)].into();
    for (origin, founded, expected) in [
        (0, Ballot::default(), (0, vec![11, 12, 7])),
        (7, Ballot::default(), (7, vec![])),
        (0, peers::ballot(7), (7, vec![])),
    ] {
        let voters = Voters { current: seats(), origin, founded, ..history(7) };
        let claim = Replica::with_log(1, voters).consensus.claim();
        assert_eq!((claim.history, claim.ids), expected);
    }
}

#[test]
fn a_node_that_is_no_voter_loses_its_seat_unless_it_reports_as_a_member() {
    let mut replica = Replica::ready(1);
    let obsolete =
        |replica: &Replica| replica.consensus.obsolete_seat(replica.consensus.followed().unwrap());
    assert_eq!(obsolete(&replica), None);
    replica.consensus.group_mut().roster.voters = vec![2];
    assert_eq!(obsolete(&replica), Some(Seat { node: 3, id: 0 }));
}
