//! Reasons and times that operators see after a stop or during an outage.

use super::*;
use crate::shell::events::log_entry;

/// Completes jobs at this time until none is left. `start` is the result of each start.
fn finish_jobs(services: &mut Services, start: &Outcome, at: u64) {
    let next = |services: &Services| {
        let jobs = (1..=2).flat_map(|id| services.duty(id).into_iter().map(move |job| (id, job)));
        let mut jobs = jobs.filter(|(_, (_, task))| task.job != Job::Watch);
        jobs.next().map(|(id, (name, task))| (id, name.to_owned(), task))
    };
    while let Some((id, service, task)) = next(services) {
        let result = match task.job {
            Job::Start => start.clone(),
            Job::Look => Outcome::Absent,
            Job::Stop | Job::Watch => Outcome::Stopped,
        };
        let done = Done { service, generation: task.generation, result, at };
        services.on_command(id, Command::Done(done));
    }
}

fn configure(services: &mut Services, change: impl FnOnce(&mut ClusterPolicy)) {
    let mut policies = services.policies().clone();
    change(&mut policies);
    services.on_command(1, Command::Configure(Box::new(policies), 3));
    finish_jobs(services, &Outcome::Started, 3);
}

fn end_backoff(services: &mut Services, at: u64) {
    let generation = services.rests(WWW).expect("it is in backoff");
    services.on_command(1, Command::Again { service: WWW.to_owned(), generation, at });
}

/// The reason of a running service, which its last event must have too.
fn reason(services: &Services, name: &str) -> String {
    let shown = services.condition(name, &[1, 2], true);
    let event = services.events().iter().rfind(|event| event.service == name).unwrap();
    assert_eq!((shown.state, &shown.why), ("started", &event.why));
    shown.why
}

#[test]
fn an_outage_keeps_its_start_through_retries() {
    let mut services = running();
    let since = |services: &Services| services.facts(&[1, 2], true)[0].since;
    done(&mut services, 1, Outcome::Broken(words()));
    for at in [10, 70, 130] {
        finish_jobs(&mut services, &Outcome::NotStarted(words()), at);
        assert_eq!(since(&services), 2);
        end_backoff(&mut services, at + 60);
    }
    finish_jobs(&mut services, &Outcome::Started, 200);
    assert_eq!(since(&services), 200);
    assert_eq!(reason(&services, WWW), "it was tried again after a failed start");
}

#[test]
fn a_new_service_does_not_claim_to_have_been_configured_before() {
    const APP: &str = "service:app";
    let mut services = running();
    configure(&mut services, |it| drop(it.services.insert(APP.to_owned(), Policy::default())));
    assert_eq!(reason(&services, APP), "it starts by itself");
}

#[test]
fn a_running_service_does_not_show_a_condition_that_has_ended() {
    const APP: &str = "service:app";
    let mut services = running();
    let app = Policy { depend: Some(WWW.to_owned()), ..Policy::default() };
    configure(&mut services, |policies| drop(policies.services.insert(APP.to_owned(), app)));
    ask(&mut services, 1, Operation::Stop);
    finish_jobs(&mut services, &Outcome::Started, 3);
    assert_eq!(services.services()[APP].why, "service:www does not run, which it needs");
    services.on_view([(1, 10), (2, 20), (3, 30)]);
    finish_jobs(&mut services, &Outcome::Started, 3);
    assert_eq!(reason(&services, WWW), "the stop by an operator has ended");
    assert_eq!(reason(&services, APP), "it had waited for service:www");
    for standby in [true, false] {
        configure(&mut services, |it| it.nodes.values_mut().for_each(|it| it.standby = standby));
    }
    assert_eq!(reason(&services, WWW), "it was stopped for the standby of iscsi1");
}

#[test]
fn the_log_has_a_stop_only_for_a_service_that_ran() {
    let stops = |services: &Services| {
        let entries = services.events().iter().filter_map(|it| log_entry(services, it));
        entries.filter(|it| it.text.starts_with("service:www stopped")).count()
    };
    let mut services = running();
    assert!(services.events().iter().any(|it| it.state == "stopped"));
    assert_eq!(stops(&services), 0);
    ask(&mut services, 1, Operation::Stop);
    finish_jobs(&mut services, &Outcome::Started, 3);
    assert_eq!(stops(&services), 1);
}
