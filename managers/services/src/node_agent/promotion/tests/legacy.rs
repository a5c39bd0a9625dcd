//! The old rule, in a cluster without a register.

use runtime::planted::plant;

use super::{PRIMARY, Pair};
use crate::machine::promotion::CONSENT;
use crate::machine::{Job, Operation, Outcome, Phase};
use crate::node_agent::Input;
use crate::node_agent::promotion::{MAX_PAUSE, Promotions};
use crate::policy::{ClusterPolicy, Policy};
use crate::promotion::{Evidence, Obstacle, Presence, Report};

#[test]
fn a_secondary_that_restarts_without_a_primary_is_not_current() {
    let mut pair = Pair::new();
    pair.request(PRIMARY, Operation::Disable);
    assert_eq!(pair.are_current(), [true, true]);
    pair.request("clone:db@node2", Operation::Restart);
    assert_eq!(pair.are_current(), [true, false]);
}

/// The state shows a running primary until its manager reports the opposite.
#[test]
fn a_secondary_is_current_only_after_the_manager_of_the_primary_has_seen_it() {
    let mut pair = Pair::new();
    pair.paused = Some(1);
    pair.request("clone:db@node2", Operation::Restart);
    assert_eq!(pair.are_current(), [true, false]);
    pair.request(PRIMARY, Operation::Relocate { target: Some(2) });
    assert_eq!(pair.services.services()[PRIMARY].phase, Phase::Started, "the move must wait");
    pair.paused = None;
    pair.run([]);
    assert_eq!(pair.are_current(), [true, true]);
}

#[test]
fn no_secondary_becomes_current_during_a_change_of_the_primary() {
    let mut pair = Pair::new();
    for is_demoted in [true, false] {
        let promotions = Promotions::of(pair.agents.get_mut(&1).unwrap()).unwrap();
        promotions.demoted = is_demoted.then(|| PRIMARY.to_owned()).into_iter().collect();
        pair.request("clone:db@node2", Operation::Disable);
        pair.request("clone:db@node2", Operation::Enable { target: None, only: false });
        assert_eq!(pair.are_current(), [true, !is_demoted]);
        assert_eq!(pair.report(1).record.secondaries.is_empty(), is_demoted);
    }
}

#[test]
fn a_primary_whose_stop_has_begun_confirms_no_secondary_until_it_runs_again() {
    let failure = Outcome::NotStopped("the demotion has failed".to_owned());
    for (outcome, runs) in [(Outcome::Stopped, false), (failure, false), (Outcome::Started, true)] {
        let mut pair = Pair::new();
        let promotions = Promotions::of(pair.agents.get_mut(&1).unwrap()).unwrap();
        assert_eq!(promotions.begin_job(&pair.services, PRIMARY, Job::Stop), None);
        promotions.end_job(PRIMARY, &outcome);
        let check = promotions.begin_job(&pair.services, PRIMARY, Job::Watch);
        assert_eq!(matches!(check, Some(Outcome::Broken(_))), !runs, "{outcome:?}");
        pair.request("clone:db@node2", Operation::Restart);
        assert_eq!(pair.are_current(), [true, runs], "{outcome:?}");
    }
}

#[test]
fn a_former_primary_counts_as_a_secondary() {
    let mut pair = Pair::new();
    pair.request(PRIMARY, Operation::Relocate { target: Some(2) });
    pair.request(PRIMARY, Operation::Disable);
    pair.request("clone:db@node1", Operation::Restart);
    assert_eq!(pair.are_current(), [false, true]);
}

#[test]
fn a_failed_promotion_makes_no_last_primary() {
    let mut pair = Pair::new();
    pair.broken = Some(2);
    pair.request(PRIMARY, Operation::Disable);
    pair.request("clone:db@node1", Operation::Disable);
    pair.request(PRIMARY, Operation::Enable { target: Some(2), only: true });
    assert_eq!(pair.report(2).record.primary, 2, "the promotion was tried");
    assert!(pair.report(2).is_current, "its instance has not stopped");
    pair.request("clone:db@node2", Operation::Restart);
    assert_eq!(pair.services.promotion_obstacle(PRIMARY, 2), Some(Obstacle::Unfinished));
}

#[test]
fn a_consent_whose_start_fails_makes_no_last_primary() {
    let mut pair = Pair::new();
    pair.request(PRIMARY, Operation::Disable);
    // Node 2 was the primary in the meantime.
    let promotions = Promotions::of(pair.agents.get_mut(&2).unwrap()).unwrap();
    promotions.legacy.records.get_mut(PRIMARY).unwrap().promote(2);
    pair.now += MAX_PAUSE;
    pair.run([]);
    assert_eq!(pair.services.promotion_obstacle(PRIMARY, 1), Some(Obstacle::Outdated(2)));
    pair.broken = Some(1);
    let on_node_1 = || Operation::Enable { target: Some(1), only: true };
    pair.request(&format!("{CONSENT}{PRIMARY}"), on_node_1());
    pair.request(PRIMARY, on_node_1());
    assert_eq!(pair.services.promotion_obstacle(PRIMARY, 1), Some(Obstacle::Unfinished));
}

#[test]
fn a_promoted_secondary_is_the_last_primary() {
    let mut pair = Pair::new();
    pair.request(PRIMARY, Operation::Relocate { target: Some(2) });
    pair.request(PRIMARY, Operation::Disable);
    pair.request("clone:db@node2", Operation::Restart);
    assert_eq!(pair.are_current(), [true, true]);
}

#[test]
fn a_frozen_secondary_is_current_again_only_beside_the_primary() {
    let mut pair = Pair::new();
    pair.request("clone:db@node2", Operation::Freeze);
    assert_eq!(pair.are_current(), [true, false]);
    pair.request("clone:db@node2", Operation::Thaw);
    assert_eq!(pair.are_current(), [true, true]);
    pair.request("clone:db@node2", Operation::Freeze);
    pair.request(PRIMARY, Operation::Disable);
    pair.request("clone:db@node2", Operation::Thaw);
    assert_eq!(pair.are_current(), [true, false]);
}

#[test]
fn a_frozen_primary_makes_no_secondary_current() {
    let mut pair = Pair::new();
    pair.request(PRIMARY, Operation::Freeze);
    pair.request("clone:db@node2", Operation::Restart);
    assert_eq!(pair.are_current(), [true, false]);
}

#[test]
fn the_secondary_of_a_held_primary_cannot_use_the_witness() {
    let are_in_sync = |pair: &Pair| [1, 2].map(|node| pair.report(node).record.is_in_sync);
    let mut pair = Pair::new().with_witness();
    assert_eq!(are_in_sync(&pair), [true, true]);
    pair.request(PRIMARY, Operation::Freeze);
    assert_eq!(are_in_sync(&pair), [true, false]);
    pair.request(PRIMARY, Operation::Thaw);
    assert_eq!(are_in_sync(&pair), [true, true]);
    let before = pair.agents[&1].policies().clone();
    let policies = ClusterPolicy { version: 2, maintenance: true, ..before };
    pair.run([1, 2].map(|id| (id, Input::Configured(Box::new(policies.clone())))));
    assert_eq!(are_in_sync(&pair), [true, false]);
}

#[test]
fn only_an_uninterrupted_last_primary_restarts_alone_while_the_witness_is_gone() {
    let on_node_1 = || Operation::Enable { target: Some(1), only: true };
    let phase = |pair: &Pair| pair.services.services()[PRIMARY].phase;
    let mut pair = Pair::new().with_witness();
    pair.agents.get_mut(&2).unwrap().leave();
    pair.run([]);
    pair.paused = Some(2);
    pair.services.on_view([(1, 10)]);
    pair.request(PRIMARY, Operation::Disable);
    assert_eq!(phase(&pair), Phase::Idle);
    pair.request(PRIMARY, on_node_1());
    assert_eq!(phase(&pair), Phase::Started);
    pair.request(PRIMARY, Operation::Disable);
    pair.now += MAX_PAUSE;
    pair.run([]);
    pair.request(&format!("{CONSENT}{PRIMARY}"), on_node_1());
    pair.request(PRIMARY, on_node_1());
    assert_eq!(phase(&pair), Phase::Starting);
}

#[test]
fn a_promotion_waits_for_its_record() {
    let mut pair = Pair::new();
    pair.stalled = Some(2);
    pair.request(PRIMARY, Operation::Relocate { target: Some(2) });
    assert_eq!(pair.services.services()[PRIMARY].phase, Phase::Starting);
    pair.stalled = None;
    pair.run([]);
    assert_eq!(pair.services.services()[PRIMARY].phase, Phase::Started);
}

#[test]
fn a_long_pause_discards_the_observations() {
    let mut pair = Pair::new();
    pair.request(PRIMARY, Operation::Disable);
    pair.now += MAX_PAUSE;
    pair.run([]);
    assert_eq!(pair.are_current(), [false, false]);
}

#[test]
fn a_running_primary_gets_a_new_term_only_from_a_new_manager() {
    let mut pair = Pair::new();
    // The record of a failover that has missed all later reports of node 1.
    let mut failover = pair.report(2).record.clone();
    failover.promote(2);
    pair.now += MAX_PAUSE;
    pair.run([]);
    assert_eq!(pair.are_current(), [true, true]);
    assert!(failover.covers(&pair.report(1).record));

    let agent = pair.agents.get_mut(&1).unwrap();
    let records = Promotions::of(agent).unwrap().legacy.records.clone();
    Promotions::attach(agent, records);
    pair.run([]);
    assert!(!failover.covers(&pair.report(1).record));
}

#[test]
fn a_promotion_on_a_wiped_node_is_not_mistaken_for_its_first_one() {
    let mut pair = Pair::new();
    for node in [2, 1] {
        pair.request(PRIMARY, Operation::Relocate { target: Some(node) });
    }
    // Later, node 2 has an empty disk, and is promoted without a node that has a record.
    let mut wiped = Pair::among(3);
    wiped.now = pair.now;
    let start = Operation::Enable { target: Some(2), only: true };
    wiped.request(&format!("{CONSENT}{PRIMARY}"), start);
    wiped.request(PRIMARY, start);
    assert_eq!(wiped.services.services()[PRIMARY].phase, Phase::Started);

    let restarted = |it: &Report| Report { record: it.record.clone(), ..Report::default() };
    let reports = [(1, restarted(pair.report(1))), (2, restarted(wiped.report(2)))].into();
    let evidence = Evidence { reports, ..Evidence::default() };
    let obstacle = evidence.obstacle(1, &[1, 2].into(), |_| Presence::Present);
    assert_eq!(obstacle, Some(Obstacle::Diverged(2)));
    assert_eq!(evidence.best([1, 2].into_iter()), Some(2));

    // Node 1 returns while the primary runs.
    let old = [(PRIMARY.to_owned(), pair.report(1).record.clone())].into();
    Promotions::attach(wiped.agents.get_mut(&1).unwrap(), old);
    wiped.run([]);
    assert_eq!(wiped.report(1).record, wiped.report(2).record);
}

#[test]
fn a_secondary_that_confirms_itself_is_found() {
    plant(Some("RunUnconfirmed"));
    let test = a_secondary_is_current_only_after_the_manager_of_the_primary_has_seen_it;
    assert!(std::panic::catch_unwind(test).is_err());
}

#[test]
fn a_consent_needs_no_witness_if_most_nodes_store_the_promotion() {
    for (nodes, stalled, phase) in
        [(3, None, Phase::Started), (3, Some(1), Phase::Starting), (4, None, Phase::Starting)]
    {
        let mut pair = Pair::among(nodes).with_witness();
        assert_eq!(pair.services.services()[PRIMARY].owner, None);
        pair.stalled = stalled;
        let start = Operation::Enable { target: Some(2), only: true };
        pair.request(&format!("{CONSENT}{PRIMARY}"), start);
        pair.request(PRIMARY, start);
        assert_eq!(pair.services.services()[PRIMARY].phase, phase, "{nodes} {stalled:?}");
    }
}

#[test]
fn a_renamed_clone_promotes_its_last_primary() {
    for last in [1, 2] {
        let mut pair = Pair::new();
        pair.request(PRIMARY, Operation::Relocate { target: Some(last) });
        let mut policies = pair.agents[&1].policies().clone();
        let mut clone = policies.clones.remove("clone:db").unwrap();
        let primary = Policy { with: Some("clone:new".to_owned()), ..Policy::default() };
        clone.primary = Some(("service:new".to_owned(), primary));
        (policies.version, policies.clones) = (2, [("clone:new".to_owned(), clone)].into());
        pair.run([1, 2].map(|id| (id, Input::Configured(Box::new(policies.clone())))));
        let primary = &pair.services.services()["service:new"];
        assert_eq!((primary.phase, primary.owner), (Phase::Started, Some(last)));
    }
}
