//! When a replica prepares, promises and forces, and which epochs it refuses to follow.

use super::*;
use crate::replication::tests::{MILLISECOND, Replica, empty_report, history, report};
use crate::replication::wire::Voters;
use crate::replication::{FirstStart, Input, Notice, Output};

fn peer(node: u32) -> (u32, Report) {
    (node, report(node, 2, history(7)))
}

/// Checks that the replica sends its promise after exactly this time.
#[track_caller]
fn expect_promise_after(replica: &mut Replica, delay: Duration) {
    if delay.is_zero() {
        return assert_eq!(replica.sent_kinds(), "Report Promise");
    }
    replica.advance(delay - MILLISECOND);
    assert_eq!(replica.sent_kinds(), "Report");
    replica.advance(MILLISECOND);
    assert_eq!(replica.sent_kinds(), "Promise");
}

#[test]
fn the_first_member_of_a_majority_prepares_at_once_and_the_others_later() {
    let prepared = "Prepare Report";
    for (members, at_once, later) in
        [(vec![2, 3], prepared, ""), (vec![1, 2], "", prepared), (vec![2], "", "")]
    {
        let mut replica = Replica::with_log(1, history(7));
        replica.take(Input::Members(members));
        assert_eq!(replica.sent_kinds(), at_once);
        replica.advance(PREPARE_DELAY);
        assert_eq!(replica.sent_kinds(), later);
        assert!(replica.consensus.promised().nonce > UNKNOWN_LINEAGE);
    }
}

#[test]
fn a_promise_waits_for_a_majority_with_its_lineage_or_for_all_members() {
    let (empty, stranger) = ((1, empty_report()), (4, Report::default()));
    for (members, reports, delay) in [
        (3, vec![peer(1)], Duration::ZERO),
        (3, vec![empty.clone()], REPORT_TIMEOUT),
        (3, vec![(1, report(1, 1, Voters { lineage: 8, ..history(7) }))], REPORT_TIMEOUT),
        (3, vec![empty, (3, empty_report())], Duration::ZERO),
        (4, vec![peer(1), peer(3)], REPORT_TIMEOUT),
        (4, vec![peer(1), stranger], Duration::ZERO),
    ] {
        let mut replica = Replica::with_log(2, history(7));
        replica.take(Input::Members((1..=members).collect()));
        replica.begin_election(&reports);
        expect_promise_after(&mut replica, delay);
    }
    let mut alone = Replica::with_log(2, history(7));
    alone.begin_election(&[]);
    alone.advance(REPORT_TIMEOUT);
    assert_eq!(alone.sent_kinds(), "Report");
}

#[test]
fn a_newer_log_of_another_lineage_promises_first() {
    for (lineage, count, goes_first) in [(8, 3, true), (8, 1, false), (7, 3, false)] {
        let other = report(1, count, Voters { lineage, ..history(7) });
        let mut replica = Replica::with_log(2, history(7));
        replica.begin_election(&[(1, other.clone()), peer(3)]);
        assert_eq!(replica.sent_kinds() == "Report", goes_first);
        replica.receive(1, Body::Promise(other.log));
        assert_eq!(replica.sent_kinds().starts_with("Promise"), goes_first);
    }
}

#[test]
fn a_volatile_replica_that_was_disconnected_lets_the_others_promise_first() {
    for (is_volatile, own, others, delay) in [
        (true, 7, 7, REPORT_TIMEOUT),
        (true, 7, UNKNOWN_LINEAGE, Duration::ZERO),
        (true, 0, 7, Duration::ZERO),
        (false, 7, 7, Duration::ZERO),
    ] {
        let mut replica = Replica::with_log(2, history(7));
        replica.consensus.bootstrap_mut().tolerates_loss = is_volatile;
        replica.consensus.store_mut().on_followed(own);
        replica.take(Input::Left);
        replica.take(Input::Members(vec![1, 2, 3]));
        let mut other = peer(1);
        other.1.log.lineage = others;
        replica.begin_election(&[other]);
        expect_promise_after(&mut replica, delay);
    }
}

#[test]
fn a_replica_does_not_promise_against_another_history_or_without_a_cluster() {
    let rivals = [1, 3].map(|node| (node, report(node, 1, history(8))));
    let empty = [1, 3].map(|node| (node, empty_report()));
    for (count, reports, wait) in [(2, rivals, Wait::OtherHistory), (0, empty, Wait::NoCluster)] {
        let mut replica = Replica::with_log(count, history(7));
        replica.begin_election(&reports);
        assert_eq!((replica.sent_kinds().as_str(), replica.wait()), ("Report", Some(wait)));
    }
}

type Setup = fn(&mut Replica);

/// Lets the peers report and promise. If the replica forces an epoch, returns whether that
/// follows a loss.
fn forced(mut replica: Replica, setup: Setup, peers: &[(u32, Report)]) -> Option<bool> {
    replica.take(Input::Members((1..=1 + u32::try_from(peers.len()).unwrap()).collect()));
    replica.take(Input::FirstStart(Some(FirstStart {
        at: replica.consensus.now(),
        rule: Rule::Unanimous,
    })));
    setup(&mut replica);
    replica.start_epoch_of(peers);
    let Body::Force(force) = replica.sent().into_iter().next()? else { panic!("not forced") };
    Some(force.is_restart)
}

const PLAIN: Setup = |_| {};
const VOLATILE: Setup = |replica| {
    replica.consensus.bootstrap_mut().tolerates_loss = true;
    replica.take(Input::Daemons(true));
};
const EMBEDDED: Setup = |replica| replica.consensus.bootstrap_mut().tolerates_loss = true;

fn volatile_report() -> Report {
    Report { is_volatile: true, ..empty_report() }
}

#[test]
fn a_first_start_needs_all_voters_or_only_volatile_replicas() {
    let forced = |setup, peers: &[_]| forced(Replica::with_log(0, history(7)), setup, peers);
    let (one, three) = (|| (1, empty_report()), || (3, empty_report()));
    assert_eq!(forced(PLAIN, &[one(), three()]), Some(false));
    let other_list = (3, Report { voters: vec![2, 3], ..empty_report() });
    assert_eq!(forced(PLAIN, &[one(), other_list]), None);
    let listening: Setup = |replica| {
        let at = replica.consensus.now() + MILLISECOND;
        replica.take(Input::FirstStart(Some(FirstStart { at, rule: Rule::Unanimous })));
    };
    assert_eq!(forced(listening, &[one(), three()]), None);
    assert_eq!(forced(PLAIN, &[one()]), None);
    assert_eq!(forced(VOLATILE, &[(1, volatile_report())]), Some(false));
    assert_eq!(forced(EMBEDDED, &[(1, volatile_report())]), None);
    let founder = || (1, Report { is_founder: true, ..empty_report() });
    assert_eq!(forced(PLAIN, &[founder()]), None);
    assert_eq!(forced(VOLATILE, &[one()]), None);
    assert_eq!(forced(PLAIN, &[(1, volatile_report())]), None);
}

#[test]
fn a_forced_epoch_waits_for_the_promise_of_each_node_that_has_reported() {
    let mut replica = Replica::with_log(0, history(7));
    replica.take(Input::FirstStart(Some(FirstStart {
        at: replica.consensus.now(),
        rule: Rule::Founder,
    })));
    replica.begin_election(&[(1, empty_report()), (3, empty_report())]);
    replica.receive(1, Body::Promise(empty_report().log));
    assert_eq!(replica.sent_kinds(), "Report Promise");
    replica.receive(3, Body::Promise(empty_report().log));
    assert_eq!(replica.sent_kinds(), "Force Ack");
}

#[test]
fn a_loss_needs_volatile_replicas_without_an_absent_majority() {
    let forced =
        |voters, setup| forced(Replica::with_log(2, voters), setup, &[(1, volatile_report())]);
    assert_eq!(forced(history(7), PLAIN), None);
    assert_eq!(forced(history(7), VOLATILE), Some(true));
    assert_eq!(forced(history(7), EMBEDDED), None);
    let absent = || [(2, 2), (4, 4), (5, 5)].into();
    assert_eq!(forced(Voters { current: absent(), ..history(7) }, VOLATILE), None);
    assert_eq!(forced(Voters { next: absent(), ..history(7) }, VOLATILE), None);
}

/// Nodes 1 and 3 start an epoch with these voters.
fn overruled(count: u64, setup: Setup, voters: &Voters) -> Replica {
    let mut replica = Replica::with_log(count, history(7));
    setup(&mut replica);
    replica.start_epoch_of(&[1, 3].map(|node| (node, report(node, 5, voters.clone()))));
    replica
}

#[test]
fn another_history_replaces_only_a_volatile_state() {
    let wait = |count, setup, voters| overruled(count, setup, &voters).wait().unwrap();
    assert_eq!(wait(2, PLAIN, history(8)), Wait::OtherHistory);
    assert_eq!(wait(1, |replica| replica.apply(1).unwrap(), history(8)), Wait::OtherHistory);
    assert_eq!(wait(1, PLAIN, history(8)), Wait::CatchUp);
    assert_eq!(wait(2, VOLATILE, history(8)), Wait::CatchUp);
}

#[test]
fn an_excluded_replica_tries_again_when_a_rival_leaves() {
    let events: [(Setup, bool); 3] = [
        (|replica| replica.receive(1, Body::Report(Report::default())), true),
        (|replica| replica.receive(1, Body::Report(report(1, 6, history(8)))), false),
        (|replica| replica.receive(4, Body::Report(Report::default())), false),
    ];
    for (case, (event, tries_again)) in events.into_iter().enumerate() {
        let (mut excluded, mut ready) = (overruled(2, PLAIN, &history(8)), Replica::ready(1));
        event(&mut excluded);
        event(&mut ready);
        assert_eq!(
            (excluded.consensus.epoch().is_none(), ready.wait()),
            (tries_again, None),
            "case {case}"
        );
    }
}

#[test]
fn a_replica_takes_no_part_until_one_with_a_seat_lists_it() {
    let voters = Voters { current: [(1, 1), (3, 3)].into(), ..history(7) };
    let peers =
        [1, 3].map(|it| (it, Report { voters: vec![1, 3], ..report(it, 1, voters.clone()) }));
    let mut replica = Replica::with_log(0, history(7));
    replica.start_epoch_of(&peers);
    replica.receive(1, Body::Report(peers[0].1.clone()));
    assert_eq!((replica.sent_kinds().as_str(), replica.wait()), ("", Some(Wait::Refused)));
    replica.receive(1, Body::Report(report(1, 1, voters)));
    replica.advance(PREPARE_DELAY);
    assert_eq!(replica.sent_kinds(), "Prepare Report");
}

#[test]
fn a_replica_that_has_lost_acknowledged_entries_reports_it_and_promises_last() {
    use crate::replication::wire::Ack;
    for (id, index, has_forgotten) in [(2, 3, true), (2, 2, false), (9, 3, false)] {
        let acknowledged = [(2, Ack { id, index })].into();
        let other = Report { acknowledged, ..report(1, 3, history(7)) };
        let mut replica = Replica::with_log(2, history(7));
        replica.begin_election(&[(1, other.clone()), peer(3)]);
        assert_eq!(replica.sent_kinds() == "Report", has_forgotten);
        let notice = replica.poll();
        assert_eq!(matches!(notice, Some(Output::Notice(Notice::Forgotten(1)))), has_forgotten);
        replica.receive(1, Body::Promise(other.log));
        assert_eq!(replica.sent_kinds().starts_with("Promise"), has_forgotten);
    }
}

#[test]
fn a_replica_that_has_just_started_waits_for_all_reports_and_for_newer_logs() {
    let newer = (1, report(1, 3, history(7)));
    for (reports, delay) in [
        (vec![peer(1), peer(3)], Duration::ZERO),
        (vec![peer(3)], START_TIMEOUT),
        (vec![newer, peer(3)], REPORT_TIMEOUT),
    ] {
        let mut replica = Replica::with_log(2, history(7));
        replica.consensus.store_mut().load(None, Vec::new());
        replica.begin_election(&reports);
        replica.next_write().unwrap();
        replica.take(Input::Written);
        expect_promise_after(&mut replica, delay);
    }
}

#[test]
fn a_running_replica_reports_that_it_discards_the_command_of_another_one() {
    for is_own in [false, true] {
        let mut replica = Replica::ready(1);
        if is_own {
            replica.submit(Some("it".into()));
        } else {
            replica.receive_commands(1);
        }
        replica.sent();
        replica.consensus.store_mut().add_disk();
        let without_it = |node| {
            let mut peer = report(node, 2, history(7));
            peer.log.last = replica.applied();
            (node, peer)
        };
        let peers = [1, 3].map(without_it);
        replica.start_epoch_of(&peers);
        assert_eq!(replica.consensus.log().last().epoch, replica.consensus.promised());
        assert_eq!(replica.consensus.store_mut().take_discarded().is_some(), !is_own);
    }
}

#[test]
fn a_part_of_a_recovered_log_allows_no_first_start() {
    // The last entry of a report has the nonce 1.
    for (origin, is_forced) in [(1, true), (2, false)] {
        let seed = report(1, 3, Voters { current: [].into(), ..history(origin) });
        let mut replica = Replica::with_log(0, history(7));
        replica.start_epoch_of(&[(1, seed), (3, empty_report())]);
        assert_eq!(replica.sent_kinds().contains("Force"), is_forced);
    }
}
