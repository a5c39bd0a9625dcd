//! Failed health checks, and the count of restarts.

use super::modes::{configure, maintain};
use super::{WWW, ask, done, job, running, words};
use crate::machine::promotion::Message;
use crate::machine::recovery::{CheckOutcome, CheckStatus, HealthReport};
use crate::machine::{Job, Operation, Outcome, Phase, Services};
use crate::policy::Recovery;

fn with_recovery(recovery: Recovery) -> Services {
    let mut services = running();
    configure(&mut services, |it| it.services.get_mut(WWW).unwrap().recovery = recovery);
    services
}

/// Runs two nodes until nothing changes. `gateways` and `servers` are the nodes on which these
/// checks pass, and `starts` those that can start the service. Returns the node of each start.
fn run(services: &mut Services, gateways: &[u32], servers: &[u32], starts: &[u32]) -> Vec<u32> {
    let mut started = Vec::new();
    for _ in 0..20 {
        for id in [2, 1] {
            match job(services, id) {
                Some(Job::Stop) => done(services, id, Outcome::Stopped),
                Some(Job::Start) => {
                    started.push(id);
                    let failure = Outcome::NotStarted("no disk".to_owned());
                    done(
                        services,
                        id,
                        if starts.contains(&id) { Outcome::Started } else { failure },
                    );
                }
                Some(Job::Look | Job::Watch) | None => {}
            }
            let verdict = |good: &[u32]| {
                if good.contains(&id) {
                    CheckOutcome::Passes
                } else {
                    CheckOutcome::Fails("no".to_owned())
                }
            };
            let it = &services.services()[WWW];
            let runs = it.phase == Phase::Started && it.owner == Some(id);
            let status = CheckStatus {
                version: services.policies().version,
                gateway: verdict(gateways),
                in_grace: None,
                server: runs.then(|| (it.generation, verdict(servers))),
            };
            let report = HealthReport::Checks(Some(status));
            services.on_message(id, Message::Health(WWW.to_owned(), report, 2));
        }
    }
    assert_eq!(services.services()[WWW].phase, Phase::Started, "a check never leaves it stopped");
    started
}

const BOTH: &[u32] = &[1, 2];

#[test]
fn a_check_that_fails_everywhere_leaves_the_service_running() {
    for (recovery, starts) in [
        (Recovery::Restart, &[1, 2][..]),
        (Recovery::Relocate, &[2]),
        (Recovery::RestartDisable, &[1]),
        (Recovery::Disable, &[]),
    ] {
        let mut services = with_recovery(recovery);
        assert_eq!(run(&mut services, BOTH, &[], BOTH), starts, "{recovery:?}");
        assert!(services.fails_check(WWW));
    }
}

#[test]
fn a_check_that_has_passed_again_causes_another_recovery() {
    let mut services = with_recovery(Recovery::Restart);
    assert_eq!(run(&mut services, BOTH, &[2], BOTH), [1, 2]);
    assert_eq!(run(&mut services, BOTH, &[1], BOTH), [2, 1]);
}

#[test]
fn a_service_moves_only_to_a_node_with_its_gateway() {
    let mut services = with_recovery(Recovery::Restart);
    assert_eq!(run(&mut services, &[], BOTH, BOTH), [0; 0]);
    assert_eq!(run(&mut services, &[2], BOTH, BOTH), [2]);
    ask(&mut services, 1, Operation::Disable);
    done(&mut services, 2, Outcome::Stopped);
    ask(&mut services, 1, Operation::Enable { target: None, only: false });
    assert_eq!(run(&mut services, &[2], BOTH, BOTH), [2], "the first node would be chosen");
}

#[test]
fn a_node_that_cannot_start_the_service_is_tried_once() {
    assert_eq!(run(&mut with_recovery(Recovery::Restart), &[2], BOTH, &[1]), [2, 1]);
}

#[test]
fn checks_cause_nothing_in_maintenance() {
    let mut services = with_recovery(Recovery::Restart);
    maintain(&mut services, true);
    assert_eq!(run(&mut services, &[2], &[], BOTH), [0; 0]);
    assert!(services.fails_check(WWW));
}

#[test]
fn three_restarts_are_a_crash_loop_until_they_are_old_or_reset() {
    let mut services = with_recovery(Recovery::Restart);
    let seen = |services: &Services, now| {
        services.recent_restarts(WWW, now).map(|it| (it.count, it.crash_loop.is_some()))
    };
    for count in 1..=101 {
        for result in [Outcome::Broken("it ended".to_owned()), Outcome::Stopped, Outcome::Started] {
            done(&mut services, 1, result);
        }
        assert_eq!(seen(&services, 2), Some((count.min(100), count >= 3)));
    }
    assert_eq!(services.recent_restarts(WWW, 2).unwrap().last_failure, "on iscsi1: it ended");
    assert_eq!((seen(&services, 902), seen(&services, 86_402)), (Some((100, false)), None));
    ask(&mut services, 1, Operation::Restart);
    assert_eq!(seen(&services, 3), None);
}

#[test]
fn a_restart_drops_the_records_that_are_a_day_old() {
    let mut services = running();
    for at in [10, 11, 86_410] {
        let report = HealthReport::Repaired(words());
        services.on_message(1, Message::Health(WWW.to_owned(), report, at));
    }
    // The clock of the client is behind, so it would count the first restart.
    assert_eq!(services.recent_restarts(WWW, 86_400).unwrap().count, 2);
}

#[test]
fn a_unit_restarts_alone_only_if_its_policy_asks_for_nothing_else() {
    let restartable = |rules, change: fn(&mut crate::policy::ClusterPolicy)| {
        let mut services = running();
        services.on_rules(rules);
        configure(&mut services, change);
        services.restartable().contains(WWW)
    };
    assert!(restartable(5, |_| {}) && !restartable(4, |_| {}));
    assert!(!restartable(5, |it| it.services.get_mut(WWW).unwrap().max_restarts = 3));
    assert!(!restartable(5, |it| it.services.get_mut(WWW).unwrap().recovery = Recovery::Relocate));
    assert!(!restartable(5, |it| {
        it.services.entry("service:app".to_owned()).or_default().with = Some(WWW.to_owned());
    }));
}

#[test]
fn the_restart_of_a_unit_is_recorded_like_that_of_its_service() {
    let report = || Message::Health(WWW.to_owned(), HealthReport::Restarted("ended".into()), 10);
    let mut services = running();
    services.on_rules(4);
    let before = services.clone();
    services.on_message(1, report());
    assert_eq!(services, before, "an older manager cannot read the report");
    services.on_rules(5);
    [1, 2].into_iter().for_each(|node| services.on_message(node, report()));
    let recent = services.recent_restarts(WWW, 10).unwrap();
    assert_eq!((recent.count, services.services()[WWW].count), (1, 1));
    let events = services.events().iter().skip(before.events().len());
    let events = Vec::from_iter(events.map(|it| format!("{}: {}", it.state, it.why)));
    assert_eq!(events, ["recovering: it failed: ended", "started: it failed: ended"]);
}

#[test]
fn a_broken_service_is_shown_as_recovering() {
    let mut services = running();
    done(&mut services, 1, Outcome::Broken(words()));
    assert_eq!(services.condition(WWW, BOTH, true).state, "recovering");
}

#[test]
fn check_results_expire_when_their_manager_restarts() {
    let mut services = running();
    run(&mut services, BOTH, BOTH, BOTH);
    services.on_view([(1, 10), (2, 21)]);
    assert_eq!([1, 2].map(|id| services.checks_on(id).count()), [1, 0]);
}
