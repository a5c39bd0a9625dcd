use std::vec::Vec;

use proptest::prelude::*;

use super::*;

fn conditions(two_node: bool, floor: u64) -> Conditions {
    Conditions { two_node, floor, ..Conditions::default() }
}

/// The smallest number that is more than half of both, found by trying.
fn naive_majority(highest_expected: u64, total: u64) -> u64 {
    (1..)
        .find(|needed| 2 * needed > highest_expected && 2 * needed > total)
        .expect("such a number exists")
}

fn naive(count: &Count, two_node_mode: bool, floor: u64) -> u64 {
    match (two_node_mode, count.members) {
        (true, 0..=2) => 1,
        (true, _) | (false, _) => naive_majority(count.highest_expected, count.total).max(floor),
    }
}

/// All distributions of zero to two votes over `nodes` nodes.
fn all_votes(nodes: u32) -> impl Iterator<Item = Vec<u64>> {
    (0..3_u64.pow(nodes)).map(move |code| {
        let digit = |node: u32| code / 3_u64.pow(node) % 3;
        (0..nodes).map(digit).collect()
    })
}

/// Totals over the nodes whose bit is set in `members`.
fn count(votes: &[u64], members: u32, highest_expected: u64) -> Count {
    let present = votes.iter().enumerate().filter(|(node, _)| members >> node & 1 == 1);
    let (members, total) = present.fold((0, 0), |(n, sum), (_, votes)| (n + 1, sum + votes));
    Count { members, total, highest_expected }
}

#[test]
fn majority_matches_the_naive_definition_for_up_to_six_nodes() {
    for nodes in 0..=6 {
        for votes in all_votes(nodes) {
            for members in 0..1_u32 << nodes {
                for highest_expected in 0..=13 {
                    let count = count(&votes, members, highest_expected);
                    for mode in [false, true] {
                        let decided = decide(&count, &conditions(mode, 0));
                        assert_eq!(decided.needed, naive(&count, mode, 0), "{count:?} {mode}");
                    }
                }
            }
        }
    }
}

#[test]
fn no_two_partitions_of_up_to_six_nodes_are_quorate() {
    for nodes in 0..=6 {
        for votes in all_votes(nodes) {
            let everything: u64 = votes.iter().sum();
            let all = (1_u32 << nodes) - 1;
            for highest_expected in everything..=everything + 1 {
                for members in 0..=all {
                    // The complement is the largest disjoint set. Its subsets have fewer votes.
                    let [here, there] = [members, all & !members].map(|part| {
                        let count = count(&votes, part, highest_expected);
                        count.total >= decide(&count, &conditions(false, 0)).needed
                    });
                    assert!(!(here && there), "{votes:?} split by {members:b}");
                }
            }
        }
    }
}

#[test]
fn documented_examples() {
    // members, total, highest expected, two-node, floor: needed, why
    for (members, total, highest_expected, mode, floor, needed, why) in [
        (3, 3, 3, false, 0, 2, DecidingRule::Majority),
        (2, 2, 3, false, 2, 2, DecidingRule::Majority),
        (4, 4, 4, false, 0, 3, DecidingRule::Majority),
        (1, 1, 1, true, 1, 1, DecidingRule::TwoNode),
        (2, 2, 1, true, 1, 1, DecidingRule::TwoNode),
        (3, 3, 1, true, 1, 2, DecidingRule::Majority),
        (2, 2, 5, false, 3, 3, DecidingRule::Majority),
        (4, 4, 5, false, 5, 5, DecidingRule::EarlierMajority),
        (1, 1, 3, false, 0, 2, DecidingRule::Majority),
        (0, 0, 0, false, 0, 1, DecidingRule::Majority),
    ] {
        let count = Count { members, total, highest_expected };
        let expected = Decision { needed, floor: needed, why };
        assert_eq!(decide(&count, &conditions(mode, floor)), expected, "{count:?} {mode} {floor}");
    }
}

proptest! {
    #[test]
    fn large_sums_do_not_wrap(
        members in 0_usize..200,
        total: u64,
        highest_expected in 0..=u64::from(u32::MAX),
        floor: u64,
        mode: bool,
    ) {
        let decided = decide(&Count { members, total, highest_expected }, &conditions(mode, floor));
        let wide = |votes: u64| u128::from(votes);
        prop_assert!(decided.needed > 0);
        if decided.why != DecidingRule::TwoNode {
            prop_assert!(2 * wide(decided.needed) > wide(total));
            prop_assert!(2 * wide(decided.needed) > wide(highest_expected));
            prop_assert!(decided.needed >= floor);
        }
    }
}

/// A naive definition of quorate: `wait_for_all` is satisfied, and the votes are more than half, or
/// half with the tie-breaker node if no more votes than the expected ones ever counted.
fn naively_quorate(count: &Count, conditions: &Conditions) -> bool {
    if conditions.waiting {
        return false;
    }
    let (twice, all) = (2 * count.total, count.highest_expected.max(count.total));
    if conditions.two_node && count.members <= 2 {
        return count.total > 0;
    }
    let enough = twice > all && count.total >= conditions.floor;
    let tie = conditions.has_tie_breaker
        && count.total > 0
        && twice == all
        && conditions.floor <= all / 2 + 1;
    enough || tie
}

#[test]
fn all_rules_together_match_the_naive_definition() {
    for members in 0..=6 {
        for total in 0..=13 {
            for highest_expected in 0..=13 {
                for floor in 0..=9 {
                    for bits in 0..8_u8 {
                        let [two_node, has_tie_breaker, waiting] =
                            [1, 2, 4].map(|bit| bits & bit != 0);
                        let count = Count { members, total, highest_expected };
                        let conditions =
                            Conditions { has_tie_breaker, waiting, ..conditions(two_node, floor) };
                        let found = decide(&count, &conditions).is_met_by(total);
                        let expected = naively_quorate(&count, &conditions);
                        assert_eq!(found, expected, "{count:?} {conditions:?}");
                    }
                }
            }
        }
    }
}

#[test]
fn with_a_tie_breaker_no_two_partitions_of_up_to_six_nodes_are_quorate() {
    for nodes in 1..=6 {
        for votes in all_votes(nodes) {
            let highest_expected: u64 = votes.iter().sum();
            let all = (1_u32 << nodes) - 1;
            for members in 0..=all {
                for tie in 0..nodes {
                    let quorate = |part: u32| {
                        let count = count(&votes, part, highest_expected);
                        let has_tie_breaker = part >> tie & 1 == 1;
                        let conditions = Conditions { has_tie_breaker, ..Conditions::default() };
                        decide(&count, &conditions).is_met_by(count.total)
                    };
                    let both = quorate(members) && quorate(all & !members);
                    assert!(!both, "{votes:?} split by {members:b}, tie-breaker {tie}");
                }
            }
        }
    }
}
