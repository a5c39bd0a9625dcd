//! Simulated steps, and the number of tolerated failures.

use super::*;
use crate::quorum::what_if::WhatIfStep;

fn outcome(quorum: &Quorum, steps: &[WhatIfStep]) -> Vec<(u32, u32, bool)> {
    let verdicts = quorum.what_if(steps).expect("the request can be met");
    verdicts.iter().map(|it| (it.present.get(), it.needed.get(), it.quorate)).collect()
}

#[test]
fn steps_are_applied_in_sequence_to_a_copy() {
    let mut quorum = configured(&[1; 5], None, false);
    join(&mut quorum, &[1, 2, 3, 4], 5);
    let before = quorum.electorate.clone();
    let fail = |ids| WhatIfStep::Fail(nodes(ids));
    assert_eq!(outcome(&quorum, &[fail(&[2]), fail(&[3])]), [(3, 3, true), (2, 3, false)]);
    let steps = [WhatIfStep::Join(nodes(&[5])), fail(&[1, 2]), WhatIfStep::Expected(Votes::new(3))];
    assert_eq!(outcome(&quorum, &steps), [(5, 3, true), (3, 3, true), (3, 2, true)]);
    let steps =
        [WhatIfStep::Votes { node: node(1), votes: Votes::new(3) }, WhatIfStep::Leave(nodes(&[1]))];
    assert_eq!(outcome(&quorum, &steps), [(6, 4, true), (3, 4, false)]);
    assert_eq!(quorum.electorate, before);
}

#[test]
fn an_impossible_step_is_reported_by_its_index() {
    let quorum = three();
    let refused = |steps: &[WhatIfStep]| quorum.what_if(steps).expect_err("impossible");
    let fail = |ids| WhatIfStep::Fail(nodes(ids));
    assert_eq!(refused(&[fail(&[9])]), (0, Refused::Unknown(node(9))));
    assert_eq!(refused(&[fail(&[2]), fail(&[2])]), (1, Refused::Absent(node(2))));
    assert_eq!(refused(&[WhatIfStep::Join(nodes(&[2]))]), (0, Refused::Present(node(2))));
    let many = Refused::TooMany { needed: 6, present: 3 };
    assert_eq!(refused(&[WhatIfStep::Expected(Votes::new(10))]), (0, many));
}

#[test]
fn fault_tolerance_is_the_worst_case() {
    let quorum = three();
    let fault_tolerance = quorum.fault_tolerance();
    assert_eq!((fault_tolerance.max_failures, fault_tolerance.single_failures.len()), (1, 3));
    assert!(fault_tolerance.single_failures.iter().all(|(_, verdict)| verdict.quorate));
    let mut heavy = configured(&[3, 1, 1, 1, 1], None, false);
    join(&mut heavy, &[1, 2, 3, 4, 5], 7);
    let fault_tolerance = heavy.fault_tolerance();
    assert_eq!(
        fault_tolerance.max_failures, 1,
        "the heavy one, or any; then the heavy one must stay"
    );
    assert!(fault_tolerance.single_failures.iter().all(|(_, verdict)| verdict.quorate));
    heavy.on_departure(NOW, &gone(&[5]));
    let fault_tolerance = heavy.fault_tolerance();
    assert_eq!(fault_tolerance.max_failures, 0);
    let bad: Vec<u32> = fault_tolerance
        .single_failures
        .iter()
        .filter(|(_, it)| !it.quorate)
        .map(|(node, _)| node.get())
        .collect();
    assert_eq!(bad, [1]);
}

#[test]
fn in_a_simulation_the_witness_votes_for_the_remaining_members() {
    let mut quorum = configured(&[1, 1], Some(3), false);
    join(&mut quorum, &[1, 2], 3);
    quorum.register_device("Qdevice", Votes::ONE).expect("no other device");
    quorum.poll_witness(NOW, true).expect("registered");
    deliver(&mut quorum, 1);
    let through_the_other = Message::WitnessStatus { votes: Votes::ONE, losses: 0 };
    quorum.on_message(node(2), &through_the_other).expect("node 2 is a member");
    let fault_tolerance = quorum.fault_tolerance();
    assert_eq!(fault_tolerance.max_failures, 1);
    assert!(
        fault_tolerance.single_failures.iter().all(|(_, verdict)| verdict.quorate),
        "{fault_tolerance:?}"
    );
    for gone in [1, 2] {
        let fail = WhatIfStep::Fail(nodes(&[gone]));
        assert_eq!(outcome(&quorum, &[fail]), [(2, 2, true)]);
    }
}

/// Number of tolerated failures, found by exhaustive search.
fn naive(quorum: &Quorum) -> usize {
    let rests: Vec<Quorum> = quorum
        .electorate
        .members()
        .into_iter()
        .map(|node| {
            let mut rest = quorum.clone();
            rest.on_departure(NOW, &Departure { all: [node].into(), ..Departure::default() });
            rest
        })
        .collect();
    if rests.is_empty() || rests.iter().any(|rest| !rest.verdict().quorate) {
        return 0;
    }
    1 + rests.iter().map(naive).min().expect("such a number exists")
}

#[test]
fn fault_tolerance_matches_exhaustive_search() {
    for tie in [None, Some(TieBreaker::Lowest), Some(TieBreaker::List(std::vec![node(2), node(3)]))]
    {
        for code in 0..4_u32.pow(4) {
            let votes: Vec<u32> = (0..4).map(|at| code / 4_u32.pow(at) % 4).collect();
            let all = (1..).zip(&votes).map(|(id, &votes)| (node(id), Votes::new(votes))).collect();
            let config = Config::new(node(1), all, None, false).expect("valid");
            let rules = Rules { tie_breaker: tie.clone(), ..Rules::default() };
            let mut quorum = Quorum::new(&config.with_rules(rules).expect("valid"));
            join(&mut quorum, &[1, 2, 3, 4], votes.iter().sum());
            let expected = if quorum.verdict().quorate { naive(&quorum) } else { 0 };
            assert_eq!(quorum.fault_tolerance().max_failures, expected, "{votes:?} {tie:?}");
        }
    }
}

/// Node 1 of four nodes with these rules, before any of them has joined.
fn one_of_four(rules: Rules) -> Quorum {
    let config = configured(&[1; 4], None, false).config().clone();
    Quorum::new(&config.with_rules(rules).expect("valid"))
}

#[test]
fn allow_downscale_applies_to_a_simulated_leave_but_not_to_a_failure() {
    let rules = Rules { wait_for_all: true, allow_downscale: true, ..Rules::default() };
    let mut quorum = one_of_four(rules);
    join(&mut quorum, &[1, 2, 3, 4], 4);
    assert_eq!(outcome(&quorum, &[WhatIfStep::Leave(nodes(&[3, 4]))]), [(2, 2, true)]);
    assert_eq!(outcome(&quorum, &[WhatIfStep::Fail(nodes(&[3, 4]))]), [(2, 3, false)]);
}

#[test]
fn members_keep_their_own_settings_in_a_simulated_join() {
    let mut quorum = configured(&[1, 2, 1], None, false);
    join(&mut quorum, &[1], 4);
    join(&mut quorum, &[2], 9);
    assert_eq!(quorum.on_message(node(2), &Message::DeviceStatus(Votes::ONE)), Ok(()));
    assert_eq!(shown(&quorum), (9, 4, 5, false));
    let predicted = quorum.what_if(&[WhatIfStep::Join(nodes(&[3]))]);
    join(&mut quorum, &[3], 4);
    assert_eq!(shown(&quorum), (9, 5, 5, true));
    assert_eq!(predicted, Ok(std::vec![*quorum.verdict()]));
}

#[test]
fn simulated_nodes_join_with_the_configuration_of_this_node() {
    let joined = |quorum: Quorum, ids| outcome(&quorum, &[WhatIfStep::Join(nodes(ids))]);
    assert_eq!(joined(configured(&[1, 2, 2], None, false), &[2]), [(2, 3, false)]);
    assert_eq!(joined(configured(&[1, 1], None, true), &[2]), [(1, 1, true)]);
    let waits = Rules { wait_for_all: true, ..Rules::default() };
    assert_eq!(joined(one_of_four(waits), &[1, 2, 3]), [(3, 3, false)]);
    let ties = Rules { tie_breaker: Some(TieBreaker::Lowest), ..Rules::default() };
    assert_eq!(joined(one_of_four(ties), &[1, 2]), [(2, 2, true)]);
}
