//! Which of two histories abstains.

use super::super::tests::{history, report};
use super::super::wire::Voters;
use super::*;

fn collect(reports: &[&Report]) -> Reports {
    let mut all = Reports::default();
    (1..).zip(reports).for_each(|(node, report)| all.insert(node, (*report).clone()));
    all
}

/// The nodes that abstain after these reports of the nodes from 1 on.
fn abstaining(reports: &[&Report]) -> Vec<u32> {
    let all = collect(reports);
    (1..=3).filter(|node| all.must_abstain(*node)).collect()
}

#[test]
fn a_history_continues_with_a_majority_or_if_the_other_one_is_volatile() {
    let (own, rival) = (report(1, 2, history(7)), report(2, 3, history(8)));
    assert_eq!(abstaining(&[&own, &rival]), [1, 2]);
    assert_eq!(abstaining(&[&own, &own, &rival]), [3]);
    assert_eq!(abstaining(&[&own, &Report { is_volatile: true, ..rival }]), [2]);
}

#[test]
fn losses_do_not_separate_volatile_replicas() {
    let [own, rival] = [7, 8].map(|first| report(1, 2, Voters { origin: 0, ..history(first) }));
    assert_eq!(abstaining(&[&own, &rival]), [1, 2]);
    assert_eq!(abstaining(&[&own, &Report { is_volatile: true, ..rival }]), [0; 0]);
}

#[test]
fn only_another_replica_with_a_seat_admits_a_node() {
    let without = Report { voters: vec![1, 2], ..report(1, 2, history(7)) };
    let (replaced, own) = (report(99, 2, history(7)), report(3, 2, history(7)));
    assert!(!collect(&[&without, &replaced, &own]).admits(3, &history(7).current));
}
