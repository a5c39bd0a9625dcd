//! Ties among members that came with different expected votes.

use super::cluster::Cluster;
use super::*;
use crate::handover::begin;
use crate::losses::on_uncounted;

fn lowest() -> Rules {
    Rules { tie_breaker: Some(TieBreaker::Lowest), ..Rules::default() }
}

/// Nodes with one vote each. The first two have lowered their expected votes to their own.
fn lowered(nodes: usize) -> Cluster {
    let mut cluster = Cluster::new(&std::vec![1; nodes], &[], &lowest());
    cluster.divide(&[0, 0, 2, 3, 4, 5, 6][..nodes], &NodeSet::new());
    for counter in &mut cluster.counters[..2] {
        assert_eq!(counter.on_expected(Votes::new(2)), Ok(()));
    }
    cluster
}

#[test]
fn a_returning_node_ends_the_tie_between_the_others() {
    // Of seven nodes, three are too few for the expected votes of the file.
    for nodes in [3, 7] {
        let mut cluster = lowered(nodes);
        cluster.divide(&[0, 0, 0, 3, 4, 5, 6][..nodes], &NodeSet::new());
        cluster.divide(&[0, 1, 1, 3, 4, 5, 6][..nodes], &NodeSet::new());
        assert_eq!(cluster.quorate_parts(), [1].into(), "{nodes} nodes");
    }
}

#[test]
fn members_need_no_confirmations_while_a_node_of_the_ring_sends_none() {
    for (are_upgraded, expected) in [(true, 3), (false, 2)] {
        let mut cluster = lowered(3);
        cluster.counters.iter_mut().for_each(|it| begin(it, are_upgraded));
        cluster.divide(&[0, 0, 0], &NodeSet::new());
        cluster.counters[0].on_departure(NOW, &gone(&[3]));
        assert_eq!(shown(&cluster.counters[0]), (expected, 2, 2, true));
    }
}

#[test]
fn a_node_that_leaves_with_remove_is_no_longer_expected() {
    let mut cluster = lowered(3);
    cluster.divide(&[0, 0, 0], &NodeSet::new());
    cluster.counters[0].on_departure(NOW, &removed(&[3], &[3]));
    cluster.counters[0].on_departure(NOW, &gone(&[2]));
    assert_eq!(shown(&cluster.counters[0]), (2, 1, 1, true));
}

#[test]
fn a_node_that_missed_a_downscale_ends_the_tie_of_members_without_quorum() {
    let rules = Rules { wait_for_all: true, allow_downscale: true, ..lowest() };
    let mut cluster = Cluster::new(&[1; 5], &[], &rules);
    cluster.divide(&[0; 5], &NodeSet::new());
    cluster.leave(4);
    for parts in [[0, 1, 2, 3, 4], [0; 5], [0, 0, 1, 1, 1]] {
        cluster.divide(&parts, &NodeSet::new());
    }
    assert_eq!(cluster.quorate_parts(), [1].into());
}

#[test]
fn a_node_that_is_lost_while_it_joins_is_expected_if_all_members_confirm() {
    for (are_upgraded, expected) in [(true, (4, 2, 2, true)), (false, (2, 2, 2, true))] {
        let first = &mut lowered(5).counters[0];
        begin(first, are_upgraded);
        // Node 9 is not configured, so it has no vote on either side.
        on_uncounted(first, &nodes(&[3, 4, 9]));
        assert_eq!(shown(first), expected);
        on_uncounted(first, &nodes(&[3, 4, 5]));
        assert_eq!(first.verdict().quorate, !are_upgraded);
    }
}

proptest! {
    /// Whatever the nodes expect, and in whichever order they have met.
    #[test]
    fn one_split_never_leaves_two_quorate_partitions(
        votes in prop::collection::vec(1_u32..3, 2..=6),
        expected in prop::collection::vec(prop::option::of(1_u32..12), 6),
        meetings in prop::collection::vec(prop::collection::vec(0_u8..3, 6), 0..3),
        halves in prop::collection::vec(0_u8..2, 6),
    ) {
        let nodes = votes.len();
        let mut cluster = Cluster::new(&votes, &expected, &lowest());
        for parts in meetings.iter().chain([&std::vec![0; nodes], &halves]) {
            cluster.divide(&parts[..nodes], &NodeSet::new());
        }
        prop_assert!(cluster.quorate_parts().len() <= 1, "{:?}", cluster.parts);
        prop_assert_eq!(cluster.disagreement(), None);
    }
}
