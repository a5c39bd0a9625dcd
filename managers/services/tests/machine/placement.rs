//! Services that compete for a node.

use services::machine::{Job, Operation, Outcome, Phase};
use services::policy::Policy;

use crate::cluster::{Cluster, OTHER, SERVICE, busy};

#[test]
fn a_service_that_waits_for_another_one_does_not_reserve_its_node() {
    let mut cluster = Cluster::new();
    let depend = Some("service:missing".to_owned());
    cluster.add(OTHER, Policy { depend, ..Policy::default() });
    cluster.work();
    cluster.ask(OTHER, Operation::Enable { target: Some(1), only: true });
    cluster.add(SERVICE, Policy::default());
    cluster.work();
    assert_eq!(cluster.place(SERVICE), (Phase::Started, Some(1)));
}

#[test]
fn a_service_leaves_a_forbidden_node_as_soon_as_its_rival_has_stopped() {
    let mut cluster = Cluster::running(Policy::default());
    let policy = cluster.restrict_to(&[2]);
    cluster.add(OTHER, Policy { exclusive: true, ..policy.clone() });
    cluster.work();
    cluster.add(SERVICE, policy);
    cluster.ask(OTHER, Operation::Disable);
    assert_eq!(cluster.place(SERVICE), (Phase::Started, Some(1)));
    cluster.work();
    assert_eq!(cluster.place(SERVICE), (Phase::Started, Some(2)));
}

#[test]
fn a_service_starts_as_soon_as_its_unprobed_rival_is_in_backoff() {
    let mut cluster = Cluster::new();
    cluster.set_standby(2, true);
    let (own, other) = (cluster.restrict_to(&[2]), cluster.restrict_to(&[1, 3]));
    cluster.add(SERVICE, Policy { apart_from: [OTHER.to_owned()].into(), ..own });
    cluster.add(OTHER, other);
    cluster.work_until_start();
    cluster.arrive(2);
    cluster.arrive(3);
    cluster.finish(1, OTHER, Outcome::NotStarted(busy()));
    cluster.work_except(|_, name, job| (name, job) == (OTHER, Job::Look));
    cluster.set_standby(2, false);
    assert_eq!(cluster.place(SERVICE), (Phase::Idle, None), "the rival may be adopted there");
    cluster.set_standby(3, true);
    assert_eq!(cluster.place(SERVICE), (Phase::Starting, Some(2)));
}
