//! Services that run together, and services that never share a node.

use super::modes::configure;
use super::{WWW, arrive, running};
use crate::machine::{
    Code, Command, Done, Job, Operation, Outcome, Phase, Request, Services, Ticket,
};
use crate::policy::{Domain, Policy};

const APP: &str = "service:app";
const OTHER: &str = "service:other";

pub(super) fn report(services: &mut Services, id: u32, name: &str, result: Outcome) {
    let (service, generation) = (name.to_owned(), services.services()[name].generation);
    services.on_command(id, Command::Done(Done { service, generation, result, at: 5 }));
}

/// Completes all starts and stops, until nothing changes. Returns the nodes of both services.
fn settle(services: &mut Services) -> [Option<u32>; 2] {
    for _ in 0..20 {
        let nodes: Vec<u32> = services.present().collect();
        for id in nodes {
            let duty = services.duty(id).into_iter();
            let duty: Vec<(String, Job)> =
                duty.map(|(name, it)| (name.to_owned(), it.job)).collect();
            for (name, job) in duty {
                let result = match job {
                    Job::Look => Outcome::Absent,
                    Job::Start => Outcome::Started,
                    Job::Stop => Outcome::Stopped,
                    Job::Watch => continue,
                };
                report(services, id, &name, result);
            }
        }
    }
    places(services)
}

fn places(services: &Services) -> [Option<u32>; 2] {
    [WWW, APP].map(|name| {
        services.services()[name]
            .owner
            .filter(|_| services.services()[name].phase == Phase::Started)
    })
}

fn ask(services: &mut Services, name: &str, wish: Operation) -> Option<Code> {
    let replies = u64::try_from(services.replies.len()).expect("few");
    let ticket = Ticket { node: 1, number: services.replied * 1000 + replies };
    let request = Request { ticket, service: name.to_owned(), wish, at: 6 };
    services.on_command(1, Command::Ask(request));
    services.reply(ticket).map(|reply| reply.code)
}

/// `www` runs on node 1, and `app` has this policy.
fn with_app(policy: Policy) -> Services {
    let mut services = running();
    configure(&mut services, |policies| drop(policies.services.insert(APP.to_owned(), policy)));
    settle(&mut services);
    services
}

fn follower() -> Policy {
    Policy { with: Some(WWW.to_owned()), ..Policy::default() }
}

fn apart() -> Policy {
    Policy { apart_from: [WWW.to_owned()].into(), ..Policy::default() }
}

#[test]
fn a_service_follows_the_one_that_it_runs_with() {
    let mut services = with_app(follower());
    assert_eq!(places(&services), [Some(1), Some(1)], "the other node has fewer services");
    assert_eq!(ask(&mut services, WWW, Operation::Relocate { target: None }), None);
    let jobs = services.duty(1);
    assert_eq!((jobs.get(WWW), jobs[APP].job), (None, Job::Stop), "it stops first");
    assert_eq!(settle(&mut services), [Some(2), Some(2)]);
    configure(&mut services, |policies| {
        policies.nodes.get_mut(&2).expect("it exists").standby = true;
    });
    assert_eq!(settle(&mut services), [Some(1), Some(1)]);
    services.on_view([(2, 20)]);
    let off = Command::Off { node: 1, boot: "boot".into(), how: "fenced".into(), at: 4 };
    services.on_command(2, off);
    configure(&mut services, |policies| {
        policies.nodes.get_mut(&2).expect("it exists").standby = false;
    });
    assert_eq!(settle(&mut services), [Some(2), Some(2)]);
}

#[test]
fn a_service_never_moves_or_starts_without_the_one_that_it_runs_with() {
    let mut services = with_app(follower());
    for target in [None, Some(2)] {
        assert_eq!(ask(&mut services, APP, Operation::Relocate { target }), Some(Code::Depend));
    }
    assert_eq!(places(&services), [Some(1), Some(1)]);
    let nodes = services.explain(APP, &[1, 2]).nodes;
    assert!(health::services::moves_with_another(&nodes[1].1), "{nodes:?}");
    assert_eq!(ask(&mut services, WWW, Operation::Disable), None);
    assert_eq!(settle(&mut services), [None, None]);
    assert_eq!(services.explain(APP, &[1, 2]).waits, "service:www, which it needs");
    assert_eq!(services.explain(APP, &[1, 2]).next, "clusvcadm -e service:www");
    let enable = Operation::Enable { target: Some(2), only: false };
    assert_eq!(ask(&mut services, APP, enable), Some(Code::Depend));
    assert_eq!(ask(&mut services, WWW, enable), None);
    assert_eq!(settle(&mut services), [Some(2), Some(2)]);
}

#[test]
fn a_new_constraint_moves_running_services_together_or_apart() {
    let mut services = with_app(Policy::default());
    assert_eq!(places(&services), [Some(1), Some(2)]);
    let set = |services: &mut Services, policy: Policy| {
        configure(services, |policies| drop(policies.services.insert(APP.to_owned(), policy)));
    };
    set(&mut services, follower());
    assert_eq!(services.services()[WWW].phase, Phase::Started, "only one of them moves");
    assert_eq!(settle(&mut services), [Some(1), Some(1)]);
    set(&mut services, apart());
    assert_eq!(services.services()[WWW].phase, Phase::Started, "only one of them moves");
    assert_eq!(settle(&mut services), [Some(1), Some(2)]);
}

/// A soft dependency does not stop a running service, which then follows without a break.
#[test]
fn a_soft_follower_moves_once_the_other_service_runs_elsewhere() {
    let mut services = with_app(Policy { depend_hard: false, ..follower() });
    assert_eq!(ask(&mut services, WWW, Operation::Relocate { target: None }), None);
    report(&mut services, 1, WWW, Outcome::Stopped);
    assert_eq!(services.services()[APP].phase, Phase::Started);
    assert_eq!(settle(&mut services), [Some(2), Some(2)]);
}

#[test]
fn services_that_run_apart_wait_for_a_node_of_their_own() {
    let mut services = with_app(apart());
    assert_eq!(places(&services), [Some(1), Some(2)]);
    assert_eq!(
        ask(&mut services, APP, Operation::Relocate { target: Some(1) }),
        Some(Code::Domain)
    );
    services.on_view([(2, 20)]);
    let off = Command::Off { node: 1, boot: "boot".into(), how: "fenced".into(), at: 4 };
    services.on_command(2, off);
    assert_eq!(settle(&mut services), [None, Some(2)], "a running service does not make room");
    let nodes = services.explain(WWW, &[2]).nodes;
    assert_eq!(nodes[1].1, "service:app is there, and the two never share a node");
    services.on_view([(1, 11), (2, 20)]);
    arrive(&mut services, 1, "next");
    assert_eq!(settle(&mut services), [Some(1), Some(2)]);
}

#[test]
fn a_service_that_waits_for_another_one_reserves_no_node() {
    let mut services = with_app(follower());
    assert_eq!(ask(&mut services, WWW, Operation::Disable), None);
    settle(&mut services);
    let enable = Operation::Enable { target: Some(2), only: false };
    assert_eq!(ask(&mut services, APP, enable), Some(Code::Depend));
    assert_eq!(services.services()[APP].target, Some(2));
    services.on_view([(2, 20)]);
    let off = Command::Off { node: 1, boot: "boot".into(), how: "fenced".into(), at: 4 };
    services.on_command(2, off);
    let other = Policy { apart_from: [APP.to_owned()].into(), ..Policy::default() };
    configure(&mut services, |policies| drop(policies.services.insert(OTHER.to_owned(), other)));
    settle(&mut services);
    assert_eq!(services.services()[OTHER].owner, Some(2));
}

#[test]
fn running_services_that_need_each_other_can_be_stopped() {
    let mut services = with_app(follower());
    configure(&mut services, |policies| {
        policies.services.get_mut(WWW).expect("it exists").with = Some(APP.to_owned());
    });
    assert_eq!(ask(&mut services, WWW, Operation::Disable), None);
    assert_eq!(settle(&mut services), [None, None]);
}

/// The node of `www` is outside of the failover domain of `app`.
#[test]
fn a_node_for_both_services_is_preferred() {
    let mut services = with_app(follower());
    let domain = Domain { restricted: true, members: [(2, 1)].into(), ..Domain::default() };
    configure(&mut services, |policies| {
        policies.domains.insert("second".to_owned(), domain);
        policies.services.get_mut(APP).expect("it exists").domain = Some("second".to_owned());
    });
    assert_eq!(places(&services), [Some(1), Some(1)], "it keeps running");
    assert_eq!(ask(&mut services, WWW, Operation::Disable), None);
    assert_eq!(settle(&mut services), [None, None]);
    let enable = Operation::Enable { target: None, only: false };
    assert_eq!(ask(&mut services, WWW, enable), None);
    assert_eq!(settle(&mut services), [Some(2), Some(2)]);
}
