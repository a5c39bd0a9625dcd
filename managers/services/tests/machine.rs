//! Rules of the state machine that other crates can observe.

use common::replica::Shared;
use services::clones::ClonePolicy;
use services::forecast::jobs;
use services::internal::{ChangeReport, Message, Replicated, after_all_jobs};
use services::machine::{
    Code, Command, Done, Job, Operation, Outcome, Phase, Request, Services, Ticket,
};
use services::policy::{ClusterPolicy, NodePolicy, Policy};

/// The first version of the rules with evidence for a promotion, and with reports of changes.
const RULES: u32 = 4;

const SERVICE: &str = "service:db";
const BOOT: &str = "first";

/// The managers of three nodes, and a policy without services that they have not read yet.
fn three_managers() -> (Services, ClusterPolicy) {
    let mut services = Services::default();
    services.on_rules(RULES);
    services.on_view([(1, 1), (2, 1), (3, 1)]);
    for id in 1..=3 {
        let arrival = Command::Arrive { boot: BOOT.to_owned(), arrival: 1, first: true, at: 1 };
        services.on_command(id, arrival);
    }
    let node = |id| (id, NodePolicy { name: format!("n{id}"), fenced: true, standby: false });
    (services, ClusterPolicy { nodes: (1..=3).map(node).collect(), ..ClusterPolicy::default() })
}

fn configure(services: &mut Services, policy: &mut ClusterPolicy) {
    policy.version += 1;
    services.on_command(1, Command::Configure(Box::new(policy.clone()), 1));
}

#[test]
fn a_new_clone_gets_its_primary_although_a_node_is_absent() {
    let (mut services, mut policy) = three_managers();
    services.on_view([(1, 1), (2, 1)]);
    let (boot, how) = (BOOT.to_owned(), "fenced".to_owned());
    services.on_command(1, Command::Off { node: 3, boot, how, at: 1 });

    let clone = "clone:db".to_owned();
    let with_clone = Policy { with: Some(clone.clone()), ..Policy::default() };
    let primary = Some((SERVICE.to_owned(), with_clone));
    policy.clones.insert(clone, ClonePolicy { instance: Policy::default(), primary });
    configure(&mut services, &mut policy);
    assert_eq!(after_all_jobs(&services).services()[SERVICE].phase, Phase::Started);
}

/// Ends all jobs. The service is found on the nodes 1 and 2, and stops only on its owner.
fn work_with_a_stuck_copy(services: &mut Services) {
    while let Some((node, service, job, generation)) = jobs(services).into_iter().next() {
        let result = match job {
            Job::Stop if services.services()[&service].owner == Some(node) => Outcome::Stopped,
            Job::Stop => Outcome::NotStopped("busy".to_owned()),
            Job::Look | Job::Watch if node == 3 => Outcome::Absent,
            Job::Look | Job::Watch => Outcome::Runs,
            Job::Start => panic!("the running service is adopted"),
        };
        services.on_command(node, Command::Done(Done { service, generation, result, at: 1 }));
    }
}

#[test]
fn a_disabled_copy_with_a_failed_stop_is_not_probed_during_maintenance() {
    for maintenance in [false, true] {
        let (mut services, mut policy) = three_managers();
        policy.services.insert(SERVICE.to_owned(), Policy::default());
        configure(&mut services, &mut policy);
        work_with_a_stuck_copy(&mut services);
        let (ticket, service) = (Ticket { node: 1, number: 1 }, SERVICE.to_owned());
        let disable = Request { ticket, service: service.clone(), wish: Operation::Disable, at: 1 };
        services.on_command(1, Command::Ask(disable));
        work_with_a_stuck_copy(&mut services);
        policy.maintenance = maintenance;
        configure(&mut services, &mut policy);
        work_with_a_stuck_copy(&mut services);

        let generation = services.services()[SERVICE].generation;
        services.on_command(1, Command::Again { service, generation, at: 2 });
        let due: Vec<Job> = jobs(&services).into_iter().map(|(_, _, job, _)| job).collect();
        assert_eq!(due, Vec::from_iter((!maintenance).then_some(Job::Look)));
    }
}

#[test]
fn only_the_node_with_the_failed_stop_probes_a_disabled_copy() {
    let (mut services, mut policy) = three_managers();
    policy.services.insert(SERVICE.to_owned(), Policy::default());
    configure(&mut services, &mut policy);
    for node in 1..=3 {
        finish(&mut services, node, SERVICE, Outcome::Runs);
    }
    finish(&mut services, 2, SERVICE, Outcome::NotStopped("busy".to_owned()));
    let (ticket, service) = (Ticket { node: 1, number: 1 }, SERVICE.to_owned());
    let disable = Request { ticket, service: service.clone(), wish: Operation::Disable, at: 1 };
    services.on_command(1, Command::Ask(disable));
    finish(&mut services, 1, SERVICE, Outcome::Stopped);
    // The stop on the owner causes one probe of each running copy.
    finish(&mut services, 3, SERVICE, Outcome::Runs);

    let generation = services.services()[SERVICE].generation;
    services.on_command(1, Command::Again { service, generation, at: 2 });
    let due = Vec::from_iter(jobs(&services).into_iter().map(|(node, _, job, _)| (node, job)));
    assert_eq!(due, [(2, Job::Look)]);
}

#[test]
fn a_report_of_changes_counts_only_if_all_managers_support_it() {
    for (rules, counts) in [(RULES - 1, false), (RULES, true)] {
        let mut replica = Replicated::default();
        replica.on_rules(rules);
        let before = replica.clone();
        let report =
            ChangeReport { version: 2, services: ["vm:a".to_owned()].into(), missing: [].into() };
        replica.on_command(1, Message::Changes(report, 7));
        assert_eq!(replica != before, counts, "rules {rules}");
    }
}

const RIVAL: &str = "service:test";

/// Adds a service that must be apart from [`SERVICE`], which runs on node 1 and is stuck on node 2.
/// Node 3 is in standby. `on_node_2` is the result of the probe for the new service there.
fn with_rival(on_node_2: &Outcome) -> Services {
    let (mut services, mut policy) = three_managers();
    policy.services.insert(SERVICE.to_owned(), Policy::default());
    policy.nodes.entry(3).and_modify(|node| node.standby = true);
    configure(&mut services, &mut policy);
    work_with_a_stuck_copy(&mut services);
    let apart = Policy { apart_from: [SERVICE.to_owned()].into(), ..Policy::default() };
    policy.services.insert(RIVAL.to_owned(), apart);
    configure(&mut services, &mut policy);
    for node in 1..=3 {
        let result = if node == 2 { on_node_2.clone() } else { Outcome::Absent };
        finish(&mut services, node, RIVAL, result);
    }
    services
}

fn finish(services: &mut Services, node: u32, name: &str, result: Outcome) {
    let (service, generation) = (name.to_owned(), services.services()[name].generation);
    services.on_command(node, Command::Done(Done { service, generation, result, at: 1 }));
}

#[test]
fn a_service_waits_until_the_stuck_copy_of_its_rival_has_stopped() {
    let mut services = with_rival(&Outcome::Absent);
    assert_eq!(services.services()[RIVAL].owner, None);
    let (service, generation) = (SERVICE.to_owned(), services.services()[SERVICE].generation);
    services.on_command(1, Command::Again { service, generation, at: 2 });
    assert_eq!(services.duty(2)[SERVICE].job, Job::Stop);
    assert_eq!(services.services()[RIVAL].owner, None, "the next stop can fail too");
    finish(&mut services, 2, SERVICE, Outcome::Stopped);
    assert_eq!(services.duty(2)[RIVAL].job, Job::Start);
}

#[test]
fn a_service_beside_the_stuck_copy_of_its_rival_keeps_running() {
    let mut services = with_rival(&Outcome::Runs);
    let ticket = Ticket { node: 1, number: 1 };
    let restart = Request { ticket, service: RIVAL.to_owned(), wish: Operation::Restart, at: 1 };
    services.on_command(1, Command::Ask(restart));
    assert_eq!(services.reply(ticket).map(|reply| reply.code), Some(Code::Domain));
    assert_eq!(services.duty(2)[RIVAL].job, Job::Watch);
}
