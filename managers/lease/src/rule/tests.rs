//! The parts of the rule that the search leaves out: real times, changed terms, and pauses.

use std::collections::BTreeSet;
use std::time::Duration;

use confdb::cluster::lease::wait;

use super::{Holding, Lease, List, Rule, Terms, Votes};

const MAJORITY: Votes = Votes { is_quorate: true, present: 2, off: 0, absent: 1, total: 3 };

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

fn terms(nodes: &[u32], seconds: u64) -> Terms {
    Terms { nodes: nodes.iter().copied().collect(), length: Duration::from_secs(seconds) }
}

/// Joins a ring with the nodes 1 and 2 at the time `now`, and asks for the resource `a`.
fn start(mut rule: Rule, now: Duration, ring: u64) -> Rule {
    rule.on_ring(now, ring, [1, 2].into(), &BTreeSet::new());
    rule.on_votes(now, MAJORITY);
    rule.want("a");
    rule
}

fn empty_list() -> List {
    List { sent: ms(0), length: ms(7000), resources: [].into(), overhang: ms(0), blocked: ms(0) }
}

/// Sends a list that returns at once, and returns the deadline of the lease.
fn renew(rule: &mut Rule, now: Duration) -> Option<Duration> {
    if let Some(list) = rule.poll(now) {
        rule.on_list(now, rule.me, &list, true);
    }
    rule.view(now).own.get("a").copied()
}

#[test]
fn the_wait_covers_a_slow_clock_and_a_late_kernel() {
    for length in [4000, 7000, 13_000, 63_000].map(ms) {
        // The lifetime of an address is 0.8 s longer, and the kernel is up to 1.01 s late.
        assert!((length + ms(1810)) * 11 / 10 <= wait(length));
    }
}

#[test]
fn a_silent_node_is_awaited_and_its_lease_counts_from_its_last_list() {
    let mut rule = start(Rule::new(1, terms(&[1, 2], 7)), ms(1000), 4);
    let list = List { resources: [("a".to_owned(), 4)].into(), ..empty_list() };
    rule.on_list(ms(2000), 2, &list, true);
    rule.on_ring(ms(6000), 8, [1].into(), &[1].into());
    rule.on_votes(ms(6100), MAJORITY);
    assert_eq!(renew(&mut rule, ms(11_699)), None);
    assert_eq!(rule.deadline(ms(11_699)), ms(11_700));
    assert_eq!(renew(&mut rule, ms(11_700)), Some(ms(18_700)));
}

#[test]
fn a_list_of_an_earlier_ring_is_not_taken_for_the_present_one() {
    let mut rule = start(Rule::new(1, terms(&[1], 7)), ms(0), 4);
    let old = rule.poll(ms(0)).unwrap();
    rule.on_ring(ms(100), 8, [1].into(), &[1].into());
    rule.on_votes(ms(100), MAJORITY);
    let new = rule.poll(ms(100)).unwrap();
    rule.on_list(ms(200), 1, &old, true);
    assert_eq!(rule.holdings()["a"], Holding::Wanted);
    rule.on_list(ms(200), 1, &new, true);
    assert_eq!(rule.holdings()["a"], Holding::Held(Lease { deadline: ms(7100), ring: 8 }));
}

#[test]
fn a_removed_node_and_a_longer_lease_count_for_their_former_wait() {
    for (former, end) in [(terms(&[1, 2, 3], 7), 10_700), (terms(&[1, 2], 13), 17_300)] {
        let mut changed = Rule::new(1, former);
        changed.set_terms(ms(1000), terms(&[1, 2], 7));
        let mut restarted = Rule::new(1, changed.terms_to_store(ms(1000)));
        restarted.set_terms(ms(1000), terms(&[1, 2], 7));
        let mut newcomer = start(Rule::new(2, terms(&[1, 2], 7)), ms(1000), 4);
        for rule in [changed, restarted] {
            let mut rule = start(rule, ms(1000), 4);
            newcomer.on_list(ms(1000), 1, &rule.clone().poll(ms(1000)).unwrap(), true);
            rule.on_list(ms(1000), 2, &empty_list(), true);
            assert_eq!(renew(&mut rule, ms(end - 1)), None);
            assert!(renew(&mut rule, ms(end)).is_some());
            assert_eq!(rule.terms_to_store(ms(end)), terms(&[1, 2], 7));
        }
        assert_eq!(renew(&mut newcomer, ms(end - 1)), None);
        assert!(renew(&mut newcomer, ms(end)).is_some());
    }
}

#[test]
fn lowered_votes_count_only_when_every_absent_node_is_off() {
    for (off, absent, is_granted) in [(0, 2, false), (1, 1, false), (2, 0, true)] {
        let mut rule = start(Rule::new(1, terms(&[1], 7)), ms(0), 4);
        rule.on_votes(ms(0), Votes { present: 1, off, absent, ..MAJORITY });
        assert_eq!(renew(&mut rule, ms(0)).is_some(), is_granted, "{off} nodes are off");
    }
}

#[test]
fn of_two_holders_after_a_pause_the_earlier_one_ends() {
    let [mut paused, mut successor] = [(2, 4), (1, 12)].map(|(me, ring)| {
        let mut rule = start(Rule::new(me, terms(&[me], 7)), ms(0), ring);
        assert!(renew(&mut rule, ms(0)).is_some());
        rule
    });
    let (old, new) = (paused.poll(ms(500)).unwrap(), successor.poll(ms(500)).unwrap());
    paused.on_list(ms(500), 1, &new, true);
    successor.on_list(ms(500), 2, &old, true);
    paused.on_list(ms(500), 2, &old, true);
    assert_eq!(paused.holdings()["a"], Holding::Ended);
    assert!(matches!(successor.holdings()["a"], Holding::Held(_)));
}

#[test]
fn an_owner_knows_that_another_node_could_not_take_over_yet() {
    let mut owner = start(Rule::new(1, terms(&[1, 2, 3], 7)), ms(0), 4);
    let mut restarted = start(Rule::new(2, terms(&[1, 2, 3], 7)), ms(20_000), 4);
    for (now, is_blocked) in [(20_000, true), (29_500, true), (30_000, false)] {
        let list = restarted.poll(ms(now)).unwrap();
        restarted.on_list(ms(now), 2, &list, true);
        owner.on_list(ms(now), 2, &list, true);
        assert_eq!(owner.view(ms(now)).is_blocked(), is_blocked, "{now}");
    }
}
