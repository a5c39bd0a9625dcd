//! Scripted worlds for planted bugs that random faults rarely expose. Each one
//! passes without its bug. The seed selects the script, the delays, and three or four hosts.

use std::collections::BTreeMap;

use fence::domain::Domain;
use services::machine::Operation;
use services::policy::Policy;

use crate::hosts::{Host, NEVER};
use crate::world::{START, World};

/// The worlds of this file have the seeds from here on.
pub(crate) const FIRST_SEED: u64 = 4 * crate::databases::FIRST_SEED;

const SERVICE: &str = "service:a";

/// Time for each step, in milliseconds: more than the fencing and the boot of a host.
const STEP: u64 = 50_000;

pub(crate) struct Script {
    pub(crate) bug: &'static str,
    /// Part of the property that the bug violates.
    pub(crate) property: &'static str,
    play: fn(&mut World),
}

pub(crate) const SCRIPTS: [Script; 6] = [
    Script { bug: "BeginUnchecked", property: "two nodes fence", play: World::change_fencer },
    Script { bug: "CallBeforeBegun", property: "was not lost since", play: World::pause_fencer },
    // The service is either shown on the lost host, or waits for it.
    Script { bug: "LostForgotten", property: SERVICE, play: World::lose_owner },
    Script { bug: "StaleWeight", property: "and runs on Some(2)", play: World::hide_service },
    Script { bug: "UnknownIsIdle", property: "and runs on Some(2)", play: World::hide_service },
    Script {
        bug: "ProposedDuringRead",
        property: "an old configuration",
        play: World::return_outdated,
    },
];

impl World {
    pub(crate) fn play_script(mut self, seed: u64) {
        self.disable_faults();
        let policy = Policy { autostart: false, ..Policy::default() };
        self.policies.services = BTreeMap::from([(SERVICE.to_owned(), policy)]);
        let number = usize::try_from(seed - FIRST_SEED).expect("they are few");
        (SCRIPTS[number % SCRIPTS.len()].play)(&mut self);
        self.conclude();
    }

    /// The host of the service loses its power, and no operator intervenes.
    fn lose_owner(&mut self) {
        self.run_for(START);
        self.start_on(2);
        self.power_off(2);
        self.run_for(STEP);
    }

    /// Host 1 joins the domain and takes over a fencing, while the `Begin` of host 2 is in transit.
    /// That command arrives before the `Begin` of host 1.
    fn change_fencer(&mut self) {
        self.run_for(START);
        self.leave_domain(1);
        self.run_for(STEP);
        self.power_off(3);
        self.run_until_domain("a victim", |domain| domain.victims().next().is_some());

        // The next view drops the first `Begin`, and host 2 sends it again.
        self.fences.set_arrival(2, self.now + 500);
        self.start_daemons(1);
        self.run_until_domain("a view with host 1", |domain| domain.present().any(|id| id == 1));
        self.fences.set_arrival(2, self.now + 500);
        self.run_until_domain("the join of host 1", |domain| domain.members().any(|id| id == 1));

        // A command takes less than 40 ms, and a fence agent at least 200 ms.
        self.fences.set_arrival(2, self.now + 1);
        self.fences.set_arrival(1, self.now + 100);
        self.run_for(STEP);
        self.enable_on(1);
    }

    /// Host 1 is paused while it switches off the first of two outlets, and its victim rejoins the
    /// others. The pause is too short to count as a hang, so host 1 resumes with its old state.
    fn pause_fencer(&mut self) {
        self.run_for(START);
        // The management controller of host 3 fails, and the others cannot fence host 1.
        self.host_mut(1).dark = true;
        self.host_mut(3).dark = true;
        self.host_mut(3).paused = NEVER;
        self.run_until("the first fence agent", |world| !world.calls.is_empty());
        self.host_mut(3).dark = false;
        self.run_until("the first outlet", |world| world.hosts[&3].switching > world.now);

        let now = self.now;
        self.host_mut(1).paused = now + 5000;
        self.host_mut(3).paused = now;
        self.run_for(STEP);
        self.host_mut(1).dark = false;
        self.repair_twice();
    }

    /// A service starts on a host that was reported as idle, while its `fenced` is down. All
    /// managers end, and the one of that host stays down. An operator enables the service on
    /// another host. Then `fenced` restarts, and has no report of the manager.
    fn hide_service(&mut self) {
        self.run_for(START);
        self.end_fenced(2, NEVER);
        self.start_on(2);
        for id in self.hosts.keys().copied().collect::<Vec<_>>() {
            self.end_manager(id, if id == 2 { NEVER } else { self.now + 1000 });
        }
        self.run_for(STEP);
        self.enable_on(1);

        self.start_fenced(2);
        self.run_for(STEP);
        self.repair_twice();
    }

    /// Host 1 is off while the service gets `autostart`, and again while it loses that. Each time
    /// all hosts restart, and the manager of host 1 is the first.
    fn return_outdated(&mut self) {
        self.read_delay = 15_000;
        self.run_for(START);
        for autostart in [true, false] {
            self.host_mut(1).dark = true;
            self.power_off(1);
            self.policies.version += 1;
            self.policies.services.get_mut(SERVICE).expect("it exists").autostart = autostart;
            self.ledger.configured(&self.policies, self.now);
            self.run_for(STEP);
            let ids = Vec::from_iter(self.hosts.keys().copied());
            ids.iter().for_each(|id| self.power_off(*id));
            self.host_mut(1).dark = false;
            let up = self.now + 3000;
            for id in ids {
                self.boot(id);
                let host = self.host_mut(id);
                (host.daemon, host.changed, host.fenced.starts) = (up, up, up + 500);
                host.manager.starts = up + if id == 1 { 1000 } else { 3000 };
            }
            self.run_for(STEP);
            let runs = self.hosts.values().any(|host| host.running.contains_key(SERVICE));
            self.require(runs == autostart, format_args!("an old configuration decides a start"));
        }
        self.enable_on(1);
    }

    fn host_mut(&mut self, id: u32) -> &mut Host {
        self.hosts.get_mut(&id).expect("it exists")
    }

    fn enable_on(&mut self, id: u32) {
        self.request(id, SERVICE, Operation::Enable { target: Some(id), only: true });
        self.run_for(STEP);
    }

    fn start_on(&mut self, id: u32) {
        self.enable_on(id);
        let runs = self.hosts[&id].running.contains_key(SERVICE);
        self.require(runs, format_args!("the script cannot start its service on {id}"));
    }

    fn repair_twice(&mut self) {
        for _ in 0..2 {
            self.repair();
            self.run_for(STEP);
        }
    }

    /// Runs until the moment of an event, which has to occur within one step.
    fn run_until(&mut self, event: &str, has_occurred: impl Fn(&Self) -> bool) {
        let end = self.now + STEP;
        self.process_events();
        while !has_occurred(self) {
            self.require(self.now < end, format_args!("the script waits in vain for {event}"));
            self.now = self.next_moment(end);
            self.process_events();
        }
    }

    /// The same for an event in the fence domain, as host 2 sees it.
    fn run_until_domain(&mut self, event: &str, has_occurred: fn(&Domain) -> bool) {
        self.run_until(event, |world| world.domain(2).is_some_and(has_occurred));
    }
}
