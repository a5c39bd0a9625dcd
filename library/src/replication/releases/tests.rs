//! When a new command is sent, held back or refused. Node 3 is the replica of release 0.4.

use super::super::Roster;
use super::super::tests::{MILLISECOND, Replica, history, report};
use super::super::wire::Body;
use super::*;

/// The number of requests that the replica sends, and the reason of its first refusal.
fn fate(replica: &mut Replica) -> (usize, Option<Wait>) {
    let count = |body: &Body| if let Body::Requests(it) = body { it.requests.len() } else { 0 };
    let sent = replica.sent().iter().map(count).sum();
    let Some(Output::Done(_, Outcome::Refused(why))) = replica.next_output() else {
        return (sent, None);
    };
    (sent, Some(why))
}

fn submit(replica: &mut Replica) -> (usize, Option<Wait>) {
    replica.submit_new("new".into());
    fate(replica)
}

fn promise_without_report(replica: &mut Replica) {
    replica.receive(3, Body::Promise(report(3, 1, history(7)).log));
}

fn next_epoch(replica: &mut Replica) {
    replica.start_epoch(report(1, 1, history(7)));
    replica.commit();
}

#[test]
fn a_new_command_waits_for_a_silent_member_and_is_refused_for_an_old_one() {
    let mut replica = Replica::ready(1);
    assert_eq!(submit(&mut replica), (0, None));
    replica.submit(Some("old".into()));
    promise_without_report(&mut replica);
    assert_eq!(fate(&mut replica), (1, Some(Wait::Upgrade)));
}

#[test]
fn the_planted_bug_is_found() {
    crate::planted::PLANTED.set(Some(Bug::BatchIgnoresOldRelease));
    let test = a_new_command_waits_for_a_silent_member_and_is_refused_for_an_old_one;
    assert!(std::panic::catch_unwind(test).is_err());
}

#[test]
fn a_member_that_hangs_delays_new_commands_once() {
    let mut replica = Replica::ready(1);
    assert_eq!(submit(&mut replica), (0, None));
    replica.advance(REPLY_TIMEOUT - MILLISECOND);
    assert_eq!(fate(&mut replica), (0, None));
    replica.advance(MILLISECOND);
    assert_eq!((fate(&mut replica), submit(&mut replica)), ((1, None), (1, None)));
}

#[test]
fn an_old_replica_counts_while_it_is_away_until_it_is_upgraded_or_removed() {
    for is_removed in [false, true] {
        let mut replica = Replica::ready(1);
        promise_without_report(&mut replica);
        replica.sent();
        replica.set_members(vec![1, 2]);
        next_epoch(&mut replica);
        assert_eq!(submit(&mut replica), (0, Some(Wait::Upgrade)));
        if is_removed {
            replica.set_roster(Roster { voters: vec![1, 2], ..replica.roster.clone() });
        } else {
            replica.set_members(vec![1, 2, 3]);
            next_epoch(&mut replica);
            replica.receive(3, Body::Report(report(3, 1, history(7))));
        }
        assert_eq!(submit(&mut replica), (1, None));
    }
}

#[test]
fn a_command_that_an_epoch_has_lost_is_not_sent_to_an_old_replica_in_the_next() {
    let mut replica = Replica::ready(1);
    replica.receive(3, Body::Report(report(3, 1, history(7))));
    replica.submit_new("lost".into());
    replica.flush(|_| false).unwrap();
    assert!(replica.requests.unsent_new().is_empty());
    replica.outputs.clear();
    next_epoch(&mut replica);
    promise_without_report(&mut replica);
    assert_eq!(fate(&mut replica), (0, Some(Wait::Upgrade)));
}
