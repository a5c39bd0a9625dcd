//! Nodes on which a service may be running, and the wait for a proof that it has stopped.

use std::collections::BTreeSet;

use super::colocation::report;
use super::modes::configure;
use super::{WWW, arrive, ask, done, job, running, words};
use crate::machine::caveats::Caveat;
use crate::machine::{Code, Command, Job, Operation, Outcome, RULES, Services};
use crate::policy::{NodePolicy, Policy};

/// The service runs on node 1. The manager of node 3 has never joined.
fn with_unknown_node() -> Services {
    let mut services = running();
    configure(&mut services, |policies| drop(policies.nodes.insert(3, NodePolicy::default())));
    services
}

fn fence_unknown_node(services: &mut Services) {
    let off = Command::Off { node: 3, boot: String::new(), how: "fenced".into(), at: 4 };
    services.on_command(1, off);
}

/// An operator has disabled the service, and its stop had this result.
fn disabled(result: Outcome) -> Services {
    let mut services = with_unknown_node();
    assert_eq!(ask(&mut services, 1, Operation::Disable), None);
    done(&mut services, 1, result);
    services
}

#[test]
fn a_lost_owner_needs_a_proof_unless_its_service_is_frozen_or_failed() {
    let needs_proof = |mut services: Services| {
        assert!(!services.awaits(1), "its manager is present");
        services.on_view([(2, 20)]);
        services.awaits(1)
    };
    assert!(needs_proof(running()));
    assert!(!needs_proof(disabled(Outcome::NotStopped(words()))));
    let mut frozen = running();
    assert_eq!(ask(&mut frozen, 1, Operation::Freeze), Some(Code::Success));
    assert!(!needs_proof(frozen));
}

#[test]
fn an_unknown_node_needs_a_proof_only_when_a_service_should_start() {
    assert!(!with_unknown_node().awaits(3));
    let mut services = disabled(Outcome::Stopped);
    assert!(!services.awaits(3));
    ask(&mut services, 1, Operation::Enable { target: None, only: false });
    assert_eq!((services.awaits(3), job(&services, 1)), (true, None));
    fence_unknown_node(&mut services);
    assert_eq!((services.awaits(3), job(&services, 1)), (false, Some(Job::Start)));
}

#[test]
fn a_move_is_refused_while_the_start_would_wait_for_a_proof() {
    let mut services = with_unknown_node();
    assert_eq!(ask(&mut services, 1, Operation::Relocate { target: Some(2) }), Some(Code::Fence));
    assert_eq!(job(&services, 1), Some(Job::Watch));
}

#[test]
fn a_service_keeps_running_while_its_dependency_may_still_be_found() {
    const DB: &str = "service:db";
    let mut services = with_unknown_node();
    configure(&mut services, |policies| {
        policies.services.insert(DB.to_owned(), Policy { autostart: false, ..Policy::default() });
        policies.services.get_mut(WWW).unwrap().depend = Some(DB.to_owned());
    });
    assert_eq!(job(&services, 1), Some(Job::Watch), "no node has probed the dependency");
    (1..=2).for_each(|id| report(&mut services, id, DB, Outcome::Absent));
    assert_eq!(job(&services, 1), Some(Job::Watch), "the dependency may run on node 3");
    fence_unknown_node(&mut services);
    assert_eq!(job(&services, 1), Some(Job::Stop));
}

#[test]
fn only_the_present_manager_of_the_owner_is_responsible_for_a_service() {
    let mut services = running();
    assert_eq!([1, 2].map(|id| services.runs_on(id)), [true, false]);
    services.on_view([(2, 20)]);
    assert_eq!(Vec::from_iter(services.present()), [2]);
    assert!(!services.runs_on(1));
}

#[test]
fn the_failed_stop_of_a_second_copy_is_retried_after_a_backoff() {
    let mut services = running();
    arrive(&mut services, 2, "boot");
    done(&mut services, 2, Outcome::Runs);
    done(&mut services, 2, Outcome::NotStopped(words()));
    assert_eq!(job(&services, 2), None);
    let generation = services.rests(WWW).expect("it is in backoff");
    assert_eq!(generation, services.services()[WWW].generation);
    services.on_command(1, Command::Again { service: WWW.to_owned(), generation, at: 62 });
    assert_eq!((job(&services, 1), job(&services, 2)), (Some(Job::Watch), Some(Job::Stop)));
}

fn end_backoff(services: &mut Services) {
    let generation = services.rests(WWW).expect("it is in backoff");
    services.on_command(1, Command::Again { service: WWW.to_owned(), generation, at: 62 });
}

/// A copy has failed to stop on node 2. The service was disabled during the next attempt.
fn disabled_after_failed_stop() -> Services {
    let mut services = running();
    arrive(&mut services, 2, "boot");
    done(&mut services, 2, Outcome::Runs);
    done(&mut services, 2, Outcome::NotStopped(words()));
    end_backoff(&mut services);
    ask(&mut services, 1, Operation::Disable);
    done(&mut services, 1, Outcome::Stopped);
    services
}

#[test]
fn a_disabled_copy_with_a_failed_stop_is_probed_until_it_has_stopped() {
    let mut services = disabled_after_failed_stop();
    let caveat = |it: &Services| it.caveat(&[WWW.to_owned()], Operation::Disable, &[1, 2]);
    for result in [Outcome::Runs, Outcome::Partly(words()), Outcome::Absent] {
        assert!(matches!(caveat(&services), Some(Caveat::NotStopped(_))));
        assert_eq!(job(&services, 2), None);
        end_backoff(&mut services);
        assert_eq!((job(&services, 2), services.rests(WWW)), (Some(Job::Look), None));
        done(&mut services, 2, result);
    }
    assert_eq!((caveat(&services), services.rests(WWW)), (None, None));
}

#[test]
fn an_open_probe_does_not_delay_the_next_stop_of_such_a_copy() {
    let mut services = disabled_after_failed_stop();
    end_backoff(&mut services);
    services.on_command(2, Command::Leave { at: 63 });
    assert_eq!(job(&services, 2), Some(Job::Stop));
}

#[test]
fn disabled_and_failed_services_have_no_backoff() {
    assert_eq!(disabled(Outcome::Stopped).rests(WWW), None);
    assert_eq!(disabled(Outcome::NotStopped(words())).rests(WWW), None);
}

#[test]
fn clients_receive_the_nodes_whose_managers_hang() {
    let sent = serde_json::to_string(&Services { unresponsive: vec![2], ..running() }).unwrap();
    assert_eq!(serde_json::from_str::<Services>(&sent).unwrap().unresponsive(), [2]);
}

#[test]
fn a_stop_is_not_proven_on_a_member_without_a_manager() {
    let mut services = running();
    let caveat = |it: &Services| {
        it.caveat(&[WWW.to_owned()], Operation::Disable, &[1, 2]).map(|it| it.to_string())
    };
    assert_eq!(caveat(&services), None);
    services.lose(1);
    assert_eq!(caveat(&services).unwrap(), "nothing proves that the service has stopped on iscsi1");
}

#[test]
fn a_new_state_waits_for_a_lost_owner_that_was_removed() {
    let mut old = running();
    old.on_view([(2, 20)]);
    let stored = old.later_lost(&BTreeSet::new());
    assert_eq!(stored, BTreeSet::from([1]));
    let mut policies = old.policies().clone();
    policies.nodes.remove(&1);
    let mut services = Services::default();
    services.on_rules(RULES);
    services.on_view([(2, 21)]);
    services.on_command(2, Command::Configure(Box::new(policies), 5));
    arrive(&mut services, 2, "second");
    let new = &services.facts(&[2], true)[0];
    assert_eq!((new.since, new.reason.as_str()), (5, "it may already be running"));
    services.on_command(2, Command::Lost(services.missing_lost(&stored)));
    done(&mut services, 2, Outcome::Absent);
    assert_eq!((job(&services, 2), Vec::from_iter(services.dropped())), (None, vec![1]));
    assert_eq!(services.explain(WWW, &[2]).next, "fence_tool confirm 1");
    assert_eq!(services.later_lost(&stored), stored);
    services.on_command(2, Command::Off { node: 1, boot: String::new(), how: words(), at: 6 });
    assert_eq!(job(&services, 2), Some(Job::Start));
    assert!(services.later_lost(&stored).is_empty());
}
