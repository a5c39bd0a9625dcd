//! Which lapses let a service fail over.

use std::collections::BTreeSet;

use super::{WWW, arrive, done, job, running};
use crate::machine::leases::Guarded;
use crate::machine::{Command, Job, Outcome, Services};

fn change(services: &mut Services, leases: &[&str]) {
    let mut policies = services.policies().clone();
    policies.version += 1;
    let names = BTreeSet::from_iter(leases.iter().map(|it| (*it).to_owned()));
    policies.services.entry(WWW.to_owned()).or_default().leases = names;
    services.on_command(1, Command::Configure(Box::new(policies), 3));
}

fn report(services: &mut Services, node: u32, stored: &Guarded, is_applied: bool) {
    let missing = services.missing_guarded(node, stored, |_| is_applied);
    services.on_command(node, Command::Guarded(missing));
}

/// The service has got a lease while it runs on the first node.
fn leased(is_applied: bool) -> Services {
    let mut services = running();
    services.on_rules(5);
    change(&mut services, &["a"]);
    report(&mut services, 1, &Guarded::default(), is_applied);
    services
}

/// Loses the first node, reports its lapse, and returns whether the second one starts the service.
fn fails_over(services: &mut Services) -> bool {
    services.on_view([(2, 20)]);
    let (service, generation) = (WWW.to_owned(), services.services()[WWW].generation);
    services.on_command(2, Command::Lapsed { service, node: 1, generation, at: 4 });
    job(services, 2) == Some(Job::Start)
}

/// The state of the second node alone, after the end of all managers.
fn restarted(before: &Services, stored: &Guarded) -> Services {
    let mut services = Services::default();
    services.on_rules(5);
    services.on_view([(2, 20)]);
    services.on_command(2, Command::Configure(Box::new(before.policies().clone()), 1));
    arrive(&mut services, 2, "next boot");
    report(&mut services, 2, stored, false);
    done(&mut services, 2, Outcome::Absent);
    services
}

#[test]
fn a_lapse_moves_a_service_and_proves_nothing_about_its_node() {
    let mut services = leased(true);
    assert!(fails_over(&mut services));
    assert_eq!(services.services()[WWW].why, "its lease on iscsi1 has ended");
    assert_eq!(services.nodes()[&1].off, None);
}

#[test]
fn a_lapse_does_not_count_while_a_copy_may_have_no_guard() {
    assert!(!fails_over(&mut leased(false)), "the owner has not applied the change");
    let mut ended = leased(true);
    change(&mut ended, &[]);
    change(&mut ended, &["a"]);
    assert!(!fails_over(&mut ended), "it has had no lease in between");
    let mut mixed = leased(true);
    let (stored, policies) = (mixed.guarded_services(), mixed.policies().clone());
    mixed.on_rules(4);
    assert_eq!(mixed.guarded_services(), Guarded::default());
    mixed.on_rules(5);
    mixed.on_command(2, Command::Configure(Box::new(policies), 3));
    report(&mut mixed, 2, &stored, false);
    assert!(!fails_over(&mut mixed), "an older manager has taken part");
}

#[test]
fn only_a_record_of_the_present_version_outlasts_the_managers() {
    let mut services = leased(true);
    let stored = services.guarded_services();
    assert!(fails_over(&mut restarted(&services, &stored)));
    assert!(!fails_over(&mut restarted(&services, &Guarded::default())));
    change(&mut services, &["a"]);
    assert!(!fails_over(&mut restarted(&services, &stored)));
}

#[test]
fn a_further_resource_is_guarded_only_if_no_unknown_node_may_have_it() {
    let mut known = leased(true);
    change(&mut known, &["a", "b"]);
    assert!(known.is_guarded(WWW));
    let mut alone = restarted(&known, &known.guarded_services());
    assert!(fails_over(&mut alone));
    done(&mut alone, 2, Outcome::Started);
    change(&mut alone, &["a", "b", "c"]);
    report(&mut alone, 2, &Guarded::default(), true);
    assert!(!alone.is_guarded(WWW) && alone.guarded_services().services.is_empty());
}
