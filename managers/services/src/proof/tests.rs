use std::collections::BTreeMap;

use fence::domain::{Command, Domain, Host, Proof as Stopped, Report, Seen};

use super::{lost, proofs, unguarded};
use crate::machine::{self, Done, Outcome, Services};
use crate::policy::{ClusterPolicy, NodePolicy, Policy};

fn host(boot: &str) -> Host {
    Host { name: "iscsi2".into(), boot: boot.into(), at: 1 }
}

/// Node 1 has joined both groups. The service manager of node 2 was last seen in boot `boot`.
fn known(boot: &str) -> (Domain, Services) {
    let (mut domain, mut services) = (Domain::default(), Services::default());
    domain.on_view([(1, 1), (2, 1)]);
    services.on_view([(1, 1), (2, 1)]);
    if !boot.is_empty() {
        let boot = boot.to_owned();
        services.on_command(2, machine::Command::Arrive { boot, arrival: 1, first: true, at: 1 });
    }
    domain.on_command(2, Command::Join(host("boot")));
    (domain, services)
}

fn report(domain: &mut Domain, member: bool) {
    let seen = Seen { id: 2, name: "iscsi2".into(), member, silent: true, left: false };
    let report = Report { generation: 1, nodes: vec![seen], ..Report::default() };
    domain.on_command(1, Command::Report(report));
}

#[test]
fn only_fenced_nodes_count_as_stopped() {
    let (mut domain, services) = known("boot");
    assert_eq!(proofs(&domain, &services, true), [], "the node is running");
    // The service manager may have been killed earlier, which leaves its services running.
    domain.on_command(2, Command::Leave { at: 2 });
    report(&mut domain, false);
    assert_eq!(proofs(&domain, &services, true), []);
    domain.on_command(
        1,
        Command::Confirm { node: 2, how: Stopped::Acknowledged, at: 3, incarnation: None },
    );
    let found = proofs(&domain, &services, true);
    assert_eq!((found[0].node, found[0].boot.as_str()), (2, "boot"));
    let (_, services) = known("another boot");
    assert_eq!(proofs(&domain, &services, true), [], "the proof covers another boot");
}

#[test]
fn an_idle_member_counts_as_stopped() {
    let (mut domain, services) = known("");
    report(&mut domain, true);
    assert_eq!(proofs(&domain, &services, true), [], "nothing is known about its services");
    domain.on_command(2, Command::Weigh { weight: 0, known: true });
    assert_eq!(proofs(&domain, &services, false), [], "its manager may be about to start");
    assert_eq!(proofs(&domain, &services, true).len(), 1);
    domain.on_command(2, Command::Weigh { weight: 1, known: true });
    assert_eq!(proofs(&domain, &services, true), [], "its manager left services behind");
}

/// The `fenced` of node 2 is not in the fence domain.
#[test]
fn unguarded_nodes_are_reported_to_the_fence_domain() {
    let (mut domain, mut services) = known("boot");
    report(&mut domain, true);
    let policies = ClusterPolicy {
        nodes: (1..=2).map(|id| (id, NodePolicy::default())).collect(),
        services: BTreeMap::from([("service:www".to_owned(), Policy::default())]),
        ..ClusterPolicy::default()
    };
    services.on_command(1, machine::Command::Configure(Box::new(policies), 1));
    let boot = "one".to_owned();
    services.on_command(1, machine::Command::Arrive { boot, arrival: 1, first: true, at: 1 });
    for (from, result) in [(1, Outcome::Absent), (2, Outcome::Runs)] {
        let done = Done { service: "service:www".into(), generation: 0, result, at: 1 };
        services.on_command(from, machine::Command::Done(done));
    }
    assert_eq!(unguarded(&domain, &services), []);
    domain.on_command(2, Command::Leave { at: 2 });
    assert_eq!(unguarded(&domain, &services), [(2, "boot".to_owned())], "its services run");
    services.on_view([(1, 1)]);
    assert_eq!(unguarded(&domain, &services), [], "the manager of a member may restart");
    report(&mut domain, false);
    assert_eq!(unguarded(&domain, &services), [(2, "boot".to_owned())], "it is unguarded");
    domain.on_view([(1, 1)]);
    domain.on_command(1, Command::Guard { node: 2, boot: "boot".into() });
    assert_eq!(unguarded(&domain, &services), []);
    assert_eq!(lost(&domain).into_iter().collect::<Vec<_>>(), [2]);
}
