//! New configurations that cost a partition its quorum, and the way back.

use super::*;

/// A configuration of node 1 with these ids and votes.
fn file(votes: &[(u32, u32)], expected: Option<u32>, two_node: bool) -> Config {
    let votes = votes.iter().map(|&(id, votes)| (node(id), Votes::new(votes))).collect();
    Config::new(node(1), votes, expected.map(Votes::new), two_node).expect("valid")
}

fn ones(ids: core::ops::RangeInclusive<u32>) -> Vec<(u32, u32)> {
    ids.map(|id| (id, 1)).collect()
}

/// Node 1 of a two-node cluster after the failure of node 2.
fn survivor(rules: &Rules) -> Quorum {
    let config = file(&ones(1..=2), Some(1), true).with_rules(rules.clone()).expect("valid");
    let mut quorum = Quorum::new(&config);
    join(&mut quorum, &[1, 2], 1);
    quorum.on_departure(NOW, &gone(&[2]));
    assert!(quorum.verdict().quorate);
    quorum
}

/// The survivor of two nodes needs two of the three new ones. It counts by the old votes until both
/// have joined.
#[test]
fn new_votes_apply_when_the_waiting_nodes_have_joined() {
    for waits in [false, true] {
        let rules = Rules { wait_for_all: waits, ..Rules::default() };
        let five = file(&ones(1..=5), None, false).with_rules(rules.clone()).expect("valid");
        let waiting = nodes(&[1, 3, 4]);
        let numbers = |quorum: &Quorum| {
            let Tally { quorate, present, needed, .. } = *quorum.verdict();
            (present.get(), needed.get(), quorate)
        };
        let mut quorum = survivor(&rules);
        quorum.reconfigure_with(&five, &waiting);
        assert_eq!(numbers(&quorum), (1, 1, true));
        quorum.on_join(NOW, &BTreeMap::from([(node(3), state(5))]));
        assert_eq!(numbers(&quorum), (1, 1, true));
        quorum.on_join(NOW, &BTreeMap::from([(node(4), state(5))]));
        assert_eq!(numbers(&quorum), (3, 3, true));

        let mut quorum = survivor(&rules);
        quorum.reconfigure_with(&five, &waiting);
        quorum.end_deferral();
        assert_eq!(numbers(&quorum), (1, 3, false));
        // Too few nodes are waiting.
        let mut quorum = survivor(&rules);
        quorum.reconfigure_with(&five, &nodes(&[1, 3]));
        assert_eq!(numbers(&quorum), (1, 3, false));
    }
}

#[test]
fn what_if_configured_predicts_every_kind_of_change() {
    let mut three_of_five = configured(&[1; 5], None, false);
    join(&mut three_of_five, &[1, 2, 3], 5);
    let survivor = survivor(&Rules::default());
    let cases = [
        ("a node is added", &survivor, file(&ones(1..=3), None, false), (1, 2)),
        ("two_node is dropped", &survivor, file(&ones(1..=2), None, false), (1, 2)),
        ("nothing about votes", &survivor, file(&ones(1..=2), Some(1), true), (1, 1)),
        ("the dead node is replaced", &survivor, file(&[(1, 1), (3, 1)], Some(1), true), (1, 1)),
        ("two nodes are added", &three_of_five, file(&ones(1..=7), None, false), (3, 4)),
        ("one node is added", &three_of_five, file(&ones(1..=6), None, false), (3, 4)),
        ("more is expected", &three_of_five, file(&ones(1..=5), Some(6), false), (3, 4)),
        (
            "absent nodes weigh more",
            &three_of_five,
            { file(&[(1, 1), (2, 1), (3, 1), (4, 2), (5, 2)], None, false) },
            (3, 4),
        ),
        (
            "members weigh more",
            &three_of_five,
            { file(&[(1, 2), (2, 1), (3, 1), (4, 1), (5, 1)], None, false) },
            (4, 4),
        ),
        (
            "a member is removed",
            &three_of_five,
            file(&[(1, 1), (2, 1), (4, 1), (5, 1)], None, false),
            (2, 3),
        ),
        ("an absent node is removed", &three_of_five, file(&ones(1..=4), None, false), (3, 3)),
        (
            "a device is expected",
            &three_of_five,
            { file(&ones(1..=5), Some(7), false).with_device(Votes::new(2)) },
            (3, 4),
        ),
    ];
    for (what, quorum, new, (present, needed)) in cases {
        let verdict = quorum.what_if_configured(&new);
        assert_eq!((verdict.present.get(), verdict.needed.get()), (present, needed), "{what}");
        assert_eq!(verdict.quorate, present >= needed, "{what}");
        let mut real = quorum.clone();
        real.reconfigure(&new);
        assert_eq!(real.verdict().quorate, verdict.quorate, "{what}");
        assert_eq!(real.lost_by_reconfiguration(), !verdict.quorate, "{what}");
    }
}

#[test]
fn reconfiguring_device_votes_takes_effect_immediately() {
    let of_two = |expected, votes| {
        let config = file(&ones(1..=2), Some(expected), false);
        if votes == 0 { config } else { config.with_device(Votes::new(votes)) }
    };
    let mut quorum = Quorum::new(&of_two(3, 1));
    join(&mut quorum, &[1, 2], 3);
    quorum.register_device("Qdevice", Votes::ONE).expect("no other device");
    quorum.poll_device(NOW, true).expect("registered");
    deliver(&mut quorum, 1);
    quorum.on_departure(NOW, &gone(&[2]));
    assert_eq!(shown(&quorum), (3, 2, 2, true));
    assert!(!quorum.what_if_configured(&of_two(2, 0)).quorate, "without the device");
    quorum.reconfigure(&of_two(5, 3));
    assert_eq!(shown(&quorum), (5, 4, 3, true), "before the next heartbeat of the device");
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (5, 4, 3, true));
}

#[test]
fn quorum_lost_by_a_reconfiguration_is_restored_by_the_next() {
    let waits = Rules { wait_for_all: true, ..Rules::default() };
    for rules in [Rules::default(), waits] {
        let with = |config: Config| config.with_rules(rules.clone()).expect("valid");
        let (two, three) =
            (with(file(&ones(1..=2), Some(1), true)), with(file(&ones(1..=3), None, false)));
        let mut quorum = survivor(&rules);
        quorum.reconfigure(&three);
        deliver(&mut quorum, 1);
        assert_eq!(shown(&quorum), (3, 1, 2, false));
        let mut joined = quorum.clone();
        assert!(quorum.lost_by_reconfiguration() && quorum.what_if_configured(&two).quorate);
        quorum.reconfigure(&two);
        deliver(&mut quorum, 1);
        assert_eq!(shown(&quorum), (1, 1, 1, true));
        assert!(!quorum.lost_by_reconfiguration());
        // Alternatively the new node joins. Node 1 does not wait for the failed one.
        join(&mut joined, &[1, 3], 3);
        deliver(&mut joined, 1);
        assert_eq!(shown(&joined), (3, 2, 2, true));
        // After another loss, a different partition may be quorate.
        joined.reconfigure(&with(file(&ones(1..=5), None, false)));
        assert!(joined.lost_by_reconfiguration());
        joined.on_departure(NOW, &gone(&[3]));
        assert!(!joined.lost_by_reconfiguration());
    }
}

#[test]
fn a_forced_change_of_votes_is_carried_out_and_can_be_corrected() {
    let mut quorum = configured(&[1; 3], None, false);
    join(&mut quorum, &[1, 2, 3], 3);
    assert_eq!(quorum.set_expected(Votes::new(9)), Err(Refused::TooMany { needed: 5, present: 3 }));
    quorum.force_expected(Votes::new(9)).expect("a member");
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (9, 3, 5, false));
    assert!(quorum.lost_by_reconfiguration());
    quorum.set_expected(Votes::new(3)).expect("it helps");
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (3, 3, 2, true));
    // Quorum is more than half of all votes, except in two-node mode.
    let mut two = configured(&[1; 2], Some(1), true);
    join(&mut two, &[1, 2], 1);
    let few = Err(Refused::TooFew { needed: 1, present: 4 });
    assert_eq!(two.set_votes(node(1), Votes::new(3)), few);
    two.force_votes(node(1), Votes::new(3)).expect("known");
    deliver(&mut two, 1);
    assert_eq!(shown(&two), (1, 4, 1, true));
    assert_eq!(two.force_votes(node(9), Votes::ONE), Err(Refused::Unknown(node(9))));
    assert_eq!(two.force_expected(Votes::ZERO), Err(Refused::Zero));
}

#[test]
fn runtime_votes_are_kept_if_the_configured_votes_are_unchanged() {
    let mut quorum = configured(&[1; 3], None, false);
    join(&mut quorum, &[1, 2, 3], 3);
    quorum.on_departure(NOW, &gone(&[2, 3]));
    quorum.set_expected(Votes::ONE).expect("it helps");
    deliver(&mut quorum, 1);
    let same = file(&ones(1..=3), None, false);
    assert!(!quorum.what_if_configured(&same).quorate);
    quorum.keep_votes(&same);
    assert_eq!((shown(&quorum), quorum.poll()), ((1, 1, 1, true), None));
}

#[test]
fn absent_nodes_are_rivals_if_they_could_be_quorate() {
    let mut quorum = configured(&[1; 5], None, false);
    join(&mut quorum, &[1, 2], 5);
    let waits = Rules { wait_for_all: true, ..Rules::default() };
    let ties = Rules { tie_breaker: Some(TieBreaker::Lowest), ..Rules::default() };
    let with = |config: Config, rules: &Rules| config.with_rules(rules.clone()).expect("valid");
    let cases = [
        ("three of five", file(&ones(1..=5), None, false), Some((3, 3))),
        ("two of four", file(&ones(1..=4), None, false), None),
        (
            "two of four, with a tie-breaker",
            with(file(&ones(1..=4), None, false), &ties),
            Some((2, 2)),
        ),
        ("with a device", file(&ones(1..=4), None, false).with_device(Votes::ONE), Some((3, 3))),
        ("they wait for all", with(file(&ones(1..=5), None, false), &waits), None),
        ("less is expected", file(&ones(1..=4), Some(2), false), Some((2, 2))),
        ("nobody else", file(&ones(1..=2), None, false), None),
        ("either of two", file(&[(1, 1), (3, 1)], Some(1), true), Some((1, 1))),
    ];
    for (what, config, expected) in cases {
        let rivals = quorum.rivals(&config);
        let found = rivals.map(|Rivals { votes, needed }| (votes.get(), needed.get()));
        assert_eq!(found, expected, "{what}");
    }
}

proptest! {
    /// If the prediction is quorate, the members stay quorate until all resulting messages are
    /// delivered.
    #[test]
    fn what_if_configured_matches_the_real_change(
        before in proptest::collection::vec(1..4_u32, 1..6),
        after in proptest::collection::vec(1..4_u32, 1..7),
        expected in proptest::option::of(1..15_u32),
        (present, device, other) in (1..64_u32, 0..4_u32, 0..4_u32),
    ) {
        let table = |votes: &[u32]| (1..).zip(votes.iter().copied()).collect::<Vec<_>>();
        let with = |config: Config, votes| {
            if votes == 0 { config } else { config.with_device(Votes::new(votes)) }
        };
        let mut quorum = Quorum::new(&with(file(&table(&before), None, false), device));
        let is_here = |id: &u32| *id == 1 || present >> id & 1 == 1;
        let here: Vec<u32> = (1..).zip(&before).map(|(id, _)| id).filter(is_here).collect();
        let all = before.iter().sum::<u32>() + device;
        join(&mut quorum, &here, all);
        if device > 0 {
            quorum.register_device("Qdevice", Votes::new(device)).expect("no other device");
            quorum.poll_device(NOW, true).expect("registered");
            deliver(&mut quorum, 1);
        }
        let new = with(file(&table(&after), expected, false), other);
        let predicted = quorum.what_if_configured(&new).quorate;
        quorum.reconfigure(&new);
        prop_assert_eq!(quorum.verdict().quorate, predicted);
        while let Some(output) = quorum.poll() {
            if let Output::Multicast(message) = output {
                // Requests that would cost the quorum are refused.
                let _ = quorum.on_message(node(1), &message);
                prop_assert!(quorum.verdict().quorate >= predicted, "{:?}", message);
            }
        }
    }
}

#[test]
fn nodes_that_are_not_quorate_cannot_exclude_that_others_are() {
    let rivals = |nodes, present: &[u32], rules: Rules| {
        let config = file(&ones(1..=nodes), None, false).with_rules(rules).expect("valid");
        let mut quorum = Quorum::new(&config);
        join(&mut quorum, present, nodes);
        assert!(!quorum.verdict().quorate);
        quorum.unseen_rivals().map(|rivals| (rivals.votes.get(), rivals.needed.get()))
    };
    let waits = Rules { wait_for_all: true, ..Rules::default() };
    assert_eq!(rivals(3, &[1], Rules::default()), Some((2, 2)));
    assert_eq!(rivals(3, &[1], waits.clone()), Some((2, 2)), "they do not wait any more");
    assert_eq!(rivals(4, &[1, 2], Rules::default()), None);
    assert_eq!(rivals(3, &[1, 2], waits.clone()), None);
    let lowers = Rules { allow_downscale: true, ..waits };
    assert_eq!(rivals(3, &[1, 2], lowers), Some((1, 1)), "it may expect only itself");
}

#[test]
fn a_replayed_reconfiguration_discards_votes_set_at_runtime() {
    let mut quorum = three();
    quorum.set_votes(node(2), Votes::new(3)).expect("the request can be met");
    deliver(&mut quorum, 1);
    assert_eq!(shown(&quorum), (3, 5, 3, true));
    quorum.replay_reconfiguration(&NodeSet::new());
    assert_eq!(shown(&quorum), (3, 3, 2, true));
}

#[test]
fn a_file_with_the_same_votes_replaces_the_deferred_or_else_the_active_one() {
    let seconds = core::time::Duration::from_secs;
    let version = |timeout| file(&ones(1..=3), None, false).with_sync_timeout(seconds(timeout));
    let mut quorum = survivor(&Rules::default());
    quorum.reconfigure_with(&version(1), &nodes(&[3]));
    quorum.keep_votes(&version(2));
    assert_eq!(quorum.sync_timeout(), seconds(30), "the default of the old file still applies");
    quorum.on_join(NOW, &[(node(3), state(3))].into());
    assert_eq!(quorum.sync_timeout(), seconds(2));
    quorum.keep_votes(&version(3));
    assert_eq!(quorum.sync_timeout(), seconds(3));
}

#[test]
fn the_vote_of_a_new_witness_is_expected_without_a_message() {
    let mut quorum = three();
    let url = "http://nas:5406/web".to_string();
    quorum.reconfigure(&file(&ones(1..=3), None, false).with_witness(url, None));
    assert_eq!(shown(&quorum), (4, 3, 3, true));
}
