//! Instances of clones, and the services that run with them.

use services::machine::{Job, Operation, Phase};
use services::policy::Policy;

use crate::cluster::{CLONE, Cluster, ENABLE, SERVICE, instance, with_clone};

/// A service that runs with a clone whose instance on node 2 is still starting.
fn with_a_slow_instance(priorities: [u32; 3]) -> Cluster {
    let mut cluster = Cluster::new();
    let policy = cluster.prefer(priorities);
    cluster.add_clone(None);
    cluster.add(SERVICE, with_clone(policy));
    work_beside_the_slow_instance(&mut cluster);
    cluster
}

fn work_beside_the_slow_instance(cluster: &mut Cluster) {
    cluster.work_except(|node, name, job| (node, job) == (2, Job::Start) && name == instance(2));
}

#[test]
fn a_service_waits_for_the_instance_on_the_node_that_it_prefers() {
    let mut cluster = with_a_slow_instance([2, 1, 3]);
    assert_eq!(cluster.seen().explain(SERVICE).waits, "clone:db@n2, on the node that it prefers");
    cluster.work();
    assert_eq!(cluster.place(SERVICE), (Phase::Started, Some(2)));
}

#[test]
fn a_service_does_not_wait_for_an_instance_on_a_node_that_is_no_better() {
    for priorities in [[1, 1, 3], [1, 2, 3]] {
        assert_eq!(with_a_slow_instance(priorities).place(SERVICE), (Phase::Started, Some(1)));
    }
}

#[test]
fn a_service_that_an_operator_has_placed_or_that_has_run_waits_for_no_instance() {
    let mut cluster = with_a_slow_instance([2, 1, 3]);
    cluster.ask(SERVICE, Operation::Enable { target: Some(3), only: true });
    work_beside_the_slow_instance(&mut cluster);
    assert_eq!(cluster.place(SERVICE), (Phase::Started, Some(3)));
    cluster.set_standby(3, true);
    work_beside_the_slow_instance(&mut cluster);
    assert_eq!(cluster.place(SERVICE), (Phase::Started, Some(1)));
}

#[test]
fn only_an_enabled_instance_on_an_absent_node_is_due_later() {
    let (mut cluster, name) = (Cluster::new(), instance(3));
    cluster.add_clone(None);
    cluster.work();
    assert!(!cluster.is_due_later(&name));
    cluster.fence(3);
    assert!(cluster.is_due_later(&name));
    for (wish, is_due) in [
        (Operation::Freeze, false),
        (Operation::Thaw, true),
        (Operation::Disable, false),
        (ENABLE, true),
    ] {
        cluster.ask(&name, wish);
        assert_eq!(cluster.is_due_later(&name), is_due, "{wish:?}");
    }
}

#[test]
fn the_instance_of_a_fenced_node_is_stopped_while_a_service_recovers() {
    let mut cluster = Cluster::new();
    cluster.add_clone(None);
    cluster.add(SERVICE, Policy { depend: Some(CLONE.to_owned()), ..Policy::default() });
    cluster.work();
    for node in [2, 3] {
        cluster.ask_on(node, "", Operation::Lock);
    }
    cluster.fence(1);
    assert_eq!(cluster.seen().condition(&instance(1)).state, "stopped");
    assert_eq!(cluster.seen().condition(SERVICE).state, "recovering");
}

#[test]
fn a_service_may_be_moved_to_a_node_whose_instance_still_starts() {
    let mut cluster = with_a_slow_instance([1, 2, 3]);
    assert_eq!(cluster.try_to(SERVICE, Operation::Relocate { target: Some(2) }), None);
    cluster.work();
    assert_eq!(cluster.place(SERVICE), (Phase::Started, Some(2)));
}
