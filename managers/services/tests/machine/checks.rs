//! Recovery after failed health checks.

use services::machine::{Code, Operation, Outcome, Phase};
use services::policy::Policy;
use services::{ChangeReport, CheckOutcome, CheckStatus, HealthReport, Message};

use crate::cluster::{Cluster, ENABLE, SERVICE, busy};

/// A current result, with which the gateway is reachable.
fn status(cluster: &Cluster, server: Option<CheckOutcome>) -> CheckStatus {
    let server = server.map(|it| (cluster.services()[SERVICE].generation, it));
    CheckStatus {
        version: cluster.policies().version,
        gateway: CheckOutcome::Passes,
        server,
        in_grace: None,
    }
}

fn report(cluster: &mut Cluster, node: u32, status: CheckStatus) {
    let report = HealthReport::Checks(Some(status));
    cluster.replica.on_message(node, Message::Health(SERVICE.to_owned(), report, cluster.now));
}

/// The check on node 1 passes and then fails, while node 2 could take over.
fn fail(cluster: &mut Cluster) {
    let fails = CheckOutcome::Fails(busy());
    for (node, server) in [(2, None), (1, Some(CheckOutcome::Passes)), (1, Some(fails))] {
        let status = status(cluster, server);
        report(cluster, node, status);
    }
    cluster.work();
}

#[test]
fn failed_checks_restart_a_service_only_up_to_its_limit() {
    for (restart_expire, seconds, owner) in [(10, 9, 2), (10, 10, 1), (0, 1000, 2)] {
        let policy = Policy { max_restarts: 1, restart_expire, ..Policy::default() };
        let mut cluster = Cluster::running(policy);
        cluster.now = 100;
        fail(&mut cluster);
        assert_eq!(cluster.place(SERVICE), (Phase::Started, Some(1)));
        cluster.now += seconds;
        fail(&mut cluster);
        assert_eq!(cluster.place(SERVICE), (Phase::Started, Some(owner)), "{seconds} s");
    }
}

#[test]
fn restarts_without_a_limit_are_counted_but_not_listed() {
    let mut cluster = Cluster::running(Policy::default());
    fail(&mut cluster);
    let service = &cluster.services()[SERVICE];
    assert_eq!((service.count, service.restarts.len()), (1, 0));
}

#[test]
fn a_check_of_an_older_start_or_configuration_has_no_result() {
    for (starts_ago, versions_ago) in [(1, 0), (0, 1)] {
        let mut cluster = Cluster::running(Policy::default());
        let mut status = status(&cluster, None);
        let generation = cluster.services()[SERVICE].generation - starts_ago;
        status.server = Some((generation, CheckOutcome::Passes));
        status.version -= versions_ago;
        report(&mut cluster, 1, status);
        assert_eq!(cluster.check_verdict(SERVICE), Some(CheckOutcome::Pending));
    }
}

#[test]
fn a_refused_start_or_a_move_keeps_the_record_of_restarts() {
    let relocate = Operation::Relocate { target: None };
    for (wish, is_kept) in [(ENABLE, true), (relocate, true), (Operation::Restart, false)] {
        let mut cluster = Cluster::running(Policy::default());
        fail(&mut cluster);
        cluster.ask(SERVICE, wish);
        assert_eq!(cluster.recent_restarts(SERVICE, 1).is_some(), is_kept, "{wish:?}");
    }
}

#[test]
fn the_grace_time_delays_the_recovery_but_not_the_report() {
    let mut cluster = Cluster::running(Policy::default());
    let pending = status(&cluster, Some(CheckOutcome::Pending));
    report(&mut cluster, 1, CheckStatus { in_grace: Some(busy()), ..pending });
    assert_eq!(cluster.check_verdict(SERVICE), Some(CheckOutcome::Fails(busy())));
    assert_eq!(cluster.final_check_verdict(SERVICE), Some(CheckOutcome::Pending));
    assert_eq!(cluster.place(SERVICE), (Phase::Started, Some(1)));
}

#[test]
fn a_service_that_was_restarted_for_a_check_fails_it_until_it_passes() {
    let mut cluster = Cluster::running(Policy::default());
    let [fails, passes] = [CheckOutcome::Fails(busy()), CheckOutcome::Passes].map(Some);
    let failed = status(&cluster, fails);
    report(&mut cluster, 1, failed);
    let expected = Some(CheckOutcome::Fails("it last failed on n1: busy".to_owned()));
    for result in [Outcome::Stopped, Outcome::Started] {
        assert_eq!(cluster.check_verdict(SERVICE), expected);
        cluster.finish(1, SERVICE, result);
    }
    assert_eq!(cluster.check_verdict(SERVICE), expected);
    let passed = status(&cluster, passes.clone());
    report(&mut cluster, 1, passed);
    assert_eq!(cluster.check_verdict(SERVICE), passes);
}

#[test]
fn a_failed_start_is_kept_until_one_succeeds_there_or_an_operator_clears_it() {
    let to_n2 = Operation::Relocate { target: Some(2) };
    let mut cluster = Cluster::running(Policy::default());
    cluster.ask(SERVICE, to_n2);
    cluster.work_until_start();
    cluster.finish(2, SERVICE, Outcome::NotStarted(busy()));
    cluster.work();
    cluster.ask(SERVICE, Operation::Restart);
    cluster.work();
    assert_eq!(Vec::from_iter(cluster.failed_starts(SERVICE)), [(2, "busy")]);
    for wish in [to_n2, Operation::Clear] {
        let mut cluster = cluster.clone();
        let ticket = cluster.ask(SERVICE, wish);
        cluster.work();
        assert_eq!(cluster.code(ticket), Some(Code::Success));
        assert_eq!(cluster.failed_starts(SERVICE).count(), 0, "{wish:?}");
    }
}

/// Node 2 reports the failed start that it has stored. Returns the number of failed starts.
fn restore(cluster: &mut Cluster) -> usize {
    let failed_starts = Some([(SERVICE.to_owned(), busy())].into());
    let report = ChangeReport { failed_starts, ..ChangeReport::default() };
    cluster.replica.on_message(2, Message::Changes(report, 1));
    cluster.failed_starts(SERVICE).count()
}

#[test]
fn a_stored_failed_start_returns_in_a_new_state_and_not_after_it_was_cleared() {
    for contest in [false, true] {
        let mut cluster = Cluster::running(Policy::default());
        cluster.configure(|it| it.contest = contest);
        assert_eq!(cluster.failed_starts_on(2), None);
        assert_eq!(restore(&mut cluster), 1);
        cluster.lose(2);
        // In two-node mode, it may have tried starts of which this state has no record.
        assert_eq!(cluster.failed_starts_on(2).is_none(), contest);
        cluster.ask(SERVICE, Operation::Clear);
        cluster.view(&[1, 2, 3]);
        assert_eq!(restore(&mut cluster), 0);
        assert!(cluster.failed_starts_on(2).is_some_and(|it| it.is_empty()));
    }
}
