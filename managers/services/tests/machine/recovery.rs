//! Restarts and moves after failures.

use services::machine::{Goal, Operation, Outcome, Phase};
use services::policy::{Policy, Recovery};

use crate::cluster::{Cluster, NODES, SERVICE, busy};

#[test]
fn a_restart_stops_counting_when_its_time_has_expired() {
    for (seconds, owner) in [(9, 2), (10, 1)] {
        let policy = Policy { max_restarts: 1, restart_expire: 10, ..Policy::default() };
        let mut cluster = Cluster::running(policy);
        for now in [100, 100 + seconds] {
            cluster.now = now;
            cluster.finish(1, SERVICE, Outcome::Broken(busy()));
            cluster.work();
        }
        assert_eq!(cluster.place(SERVICE), (Phase::Started, Some(owner)), "{seconds} s");
    }
}

#[test]
fn a_failed_failover_does_not_disable_a_service() {
    let policy = Policy { recovery: Recovery::RestartDisable, ..Policy::default() };
    let mut cluster = Cluster::running(policy);
    cluster.fence(1);
    cluster.finish(2, SERVICE, Outcome::NotStarted(busy()));
    assert_eq!(cluster.services()[SERVICE].goal, Goal::Run);
}

#[test]
fn a_service_that_starts_nowhere_shows_the_error_and_the_time_of_its_first_failure() {
    let mut cluster = Cluster::new();
    cluster.add(SERVICE, Policy::default());
    for node in NODES {
        cluster.work_until_start();
        assert!(!cluster.seen().condition(SERVICE).why.contains("busy; again"));
        cluster.now += 100;
        cluster.finish(node, SERVICE, Outcome::NotStarted("busy\nagain".to_owned()));
    }
    cluster.work();
    let facts = cluster.seen().facts().remove(0);
    assert_eq!((facts.reason.as_str(), facts.since), ("no node could start it: busy; again", 101));
}

#[test]
fn the_summary_has_a_command_after_a_failure_but_not_for_a_disabled_service() {
    let has_command = |cluster: &Cluster| cluster.seen().summary(SERVICE).contains("clusvcadm");
    let running = || Cluster::running(Policy::default());
    for (result, expected) in [(Outcome::Stopped, false), (Outcome::NotStopped(busy()), true)] {
        let mut cluster = running();
        cluster.ask(SERVICE, Operation::Disable);
        cluster.finish(1, SERVICE, result);
        assert_eq!(has_command(&cluster), expected);
    }
    let mut cluster = running();
    cluster.finish(1, SERVICE, Outcome::Broken(busy()));
    cluster.finish(1, SERVICE, Outcome::NotStopped(busy()));
    assert!(cluster.seen().summary(SERVICE).ends_with(": fence_node n1"));
}
