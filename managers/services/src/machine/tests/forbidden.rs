//! New configurations that forbid a running service on its node.

use super::modes::{configure, maintain};
use super::{WWW, arrive, ask, done, job, running};
use crate::machine::{Code, Command, Done, Job, LocalState, Operation, Outcome, Phase, Services};
use crate::policy::{Domain, Policy};

const DB: &str = "service:db";

/// Restricts the service to the given nodes, as `cluster service change www --only` does.
fn restrict(services: &mut Services, nodes: &[u32]) {
    let members = nodes.iter().map(|id| (*id, 1)).collect();
    let domain = Domain { ordered: true, restricted: true, nofailback: true, members };
    configure(services, |policies| {
        policies.domains.insert("www".to_owned(), domain);
        policies.services.get_mut(WWW).expect("it exists").domain = Some("www".to_owned());
    });
}

fn runs_on(services: &Services, name: &str) -> Option<u32> {
    let service = &services.services()[name];
    service.owner.filter(|_| service.phase == Phase::Started)
}

#[test]
fn a_service_moves_when_its_node_is_forbidden() {
    let mut services = running();
    restrict(&mut services, &[2]);
    assert_eq!((job(&services, 1), job(&services, 2)), (Some(Job::Stop), None));
    assert_eq!(services.services()[WWW].why, "the configuration does not allow it on iscsi1");
    let nodes = services.explain(WWW, &[1, 2]).nodes;
    let outside = "not in the service's restricted failover domain";
    assert_eq!(nodes[0], ("iscsi1".to_owned(), outside.to_owned()));
    done(&mut services, 1, Outcome::Stopped);
    assert_eq!((job(&services, 1), job(&services, 2)), (None, Some(Job::Start)));
    done(&mut services, 2, Outcome::Started);
    assert_eq!(runs_on(&services, WWW), Some(2));
    restrict(&mut services, &[1, 2]);
    assert_eq!(runs_on(&services, WWW), Some(2), "both nodes are allowed");
}

#[test]
fn a_service_stays_on_a_forbidden_node_while_no_other_can_run_it() {
    let mut services = running();
    services.on_view([(1, 10)]);
    let off = Command::Off { node: 2, boot: "boot".into(), how: "fenced".into(), at: 2 };
    services.on_command(1, off);
    restrict(&mut services, &[2]);
    assert_eq!(job(&services, 1), Some(Job::Watch));
    let explained = services.explain(WWW, &[1]);
    assert_eq!(
        explained.waits,
        "another node that may run it, since the configuration forbids iscsi1"
    );
    assert!(explained.nodes.iter().all(|(_, why)| !why.is_empty()), "{explained:?}");
    // A stop would last until the other node is back.
    for wish in [Operation::Restart, Operation::Repair] {
        assert_eq!(ask(&mut services, 1, wish), Some(Code::Domain));
    }
    assert_eq!(job(&services, 1), Some(Job::Watch));
    services.on_view([(1, 10), (2, 21)]);
    arrive(&mut services, 2, "next");
    assert_eq!(job(&services, 1), Some(Job::Watch), "the other node is still probed");
    done(&mut services, 2, Outcome::Absent);
    assert_eq!(job(&services, 1), Some(Job::Stop));
}

#[test]
fn held_services_stay_on_a_forbidden_node() {
    let mut services = running();
    assert_eq!(ask(&mut services, 1, Operation::Freeze), Some(Code::Success));
    restrict(&mut services, &[2]);
    assert_eq!(runs_on(&services, WWW), Some(1));
    maintain(&mut services, true);
    assert_eq!(ask(&mut services, 1, Operation::Thaw), Some(Code::Success));
    assert_eq!(runs_on(&services, WWW), Some(1));
    maintain(&mut services, false);
    for id in 1..=2 {
        let result = if id == 1 { Outcome::Runs } else { Outcome::Absent };
        done(&mut services, id, result);
    }
    assert_eq!(job(&services, 1), Some(Job::Stop));
}

/// Two services run on the first node. The given ones become exclusive.
fn crowded(exclusive: &[&str]) -> Services {
    let mut services = running();
    configure(&mut services, |policies| {
        policies.services.insert(DB.to_owned(), Policy::default());
    });
    let db = services.services.get_mut(DB).expect("it is configured");
    (db.phase, db.owner, db.holder) = (Phase::Started, Some(1), Some(1));
    db.looked = [1, 2].into();
    db.local_states = [(1, LocalState::Runs), (2, LocalState::Clean)].into();
    configure(&mut services, |policies| {
        for name in exclusive {
            policies.services.get_mut(*name).expect("it exists").exclusive = true;
        }
    });
    services
}

#[test]
fn a_service_that_becomes_exclusive_leaves_the_others() {
    assert_eq!(runs_on(&crowded(&[]), WWW), Some(1));
    for exclusive in [&[WWW][..], &[DB], &[DB, WWW]] {
        let services = crowded(exclusive);
        let moves = exclusive[0];
        assert_eq!(services.services()[moves].phase, Phase::Stopping);
        let stays = if moves == WWW { DB } else { WWW };
        assert_eq!(runs_on(&services, stays), Some(1), "{exclusive:?}");
    }
}

#[test]
fn the_others_leave_an_exclusive_service_that_cannot_move() {
    let mut services = crowded(&[]);
    assert_eq!(ask(&mut services, 1, Operation::Freeze), Some(Code::Success));
    configure(&mut services, |policies| {
        policies.services.get_mut(WWW).expect("it exists").exclusive = true;
    });
    assert_eq!(runs_on(&services, WWW), Some(1));
    assert_eq!(services.services()[DB].phase, Phase::Stopping);
}

#[test]
fn a_service_makes_room_when_its_new_rival_has_started() {
    const NEW: &str = "service:new";
    let mut services = running();
    let mut policies = services.policies().clone();
    let members = [(1, 0)].into();
    policies
        .domains
        .insert("one".into(), Domain { restricted: true, members, ..Domain::default() });
    policies
        .services
        .insert(NEW.into(), Policy { domain: Some("one".into()), ..Policy::default() });
    services.on_command(1, Command::Configure(Box::new(policies.clone()), 3));
    let finish = |services: &mut Services, id, result| {
        let generation = services.services()[NEW].generation;
        let done = Done { service: NEW.to_owned(), generation, result, at: 4 };
        services.on_command(id, Command::Done(done));
    };
    (1..=2).for_each(|id| finish(&mut services, id, Outcome::Absent));
    policies.services.get_mut(WWW).unwrap().apart_from.insert(NEW.to_owned());
    services.on_command(1, Command::Configure(Box::new(policies), 5));
    assert_eq!(job(&services, 1), Some(Job::Watch));
    finish(&mut services, 1, Outcome::Started);
    assert_eq!((job(&services, 1), services.services()[WWW].target), (Some(Job::Stop), Some(2)));
}
