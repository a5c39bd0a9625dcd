//! Standby nodes and the maintenance mode.

use super::{WWW, arrive, ask, done, job, report, running, words};
use crate::machine::{Code, Command, Job, Operation, Outcome, Phase, Services};
use crate::policy::ClusterPolicy;

/// Applies a changed policy.
pub(super) fn configure(services: &mut Services, change: impl FnOnce(&mut ClusterPolicy)) {
    let mut policies = services.policies().clone();
    policies.version += 1;
    change(&mut policies);
    services.on_command(1, Command::Configure(Box::new(policies), 3));
}

fn set_standby(services: &mut Services, node: u32, on: bool) {
    configure(services, |policies| policies.nodes.get_mut(&node).expect("it exists").standby = on);
}

pub(super) fn maintain(services: &mut Services, on: bool) {
    configure(services, |policies| policies.maintenance = on);
}

#[test]
fn services_leave_a_node_in_standby_and_none_starts_there() {
    let mut services = running();
    set_standby(&mut services, 1, true);
    assert_eq!((job(&services, 1), job(&services, 2)), (Some(Job::Stop), None));
    assert_eq!(services.services()[WWW].why, "iscsi1 is in standby");
    done(&mut services, 1, Outcome::Stopped);
    assert_eq!((job(&services, 1), job(&services, 2)), (None, Some(Job::Start)));
    done(&mut services, 2, Outcome::Started);
    assert_eq!(ask(&mut services, 1, Operation::Relocate { target: Some(1) }), Some(Code::Again));
    let hints = services.hints(&[1, 2], true);
    assert_eq!(hints.len(), 1);
    assert!(hints[0].ends_with("to end it: cluster unstandby iscsi1"), "{hints:?}");
    // The other node fails. The service waits, also after a reboot of the first one.
    services.on_view([(1, 10)]);
    services
        .on_command(1, Command::Off { node: 2, boot: "boot".into(), how: "fenced".into(), at: 4 });
    arrive(&mut services, 1, "next");
    done(&mut services, 1, Outcome::Absent);
    assert_eq!((job(&services, 1), services.services()[WWW].phase), (None, Phase::Idle));
    let explained = services.explain(WWW, &[1]);
    assert!(explained.nodes.contains(&("iscsi1".to_owned(), "it is in standby".to_owned())));
    set_standby(&mut services, 1, false);
    assert_eq!(job(&services, 1), Some(Job::Start));
}

#[test]
fn maintenance_mode_only_checks_services() {
    let mut services = running();
    maintain(&mut services, true);
    assert_eq!((job(&services, 1), job(&services, 2)), (Some(Job::Watch), None));
    assert_eq!(ask(&mut services, 1, Operation::Restart), Some(Code::Frozen));
    set_standby(&mut services, 1, true);
    done(&mut services, 1, Outcome::Broken(words()));
    assert_eq!((job(&services, 1), job(&services, 2)), (Some(Job::Watch), None));
    assert!(services.services()[WWW].why.ends_with(&words()));
    // The node fails, and is proven to have stopped.
    services.on_view([(2, 20)]);
    assert!(!services.awaits(1), "no node is fenced because of services");
    assert_eq!(services.explain(WWW, &[2]).next, "cluster maintenance off");
    services
        .on_command(2, Command::Off { node: 1, boot: "boot".into(), how: "fenced".into(), at: 4 });
    assert_eq!((job(&services, 2), services.services()[WWW].phase), (None, Phase::Idle));
    maintain(&mut services, false);
    assert_eq!(job(&services, 2), Some(Job::Look), "somebody may have started it by hand");
    done(&mut services, 2, Outcome::Absent);
    assert_eq!(job(&services, 2), Some(Job::Start));
}

#[test]
fn a_service_that_stops_during_the_maintenance_is_shown_as_stopped() {
    let mut services = running();
    maintain(&mut services, true);
    report(&mut services, 1, "systemd:nginx: it does not run any more", true, 50);
    report(&mut services, 1, "ip:10.0.0.1: it does not run any more", true, 60);
    let facts = services.facts(&[1, 2], true).remove(0);
    assert!(facts.stopped && facts.unanswered_since == 50, "{facts:?}");
    maintain(&mut services, false);
    done(&mut services, 1, Outcome::Absent);
    assert!(!services.services()[WWW].stopped);
}

/// During the maintenance, the service stops, and an administrator starts it on the other node.
#[test]
fn every_node_is_probed_after_the_maintenance() {
    let mut services = running();
    maintain(&mut services, true);
    arrive(&mut services, 1, "boot");
    done(&mut services, 1, Outcome::Absent);
    assert_eq!((job(&services, 1), job(&services, 2)), (None, None));
    maintain(&mut services, false);
    done(&mut services, 1, Outcome::Absent);
    assert_eq!((job(&services, 1), job(&services, 2)), (None, Some(Job::Look)));
    done(&mut services, 2, Outcome::Runs);
    assert_eq!((job(&services, 1), job(&services, 2)), (None, Some(Job::Watch)));
}

#[test]
fn a_failed_stop_causes_no_fencing_during_the_maintenance() {
    let mut services = running();
    done(&mut services, 1, Outcome::Broken(words()));
    maintain(&mut services, true);
    done(&mut services, 1, Outcome::NotStopped(words()));
    assert_eq!((services.to_fence(2), services.services()[WWW].phase), (vec![], Phase::Stopping));
    maintain(&mut services, false);
    assert_eq!(services.to_fence(2), [(1, 0)]);
}

#[test]
fn a_copy_that_is_being_stopped_is_not_adopted() {
    for (found, next) in [(Outcome::Absent, Phase::Starting), (Outcome::Runs, Phase::Started)] {
        let mut services = running();
        maintain(&mut services, true);
        maintain(&mut services, false);
        done(&mut services, 2, Outcome::Runs);
        assert_eq!(job(&services, 2), Some(Job::Stop));
        done(&mut services, 1, Outcome::Absent);
        assert_eq!((job(&services, 1), job(&services, 2)), (None, Some(Job::Look)));
        done(&mut services, 2, found);
        assert_eq!(services.services()[WWW].phase, next);
    }
}

#[test]
fn a_copy_that_does_not_stop_prevents_restarts_also_without_its_manager() {
    let mut services = running();
    arrive(&mut services, 2, "boot");
    done(&mut services, 2, Outcome::Runs);
    done(&mut services, 2, Outcome::NotStopped(words()));
    assert_eq!(ask(&mut services, 1, Operation::Repair), Some(Code::Fence));
    services.on_view([(1, 10)]);
    let generation = services.services()[WWW].generation;
    services.on_command(1, Command::Again { service: WWW.to_owned(), generation, at: 70 });
    assert_eq!(ask(&mut services, 1, Operation::Restart), Some(Code::Fence));
    assert_eq!(job(&services, 1), Some(Job::Watch));
}

#[test]
fn the_copy_of_a_disabled_service_is_probed_again_before_it_is_adopted() {
    let mut services = running();
    ask(&mut services, 1, Operation::Disable);
    done(&mut services, 1, Outcome::Stopped);
    arrive(&mut services, 2, "boot");
    done(&mut services, 2, Outcome::Runs);
    assert_eq!(ask(&mut services, 1, Operation::Enable { target: None, only: false }), None);
    assert_eq!((job(&services, 1), job(&services, 2)), (None, Some(Job::Look)));
    done(&mut services, 2, Outcome::Runs);
    assert_eq!(job(&services, 2), Some(Job::Watch));
}
