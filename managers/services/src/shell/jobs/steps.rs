//! Probes, starts, stops and checks a service. Lists of its definitions begin with the one in use.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use resources::{Checked, Failure, Found, Outcome as Came, Runner, Service};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::{News, SLOW_ACTION};
use crate::machine::{CheckReport, Outcome};
use crate::shell::host_name;
use crate::shell::journal::Journal;

/// Minimum time between two health checks.
const MIN_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Time for which the wait for the end of a unit outlasts checks. Frequent checks would otherwise
/// cancel it within the grace time of a cleanly stopped unit.
const EXIT_WATCH_TIME: Duration = Duration::from_secs(10);

/// Retry delay for probes of a service whose state is unknown, because its agents do not answer.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Probes a service until its agents answer. Without an answer, the service counts neither as
/// running nor as stopped.
pub(super) async fn look(
    runner: &Runner,
    definitions: &[Arc<Service>],
    journal: &Journal,
    reports: &mpsc::Sender<News>,
) -> Outcome {
    let (service, older) = (&*definitions[0], &definitions[1..]);
    let mut reason = String::new();
    let found = loop {
        let found = runner.probe_with(service, older).await;
        let Some(unanswered) = found.unanswered.first() else { break found };
        let now = format!("{}: {}", unanswered.resource, unanswered.reason);
        if now != reason {
            journal.log_service(&service.name, &format!("unknown whether it runs here: {now}"));
            // If the queue is full, the reason is still in the log.
            let report = CheckReport { words: now.clone(), stopped: false };
            let _ = reports.try_send(News::Unanswered(service.name.clone(), report));
            reason = now;
        }
        tokio::time::sleep(RETRY_DELAY).await;
    };
    runner.hold_triggers(service, !found.is_stopped()).await;
    if found.is_up {
        return Outcome::Runs;
    }
    if found.is_stopped() {
        return Outcome::Absent;
    }
    let unsure = found.unsure.iter().map(|it| format!("{}: {}", it.resource, it.reason));
    let runs = found.running.iter().map(|it| format!("{it} runs"));
    Outcome::Partly(runs.chain(unsure).collect::<Vec<_>>().join("; "))
}

pub(super) fn started(came: &Came) -> Outcome {
    broken(came).map_or(Outcome::Started, Outcome::NotStarted)
}

/// Stops the service with all definitions that it may have been started with.
pub(super) async fn stop(runner: &Runner, all: &[Arc<Service>], hang: Option<Duration>) -> Outcome {
    for service in all {
        let stopped = match hang {
            Some(grace) => runner.stop_hung(service, grace).await,
            None => runner.stop(service).await,
        };
        if let Some(words) = broken(&stopped) {
            return Outcome::NotStopped(host_name::quote_own(&words));
        }
    }
    Outcome::Stopped
}

/// Stops the primary on this node before its instance stops, and returns the reason of a failure.
/// The replicated state orders the two, except after a loss of quorum or a change of the clone.
pub(super) async fn demote(runner: &Runner, primaries: &[Arc<Service>]) -> Option<String> {
    for primary in primaries {
        if !runner.probe(primary).await.is_stopped()
            && let Some(words) = broken(&runner.stop(primary).await)
        {
            return Some(host_name::quote_own(&words));
        }
    }
    None
}

/// Runs health checks until the service fails: periodically, and when a unit ends. In maintenance
/// mode failures are only reported.
pub(super) async fn watch(
    runner: &Runner,
    definitions: &[Arc<Service>],
    maintenance: &AtomicBool,
    journal: &Journal,
    reports: &mpsc::Sender<News>,
) -> Outcome {
    let (service, older) = (&*definitions[0], &definitions[1..]);
    // The first result is always reported, because reports of earlier probes are out of date.
    let mut reported = None;
    let mut exit = None;
    loop {
        let only_probes = maintenance.load(Ordering::Relaxed);
        if !only_probes && !runner.leftovers(service, older).is_empty() {
            if let Some(words) = broken(&runner.stop_leftovers(service, older).await) {
                return Outcome::Broken(words);
            }
            // A full queue wakes the manager too.
            let _ = reports.try_send(News::Applied);
        }
        let (checked, stopped) = if only_probes {
            probed(runner.probe_with(service, older).await)
        } else {
            (runner.check(service).await, false)
        };
        let report = CheckReport { words: unanswered(&checked), stopped };
        if reported.as_ref() != Some(&report) {
            let words = &report.words;
            if !words.is_empty() {
                let why = if only_probes {
                    "left as it is during the maintenance"
                } else {
                    "a check had no answer, it is left running"
                };
                journal.log_service(&service.name, &format!("{why}: {words}"));
            } else if reported.is_some() {
                journal.log_service(&service.name, "all checks have answers again");
            }
            // If the queue is full, the next check repeats the report.
            let sent = reports.try_send(News::Unanswered(service.name.clone(), report.clone()));
            reported = sent.is_ok().then_some(report);
        }
        for repaired in &checked.repaired {
            let (resource, reason) = (&repaired.resource, &repaired.reason);
            journal.log_service(&service.name, &format!("{resource} failed: {reason}"));
            if checked.outcome.is_good() {
                // If the queue is full, the failure is only in the log.
                let words = format!("{resource}: {reason}");
                let _ = reports.try_send(News::Repaired(service.name.clone(), words));
            }
        }
        if let Some(words) = broken(&checked.outcome) {
            return Outcome::Broken(words);
        }
        let pause = checked.next.max(MIN_CHECK_INTERVAL);
        exit.take_if(|(since, _): &mut (Instant, _)| {
            since.elapsed() >= EXIT_WATCH_TIME || !checked.repaired.is_empty()
        });
        let (_, ended) =
            exit.get_or_insert_with(|| (Instant::now(), Box::pin(runner.await_exit(service))));
        let Ok(id) = tokio::time::timeout(pause, ended).await else { continue };
        exit = None;
        if !maintenance.load(Ordering::Relaxed) {
            if let Some(words) = restart_unit(runner, service, &id, journal, reports).await {
                return Outcome::Broken(words);
            }
            reported = None;
        }
    }
}

/// Starts the unit `id` again, if that needs no other resource to restart. Returns the reason of a
/// failure.
async fn restart_unit(
    runner: &Runner,
    service: &Service,
    id: &str,
    journal: &Journal,
    reports: &mpsc::Sender<News>,
) -> Option<String> {
    let words = format!("{id}: it does not run any more");
    let mut restart = std::pin::pin!(runner.restart_unit(service, id));
    let came = if let Ok(came) = tokio::time::timeout(SLOW_ACTION, &mut restart).await {
        came
    } else {
        let report = CheckReport { words: format!("{words}, and is starting"), stopped: false };
        // If the queue is full, the start is only in the log.
        let _ = reports.try_send(News::Unanswered(service.name.clone(), report));
        restart.await
    };
    if let Some(why) = broken(&came?) {
        return Some(format!("{words}, and did not start again: {why}"));
    }
    journal.log_service(&service.name, &format!("{id} had ended, and was started again"));
    // The queue is only closed when the manager ends.
    let _ = reports.send(News::Restarted(service.name.clone(), words)).await;
    None
}

/// A probe as the result of a check, and whether a part of the service has stopped.
fn probed(found: Found) -> (Checked, bool) {
    let failure = |resource| Failure { resource, reason: "it does not run any more".to_owned() };
    let is_stopped = !found.is_up && !found.stopped.is_empty();
    // In a service that is up, these are non-critical resources, which may have been given up.
    let stopped = found.stopped.into_iter().filter(|_| !found.is_up).map(failure);
    let unanswered = stopped.chain(found.unsure).chain(found.unanswered).collect();
    let checked =
        Checked { outcome: Came::Done, repaired: Vec::new(), unanswered, next: RETRY_DELAY };
    (checked, is_stopped)
}

/// Lists the checks without an answer, with their reasons.
fn unanswered(checked: &Checked) -> String {
    let lines = checked.unanswered.iter().map(|it| format!("{}: {}", it.resource, it.reason));
    lines.collect::<Vec<_>>().join("; ")
}

/// Returns the reason of a failure; `None` after a success.
pub(super) fn broken(came: &Came) -> Option<String> {
    match came {
        Came::Done | Came::Partial(_) => None,
        Came::Failed { resource, reason, .. } => Some(format!("{resource}: {reason}")),
    }
}

#[cfg(test)]
mod tests {
    use super::{Failure, Found, probed, unanswered};

    #[test]
    fn a_service_that_is_up_reports_a_failed_resource_but_not_a_stopped_one() {
        let unsure = vec![Failure { resource: "script:a".into(), reason: "exit 1".into() }];
        let stopped = vec!["script:b".to_owned()];
        let (checked, _) = probed(Found { stopped, unsure, is_up: true, ..Found::default() });
        assert_eq!(unanswered(&checked), "script:a: exit 1");
    }
}
