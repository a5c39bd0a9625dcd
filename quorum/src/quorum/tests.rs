use std::string::ToString;
use std::vec::Vec;

use proptest::prelude::*;

use super::*;
use crate::config::Rules;

mod cluster;
mod corosync;
mod device;
mod handover;
mod last_quorum;
mod merge;
mod reconfigure;
mod rules;
mod safe_count;
mod ties;
mod what_if;

const NOW: Instant = Instant::ORIGIN;

fn node(id: u32) -> NodeId {
    NodeId::new(id).expect("not zero")
}

fn nodes(ids: &[u32]) -> NodeSet {
    ids.iter().copied().map(node).collect()
}

fn gone(all: &[u32]) -> Departure {
    Departure { all: nodes(all), ..Departure::default() }
}

/// Members that left or failed; those in `removed` left with `leave remove`.
fn removed(all: &[u32], removed: &[u32]) -> Departure {
    let (left, removed) = (nodes(removed), nodes(removed));
    Departure { all: nodes(all), left, removed, ..Departure::default() }
}

/// State of a node that has just started with these expected votes.
fn state(expected: u32) -> State {
    let expected = Votes::new(expected);
    let rules_digest = Rules::default().digest();
    State {
        votes: Votes::ONE,
        expected,
        highest_expected: expected,
        configured_expected: expected,
        rules_digest,
        ..State::default()
    }
}

/// Vote counter of node 1 among `votes.len()` configured nodes.
fn configured(votes: &[u32], expected: Option<u32>, two_node: bool) -> Quorum {
    let votes = (1..).zip(votes).map(|(id, &votes)| (node(id), Votes::new(votes))).collect();
    let expected = expected.map(Votes::new);
    Quorum::new(&Config::new(node(1), votes, expected, two_node).expect("valid"))
}

/// Adds members with equal configurations.
fn join(quorum: &mut Quorum, ids: &[u32], expected: u32) {
    let rules = quorum.config.rules.clone();
    let received = |id| State {
        votes: quorum.voter(node(id)).votes,
        two_node: quorum.config.two_node,
        wait_for_all: rules.wait_for_all,
        lowers_expected: rules.lowers_expected(),
        rules_digest: rules.digest(),
        ..state(expected)
    };
    let received = ids.iter().map(|&id| (node(id), received(id))).collect();
    quorum.on_states(NOW, &received);
}

/// Three members with one vote each.
fn three() -> Quorum {
    let mut quorum = configured(&[1, 1, 1], None, false);
    join(&mut quorum, &[1, 2, 3], 3);
    quorum
}

/// Expected votes, total votes, quorum and whether activity is allowed, as shown by `cman_tool
/// status`.
fn shown(quorum: &Quorum) -> (u32, u32, u32, bool) {
    let verdict = quorum.verdict();
    (verdict.expected.get(), verdict.present.get(), verdict.needed.get(), verdict.quorate)
}

/// Delivers all queued messages to this node only.
fn deliver(quorum: &mut Quorum, from: u32) {
    while let Some(output) = quorum.poll() {
        match output {
            Output::Multicast(message) => {
                quorum.on_message(node(from), &message).expect("the request can still be met");
            }
            Output::VerdictChanged(_) | Output::ConfigDiffers { .. } | Output::DeviceLost => {}
        }
    }
}

#[test]
fn three_nodes_start_as_with_cman() {
    let mut quorum = configured(&[1, 1, 1], None, false);
    assert_eq!(shown(&quorum), (3, 0, 2, false));
    join(&mut quorum, &[1], 3);
    assert_eq!(shown(&quorum), (3, 1, 2, false));
    join(&mut quorum, &[2], 3);
    assert_eq!(shown(&quorum), (3, 2, 2, true));
    join(&mut quorum, &[3], 3);
    assert_eq!(shown(&quorum), (3, 3, 2, true));
}

#[test]
fn two_node_mode_has_a_quorum_of_one() {
    let mut quorum = configured(&[1, 1], Some(1), true);
    join(&mut quorum, &[1], 1);
    assert_eq!(shown(&quorum), (1, 1, 1, true));
    join(&mut quorum, &[2], 1);
    assert_eq!(shown(&quorum), (1, 2, 1, true));
    assert_eq!(quorum.verdict().why, DecidingRule::TwoNode);
    quorum.on_departure(NOW, &gone(&[2]));
    assert_eq!(shown(&quorum), (1, 1, 1, true));
}

#[test]
fn unconfigured_nodes_have_no_vote() {
    let mut quorum = configured(&[1, 1], Some(1), true);
    join(&mut quorum, &[1, 2, 9], 1);
    assert_eq!(shown(&quorum), (1, 2, 1, true));
    assert_eq!(quorum.verdict().why, DecidingRule::TwoNode);
    let mut quorum = three();
    join(&mut quorum, &[8, 9], 3);
    quorum.on_departure(NOW, &gone(&[8, 9, 3]));
    assert_eq!(shown(&quorum), (3, 2, 2, true));
}

#[test]
fn losses_never_lower_the_quorum() {
    let mut quorum = configured(&[1; 5], None, false);
    join(&mut quorum, &[1, 2, 3, 4, 5], 5);
    quorum.on_departure(NOW, &gone(&[3, 4, 5]));
    assert_eq!(shown(&quorum), (5, 2, 3, false));
}

#[test]
fn leave_remove_lowers_expected_votes_and_a_rejoin_restores_them() {
    let mut quorum = three();
    quorum.on_departure(NOW, &removed(&[3], &[3]));
    assert_eq!(shown(&quorum), (2, 2, 2, true));
    quorum.on_departure(NOW, &removed(&[2], &[2]));
    assert_eq!(shown(&quorum), (1, 1, 1, true));
    assert_eq!(quorum.state().expected, Votes::ONE);
    join(&mut quorum, &[2], 3);
    assert_eq!(shown(&quorum), (3, 2, 2, true));
}

#[test]
fn a_plain_leave_keeps_the_expected_votes() {
    let mut quorum = three();
    quorum.on_departure(NOW, &gone(&[3]));
    assert_eq!(shown(&quorum), (3, 2, 2, true));
}

#[test]
fn leave_remove_counts_votes_and_not_nodes() {
    let mut quorum = configured(&[3, 2, 1], None, false);
    join(&mut quorum, &[1, 2, 3], 6);
    quorum.on_departure(NOW, &removed(&[3], &[3]));
    assert_eq!(shown(&quorum), (5, 5, 3, true));
}

#[test]
fn a_split_during_leave_remove_makes_no_second_quorum() {
    // Node 5 of five leaves with `remove`, and at the same moment the others split.
    let mut quorum = configured(&[1; 5], None, false);
    join(&mut quorum, &[1, 2, 3, 4, 5], 5);
    quorum.on_departure(NOW, &removed(&[3, 4, 5], &[5]));
    assert_eq!(shown(&quorum), (4, 2, 3, false));
}

#[test]
fn shutting_a_member_down_does_not_make_a_minority_quorate() {
    let mut quorum = configured(&[1; 5], None, false);
    join(&mut quorum, &[1, 2], 5);
    quorum.on_departure(NOW, &removed(&[2], &[2]));
    assert_eq!(shown(&quorum), (5, 1, 3, false));
}

#[test]
fn expected_votes_are_accepted_and_refused_as_by_cman() {
    let mut quorum = three();
    for (asked, expected, needed) in [(1, 1, 2), (2, 2, 2), (4, 4, 3)] {
        quorum.set_expected(Votes::new(asked)).expect("accepted by CMAN, too");
        deliver(&mut quorum, 1);
        assert_eq!(shown(&quorum), (expected, 3, needed, true), "expected -e {asked}");
    }
    for asked in [6, 7] {
        let refused = quorum.set_expected(Votes::new(asked));
        assert_eq!(refused, Err(Refused::TooMany { needed: 4, present: 3 }), "-e {asked}");
        assert_eq!(shown(&quorum), (4, 3, 3, true));
    }
    quorum.set_expected(Votes::new(3)).expect("accepted by CMAN, too");
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (3, 3, 2, true));
}

#[test]
fn votes_are_set_as_with_cman() {
    let mut quorum = three();
    for (asked, total, needed) in [(2, 4, 3), (3, 5, 3), (1, 3, 2)] {
        quorum.set_votes(node(1), Votes::new(asked)).expect("accepted by CMAN, too");
        deliver(&mut quorum, 1);
        assert_eq!(shown(&quorum), (3, total, needed, true), "votes -v {asked}");
    }
}

#[test]
fn two_node_mode_accepts_and_refuses_votes_as_cman() {
    let mut quorum = configured(&[1, 1], Some(1), true);
    join(&mut quorum, &[1, 2], 1);
    for asked in [2, 5, 1] {
        quorum.set_expected(Votes::new(asked)).expect("accepted by CMAN, too");
        deliver(&mut quorum, 1);
        assert_eq!(shown(&quorum), (asked, 2, 1, true), "expected -e {asked}");
    }
    let refused = quorum.set_votes(node(1), Votes::new(3));
    assert_eq!(refused, Err(Refused::TooFew { needed: 1, present: 4 }));
    let refused = quorum.set_votes(node(1), Votes::new(300));
    assert_eq!(refused, Err(Refused::TooFew { needed: 1, present: 301 }));
    assert_eq!(quorum.set_votes(node(1), Votes::ZERO), Err(Refused::Zero));
    assert_eq!(shown(&quorum), (1, 2, 1, true));
    quorum.set_votes(node(2), Votes::new(2)).expect("accepted by CMAN, too");
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (1, 3, 1, true));
}

#[test]
fn an_operator_unblocks_the_last_of_three() {
    let mut quorum = three();
    quorum.on_departure(NOW, &gone(&[1, 2]));
    assert_eq!(shown(&quorum), (3, 1, 2, false));
    // Node 1 stands for the survivor.
    let mut quorum = three();
    quorum.on_departure(NOW, &gone(&[2, 3]));
    quorum.set_expected(Votes::ONE).expect("accepted by CMAN, too");
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (1, 1, 1, true));
    join(&mut quorum, &[2], 3);
    assert_eq!(shown(&quorum), (3, 2, 2, true));
}

#[test]
fn a_refused_request_has_no_effect() {
    let mut quorum = three();
    deliver(&mut quorum, 1);
    let before = quorum.clone();
    assert_eq!(quorum.set_expected(Votes::ZERO), Err(Refused::Zero));
    assert!(quorum.set_expected(Votes::new(100)).is_err());
    assert_eq!(quorum.set_votes(node(9), Votes::ONE), Err(Refused::Unknown(node(9))));
    assert_eq!(quorum.poll(), None);
    assert_eq!(quorum.state(), before.state());
    assert_eq!(quorum.verdict(), before.verdict());
    assert_eq!(quorum.electorate, before.electorate);
}

#[test]
fn only_members_can_change_votes() {
    let mut quorum = configured(&[1, 1, 1], None, false);
    assert_eq!(quorum.set_expected(Votes::ONE), Err(Refused::NotMember));
    assert_eq!(quorum.set_votes(node(1), Votes::ONE), Err(Refused::NotMember));
}

#[test]
fn several_joining_nodes_cause_one_verdict_change() {
    let mut quorum = configured(&[1, 1, 1], None, false);
    join(&mut quorum, &[1, 2, 3], 3);
    assert_eq!(quorum.poll(), Some(Output::VerdictChanged(*quorum.verdict())));
    assert_eq!(quorum.poll(), None);
}

fn file(votes: &[(u32, u32)], expected: Option<u32>, two_node: bool) -> Config {
    let votes = votes.iter().map(|&(id, votes)| (node(id), Votes::new(votes))).collect();
    Config::new(node(1), votes, expected.map(Votes::new), two_node).expect("valid")
}

#[test]
fn a_new_configuration_changes_votes_and_expected_votes() {
    let mut quorum = three();
    quorum.reconfigure(&file(&[(1, 1), (2, 3), (3, 1)], None, false));
    assert_eq!(shown(&quorum), (5, 5, 3, true));
    quorum.reconfigure(&file(&[(1, 1), (2, 1), (3, 1), (4, 1), (5, 1)], None, false));
    assert_eq!(shown(&quorum), (5, 3, 3, true));
    quorum.reconfigure(&file(&[(1, 1), (2, 1), (3, 1)], Some(1), false));
    assert_eq!(shown(&quorum), (1, 3, 2, true));
    assert_eq!(quorum.state().expected, Votes::ONE);
}

#[test]
fn a_new_configuration_can_cost_and_restore_quorum() {
    let mut quorum = three();
    quorum.on_departure(NOW, &gone(&[3]));
    quorum.reconfigure(&file(&[(1, 1), (2, 1), (3, 3)], None, false));
    assert_eq!(shown(&quorum), (5, 2, 3, false));
    quorum.reconfigure(&file(&[(1, 1), (2, 1)], Some(1), true));
    assert_eq!(shown(&quorum), (1, 2, 1, true));
    assert!(quorum.two_node());
    quorum.reconfigure(&file(&[(1, 1), (2, 1), (3, 1)], None, false));
    assert_eq!(shown(&quorum), (3, 2, 2, true));
}

#[test]
fn a_node_removed_from_the_configuration_is_forgotten_when_it_leaves() {
    let mut quorum = three();
    quorum.on_departure(NOW, &gone(&[2]));
    quorum.reconfigure(&file(&[(1, 1), (4, 1)], None, false));
    assert!(quorum.electorate.known(node(2)).is_none());
    let stays = quorum.electorate.known(node(3)).expect("present");
    assert!(stays.present && !stays.configured);
    assert!(quorum.electorate.known(node(4)).is_some_and(|voter| !voter.present));
    quorum.on_departure(NOW, &gone(&[3]));
    assert!(quorum.electorate.known(node(3)).is_none());
}

#[test]
fn reloading_the_same_configuration_discards_runtime_settings() {
    let mut quorum = three();
    deliver(&mut quorum, 1);
    let before = quorum.electorate.clone();
    let same = file(&[(1, 1), (2, 1), (3, 1)], None, false);
    quorum.reconfigure(&same);
    assert_eq!((quorum.poll(), &quorum.electorate), (None, &before));
    quorum.set_votes(node(2), Votes::new(2)).expect("the request can be met");
    deliver(&mut quorum, 1);
    quorum.reconfigure(&same);
    assert_eq!(quorum.electorate, before);
}

#[test]
fn the_verdict_is_displayed_with_its_numbers() {
    let mut quorum = three();
    assert_eq!(quorum.verdict().to_string(), "quorate: 3 of 3 votes, 2 needed (majority)");
    quorum.on_departure(NOW, &gone(&[2, 3]));
    assert_eq!(quorum.verdict().to_string(), "not quorate: 1 of 3 votes, 2 needed (majority)");
}

/// Tests the state machine, not only the rules: every electorate of up to six nodes with up to two
/// votes each starts complete and shrinks to every subset.
#[test]
fn every_subset_of_a_small_electorate_matches_the_naive_definition() {
    for count in 1..=6_u32 {
        for code in 0..3_u32.pow(count) {
            let votes: Vec<u32> = (0..count).map(|node| code / 3_u32.pow(node) % 3).collect();
            let total: u32 = votes.iter().sum();
            let mut whole = configured(&votes, None, false);
            let received =
                |id: u32| state(total).with_votes(votes[usize::try_from(id - 1).expect("id")]);
            whole.on_states(NOW, &(1..=count).map(|id| (node(id), received(id))).collect());
            for members in 0..1_u32 << count {
                let (here, others): (Vec<u32>, Vec<u32>) =
                    (1..=count).partition(|id| members >> (id - 1) & 1 == 1);
                let mut part = whole.clone();
                part.on_departure(NOW, &gone(&others));
                let present: u32 =
                    here.iter().map(|id| votes[usize::try_from(id - 1).expect("id")]).sum();
                let quorate = 2 * present > total;
                let judged = (part.verdict().present.get(), part.verdict().quorate);
                assert_eq!(judged, (present, quorate), "{votes:?} {here:?}");
            }
        }
    }
}

impl State {
    fn with_votes(self, votes: u32) -> Self {
        Self { votes: Votes::new(votes), ..self }
    }
}

proptest! {
    #[test]
    fn random_messages_never_violate_an_invariant(
        votes in prop::collection::vec(any::<u32>(), 1..=6),
        received in prop::collection::vec((1_u32..10, 0_u8..11, any::<u32>(), 1_u32..10), 0..30),
    ) {
        let mut quorum = configured(&votes, None, false);
        for (from, what, number, about) in received {
            let votes = Votes::new(number);
            let message = match what {
                0 => Message::State(state(number)),
                1 => Message::SetExpected(votes),
                2 => Message::SetVotes { node: node(about), votes },
                3 => Message::LastManStanding(number.into()),
                4 => Message::DeviceStatus(votes),
                5 => {
                    quorum.on_departure(NOW, &removed(&[from, about], &[about]));
                    continue;
                }
                7 => Message::SetDeviceVotes(votes),
                8 => Message::ForcedExpected(votes),
                9 => Message::ForcedVotes { node: node(about), votes },
                6 => {
                    let quorate = number % 2 == 0;
                    let vote_table = [(node(about), votes)].into();
                    let floor = number.into();
                    let received = State { quorate, vote_table, floor, ..state(from) };
                    quorum.on_states(NOW, &[(node(from), received)].into());
                    continue;
                }
                _ => {
                    let _ = quorum.set_expected(votes);
                    continue;
                }
            };
            let _ = quorum.on_message(node(from), &message);
            prop_assert!(quorum.verdict().needed > Votes::ZERO);
        }
    }
}

#[test]
fn with_the_two_node_rule_of_corosync_the_absent_node_is_a_rival() {
    for two_node in [false, true] {
        let mut quorum = configured(&[1, 1], None, false);
        join(&mut quorum, &[1], 2);
        let config = quorum.config.clone();
        let config = config.with_corosync_rules(two_node, Rules::default(), &Rules::default());
        assert_eq!(quorum.rivals(&config).is_some(), two_node);
    }
}

#[test]
fn two_nodes_that_start_together_in_two_node_mode_report_no_difference() {
    let mut quorum = configured(&[1, 1], Some(1), true);
    join(&mut quorum, &[1, 2], 1);
    while let Some(output) = quorum.poll() {
        assert!(!matches!(output, Output::ConfigDiffers { .. }), "{output:?}");
    }
}

#[test]
fn nodes_without_quorum_wait_for_all_if_one_of_them_has_that_rule() {
    let mut quorum = configured(&[1, 1, 1], None, false);
    let waiting = State { wait_for_all: true, ..state(3) };
    quorum.on_states(NOW, &[(node(1), state(3)), (node(2), waiting)].into());
    assert_eq!(shown(&quorum), (3, 2, 2, false));
}
