use quorum::{DecidingRule, Tally, Votes};
use totem::{Evidence, RingId, RingSeq};

use super::super::super::api::nodes::Departure;
use super::*;

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("not zero")
}

fn set(ids: &[u32]) -> NodeSet {
    ids.iter().copied().map(node).collect()
}

fn event(seq: u64, members: &[u32], joined: &[u32], left: &[u32]) -> MembershipEvent {
    let silent = |&id: &u32| (node(id), Some(Departure::Found(Evidence::Silent)));
    let (present, needed, expected, device) = (Votes::ONE, Votes::ONE, Votes::ONE, Votes::ZERO);
    MembershipEvent {
        at: Instant::from_nanos(seq),
        ring: RingId { seq: RingSeq::new(seq), representative: node(1) },
        members: set(members),
        joined: set(joined),
        left: left.iter().map(silent).collect(),
        verdict: Tally {
            quorate: true,
            present,
            needed,
            expected,
            device,
            why: DecidingRule::Majority,
        },
    }
}

#[test]
fn merged_events_contain_the_net_changes_of_members() {
    let first = event(4, &[1, 2, 3], &[2, 3], &[2]);
    // Node 2 had restarted before it left. Node 3 was a member only between the two events.
    let second = event(8, &[1, 4], &[4], &[2, 3]);
    assert_eq!(join(&first, second), event(8, &[1, 4], &[4], &[2]));
    let second = event(8, &[1, 2, 3], &[3], &[3]);
    assert_eq!(join(&first, second), event(8, &[1, 2, 3], &[2, 3], &[2]));
}

#[test]
fn a_restarted_node_counts_as_left_and_joined() {
    let before = BTreeMap::from([(node(1), 4), (node(2), 4), (node(3), 4)]);
    let now = BTreeMap::from([(node(1), 4), (node(2), 8)]);
    assert_eq!(missing_in(&before, &now), set(&[2]), "came");
    assert_eq!(missing_in(&now, &before), set(&[2, 3]), "went");
}
