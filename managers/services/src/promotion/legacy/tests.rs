use std::collections::BTreeSet;

use super::{LastPrimary, MAX_TERMS};
use crate::promotion::{Evidence, Obstacle, Presence, Report};

/// The record after promotions on these nodes of a cluster of two.
fn after(primaries: &[u32]) -> LastPrimary {
    let mut record = LastPrimary::default();
    for node in primaries {
        record.advance([].into_iter());
        record.promote(*node);
        record.nodes = BTreeSet::from([1, 2]);
    }
    record
}

/// The evidence of the first nodes after their restart.
fn restarted(records: &[LastPrimary]) -> Evidence {
    let report = |record: &LastPrimary| Report { record: record.clone(), ..Report::default() };
    Evidence { reports: (1..).zip(records.iter().map(report)).collect(), ..Evidence::default() }
}

fn obstacles(evidence: &Evidence, others: Presence) -> Vec<Option<Obstacle>> {
    let nodes = BTreeSet::from([1, 2]);
    evidence.reports.keys().map(|id| evidence.obstacle(*id, &nodes, |_| others)).collect()
}

#[track_caller]
fn assert_restart(records: &[LastPrimary], expected: &[Option<Obstacle>], best: u32) {
    let evidence = restarted(records);
    assert_eq!(obstacles(&evidence, Presence::Absent), expected);
    assert_eq!(evidence.best(evidence.reports.keys().copied()), Some(best));
}

#[test]
fn after_a_restart_only_the_last_primary_is_promoted() {
    use Obstacle::{NotLast, Outdated};
    assert_restart(&[after(&[]), after(&[])], &[None, None], 1);
    assert_restart(&[after(&[2]), after(&[2])], &[Some(NotLast(2)), None], 2);
    assert_restart(&[after(&[1]), after(&[1, 2])], &[Some(Outdated(2)), None], 2);
}

#[test]
fn an_absent_or_wiped_node_may_have_been_the_primary() {
    use Obstacle::{Absent, Blank, Outdated};
    assert_restart(&[after(&[])], &[Some(Absent(2))], 1);
    assert_restart(&[after(&[1])], &[Some(Absent(2))], 1);
    assert_restart(&[after(&[1]), after(&[])], &[Some(Blank(2)), Some(Outdated(1))], 1);
    let removed = restarted(&[after(&[1])]).obstacle(1, &BTreeSet::from([1]), |_| Presence::Absent);
    assert_eq!(removed, Some(Absent(2)));
}

#[test]
fn a_restored_primary_and_diverged_histories_need_consent() {
    use Obstacle::{Diverged, NotLast, Outdated};
    let mut later = LastPrimary { secondaries: BTreeSet::from([2]), ..after(&[1]) };
    later.advance([].into_iter());
    assert_restart(&[after(&[1]), later], &[Some(Outdated(2)), Some(NotLast(1))], 2);
    assert_restart(&[after(&[1, 1]), after(&[1, 2])], &[Some(Diverged(2)), Some(Diverged(1))], 1);
}

#[test]
fn a_successor_of_long_histories_covers_them_and_keeps_its_own_id() {
    let history = |node: u32, count: u64| {
        let mut record = LastPrimary::default();
        for number in 0..count {
            record.promote(node);
            record.identify(1000 * u64::from(node) + number);
        }
        record
    };
    assert!(history(1, 64).covers(&history(1, 1)));
    assert!(!history(1, 65).covers(&history(1, 1)));
    let others = [history(2, 100), history(3, 100)];
    let mut record = history(1, 1);
    record.advance(others.iter());
    assert!(others.iter().all(|it| record.covers(it)));
    assert_eq!((record.terms.len(), record.terms.last()), (MAX_TERMS, Some(&1000)));
}

/// The record after a promotion on `node` that has not succeeded.
fn failed(before: &LastPrimary, node: u32) -> LastPrimary {
    let mut record = before.clone();
    record.promote(node);
    LastPrimary { before: Some(Box::new(before.clone())), ..record }
}

#[test]
fn a_failed_promotion_does_not_hide_a_wiped_node() {
    let evidence = restarted(&[after(&[2, 1]), failed(&after(&[]), 2)]);
    assert_eq!(obstacles(&evidence, Presence::Absent)[0], Some(Obstacle::Blank(2)));
}

#[test]
fn a_failed_promotion_is_no_proof() {
    use Obstacle::{Outdated, Unfinished};
    assert_restart(
        &[after(&[1]), failed(&after(&[1]), 2)],
        &[Some(Outdated(2)), Some(Unfinished)],
        1,
    );
}

#[test]
fn a_failed_promotion_does_not_change_which_node_has_the_newest_data() {
    let mut last = LastPrimary { secondaries: BTreeSet::from([2, 3]), ..after(&[1]) };
    last.advance([].into_iter());
    for (case, records, best) in [
        ("the primary has copied it", vec![failed(&last, 2), failed(&last, 2)], 1),
        ("the primary is wiped", vec![after(&[]), failed(&last, 2)], 2),
        ("the primary is restored", vec![after(&[1]), failed(&last, 2)], 2),
        ("another secondary", vec![after(&[]), failed(&last, 2), last.clone()], 3),
        ("a later primary", vec![after(&[]), failed(&last, 2), after(&[1, 3])], 3),
        ("a former primary", vec![failed(&after(&[1]), 1), after(&[1, 2])], 2),
        ("the last primary", vec![after(&[1]), failed(&after(&[1, 2]), 2)], 2),
        ("a wiped node", vec![failed(&after(&[]), 1), last.clone()], 2),
    ] {
        let evidence = restarted(&records);
        assert_eq!(evidence.best(evidence.reports.keys().copied()), Some(best), "{case}");
    }
}

#[test]
fn only_a_consent_overrules_a_veto() {
    let mut evidence = restarted(&[after(&[2])]);
    let report = evidence.reports.get_mut(&1).unwrap();
    (report.is_current, report.veto) = (true, Some("late".to_owned()));
    assert_eq!(obstacles(&evidence, Presence::Absent), [Some(Obstacle::Veto("late".to_owned()))]);
    evidence.consent = Some(1);
    assert_eq!(obstacles(&evidence, Presence::Absent), [None]);
}

#[test]
fn a_new_clone_does_not_wait_for_absent_nodes_unless_it_has_run_before() {
    for (record, expected) in [(after(&[]), None), (after(&[1]), Some(Obstacle::Absent(2)))] {
        let evidence = Evidence { is_new: true, ..restarted(&[record]) };
        assert_eq!(obstacles(&evidence, Presence::Absent), [expected]);
    }
}
