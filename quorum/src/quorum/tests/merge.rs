//! Merging members from different partitions.

use super::cluster::Cluster;
use super::*;

/// The state that a member of this partition would announce.
fn as_member(quorum: &Quorum) -> State {
    State { last_quorate: 0, ..quorum.state() }
}

/// A node that joins with its own configuration.
fn newcomer(me: u32, votes: &[(u32, u32)], expected: Option<u32>) -> Quorum {
    let votes = votes.iter().map(|&(id, votes)| (node(id), Votes::new(votes))).collect();
    let expected = expected.map(Votes::new);
    Quorum::new(&Config::new(node(me), votes, expected, false).expect("valid"))
}

/// Merges the partition of `old` with the node `new`. Returns the reported differences.
fn merge(old: &mut Quorum, members: &[u32], new: &mut Quorum, id: u32) -> Vec<Output> {
    let mut received: BTreeMap<NodeId, State> =
        members.iter().map(|&member| (node(member), as_member(old))).collect();
    received.insert(node(id), new.state());
    while old.poll().is_some() {}
    while new.poll().is_some() {}
    old.on_states(NOW, &received);
    new.on_states(NOW, &received);
    assert_eq!(old.verdict(), new.verdict(), "both sides have the same verdict");
    let outputs: Vec<Output> = std::iter::from_fn(|| old.poll()).collect();
    let differs = |output: &Output| matches!(output, Output::ConfigDiffers { .. });
    let theirs: Vec<Output> = std::iter::from_fn(|| new.poll()).filter(differs).collect();
    let ours: Vec<Output> = outputs.into_iter().filter(differs).collect();
    assert_eq!(ours, theirs, "both sides report the same");
    ours
}

const FIVE: [(u32, u32); 5] = [(1, 1), (2, 1), (3, 1), (4, 1), (5, 1)];

fn three_of_five() -> Quorum {
    let mut quorum = configured(&[1; 5], None, false);
    join(&mut quorum, &[1, 2, 3], 5);
    quorum
}

#[test]
fn a_joining_node_with_higher_expected_votes_does_not_block_the_cluster() {
    // In CMAN, a node with `expected_votes="9"` that joins three of five nodes blocks them all.
    let mut members = three_of_five();
    let mut other = newcomer(5, &FIVE, Some(9));
    let outputs = merge(&mut members, &[1, 2, 3], &mut other, 5);
    assert_eq!(shown(&members), (5, 4, 3, true));
    let what = Difference::Expected { theirs: Votes::new(9), ours: Votes::new(5) };
    assert_eq!(outputs, [Output::ConfigDiffers { node: node(5), difference: what }]);
    // The higher number has no lasting effect.
    members.on_departure(NOW, &gone(&[5]));
    assert_eq!(shown(&members), (5, 3, 3, true));
    other.on_departure(NOW, &gone(&[1, 2, 3]));
    assert_eq!(shown(&other), (5, 1, 3, false));
}

#[test]
fn a_joining_node_adopts_the_vote_table_of_the_quorate_side() {
    let mut members = three_of_five();
    let mut other = newcomer(5, &[(1, 1), (2, 1), (3, 1), (4, 1), (5, 10)], None);
    let outputs = merge(&mut members, &[1, 2, 3], &mut other, 5);
    assert_eq!(shown(&other), (5, 4, 3, true));
    let votes = Difference::Votes { theirs: Votes::new(10), ours: Votes::ONE };
    assert!(outputs.contains(&Output::ConfigDiffers { node: node(5), difference: votes }));
    other.on_departure(NOW, &gone(&[1, 2, 3]));
    assert!(!other.verdict().quorate, "its own configuration with ten votes does not count");
}

#[test]
fn joining_nodes_learn_votes_set_at_runtime() {
    let mut members = three_of_five();
    members.set_votes(node(1), Votes::new(2)).expect("the request can be met");
    deliver(&mut members, 1);
    assert_eq!(shown(&members), (5, 4, 3, true));
    let mut other = newcomer(4, &FIVE, None);
    merge(&mut members, &[1, 2, 3], &mut other, 4);
    assert_eq!(other.voter(node(1)).votes, Votes::new(2));
}

#[test]
fn a_joining_node_neither_spreads_nor_keeps_two_node_mode() {
    let mut members = three_of_five();
    let votes = [(node(4), Votes::ONE), (node(5), Votes::ONE)].into();
    let mut other = Quorum::new(&Config::new(node(5), votes, None, true).expect("valid"));
    let outputs = merge(&mut members, &[1, 2, 3], &mut other, 5);
    assert!(!members.two_node() && !other.two_node());
    let what = Difference::TwoNode { theirs: true };
    assert!(outputs.contains(&Output::ConfigDiffers { node: node(5), difference: what }));
    other.on_departure(NOW, &gone(&[1, 2, 3]));
    assert!(!other.verdict().quorate, "one of five nodes is not quorate");
}

#[test]
fn a_joining_node_does_not_end_two_node_mode() {
    let mut members = configured(&[1, 1], None, true);
    join(&mut members, &[1], 2);
    assert_eq!(shown(&members), (2, 1, 1, true));
    let mut other = newcomer(2, &[(1, 1), (2, 1)], None);
    merge(&mut members, &[1], &mut other, 2);
    assert_eq!(members.verdict().why, DecidingRule::TwoNode);
    members.on_departure(NOW, &gone(&[2]));
    assert_eq!(shown(&members), (2, 1, 1, true));
}

#[test]
fn lowered_expected_votes_recover_once_enough_nodes_join() {
    let mut last = configured(&[1; 5], None, false);
    join(&mut last, &[1], 5);
    last.set_expected(Votes::ONE).expect("accepted by CMAN, too");
    deliver(&mut last, 1);
    assert_eq!(shown(&last), (1, 1, 1, true));
    // Two nodes are not enough for five expected votes, so the last node keeps its quorum.
    let mut second = newcomer(2, &FIVE, None);
    merge(&mut last, &[1], &mut second, 2);
    assert_eq!(shown(&last), (1, 2, 2, true));
    let mut third = newcomer(3, &FIVE, None);
    merge(&mut last, &[1, 2], &mut third, 3);
    assert_eq!(shown(&last), (5, 3, 3, true));
}

#[test]
fn without_quorum_the_highest_expected_votes_win() {
    let mut one = configured(&[1; 5], None, false);
    join(&mut one, &[1], 5);
    let mut other = newcomer(2, &FIVE, Some(9));
    let received = [(node(1), one.state()), (node(2), other.state())].into();
    one.on_states(NOW, &received);
    other.on_states(NOW, &received);
    assert_eq!(shown(&one), (9, 2, 5, false));
    assert_eq!(shown(&other), (9, 2, 5, false));
}

#[test]
fn of_two_quorate_sides_the_one_with_more_votes_leads() {
    // Only a wrong configuration or an operator can make both sides quorate.
    let mut large = three_of_five();
    let mut small = newcomer(4, &FIVE, Some(1));
    small.on_states(NOW, &[(node(4), small.state())].into());
    assert!(small.verdict().quorate);
    merge(&mut large, &[1, 2, 3], &mut small, 4);
    assert_eq!(shown(&small), (5, 4, 3, true));
}

/// A node without a configured node list.
fn undescribed(me: u32, votes: u32, expected: u32) -> Quorum {
    let votes = [(node(me), Votes::new(votes))].into();
    let config = Config::new(node(me), votes, Some(Votes::new(expected)), false).expect("valid");
    let mut quorum = Quorum::new(&config.without_node_list());
    let alone = [(node(me), quorum.state())].into();
    quorum.on_states(NOW, &alone);
    quorum
}

#[test]
fn without_a_node_list_each_node_announces_its_own_votes() {
    // In CMAN, two nodes without a configuration count each other: "Total votes: 2".
    let (mut one, mut two) = (undescribed(1, 1, 1), undescribed(2, 1, 1));
    merge(&mut one, &[1], &mut two, 2);
    assert_eq!((shown(&one), shown(&two)), ((1, 2, 2, true), (1, 2, 2, true)));
    // A node that left is forgotten but still expected. When it returns, its announced votes count
    // again.
    one.on_departure(NOW, &gone(&[2]));
    assert_eq!(shown(&one), (1, 1, 2, false));
    let mut two = undescribed(2, 1, 1);
    merge(&mut one, &[1], &mut two, 2);
    assert!(one.verdict().quorate && two.verdict().quorate);
    let mut three = undescribed(3, 4, 1);
    merge(&mut one, &[1, 2], &mut three, 3);
    assert_eq!((shown(&one), shown(&three)), ((1, 6, 4, true), (1, 6, 4, true)));
}

#[test]
fn without_a_node_list_expected_votes_still_apply() {
    let (mut one, mut two) = (undescribed(1, 1, 3), undescribed(2, 1, 3));
    assert_eq!(shown(&one), (3, 1, 2, false));
    merge(&mut one, &[1], &mut two, 2);
    assert_eq!((shown(&one), shown(&two)), ((3, 2, 2, true), (3, 2, 2, true)));
}

#[test]
fn without_a_node_list_votes_set_at_runtime_are_kept() {
    let (mut one, mut two) = (undescribed(1, 1, 1), undescribed(2, 1, 1));
    merge(&mut one, &[1], &mut two, 2);
    for member in [&mut one, &mut two] {
        let set = Message::SetVotes { node: node(2), votes: Votes::new(2) };
        member.on_message(node(1), &set).expect("the request can be met");
    }
    let mut three = undescribed(3, 1, 1);
    merge(&mut two, &[1, 2], &mut three, 3);
    assert_eq!(three.voter(node(2)).votes, Votes::new(2));
    assert_eq!(shown(&three), (1, 4, 3, true));
}

#[test]
fn votes_set_before_losing_quorum_count_the_same_on_all_nodes() {
    let mut left = three_of_five();
    left.set_votes(node(1), Votes::new(2)).expect("the request can be met");
    deliver(&mut left, 1);
    left.set_votes(node(4), Votes::new(2)).expect("the request can be met");
    deliver(&mut left, 1);
    left.on_departure(NOW, &gone(&[2, 3]));
    assert_eq!(shown(&left), (5, 2, 3, false));
    let mut other = newcomer(5, &FIVE, None);
    merge(&mut left, &[1], &mut other, 5);
    assert_eq!(shown(&other), (5, 3, 3, true), "node 1 announces two votes");
    let absent = |quorum: &Quorum| quorum.voter(node(4)).votes;
    assert_eq!((absent(&left), absent(&other)), (Votes::ONE, Votes::ONE));
}

#[test]
fn a_joining_node_with_other_rules_is_reported_and_does_not_apply_them() {
    let mut members = configured(&[1; 4], None, false);
    join(&mut members, &[1, 2, 3], 4);
    let rules = Rules { tie_breaker: Some(TieBreaker::Highest), ..Rules::default() };
    let mut other = Cluster::new(&[1; 4], &[], &rules).counters.remove(3);
    let outputs = merge(&mut members, &[1, 2, 3], &mut other, 4);
    assert_eq!(outputs, [Output::ConfigDiffers { node: node(4), difference: Difference::Rules }]);
    other.on_departure(NOW, &gone(&[1, 2]));
    assert_eq!(shown(&other), (4, 2, 3, false));
}

#[test]
fn a_difference_names_both_values_and_the_setting_to_correct() {
    let difference = Difference::Expected { theirs: Votes::new(9), ours: Votes::new(5) };
    let text = "it expects 9 votes, the cluster 5: correct expected_votes in its cluster.conf";
    assert_eq!(difference.to_string(), text);
}

/// Four nodes after an even split. Node 2 is first in the list of tie-breakers.
fn split_evenly() -> Cluster {
    let tie_breaker = Some(TieBreaker::List([2, 3].map(node).into()));
    let mut cluster = Cluster::new(&[1; 4], &[], &Rules { tie_breaker, ..Rules::default() });
    cluster.divide(&[0, 0, 0, 0], &NodeSet::new());
    cluster.divide(&[0, 0, 1, 1], &NodeSet::new());
    cluster
}

#[test]
fn a_listed_tie_breaker_still_applies_after_the_exchange_of_states() {
    assert_eq!(split_evenly().quorate_parts(), [0].into());
}

#[test]
fn a_replaying_node_follows_a_partition_whose_tie_it_cannot_decide() {
    let winners = (1..=2).map(node).zip(split_evenly().counters);
    let votes = [3, 4].map(|id| (node(id), Votes::ONE)).into();
    let mut replaying = Quorum::new(&Config::new(node(3), votes, None, true).expect("valid"));
    let announced = replaying.state();
    replaying.on_states(NOW, &winners.map(|(id, winner)| (id, winner.state())).collect());
    assert_eq!(shown(&replaying), (4, 2, 3, false), "node 3 is not a member yet");
    replaying.on_join(NOW, &[(node(3), announced)].into());
    assert_eq!(shown(&replaying), (4, 3, 3, true));
    assert!(!replaying.two_node(), "the mode of the partition stays in force");
}

#[test]
fn a_join_does_not_turn_on_a_tie_breaker_that_the_partition_lacks() {
    let counter = |id, tie_breaker| {
        let votes = (1..=4).map(|id| (node(id), Votes::ONE)).collect();
        let config = Config::new(node(id), votes, None, false).expect("valid");
        let rules = Rules { tie_breaker: Some(tie_breaker), ..Rules::default() };
        Quorum::new(&config.with_rules(rules).expect("valid"))
    };
    let (mut first, mut last) = (counter(1, TieBreaker::Lowest), counter(4, TieBreaker::Highest));
    let starting = first.state();
    first.on_states(NOW, &[1, 2, 3].map(|id| (node(id), starting.clone())).into());
    let running = [1, 2, 3].map(|id| (node(id), first.state()));
    let states = running.into_iter().chain([(node(4), last.state())]).collect();
    for (quorum, other_half) in [(&mut first, [3, 4]), (&mut last, [1, 2])] {
        quorum.on_states(NOW, &states);
        quorum.on_departure(NOW, &gone(&[3]));
        quorum.on_join(NOW, &[(node(3), starting.clone())].into());
        quorum.on_departure(NOW, &gone(&other_half));
    }
    assert_eq!([first, last].map(|it| it.verdict().quorate), [true, false]);
}
