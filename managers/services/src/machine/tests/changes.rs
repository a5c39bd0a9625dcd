//! Running services whose resources follow a new configuration.

use super::modes::{configure, maintain};
use super::{WWW, running};
use crate::machine::Services;
use crate::machine::changes::ChangeReport;
use crate::machine::promotion::Message;
use crate::machine::readiness::Readiness;
use crate::machine::recovery::CheckOutcome;

fn empty(services: &Services) -> ChangeReport {
    ChangeReport { version: services.policies().version, ..ChangeReport::default() }
}

/// The owner has read the active configuration, and still has to change these services.
fn report_changes(services: &mut Services, names: &[String]) {
    let names = names.iter().cloned().collect();
    let report = services.due_changes(1, ChangeReport { services: names, ..empty(services) });
    services.on_message(1, Message::Changes(report.expect("the report is new"), 4));
}

#[test]
fn a_change_is_pending_until_the_owner_has_applied_it() {
    let progress = |services: &Services| (services.may_change(WWW), services.is_changing(WWW));
    let mut services = running();
    report_changes(&mut services, &[]);
    configure(&mut services, |_| {});
    assert_eq!(progress(&services), (true, false), "the owner has not read the new version");
    report_changes(&mut services, &[WWW.to_owned()]);
    assert_eq!(progress(&services), (true, true));
    report_changes(&mut services, &[]);
    assert_eq!(progress(&services), (false, false));
    maintain(&mut services, true);
    assert_eq!(progress(&services), (false, false), "no change is applied during maintenance");
}

#[test]
fn a_report_is_due_only_if_it_is_new() {
    let is_due = |services: &Services| services.due_changes(1, empty(services)).is_some();
    let mut services = running();
    assert!(is_due(&services));
    report_changes(&mut services, &[]);
    assert!(!is_due(&services), "the state has this report");
}

#[test]
fn only_the_report_of_the_owner_counts_for_missing_resources() {
    let mut services = running();
    // The next report of the owner differs from this one only in the missing resources.
    report_changes(&mut services, &[]);
    for (node, expected) in [(2, None), (1, Some(format!("{WWW} runs without fs:a, ip:b")))] {
        let missing = [(WWW.to_owned(), vec!["fs:a".to_owned(), "ip:b".to_owned()])].into();
        let report = services.due_changes(node, ChangeReport { missing, ..empty(&services) });
        services.on_message(node, Message::Changes(report.expect("the report is new"), 4));
        assert_eq!(services.missing_parts(WWW), expected);
    }
}

#[test]
fn an_obstacle_counts_only_on_a_node_that_could_get_the_service() {
    let mut services = running();
    services.on_rules(5);
    for node in [1, 2] {
        let obstacles = [(WWW.to_owned(), "no script".to_owned())].into();
        let report = ChangeReport { obstacles, ..empty(&services) };
        services.on_message(node, Message::Changes(report, 4));
    }
    assert_eq!(services.obstacles(WWW), [(2, "no script")]);
    let mut mixed = services.clone();
    mixed.on_rules(4);
    assert!(mixed.obstacles(WWW).is_empty());
    configure(&mut services, |it| it.nodes.get_mut(&2).expect("it is configured").standby = true);
    assert!(services.obstacles(WWW).is_empty());
}

#[test]
fn a_standby_is_ready_only_with_a_current_result() {
    let report = |services: &mut Services, node, outcome| {
        let report = ChangeReport { ready: [(WWW.to_owned(), outcome)].into(), ..empty(services) };
        services.on_message(node, Message::Changes(report, 4));
    };
    let mut services = running();
    services.on_rules(5);
    assert_eq!(services.readiness(WWW), [], "there is no command");
    report(&mut services, 1, CheckOutcome::Pending);
    assert_eq!(services.readiness(WWW), [(2, Readiness::Unknown)]);
    report(&mut services, 2, CheckOutcome::Fails("no key".to_owned()));
    assert_eq!(services.readiness(WWW), [(2, Readiness::NotReady("no key".to_owned()))]);
    assert_eq!(services.failed_ready_commands(WWW), [(2, "no key")]);
    report(&mut services, 2, CheckOutcome::Passes);
    assert_eq!(services.readiness(WWW), [(2, Readiness::Ready)]);
    let doubts: [fn(&mut Services); 4] = [
        |it| configure(it, |_| {}),
        |it| maintain(it, true),
        |it| it.on_view([(1, 10)]),
        |it| it.unresponsive.push(2),
    ];
    for doubt in doubts {
        let mut services = services.clone();
        doubt(&mut services);
        assert_eq!(services.readiness(WWW), [(2, Readiness::Unknown)]);
    }
    services.on_rules(4);
    assert_eq!(services.readiness(WWW), [], "an older manager drops the results");
}
