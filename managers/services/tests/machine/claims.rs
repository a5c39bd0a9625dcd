//! Resources that pass to another service, and services with another name.

use services::forecast::{Change, forecast};
use services::machine::{Code, Command, Goal, Job, Operation, Outcome, Phase};
use services::policy::{Claim, ClusterPolicy, NodePolicy, Policy};
use services::{ChangeReport, Message};

use crate::cluster::{Cluster, ENABLE, OTHER, SERVICE, busy};

fn using(claim: Claim) -> Policy {
    Policy { claims: [claim].into(), ..Policy::default() }
}

fn unit() -> Policy {
    using(Claim::Shared("nginx".to_owned()))
}

fn disk(path: &str) -> Policy {
    using(Claim::Exclusive(path.to_owned()))
}

/// Lets all jobs succeed except the stops.
fn work_until_stop(cluster: &mut Cluster) {
    cluster.work_except(|_, _, job| job == Job::Stop);
}

fn report(cluster: &mut Cluster, node: u32, holdings: serde_json::Value) {
    let (version, holdings) =
        (cluster.policies().version, serde_json::from_value(holdings).unwrap());
    cluster.send(node, Command::Holds { version, holdings });
}

/// A version in which the second service has the unit of the first.
fn pass_unit(policy: &mut ClusterPolicy) {
    policy.services = [(SERVICE.to_owned(), Policy::default()), (OTHER.to_owned(), unit())].into();
}

#[test]
fn a_renamed_service_starts_after_its_stop_whatever_its_resources_are() {
    for policy in [unit(), Policy::default()] {
        let mut cluster = Cluster::running(unit());
        cluster.configure(|it| it.services = [(OTHER.to_owned(), policy)].into());
        work_until_stop(&mut cluster);
        assert_eq!(cluster.place(OTHER).1, None);
        assert!(cluster.seen().explain(OTHER).waits.starts_with(SERVICE));
        cluster.finish(1, SERVICE, Outcome::NotStopped(busy()));
        assert_eq!(cluster.gets_its_resources(OTHER), Some(false));
        let explained = cluster.seen().explain(OTHER);
        assert!(explained.next.starts_with("clusvcadm -d service:db"));
        assert!(explained.waits.ends_with("makes sure that nothing of it runs on n1"));
        cluster.ask(SERVICE, Operation::Disable);
        cluster.work();
        assert_eq!(cluster.place(OTHER).0, Phase::Started);
    }
}

#[test]
fn a_failover_does_not_wait_for_a_removed_service_with_the_same_unit() {
    let mut cluster = Cluster::running(unit());
    cluster.add(OTHER, unit());
    cluster.work();
    cluster.remove(SERVICE);
    cluster.fence(2);
    work_until_stop(&mut cluster);
    assert_eq!(cluster.place(OTHER), (Phase::Started, Some(3)));
}

#[test]
fn a_resource_passes_on_when_its_node_has_applied_the_change_or_is_fenced() {
    let ends: [fn(&mut Cluster); 2] = [|it| report(it, 1, serde_json::json!({})), |it| it.fence(1)];
    for end in ends {
        let mut cluster = Cluster::running(unit());
        cluster.add(SERVICE, Policy::default());
        cluster.configure(pass_unit);
        cluster.work();
        assert_eq!(cluster.seen().explain(OTHER).waits, "service:db to release nginx on n1");
        end(&mut cluster);
        cluster.work();
        assert_eq!(cluster.place(OTHER).0, Phase::Started);
    }
}

#[test]
fn a_forecast_passes_a_resource_on_unless_its_service_is_frozen() {
    for (wish, effects) in [(Operation::Thaw, 1), (Operation::Freeze, 0)] {
        let mut cluster = Cluster::running(unit());
        cluster.ask(SERVICE, wish);
        let mut policy = cluster.policies().clone();
        pass_unit(&mut policy);
        let predicted = forecast(&cluster.seen(), &[Change::Configure(Box::new(policy))]);
        assert_eq!(predicted.effects.len(), effects, "{:?}", predicted.effects);
    }
}

#[test]
fn two_services_use_one_disk_in_turn_even_by_different_paths() {
    for path in ["vdb1", "sdc1"] {
        let mut cluster = Cluster::running(disk("vdb1"));
        for node in 1..=3 {
            report(
                &mut cluster,
                node,
                serde_json::json!({ "disks": { "vdb1": "a", "sdc1": "a" } }),
            );
        }
        cluster.add(OTHER, disk(path));
        cluster.work();
        assert_eq!(cluster.try_to(OTHER, ENABLE), Some(Code::Depend));
        cluster.ask(SERVICE, Operation::Disable);
        assert_eq!(cluster.place(OTHER).0, Phase::Idle);
        cluster.work();
        assert_eq!(cluster.place(OTHER).0, Phase::Started);
    }
}

#[test]
fn one_of_two_starting_services_gives_way_if_their_paths_lead_to_one_disk() {
    let mut cluster = Cluster::new();
    cluster.add(SERVICE, disk("vdb1"));
    cluster.add(OTHER, disk("sdc1"));
    cluster.work_until_start();
    for node in 1..=3 {
        report(&mut cluster, node, serde_json::json!({ "disks": { "vdb1": "a", "sdc1": "a" } }));
    }
    assert_eq!([SERVICE, OTHER].map(|it| cluster.place(it).0), [Phase::Starting, Phase::Stopping]);
    cluster.work();
    assert_eq!([SERVICE, OTHER].map(|it| cluster.place(it).0), [Phase::Started, Phase::Idle]);
}

#[test]
fn one_of_two_services_that_exchange_resources_restarts() {
    let mut cluster = Cluster::running(disk("a"));
    cluster.add(OTHER, disk("b"));
    cluster.work();
    let exchanged = [(SERVICE.to_owned(), disk("b")), (OTHER.to_owned(), disk("a"))];
    cluster.configure(|it| it.services = exchanged.into());
    assert_eq!([SERVICE, OTHER].map(|it| cluster.place(it).0), [Phase::Stopping, Phase::Started]);
}

#[test]
fn a_removed_service_that_a_node_reports_is_stopped_before_a_new_one_starts() {
    let mut cluster = Cluster::new();
    cluster.add(OTHER, Policy::default());
    report(&mut cluster, 2, serde_json::json!({ "retired": { SERVICE: [] } }));
    cluster.finish(2, SERVICE, Outcome::Runs);
    work_until_stop(&mut cluster);
    assert_eq!((cluster.job(2, SERVICE), cluster.place(OTHER).0), (Some(Job::Stop), Phase::Idle));
    cluster.work();
    assert_eq!(Vec::from_iter(cluster.services().keys()), [OTHER]);
    assert_eq!(cluster.place(OTHER).0, Phase::Started);
}

#[test]
fn another_attempt_to_stop_a_failed_service_confirms_nothing() {
    let mut cluster = Cluster::running(unit());
    for wish in [Operation::Disable, Operation::Stop] {
        let ticket = cluster.ask(SERVICE, wish);
        cluster.finish(1, SERVICE, Outcome::NotStopped(busy()));
        assert_eq!(cluster.code(ticket), Some(Code::Abort));
        assert_eq!(cluster.services()[SERVICE].goal, Goal::Off);
    }
}

#[test]
fn the_state_has_no_new_fields_while_an_older_manager_is_a_member() {
    let play = |cluster: &mut Cluster| {
        cluster.add(SERVICE, unit());
        cluster.work_until_start();
        cluster.finish(1, SERVICE, Outcome::NotStarted(busy()));
        cluster.work();
        cluster.configure(pass_unit);
        let slow_actions = [(SERVICE.to_owned(), busy())].into();
        let copies = [(SERVICE.to_owned(), vec![busy()])].into();
        let report = ChangeReport { slow_actions, copies, ..ChangeReport::default() };
        cluster.replica.on_message(1, Message::Changes(report, 1));
    };
    let new_fields = |cluster: &Cluster| {
        let json = serde_json::to_string(&cluster.replica).unwrap();
        ["claims", "failed_starts", "slow_actions", "copies"].map(|it| json.contains(it))
    };
    let (mut upgraded, mut mixed) = (Cluster::new(), Cluster::new());
    mixed.replica.on_rules(4);
    play(&mut upgraded);
    play(&mut mixed);
    assert_eq!((new_fields(&upgraded), new_fields(&mixed)), ([true; 4], [false; 4]));
    upgraded.replica.on_rules(4);
    assert_eq!(new_fields(&upgraded), [false; 4]);
}

#[test]
fn a_replica_ignores_the_request_that_an_older_manager_cannot_read() {
    let mut cluster = Cluster::running(unit());
    cluster.replica.on_rules(4);
    let before = cluster.replica.clone();
    cluster.now += 1;
    cluster.ask(SERVICE, Operation::Clear);
    assert_eq!(cluster.replica, before);
}

#[test]
fn a_rename_and_a_move_are_handovers_and_an_addition_or_a_removal_is_none() {
    let with = |services: &[(&str, Policy)]| ClusterPolicy {
        services: services.iter().map(|it| (it.0.to_owned(), it.1.clone())).collect(),
        ..ClusterPolicy::default()
    };
    let (one, two) = (with(&[(SERVICE, unit())]), with(&[(SERVICE, unit()), (OTHER, disk("a"))]));
    let moved = with(&[(SERVICE, disk("b")), (OTHER, unit())]);
    for next in [with(&[(OTHER, disk("a"))]), moved] {
        assert_eq!(one.handover(&next), Some((SERVICE.to_owned(), OTHER.to_owned())));
    }
    assert_eq!((one.handover(&two), two.handover(&one)), (None, None));
}

#[test]
fn a_change_names_the_absent_node_that_may_have_its_new_resource() {
    let mut cluster = Cluster::running(Policy::default());
    let node = NodePolicy { name: "n4".to_owned(), fenced: true, standby: false };
    cluster.configure(|it| drop(it.nodes.insert(4, node)));
    cluster.add(SERVICE, unit());
    let report = ChangeReport { services: [SERVICE.to_owned()].into(), ..ChangeReport::default() };
    cluster.replica.on_message(1, Message::Changes(report, 1));
    let wait = cluster.wait_of_change(SERVICE, &[1, 2, 3]).unwrap();
    assert!(wait.event.starts_with("proof that n4 has stopped"), "{wait}");
}
