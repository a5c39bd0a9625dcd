//! The processor time for starting, failing over and showing services, and for the forecast of
//! their stop, grows about linearly.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

use super::*;
use crate::forecast::{Change, forecast};

fn thread_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap()
}

/// Three nodes. Of ten services, one depends on another, one runs with another, and one apart.
fn policies(count: u32) -> ClusterPolicy {
    let name = |number: u32| format!("service:s{number}");
    let service = |number: u32| {
        let previous = |kind: u32| (number % 10 == kind).then(|| name(number - 1));
        let apart_from = previous(5).into_iter().collect();
        let policy =
            Policy { depend: previous(1), with: previous(3), apart_from, ..Policy::default() };
        (name(number), policy)
    };
    let node = |id| (id, NodePolicy { name: format!("iscsi{id}"), fenced: true, standby: false });
    ClusterPolicy {
        version: 1,
        nodes: (1..=3).map(node).collect(),
        services: (0..count).map(service).collect(),
        ..ClusterPolicy::default()
    }
}

/// Completes the jobs of these nodes until none is left. Fails at the thread time `deadline`.
fn finish_jobs(services: &mut Services, nodes: &[u32], deadline: Duration) {
    let mut is_busy = true;
    while std::mem::take(&mut is_busy) {
        for &id in nodes {
            let result = |(name, task): (&str, super::super::Task)| {
                let result = match task.job {
                    Job::Look => Outcome::Absent,
                    Job::Start => Outcome::Started,
                    Job::Stop => Outcome::Stopped,
                    Job::Watch => return None,
                };
                Some(Done { service: name.to_owned(), generation: task.generation, result, at: 2 })
            };
            let results: Vec<Done> = services.duty(id).into_iter().filter_map(result).collect();
            for done in results {
                services.on_command(id, Command::Done(done));
                assert!(thread_time() < deadline, "the cost grows faster than the services");
                is_busy = true;
            }
        }
    }
}

/// Starts services on nodes that arrive one after the other, loses a node, and returns the time.
fn cost(count: u32, limit: Duration) -> Duration {
    let began = thread_time();
    let mut services = Services::default();
    services.on_view([(1, 10), (2, 20), (3, 30)]);
    services.on_command(1, Command::Configure(Box::new(policies(count)), 1));
    for id in 1..=3 {
        arrive(&mut services, id, "boot");
        finish_jobs(&mut services, &[1, 2, 3], began + limit);
    }
    services.on_view([(1, 10), (2, 20)]);
    let (boot, how) = ("boot".to_owned(), "it was fenced".to_owned());
    services.on_command(1, Command::Off { node: 3, boot, how, at: 3 });
    finish_jobs(&mut services, &[1, 2], began + limit);
    assert!(services.facts(&[1, 2], true).iter().all(health::Service::is_running));
    let stop = |name: &String| Change::Operate(name.clone(), Operation::Stop);
    let stops: Vec<Change> = services.services().keys().map(stop).collect();
    let view =
        crate::shell::control::ServiceView { me: 1, members: vec![1, 2], acting: true, services };
    assert_eq!(forecast(&view, &stops).effects.len(), stops.len());
    thread_time() - began
}

#[test]
fn twenty_times_the_services_cost_less_than_sixty_times_the_time() {
    let limit = 60 * cost(50, Duration::from_secs(3600));
    assert!(cost(1000, limit) < limit);
}
