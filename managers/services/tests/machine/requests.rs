//! Requests of operators, and their replies.

use services::forecast::{Change, forecast};
use services::machine::{Code, Operation};
use services::policy::Policy;

use crate::cluster::{Cluster, ENABLE, OTHER, SERVICE};

/// Scripts read these numbers and texts, which are those of `rg_strerror`.
#[test]
fn replies_have_the_numbers_and_texts_of_the_original() {
    for (code, number, text) in [
        (Code::Success, 0, "Success"),
        (Code::Fail, -1, "Failure"),
        (Code::Abort, -2, "Aborted; service failed"),
        (Code::NoService, -4, "Service does not exist"),
        (Code::Again, -6, "Temporary failure; try again"),
        (Code::Depend, -7, "Operation violates dependency rule"),
        (Code::Invalid, -8, "Invalid operation for resource"),
        (Code::Quorum, -9, "Operation requires quorum"),
        (Code::Runs, -10, "Service is already running"),
        (Code::Frozen, -11, "Failure: Service is frozen"),
        (Code::Node, -12, "Target node dead / nonexistent"),
        (Code::Fence, -13, "Fencing operation pending; try again later"),
        (Code::Domain, -15, "Service not runnable"),
        (Code::Exclusive, -16, "Service not runnable: cannot run exclusive"),
        (Code::Stayed, -17, "Failed; service running on original owner"),
        (Code::Permission, -18, "Permissing denied"),
    ] {
        assert_eq!(code.describe(), (number, text));
    }
}

#[test]
fn an_unknown_service_is_reported_also_during_maintenance() {
    let mut cluster = Cluster::new();
    cluster.configure(|it| it.maintenance = true);
    assert_eq!(cluster.try_to(SERVICE, ENABLE), Some(Code::NoService));
}

#[test]
fn a_forecast_of_several_stops_names_the_frozen_service() {
    let mut cluster = Cluster::running(Policy::default());
    cluster.add(OTHER, Policy::default());
    cluster.work();
    cluster.ask(OTHER, Operation::Freeze);
    let stops = [SERVICE, OTHER].map(|name| Change::Operate(name.to_owned(), Operation::Stop));
    assert_eq!(forecast(&cluster.seen(), &stops).refusal, Some((OTHER.to_owned(), Code::Frozen)));
}

/// Two-node mode, with a disabled service.
fn two_nodes() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.fence(3);
    cluster.configure(|it| it.contest = true);
    cluster.add(SERVICE, Policy { autostart: false, ..Policy::default() });
    cluster.work();
    cluster
}

#[test]
fn in_two_node_mode_a_first_start_waits_for_the_fencing_of_the_peer() {
    let mut cluster = two_nodes();
    let ticket = cluster.ask(SERVICE, ENABLE);
    cluster.lose(2);
    assert_eq!((cluster.code(ticket), cluster.job(1, SERVICE)), (Some(Code::Fence), None));
}

#[test]
fn in_two_node_mode_the_owner_restarts_a_service_without_its_peer() {
    let mut cluster = two_nodes();
    cluster.ask(SERVICE, ENABLE);
    cluster.work();
    cluster.lose(2);
    let ticket = cluster.ask(SERVICE, Operation::Restart);
    cluster.work();
    assert_eq!(cluster.code(ticket), Some(Code::Success));
}
