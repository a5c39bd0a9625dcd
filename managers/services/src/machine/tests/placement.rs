//! The load of the nodes, and failback.

use super::modes::configure;
use super::{WWW, arrive, ask, done, job, running};
use crate::machine::{Code, Command, Job, Operation, Outcome, Services};
use crate::policy::Domain;

/// Number of services on both nodes, for the placement of another service.
fn loads(services: &Services) -> [usize; 2] {
    assert_eq!([1, 2].map(|id| services.load(WWW, id)), [0, 0], "a service does not count itself");
    [1, 2].map(|id| services.load("service:other", id))
}

#[test]
fn a_moving_service_counts_once_on_its_owner_and_its_target() {
    let mut services = running();
    assert_eq!(loads(&services), [1, 0]);
    // The probe of the target delays the start.
    arrive(&mut services, 2, "boot");
    assert_eq!(ask(&mut services, 1, Operation::Relocate { target: Some(2) }), None);
    assert_eq!(loads(&services), [1, 1]);
    done(&mut services, 1, Outcome::Stopped);
    assert_eq!((job(&services, 2), loads(&services)), (Some(Job::Look), [0, 1]));
    done(&mut services, 2, Outcome::Absent);
    assert_eq!((job(&services, 2), loads(&services)), (Some(Job::Start), [0, 1]));
}

/// The service runs on node 1. Its preferred node 2 has just joined.
fn with_preferred_node() -> Services {
    let mut services = running();
    let domain = Domain { ordered: true, members: [(2, 1), (1, 2)].into(), ..Domain::default() };
    configure(&mut services, |policies| {
        policies.domains.insert("www".to_owned(), domain);
        policies.services.get_mut(WWW).expect("it exists").domain = Some("www".to_owned());
    });
    services.on_command(2, Command::Arrive { boot: "next".into(), arrival: 2, first: true, at: 4 });
    services
}

#[test]
fn failback_moves_a_service_to_a_preferred_node_that_joins() {
    let mut services = with_preferred_node();
    assert_eq!((job(&services, 1), job(&services, 2)), (Some(Job::Watch), Some(Job::Look)));
    done(&mut services, 2, Outcome::Absent);
    assert_eq!(job(&services, 1), Some(Job::Stop));
    done(&mut services, 1, Outcome::Stopped);
    assert_eq!(job(&services, 2), Some(Job::Start));
}

#[test]
fn failback_waits_even_for_the_probe_of_a_locked_node() {
    let mut services = with_preferred_node();
    assert_eq!(ask(&mut services, 1, Operation::Lock), Some(Code::Success));
    arrive(&mut services, 1, "boot");
    done(&mut services, 2, Outcome::Absent);
    assert_eq!(job(&services, 1), Some(Job::Look));
    done(&mut services, 1, Outcome::Runs);
    assert_eq!(job(&services, 1), Some(Job::Stop));
}
