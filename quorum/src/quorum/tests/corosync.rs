//! Corosync's rules. The expected results are those of Corosync 3.1.7 for the same steps.

use super::cluster::Cluster;
use super::*;

/// Nodes with one vote each, which have all started alone.
fn started(nodes: usize, two_node: bool, expected: Option<u32>, rules: &Rules) -> Cluster {
    let mut cluster = Cluster::new(&alloc::vec![1; nodes], &[], &Rules::default());
    for config in &mut cluster.configs {
        let (votes, expected) = (config.votes.clone(), expected.map(Votes::new));
        let new = Config::new(config.me, votes, expected, false).expect("the node is configured");
        *config = new.with_corosync_rules(two_node, rules.clone(), rules);
    }
    cluster.counters = cluster.configs.iter().map(Quorum::new).collect();
    let alone = cluster.parts.clone();
    cluster.divide(&alone, &NodeSet::new());
    cluster
}

/// The quorate partitions after each step.
fn quorate_after(cluster: &mut Cluster, steps: &[&[u8]]) -> Vec<Vec<u8>> {
    let step = |parts: &&[u8]| {
        cluster.divide(parts, &NodeSet::new());
        cluster.quorate_parts().into_iter().collect()
    };
    steps.iter().map(step).collect()
}

fn lowest(wait_for_all: bool) -> Rules {
    Rules { tie_breaker: Some(TieBreaker::Lowest), wait_for_all, ..Rules::default() }
}

#[test]
fn the_tie_breaker_is_the_lowest_of_the_last_quorate_members() {
    let steps: [&[u8]; 3] = [&[0, 0, 0, 0], &[1, 0, 0, 0], &[1, 0, 0, 4]];
    assert_eq!(quorate_after(&mut started(4, false, None, &lowest(false)), &steps), [[0]; 3]);
    let steps: [&[u8]; 3] = [&[0, 0, 0], &[1, 0, 0], &[1, 0, 3]];
    assert_eq!(quorate_after(&mut started(3, false, None, &lowest(true)), &steps), [[0]; 3]);
}

#[test]
fn two_node_mode_counts_the_members_and_waits_for_the_expected_votes() {
    let waits = Rules { wait_for_all: true, ..Rules::default() };
    assert!(started(2, true, None, &waits).quorate_parts().is_empty());
    assert_eq!(started(2, true, Some(1), &waits).quorate_parts().len(), 2);
    let mut three = started(3, true, None, &waits);
    assert_eq!(quorate_after(&mut three, &[&[0, 0, 0], &[0, 0, 2]]), [&[0][..], &[0, 2]]);
}

/// Delivers the messages of one node to all nodes of its partition.
fn deliver(cluster: &mut Cluster, from: usize) {
    while let Some(output) = cluster.counters[from].poll() {
        let Output::Multicast(message) = output else { continue };
        let sender = cluster.configs[from].me;
        for member in cluster.members(cluster.parts[from]) {
            assert_eq!(cluster.counters[member].on_message(sender, &message), Ok(()));
        }
    }
}

#[test]
fn the_last_node_cannot_return_to_the_tie_that_it_has_won() {
    let rules = Rules { last_man_standing: Some(core::time::Duration::ZERO), ..lowest(true) };
    let mut cluster = started(2, false, None, &rules);
    assert_eq!(quorate_after(&mut cluster, &[&[0, 0], &[0, 1]]), [[0]; 2]);
    assert_eq!(cluster.counters[0].on_message(node(1), &Message::LastManStanding(1)), Ok(()));
    let refused = cluster.counters[0].set_expected(Votes::new(2));
    assert_eq!(refused, Err(Refused::TooMany { needed: 2, present: 1 }));
}

#[test]
fn only_a_cancellation_ends_the_wait_for_all() {
    let mut cluster = started(3, false, None, &Rules { wait_for_all: true, ..Rules::default() });
    cluster.divide(&[0, 0, 2], &NodeSet::new());
    assert_eq!(cluster.counters[0].set_expected(Votes::new(3)), Ok(()));
    assert_eq!(cluster.counters[0].set_votes(node(1), Votes::ONE), Ok(()));
    deliver(&mut cluster, 0);
    assert!(cluster.quorate_parts().is_empty());
    cluster.counters[0].cancel_wait_for_all();
    deliver(&mut cluster, 0);
    assert_eq!(cluster.quorate_parts(), [0].into());
}

#[test]
fn a_node_loses_its_vote_unless_that_costs_the_quorum() {
    let mut cluster = started(3, false, None, &Rules::default());
    cluster.divide(&[0, 0, 0], &NodeSet::new());
    assert_eq!(cluster.counters[0].set_votes(node(3), Votes::ZERO), Ok(()));
    deliver(&mut cluster, 0);
    assert_eq!(cluster.counters[1].verdict().present, Votes::new(2));
    let refused = Refused::TooMany { needed: 2, present: 1 };
    assert_eq!(cluster.counters[0].set_votes(node(2), Votes::ZERO), Err(refused));
}

#[test]
fn two_node_mode_accepts_any_expected_votes() {
    let mut cluster = started(2, true, None, &Rules::default());
    cluster.divide(&[0, 0], &NodeSet::new());
    assert_eq!(cluster.counters[0].force_votes(node(1), Votes::new(3)), Ok(()));
    deliver(&mut cluster, 0);
    assert_eq!(cluster.counters[0].set_expected(Votes::new(6)), Ok(()));
    deliver(&mut cluster, 0);
    assert_eq!(cluster.counters[1].verdict().expected, Votes::new(6));
}

#[test]
fn a_node_that_only_two_node_mode_keeps_quorate_is_not_the_last_man() {
    let window = Some(core::time::Duration::from_secs(1));
    let rules = Rules { last_man_standing: window, ..Rules::default() };
    let mut cluster = started(3, true, None, &rules);
    quorate_after(&mut cluster, &[&[0, 0, 0], &[0, 0, 2]]);
    cluster.wait();
    let expected = cluster.counters.iter().map(|it| it.verdict().expected.to_u64());
    assert_eq!(expected.collect::<Vec<_>>(), [2, 2, 3]);
}

proptest! {
    #[test]
    fn a_tie_never_makes_two_partitions_quorate(
        nodes in 2..7_usize,
        rule in 0..3_usize,
        waits: bool,
        steps in prop::collection::vec((prop::collection::vec(0..3_u8, 6), 0..18_usize), 1..12),
    ) {
        let list = TieBreaker::List([2, 1].map(node).into());
        let tie_breaker = [TieBreaker::Lowest, TieBreaker::Highest, list].into_iter().nth(rule);
        let mut cluster = started(nodes, false, None, &Rules { tie_breaker, ..lowest(waits) });
        cluster.divide(&[0; 6][..nodes], &NodeSet::new());
        for (parts, restarted) in steps {
            if restarted < nodes {
                cluster.restart(restarted);
            } else {
                cluster.divide(&parts[..nodes], &NodeSet::new());
            }
            prop_assert!(cluster.quorate_parts().len() <= 1);
            prop_assert_eq!(cluster.disagreement(), None);
        }
    }
}

/// Node 1 of a cluster that was complete and then split into `parts`.
fn first_after_split(parts: &[u8], rules: &Rules) -> Quorum {
    let mut cluster = started(parts.len(), false, None, rules);
    quorate_after(&mut cluster, &[&alloc::vec![0; parts.len()], parts]);
    cluster.counters.remove(0)
}

#[test]
fn a_joining_node_has_the_votes_that_it_announces_if_it_is_configured() {
    let mut quorum = first_after_split(&[0, 0, 2], &Rules::default());
    let joining = [3, 9].map(node);
    let announced = joining.map(|id| (id, State { votes: Votes::new(2), ..state(3) }));
    quorum.on_join(NOW, &announced.into());
    assert_eq!(joining.map(|id| quorum.voter(id).votes.get()), [2, 0]);
}

#[test]
fn a_pause_skips_wait_for_all_only_if_quorum_needs_a_majority() {
    let waits = Rules { wait_for_all: true, ..Rules::default() };
    let ties = Rules { tie_breaker: Some(TieBreaker::Highest), ..waits.clone() };
    let lowers = Rules { allow_downscale: true, ..waits.clone() };
    for (rules, resumes) in [(waits, true), (ties, false), (lowers, false)] {
        let mut quorum = first_after_split(&[0, 0, 2], &rules);
        // Node 2 leaves and returns in one membership change.
        quorum.on_departure(NOW, &gone(&[2]));
        join(&mut quorum, &[2], 3);
        super::deliver(&mut quorum, 1);
        assert_eq!(shown(&quorum), (3, 2, 2, resumes), "{rules:?}");
    }
}

#[test]
fn a_pause_does_not_skip_wait_for_all_if_quorum_was_lost_earlier() {
    let waits = Rules { wait_for_all: true, ..Rules::default() };
    let mut quorum = first_after_split(&[0, 1, 2], &waits);
    join(&mut quorum, &[2], 3);
    quorum.on_departure(NOW, &gone(&[2]));
    join(&mut quorum, &[2], 3);
    super::deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (3, 2, 2, false));
}

#[test]
fn only_quorate_members_restore_lower_expected_votes() {
    let request = |quorum: &mut Quorum, former| {
        quorum.restore_expected(Votes::new(former));
        quorum.poll()
    };
    let set = |votes| Some(Output::Multicast(Message::SetExpected(Votes::new(votes))));
    let mut majority = first_after_split(&[0, 0, 0, 1, 1], &Rules::default());
    assert_eq!(request(&mut majority, 4), set(4));
    assert_eq!(request(&mut majority, 2), set(3), "the votes present are the minimum");
    assert_eq!([5, 6].map(|former| request(&mut majority, former)), [None, None]);
    let mut minority = first_after_split(&[0, 0, 1, 1, 1], &Rules::default());
    assert_eq!(request(&mut minority, 3), None);
}

#[test]
fn a_silent_device_raises_too_few_expected_votes_if_all_members_confirm() {
    for (in_file, all_confirm, expected) in [(5, true, 7), (5, false, 5), (8, true, 8)] {
        let mut cluster = started(4, false, Some(in_file), &Rules::default());
        for (counter, config) in cluster.counters.iter_mut().zip(&cluster.configs) {
            let config = config.clone().with_expected_in_file(Some(Votes::new(in_file)));
            *counter = Quorum::new(&config.with_device(Votes::new(3)));
            crate::quorum::handover::begin(counter, all_confirm);
        }
        cluster.divide(&[0, 0, 0, 1], &NodeSet::new());
        let join = crate::WhatIfStep::Join([cluster.configs[3].me].into());
        let predicted = cluster.counters[0].what_if(&[join]);
        cluster.divide(&[0, 0, 0, 0], &NodeSet::new());
        assert_eq!(cluster.counters[0].verdict.expected, Votes::new(expected));
        assert_eq!(predicted, Ok([cluster.counters[0].verdict].into()));

        cluster.divide(&[0, 0, 0, 1], &NodeSet::new());
        let first = &mut cluster.counters[0];
        assert_eq!(first.on_expected(Votes::new(3)), Ok(()));
        assert!(first.verdict.quorate, "{}", first.verdict);
    }
}

/// Four upgraded nodes with these expected votes and a silent device. The first number is that of
/// the file. Three nodes are members.
fn with_silent_device(expected: [u32; 4], device: u32) -> Cluster {
    let mut cluster = started(4, false, None, &Rules::default());
    for (index, counter) in cluster.counters.iter_mut().enumerate() {
        let configs = started(4, false, Some(expected[index]), &Rules::default()).configs;
        let config = configs[index].clone().with_device(Votes::new(device));
        *counter = Quorum::new(&config.with_expected_in_file(Some(Votes::new(expected[0]))));
        crate::quorum::handover::begin(counter, true);
    }
    cluster.divide(&[0, 0, 0, 1], &NodeSet::new());
    cluster
}

#[test]
fn a_silent_device_is_expected_again_when_the_votes_of_the_file_are_present() {
    let mut cluster = with_silent_device([4; 4], 3);
    for counter in &mut cluster.counters[..3] {
        assert_eq!(counter.on_expected(Votes::new(3)), Ok(()));
    }
    cluster.divide(&[0, 0, 0, 0], &NodeSet::new());
    assert!(cluster.counters.iter().all(|it| it.verdict.expected == Votes::new(7)));
}

#[test]
fn expected_votes_are_refused_if_a_silent_device_would_then_cost_the_quorum() {
    let first = &mut with_silent_device([4; 4], 3).counters[0];
    assert_eq!(first.on_expected(Votes::new(3)), Ok(()));
    let refused = Refused::TooMany { needed: 4, present: 3 };
    assert_eq!(first.on_expected(Votes::new(4)), Err(refused));
}

#[test]
fn members_that_started_with_different_expected_votes_agree_on_a_silent_device() {
    for (others, joining) in [(4, 1), (4, 6), (4, 9), (5, 2)] {
        let mut cluster = with_silent_device([others, others, others, joining], 2);
        cluster.divide(&[0, 0, 0, 0], &NodeSet::new());
        assert_eq!(cluster.counters[0].verdict, cluster.counters[3].verdict);
    }
}

/// Node 1 of three connected nodes, and its file with a fourth node.
fn with_added_node(rules: &Rules) -> (Quorum, Config) {
    let added = started(4, false, None, rules).configs[0].clone();
    (first_after_split(&[0, 0, 0], rules), added)
}

#[test]
fn the_file_of_a_restart_keeps_the_quorum_if_a_member_fails_before_the_switch() {
    let (mut quorum, added) = with_added_node(&Rules { wait_for_all: true, ..Rules::default() });
    let votes = restart::expected(&quorum, &added, &NodeSet::new()).expect("node 4 is absent");
    quorum.on_departure(NOW, &gone(&[2]));
    restart::reconfigure(&mut quorum, &added, votes);
    assert_eq!(shown(&quorum), (3, 2, 2, true));
}

#[test]
fn the_file_of_a_restart_requests_no_votes_for_a_device() {
    let (mut quorum, added) = with_added_node(&Rules::default());
    restart::reconfigure(&mut quorum, &added.with_device(Votes::ONE), Votes::new(4));
    super::deliver(&mut quorum, 1);
    assert_eq!(quorum.verdict().expected, Votes::new(4));
}

#[test]
fn the_file_of_a_restart_is_an_ordinary_reload_with_all_votes_a_new_device_or_no_quorum() {
    let (mut quorum, added) = with_added_node(&Rules::default());
    assert_eq!(restart::expected(&quorum, &added, &nodes(&[4])), None);
    let with_device = added.clone().with_device(Votes::ONE);
    assert_eq!(restart::expected(&quorum, &with_device, &NodeSet::new()), None);
    quorum.on_departure(NOW, &gone(&[2, 3]));
    assert_eq!(restart::expected(&quorum, &added, &NodeSet::new()), None);
}

#[test]
fn a_partition_yields_its_quorum_while_refused_nodes_have_one() {
    let refused = |id| NodeSet::from([NodeId::new(id).expect("not zero")]);
    for (two_node, expected) in [(true, None), (false, Some(1))] {
        let mut quorum = started(2, two_node, expected, &Rules::default()).counters.remove(0);
        quorum.set_refused_nodes(refused(9));
        assert!(quorum.verdict().quorate, "a node that is not configured has no vote");
        quorum.set_refused_nodes(refused(2));
        assert!(!quorum.verdict().quorate, "two-node mode: {two_node}");
        quorum.set_refused_nodes(NodeSet::new());
        assert!(quorum.verdict().quorate, "two-node mode: {two_node}");
    }
    let mut cluster = started(3, false, None, &Rules::default());
    cluster.divide(&[0, 0, 2], &NodeSet::new());
    cluster.counters[0].set_refused_nodes(refused(3));
    assert!(cluster.counters[0].verdict().quorate, "a majority has no rival");
}

#[test]
fn lowered_votes_do_not_make_a_refused_minority_a_rival() {
    let mut cluster = started(3, false, None, &Rules::default());
    cluster.divide(&[0, 1, 2], &NodeSet::new());
    let alone = &mut cluster.counters[0];
    let me = alone.config().me();
    alone.on_message(me, &Message::ForcedExpected(Votes::new(1))).expect("it is a member");
    alone.set_refused_nodes(NodeSet::from([NodeId::new(3).expect("not zero")]));
    assert!(alone.verdict().quorate);
}
