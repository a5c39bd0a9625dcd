use std::collections::BTreeMap;

use quorum::{DecidingRule, Tally, Votes};
use totem::{Evidence, Instant, NodeId, NodeSet, RingId, RingSeq};

use super::super::api::nodes::Departure;
use super::*;

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("not zero")
}

/// An event of node 1. Node 2 left if no node joined.
fn event(second: u64, joined: &[u32], is_change: bool, quorate: bool) -> MembershipEvent {
    let left = (is_change && joined.is_empty())
        .then_some((node(2), Some(Departure::Found(Evidence::Silent))));
    let (present, needed, expected, device) = (Votes::ONE, Votes::ONE, Votes::ONE, Votes::ZERO);
    MembershipEvent {
        at: Instant::from_nanos(second * 1_000_000_000),
        ring: RingId { seq: RingSeq::new(4), representative: node(1) },
        members: NodeSet::from([node(1)]),
        joined: joined.iter().copied().map(node).collect(),
        left: left.into_iter().collect::<BTreeMap<_, _>>(),
        verdict: Tally { quorate, present, needed, expected, device, why: DecidingRule::Majority },
    }
}

#[test]
fn membership_and_quorum_changes_are_kept() {
    let mut history = History::default();
    let came = event(1, &[1, 2], true, true);
    let counted_anew = event(2, &[], false, true);
    let went = event(3, &[], true, false);
    let acts_again = event(4, &[], false, true);
    for event in [&came, &counted_anew, &went, &acts_again] {
        history.note(event);
    }
    assert_eq!(history.events(), [came, went, acts_again]);
}

#[test]
fn only_the_last_events_are_kept() {
    let mut history = History::default();
    let many = u64::try_from(2 * MAX_EVENTS).expect("a small number");
    for second in 0..many {
        history.note(&event(second, &[1], true, true));
    }
    let events = history.events();
    assert_eq!(events.len(), MAX_EVENTS);
    assert_eq!(events.last(), Some(&event(many - 1, &[1], true, true)));
}
