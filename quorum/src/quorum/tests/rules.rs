//! Tests of the quorum rules of votequorum that CMAN does not have, such as `last_man_standing`.

use core::time::Duration;

use super::*;

const WINDOW: Duration = Duration::from_secs(10);

fn with_rules(votes: &[u32], rules: Rules) -> Quorum {
    let expected = votes.iter().sum();
    let all = (1..).zip(votes).map(|(id, &votes)| (node(id), Votes::new(votes))).collect();
    let config = Config::new(node(1), all, None, false).expect("valid");
    let mut quorum = Quorum::new(&config.with_rules(rules).expect("valid rules"));
    join(&mut quorum, &[1], expected);
    quorum
}

fn waiting() -> Rules {
    Rules { wait_for_all: true, ..Rules::default() }
}

fn standing() -> Rules {
    Rules { last_man_standing: Some(WINDOW), ..waiting() }
}

#[test]
fn wait_for_all_applies_after_start_and_after_losing_quorum() {
    let mut quorum = with_rules(&[1; 3], waiting());
    join(&mut quorum, &[2], 3);
    assert_eq!(
        (shown(&quorum), quorum.verdict().why),
        ((3, 2, 2, false), DecidingRule::WaitingForAll)
    );
    join(&mut quorum, &[3], 3);
    assert_eq!(shown(&quorum), (3, 3, 2, true));
    quorum.on_departure(NOW, &gone(&[2]));
    assert_eq!(shown(&quorum), (3, 2, 2, true));
    quorum.on_departure(NOW, &gone(&[3]));
    assert_eq!(quorum.verdict().why, DecidingRule::WaitingForAll);
    join(&mut quorum, &[2], 3);
    assert_eq!(shown(&quorum), (3, 2, 2, false));
    join(&mut quorum, &[3], 3);
    assert_eq!(shown(&quorum), (3, 3, 2, true));
}

#[test]
fn a_waiting_node_becomes_quorate_with_a_quorate_partition() {
    let mut quorum = with_rules(&[1; 3], waiting());
    let mut other = with_rules(&[1; 3], waiting());
    join(&mut other, &[2, 3], 3);
    other.on_departure(NOW, &gone(&[1]));
    assert!(other.verdict().quorate);
    let received = [(node(1), quorum.state()), (node(2), other.state())].into();
    quorum.on_states(NOW, &received);
    assert_eq!(shown(&quorum), (3, 2, 2, true));
}

#[test]
fn two_node_mode_waits_for_all_only_if_configured() {
    let votes: BTreeMap<NodeId, Votes> = [1, 2].map(|id| (node(id), Votes::ONE)).into();
    let config = Config::new(node(1), votes, Some(Votes::ONE), true).expect("valid");
    let mut plain = Quorum::new(&config);
    join(&mut plain, &[1], 1);
    assert!(plain.verdict().quorate);
    let mut waits = Quorum::new(&config.with_rules(waiting()).expect("valid"));
    join(&mut waits, &[1], 1);
    assert_eq!(waits.verdict().why, DecidingRule::WaitingForAll);
    join(&mut waits, &[2], 1);
    assert_eq!(waits.verdict().why, DecidingRule::TwoNode);
    waits.on_departure(NOW, &gone(&[2]));
    assert_eq!(shown(&waits), (1, 1, 1, true));
}

#[test]
fn reloading_keeps_wait_for_all_as_configured() {
    let mut quorum = with_rules(&[1; 3], waiting());
    let config = quorum.config.clone();
    quorum.reconfigure(&config);
    join(&mut quorum, &[2], 3);
    assert_eq!(quorum.verdict().why, DecidingRule::WaitingForAll);
    quorum.reconfigure(&config.with_rules(Rules::default()).expect("valid"));
    assert_eq!(shown(&quorum), (3, 2, 2, true));
}

#[test]
fn setting_expected_votes_ends_wait_for_all() {
    let mut quorum = with_rules(&[1; 3], waiting());
    join(&mut quorum, &[2], 3);
    quorum.set_expected(Votes::new(2)).expect("the request can be met");
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (2, 2, 2, true));
}

#[test]
fn half_of_the_votes_suffice_with_the_tie_breaker() {
    for (tie, here, wins) in [
        (TieBreaker::Lowest, [1, 2], true),
        (TieBreaker::Highest, [1, 2], false),
        (TieBreaker::Highest, [1, 4], true),
        (TieBreaker::List(std::vec![node(3), node(1)]), [1, 2], false),
        (TieBreaker::List(std::vec![node(3), node(1)]), [1, 3], true),
    ] {
        let rules = Rules { tie_breaker: Some(tie.clone()), ..Rules::default() };
        let mut quorum = with_rules(&[1; 4], rules);
        join(&mut quorum, &[2, 3, 4], 4);
        let others: Vec<u32> = (1..=4).filter(|id| !here.contains(id)).collect();
        quorum.on_departure(NOW, &gone(&others));
        assert_eq!(quorum.verdict().quorate, wins, "{tie:?} {here:?}");
        if wins {
            assert_eq!(
                (shown(&quorum), quorum.verdict().why),
                ((4, 2, 2, true), DecidingRule::TieBreaker)
            );
        }
    }
}

#[test]
fn a_listed_tie_breaker_that_was_dead_before_is_skipped() {
    let list = TieBreaker::List(std::vec![node(4), node(2)]);
    let mut quorum = with_rules(&[1; 4], Rules { tie_breaker: Some(list), ..Rules::default() });
    join(&mut quorum, &[2, 3, 4], 4);
    quorum.on_departure(NOW, &gone(&[4]));
    quorum.on_departure(NOW, &gone(&[3]));
    assert_eq!(quorum.verdict().why, DecidingRule::TieBreaker);
}

#[test]
fn a_listed_tie_breaker_needs_an_earlier_quorate_membership() {
    let list = TieBreaker::List(std::vec![node(1)]);
    let mut quorum = with_rules(&[1; 4], Rules { tie_breaker: Some(list), ..Rules::default() });
    join(&mut quorum, &[2], 4);
    assert_eq!(shown(&quorum), (4, 2, 3, false));
}

#[test]
fn last_man_standing_lowers_expected_votes_after_the_window() {
    let mut quorum = with_rules(&[1; 5], standing());
    join(&mut quorum, &[2, 3, 4, 5], 5);
    assert_eq!(quorum.deadline(), None);
    quorum.on_departure(NOW, &gone(&[4, 5]));
    assert_eq!((shown(&quorum), quorum.deadline()), ((5, 3, 3, true), Some(NOW + WINDOW)));
    quorum.on_timeout(NOW + WINDOW / 2);
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (5, 3, 3, true));
    quorum.on_timeout(NOW + WINDOW);
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (3, 3, 2, true));
    quorum.on_departure(NOW, &gone(&[2, 3]));
    assert_eq!((quorum.verdict().quorate, quorum.deadline()), (false, None));
    assert_eq!(quorum.on_message(node(1), &Message::LastManStanding(1)), Ok(()));
    assert!(!quorum.verdict().quorate, "expected votes are not lowered without quorum");
}

#[test]
fn a_last_man_standing_message_for_other_members_is_ignored() {
    let mut quorum = with_rules(&[1; 5], standing());
    join(&mut quorum, &[2, 3, 4, 5], 5);
    quorum.on_departure(NOW, &gone(&[5]));
    assert_eq!(quorum.on_message(node(2), &Message::LastManStanding(3)), Ok(()));
    assert_eq!(shown(&quorum), (5, 4, 3, true));
}

#[test]
fn going_from_two_nodes_to_one_needs_a_tie_breaker() {
    let rules = Rules { tie_breaker: Some(TieBreaker::Lowest), ..standing() };
    let mut quorum = with_rules(&[1; 3], rules);
    join(&mut quorum, &[2, 3], 3);
    quorum.on_departure(NOW, &gone(&[3]));
    quorum.on_timeout(NOW + WINDOW);
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (2, 2, 2, true));
    quorum.on_departure(NOW, &gone(&[2]));
    assert_eq!((shown(&quorum), quorum.verdict().why), ((2, 1, 1, true), DecidingRule::TieBreaker));
}

#[test]
fn rejoining_nodes_raise_expected_votes_one_by_one() {
    let mut quorum = with_rules(&[1; 5], standing());
    join(&mut quorum, &[2, 3, 4, 5], 5);
    quorum.on_departure(NOW, &gone(&[4, 5]));
    quorum.on_timeout(NOW + WINDOW);
    deliver(&mut quorum, 1);
    join(&mut quorum, &[4], 5);
    assert_eq!(shown(&quorum), (4, 4, 3, true));
}

#[test]
fn allow_downscale_applies_to_clean_leaves_only() {
    let rules = Rules { allow_downscale: true, ..waiting() };
    let mut quorum = with_rules(&[1; 5], rules);
    join(&mut quorum, &[2, 3, 4, 5], 5);
    let left = Departure { all: nodes(&[4, 5]), left: nodes(&[5]), ..Departure::default() };
    quorum.on_departure(NOW, &left);
    assert_eq!(shown(&quorum), (4, 3, 3, true));
    let left = Departure { all: nodes(&[3]), left: nodes(&[3]), ..Departure::default() };
    quorum.on_departure(NOW, &left);
    assert_eq!(shown(&quorum), (3, 2, 2, true));
    // The failed node is still expected, so that one node alone is not quorate.
    let left = Departure { all: nodes(&[2]), left: nodes(&[2]), ..Departure::default() };
    quorum.on_departure(NOW, &left);
    assert!(!quorum.verdict().quorate);
}

#[test]
fn a_joining_node_with_different_rules_does_not_disturb_quorum() {
    let rules = Rules { tie_breaker: Some(TieBreaker::Lowest), ..Rules::default() };
    let mut quorum = with_rules(&[1, 1, 1, 1, 0], rules);
    join(&mut quorum, &[2, 3, 4], 4);
    quorum.on_departure(NOW, &gone(&[3, 4]));
    assert_eq!(quorum.verdict().why, DecidingRule::TieBreaker);
    let mut other = with_rules(&[1, 1, 1, 1, 0], Rules::default());
    let mut received: BTreeMap<NodeId, State> = [1, 2].map(|id| (node(id), quorum.state())).into();
    received.insert(node(5), State { votes: Votes::ZERO, ..other.state() });
    quorum.on_states(NOW, &received);
    other.on_states(NOW, &received);
    assert_eq!(quorum.verdict().why, DecidingRule::TieBreaker);
    assert!(!other.verdict().quorate, "no tie-breaker is configured there");
}

#[test]
fn cancel_wait_for_all_takes_effect_once_the_votes_suffice() {
    let votes = [1, 2, 3].map(|id| (node(id), Votes::ONE));
    let config = Config::new(node(1), votes.into(), None, false).expect("valid");
    let rules = Rules { wait_for_all: true, ..Rules::default() };
    let mut quorum = Quorum::new(&config.with_rules(rules).expect("valid"));
    join(&mut quorum, &[1], 3);
    quorum.cancel_wait_for_all();
    deliver(&mut quorum, 1);
    assert_eq!((quorum.wait_for_all_status(), quorum.verdict().quorate), (Some(true), false));
    join(&mut quorum, &[2], 3);
    deliver(&mut quorum, 1);
    assert_eq!((quorum.wait_for_all_status(), quorum.verdict().quorate), (Some(false), true));
}

#[test]
fn a_join_that_brings_only_a_majority_does_not_end_wait_for_all() {
    let mut quorum = with_rules(&[1; 3], waiting());
    quorum.on_join(NOW, &[(node(2), quorum.state())].into());
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (3, 2, 2, false));
}
