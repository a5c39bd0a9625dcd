use std::time::Duration;

use super::{CHECK_INTERVAL, Checks, RECHECK_INTERVAL};
use crate::domain::{Call, Command, Domain, FenceAttempt, Host, Report, RoundResult, Seen};

const NEVER: Result<u32, Duration> = Err(Duration::MAX);

fn join(domain: &mut Domain, id: u32, boot: &str) {
    let (name, boot) = (format!("node{id}"), boot.to_owned());
    domain.on_command(id, Command::Join(Host { name, boot, at: 0 }));
}

fn three() -> Domain {
    let mut domain = Domain::default();
    domain.on_view([(1, 1), (2, 1), (3, 1)]);
    (1..=3).for_each(|id| join(&mut domain, id, "first"));
    domain
}

#[test]
fn the_fencing_node_checks_devices_periodically() {
    let mut domain = three();
    let mut checks = Checks::default();
    let now = Duration::from_secs(5);
    // Node 1 would fence all others, and node 2 would fence node 1.
    assert_eq!((checks.next(&domain, 1, now), checks.next(&domain, 2, now)), (Ok(2), Ok(1)));
    assert_eq!(checks.next(&domain, 3, now), NEVER);
    checks.end(&domain, 2, "", now);
    assert_eq!(checks.next(&domain, 1, now), Ok(3));
    for interval in [10, 60, 300, 300].map(Duration::from_secs) {
        checks.end(&domain, 3, "broken", now);
        assert_eq!(checks.next(&domain, 1, now), Err(now + interval));
    }
    assert_eq!(checks.next(&domain, 1, now + RECHECK_INTERVAL), Ok(3));
    checks.end(&domain, 3, "", now + RECHECK_INTERVAL);
    assert_eq!(checks.next(&domain, 1, now + RECHECK_INTERVAL), Err(now + CHECK_INTERVAL));
    // The node has restarted, and its port may have changed.
    join(&mut domain, 3, "second");
    assert_eq!(checks.next(&domain, 1, now + RECHECK_INTERVAL), Ok(3));
    checks.reset();
    assert_eq!(checks.next(&domain, 1, now + RECHECK_INTERVAL), Ok(2));
}

#[test]
fn no_checks_run_during_a_fencing() {
    let mut domain = three();
    let seen =
        |id| Seen { id, name: format!("node{id}"), member: id != 3, silent: true, left: false };
    let report = Report { generation: 1, nodes: (1..=3).map(seen).collect(), ..Report::default() };
    domain.on_command(1, Command::Report(report));
    assert_eq!(Checks::default().next(&domain, 1, Duration::ZERO), NEVER);

    let shooting =
        FenceAttempt { victim: 3, incarnation: domain.nodes()[&3].incarnation, attempt: 0 };
    domain.on_command(1, Command::Begin(Call { shooting, number: 0, gives: true }));
    let verdict = RoundResult { stopped: false, method: "bmc".into(), words: "no reply".into() };
    domain.on_command(1, Command::End { shooting, verdict, at: 0, millis: 0 });
    assert_eq!(Checks::default().next(&domain, 1, Duration::ZERO), Ok(2), "between two rounds");
}

#[test]
fn no_checks_run_while_a_member_is_fenced_on_request() {
    let mut domain = three();
    let incarnation = domain.nodes()[&3].incarnation;
    let shooting = FenceAttempt { victim: 3, incarnation, attempt: 0 };
    domain.on_command(2, Command::Begin(Call { shooting, number: 0, gives: true }));
    assert!(domain.victims().next().is_none());
    assert_eq!(Checks::default().next(&domain, 1, Duration::ZERO), NEVER);
}

#[test]
fn a_different_result_triggers_a_new_check() {
    let mut domain = three();
    let mut checks = Checks::default();
    let now = Duration::from_secs(5);
    let report = |domain: &mut Domain, trouble: &str| {
        let before = domain.clone();
        domain.on_command(2, Command::Checked { node: 3, trouble: trouble.to_owned() });
        before
    };
    checks.end(&domain, 2, "", now);
    checks.end(&domain, 3, "broken", now);
    let before = report(&mut domain, "broken");
    assert_eq!(checks.compare(&before, &domain, 1), [0; 0], "the result equals its own");
    assert_eq!(checks.next(&domain, 1, now), Err(now + Duration::from_secs(10)));
    let before = report(&mut domain, "");
    assert_eq!(checks.compare(&before, &domain, 2), [0; 0], "another node is responsible");
    assert_eq!(checks.compare(&before, &domain, 1), [3]);
    assert_eq!(checks.next(&domain, 1, now), Ok(3));
    checks.end(&domain, 3, "", now);
    assert_eq!(checks.compare(&domain, &domain, 1), [0; 0]);
    assert_eq!(checks.next(&domain, 1, now), Err(now + CHECK_INTERVAL));
}

#[test]
fn an_ambiguous_device_is_checked_every_minute() {
    let (domain, mut checks) = (three(), Checks::default());
    checks.end(&domain, 1, "", Duration::ZERO);
    checks.repeat_soon(1, Duration::ZERO);
    assert_eq!(checks.next(&domain, 2, Duration::ZERO), Err(Duration::from_secs(60)));
}

#[test]
fn a_check_waits_until_the_node_has_reported_whether_it_is_a_guest() {
    let mut domain = three();
    domain.on_rules(crate::domain::RULES);
    assert_eq!(Checks::default().next(&domain, 2, Duration::ZERO), NEVER);
    domain.on_command(1, Command::Guest { is_guest: true });
    assert_eq!(Checks::default().next(&domain, 2, Duration::ZERO), Ok(1));
}
