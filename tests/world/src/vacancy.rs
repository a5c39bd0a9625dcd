//! Worlds with a token timeout of 4 s, in which a node that runs nothing is fenced late. Some have
//! the random faults of all worlds, and the same properties. In the others, one host pauses.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use fence::node_agent::Input;
use runtime::planted::plant;
use services::machine::Operation;
use services::policy::Policy;

use crate::hosts::NEVER;
use crate::world::{START, World};

/// The random worlds have the seeds from here on.
pub(crate) const FIRST_SEED: u64 = crate::resources::FIRST_SEED / 2;

pub(crate) const TOKEN_TIMEOUT: Duration = Duration::from_secs(4);

const SERVICE: &str = "service:a";

/// Time for each step, in milliseconds: more than the fencing and the boot of a host.
const STEP: u64 = 50_000;

/// A pause in milliseconds: longer than the detection of a loss (up to 2.5 s here) and the action
/// of a fence device (2 s), and shorter than the detection (from 1 s) and the delay (6 s).
const PAUSE: u64 = 6000;

/// The facts that the shell of `fenced` collects.
#[derive(Default)]
pub(crate) struct Vacancies {
    /// Hosts with another program that relies on fencing.
    with_other_users: BTreeSet<u32>,
    with_locks: BTreeSet<u32>,
    /// The last report that the present `fenced` of each host has received.
    pub(crate) reported: BTreeMap<u32, (bool, BTreeSet<u32>)>,
}

impl Vacancies {
    /// Two nodes keep the long timeout, because the properties expect that of a fence race.
    pub(crate) fn new(seed: u64, nodes: u32) -> Option<Self> {
        let is_used = (FIRST_SEED..crate::resources::FIRST_SEED).contains(&seed);
        (is_used && nodes > 2).then(Self::default)
    }
}

impl World {
    /// Passes changed facts to the `fenced` of a host.
    pub(crate) fn report_users(&mut self, id: u32) {
        let Some(vacancies) = &mut self.vacancies else { return };
        let free = self.hosts.keys().filter(|it| !vacancies.with_locks.contains(it));
        let free: BTreeSet<u32> = free.copied().collect();
        let host = self.hosts.get_mut(&id).expect("it exists");
        let Some(fenced) = &mut host.fenced.node_agent else { return };
        let is_managed = host.manager.node_agent.is_some();
        let facts = (is_managed && !vacancies.with_other_users.contains(&id), free);
        if vacancies.reported.insert(id, facts.clone()).as_ref() != Some(&facts) {
            fenced.set_only_managers(facts.0);
            fenced.set_without_locks(facts.1);
            self.step_fenced(id, Input::Nothing);
        }
    }

    /// A calm cluster with this many hosts, whose service does not run yet.
    fn calm(hosts: usize) -> Self {
        let mut worlds = (FIRST_SEED..).map(|seed| Self::new(seed, true));
        let mut world = worlds.find(|it| it.hosts.len() == hosts).expect("seeds do not end");
        world.disable_faults();
        world.vacancies = Some(Vacancies::default());
        let policy = Policy { autostart: false, fences: true, ..Policy::default() };
        world.policies.services = BTreeMap::from([(SERVICE.to_owned(), policy)]);
        world.run_for(START);
        world
    }

    fn facts(&mut self) -> &mut Vacancies {
        self.vacancies.as_mut().expect("this world has them")
    }

    fn run_service_on(&mut self, id: u32) {
        self.request(id, SERVICE, Operation::Enable { target: Some(id), only: true });
        self.run_for(STEP);
        assert!(self.hosts[&id].running.contains_key(SERVICE));
    }

    /// Pauses host 2, and returns whether it is switched off before it resumes.
    fn is_fenced_in_pause(&mut self, millis: u64) -> bool {
        self.run_for(5000);
        let boot = self.hosts[&2].boot;
        self.hang(2, millis..millis + 1);
        self.run_for(millis);
        !self.hosts[&2].powered || self.hosts[&2].boot != boot
    }
}

#[test]
fn a_vacant_node_survives_each_short_pause_but_no_long_one() {
    for hosts in [3, 4] {
        let mut world = World::calm(hosts);
        world.run_service_on(1);
        let boot = world.hosts[&2].boot;
        for _ in 0..2 {
            assert!(!world.is_fenced_in_pause(PAUSE));
            world.run_for(STEP);
        }
        assert_eq!(world.hosts[&2].boot, boot);
        assert!(world.is_fenced_in_pause(11_000));
        world.run_for(STEP);
        world.conclude();
    }
}

/// A reason why host 2 is not vacant, and the planted bug that ignores it.
type Case = (&'static str, Option<&'static str>, fn(&mut World));

const CASES: [Case; 6] = [
    ("a service", None, |world| world.run_service_on(2)),
    ("a lock", None, |world| world.facts().with_locks = [2].into()),
    ("another user", Some("IdleIsVacant"), |world| world.facts().with_other_users = [2].into()),
    ("no rgmanager", Some("IdleIsVacant"), |world| world.end_manager(2, NEVER)),
    ("no fenced", Some("StaleVacancy"), |world| world.end_fenced(2, NEVER)),
    ("a service that fenced has missed", None, |world| {
        world.end_fenced(2, NEVER);
        world.run_service_on(2);
    }),
];

#[test]
fn a_node_that_may_run_something_is_fenced_at_once() {
    for (what, bug, prepare) in CASES {
        let is_fenced = |bug| {
            plant(bug);
            let mut world = World::calm(3);
            prepare(&mut world);
            world.is_fenced_in_pause(PAUSE)
        };
        assert!(bug.is_none() || !is_fenced(bug), "{what}: {bug:?} has no effect");
        assert!(is_fenced(None), "{what}");
    }
}

#[test]
fn a_request_for_a_lock_ends_the_delay() {
    let mut world = World::calm(3);
    world.hang(2, STEP..STEP + 1);
    world.run_for(3000);
    assert!(world.calls.is_empty());
    world.facts().with_locks = [2].into();
    world.run_for(150);
    assert!(!world.calls.is_empty());
}

/// The vacant node loses the race. With a delay for it, it would fence the node with the service.
#[test]
fn two_nodes_race_without_a_delay() {
    for (bug, expected) in [(Some("VacantInRace"), false), (None, true)] {
        plant(bug);
        let mut world = World::calm(2);
        world.run_service_on(1);
        assert_eq!(world.is_fenced_in_pause(PAUSE), expected, "{bug:?}");
    }
}
