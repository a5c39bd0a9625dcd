//! One simulated cluster: its state, its clock, and the event loop.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Arguments;
use std::panic::resume_unwind;
use std::time::Duration;

use fence::domain::Domain;
use runtime::now::Now;
use services::machine::Services;
use services::policy::ClusterPolicy;

use crate::databases::{self, Database};
use crate::devices::Call;
use crate::faults::Theme;
use crate::group::Group;
use crate::hangs::{self, Hang};
use crate::hosts::Host;
use crate::oracle::Ledger;
use crate::power::PowerStates;
use crate::ring::Ring;
use crate::stalls::Stall;
use crate::vacancy::Vacancies;
use crate::watchdogs::{self, Watchdogs};
use crate::{configurations, left_out, scripts};

/// End of the start phase, end of the fault phase, and length of the recovery phase, in
/// milliseconds.
pub(crate) const START: u64 = 60_000;
const FAULTS: u64 = 240_000;
const REPAIRS: u64 = 260_000;

/// Interval between the three repairs by operators, in milliseconds. One repair is not enough,
/// because some damage shows later.
const REPAIR: u64 = 60_000;

/// Longest step of the simulated clock, in milliseconds.
const MAX_STEP: u64 = 5000;

/// A simulated cluster with its network and devices. Times are in milliseconds.
pub(crate) struct World {
    pub(crate) rng: fastrand::Rng,
    pub(crate) now: u64,
    pub(crate) theme: Theme,
    pub(crate) hosts: BTreeMap<u32, Host>,
    pub(crate) rings: [Ring; 2],
    pub(crate) generation: u64,
    pub(crate) fences: Group<Domain>,
    pub(crate) services: Group<Services>,
    pub(crate) calls: Vec<Call>,
    /// Times of the latest attempts of resource managers to fence each host.
    pub(crate) attempts: BTreeMap<u32, Vec<u64>>,
    /// The only fence devices of this world, if it has them.
    pub(crate) watchdogs: Option<Watchdogs>,
    /// Resource managers whose `fence_node` waits for a reply of `fenced`: host and victim.
    pub(crate) waiting: BTreeSet<(u32, u32)>,
    /// Hosts that are exempt from faults, until the given time.
    pub(crate) spared: BTreeMap<u32, u64>,
    /// Hosts that an operator has confirmed to be off, and their incarnation at that time.
    pub(crate) confirmed: BTreeMap<u32, u64>,
    /// A host that runs services without `rgmanager`, and whether it will hang.
    pub(crate) neglected: Option<(u32, bool)>,
    pub(crate) policies: ClusterPolicy,
    /// Time that a manager needs to read a new configuration.
    pub(crate) read_delay: u64,
    /// Service whose stop operation fails if its program is dead.
    pub(crate) sloppy: Option<String>,
    /// A host, and a service that always fails to start there.
    pub(crate) lame: Option<(u32, String)>,
    pub(crate) ledger: Ledger,
    pub(crate) requests: u64,
    /// Agents and fence devices no longer fail.
    pub(crate) calm: bool,
    /// Running services must not be started or stopped.
    pub(crate) quiet: bool,
    /// Services are renamed, and resources move between them.
    pub(crate) moves_resources: bool,
    /// Host that never returns, and whose fence devices do not respond.
    pub(crate) dead: Option<u32>,
    pub(crate) stall: Option<Stall>,
    /// Single managers hang while their hosts run, one at a time.
    pub(crate) hangs: bool,
    pub(crate) hang: Option<Hang>,
    /// Present if the fence devices have `trust_status`.
    pub(crate) power: Option<PowerStates>,
    /// Cluster daemons crash while their hosts run.
    pub(crate) crashes: bool,
    /// Configurations let services run together or apart.
    pub(crate) colocated: bool,
    pub(crate) database: Option<Database>,
    /// Present if the token timeout is short.
    pub(crate) vacancies: Option<Vacancies>,
    log: Option<RefCell<Vec<String>>>,
}

impl World {
    /// Creates the simulated cluster for a random seed.
    pub(crate) fn new(seed: u64, logs: bool) -> Self {
        let (mut rng, theme) = (fastrand::Rng::with_seed(seed), Theme::of(seed));
        let quiet = theme == Theme::Quiet;
        let watchdogs = watchdogs::are_used(seed).then(Watchdogs::default);
        // Watchdogs need a third vote, and a view without a manager needs two others.
        let needs_three = watchdogs.is_some() || seed >= left_out::FIRST_SEED;
        let nodes = rng.u32(2..=4).max(if needs_three { 3 } else { 2 });
        let lame = (!quiet && rng.u32(0..5) == 0).then(|| (rng.u32(1..=nodes), "service:a".into()));
        let mut policies = configurations::policies(&mut rng, nodes, 1, lame.is_some());
        if quiet {
            policies.domains.values_mut().for_each(|domain| domain.nofailback = true);
        }
        // In some worlds, services run together or apart.
        let colocated = matches!(seed % 11, 8 | 9);
        if colocated {
            configurations::colocate(&mut policies, rng.clone(), lame.is_some());
        }
        let has_upgrades = !quiet && rng.u32(0..5) == 0 && watchdogs.is_none();
        let mut host = |id| {
            let delays = [rng.u64(50..2000), rng.u64(50..2000)];
            let awaits_upgrade = has_upgrades && rng.bool();
            (id, Host { awaits_upgrade, ..Host::new(1, rng.u64(0..3000), delays) })
        };
        let hosts: BTreeMap<u32, Host> = (1..=nodes).map(&mut host).collect();
        let sloppy = (!quiet && rng.u32(0..3) == 0).then(|| "service:a".to_owned());
        // Services of a dead host need an operator who follows the advice of the managers.
        let dead = (!quiet && !has_upgrades && rng.u32(0..4) == 0).then(|| rng.u32(1..=nodes));
        let dead = dead.filter(|_| watchdogs.is_none());
        Self {
            rng,
            now: 0,
            theme,
            hosts,
            rings: <[Ring; 2]>::default(),
            generation: 0,
            fences: Group::default(),
            services: Group::default(),
            calls: Vec::new(),
            attempts: BTreeMap::new(),
            watchdogs,
            waiting: BTreeSet::new(),
            spared: BTreeMap::new(),
            confirmed: BTreeMap::new(),
            neglected: None,
            policies,
            read_delay: crate::reads::delay(seed),
            sloppy,
            lame,
            ledger: Ledger::default(),
            requests: 0,
            calm: quiet,
            quiet: false,
            moves_resources: !quiet && crate::resources::are_used(seed),
            dead,
            stall: None,
            hangs: hangs::are_used(seed) && theme != Theme::Stalls,
            hang: None,
            power: PowerStates::new(seed),
            crashes: seed % 48 == 23,
            colocated,
            database: None,
            vacancies: Vacancies::new(seed, nodes),
            log: logs.then(RefCell::default),
        }
    }

    /// Turns off the faults that the seed has chosen, for worlds with faults of their own.
    pub(crate) fn disable_faults(&mut self) {
        (self.calm, self.hangs, self.crashes) = (true, false, false);
        (self.sloppy, self.lame, self.dead) = (None, None, None);
        (self.watchdogs, self.power) = (None, None);
        self.hosts.values_mut().for_each(|host| host.awaits_upgrade = false);
    }

    /// Runs the simulation for a seed. With `logs`, a failure report contains all events.
    pub(crate) fn play(seed: u64, logs: bool) {
        let mut world = Self::new(seed, logs);
        if seed >= scripts::FIRST_SEED {
            return world.play_script(seed);
        }
        if seed >= left_out::FIRST_SEED {
            return world.play_left_out();
        }
        if seed >= databases::FIRST_SEED {
            return world.play_database(seed);
        }
        world.assign_resources();
        world.log(format_args!("{:?}, dead: {:?}, {:?}", world.theme, world.dead, world.policies));
        let quiet = world.theme == Theme::Quiet;
        let mut next = world.rng.u64(0..30_000);
        let (mut peace, mut repaired) = (false, 0);
        while world.now < FAULTS + REPAIRS {
            world.now = world.next_moment(next);
            world.quiet = quiet && (START..FAULTS).contains(&world.now);
            if world.now >= FAULTS && !peace {
                peace = true;
                world.make_peace();
            } else if peace && world.now >= FAULTS + REPAIR * (repaired + 1) && repaired < 3 {
                repaired += 1;
                world.repair();
                if repaired == 1 {
                    world.crash_forever();
                }
            } else if world.now >= next {
                world.interfere(peace);
                next = world.now + world.rng.u64(100..world.theme.pause());
            }
            world.process_events();
        }
        world.conclude();
    }

    /// Logs an event. Most runs have no log, because it would take most of their time.
    pub(crate) fn log(&self, event: Arguments<'_>) {
        if let Some(log) = &self.log {
            log.borrow_mut().push(format!("{:>8} {event}", self.now));
        }
    }

    /// Ends the run if a property does not hold, without the output of the panic hook.
    pub(crate) fn require(&self, holds: bool, property: Arguments<'_>) {
        if !holds {
            let log = self.log.as_ref().map_or_else(String::new, |log| log.borrow().join("\n"));
            resume_unwind(Box::new(format!("{property}\n{log}")));
        }
    }

    /// The simulated time, as the managers receive it.
    pub(crate) const fn time(&self) -> Now {
        Now { elapsed: Duration::from_millis(self.now), unix: self.now / 1000 }
    }

    /// Processes all events that are due.
    pub(crate) fn process_events(&mut self) {
        self.form();
        self.report_off();
        self.end_outages();
        self.continue_hang();
        self.start();
        self.close();
        self.look();
        let mut rng = self.rng.fork();
        let (now, hosts) = (self.now, &self.hosts);
        let runs = |id: u32| hosts[&id].paused <= now;
        self.fences.advance(now, &self.rings, runs, || rng.u64(2..60));
        self.services.advance(now, &self.rings, runs, || rng.u64(2..60));
        self.watch();
        self.joined();
        if std::mem::take(&mut self.fences.observed.recreated) {
            // The record of stopped nodes is lost, so any host may be fenced.
            self.hosts.values_mut().for_each(|host| host.suspect = true);
        }
        if std::mem::take(&mut self.services.observed.recreated) {
            self.ledger.forget();
            self.forget_attempts();
        }
        for (id, manager) in &mut self.fences.managers {
            if std::mem::take(&mut manager.viewed) {
                self.hosts.get_mut(id).expect("it exists").look = self.now + 1;
            }
        }
        self.switch();
        self.work();
        for id in self.hosts.keys().copied().collect::<Vec<_>>() {
            self.step(id);
            self.change_resources(id);
        }
        self.continue_stall();
        self.expect_stops();
    }

    /// Runs the daemons of a host if their input has changed or a deadline has passed.
    fn step(&mut self, id: u32) {
        let span = self.time().elapsed;
        let host = &self.hosts[&id];
        if !host.runs(self.now) && !host.manages(self.now) {
            return;
        }
        if host.waits.is_none() {
            self.follow_configuration(id);
        }
        self.report_users(id);
        let host = &self.hosts[&id];
        let late = |at: Option<Duration>| at.is_some_and(|at| at <= span);
        let fenced = late(host.fenced.node_agent.as_ref().and_then(|it| it.deadline()));
        let manager = late(host.manager.node_agent.as_ref().and_then(|it| it.deadline()));
        let settles = host.settles_at() == self.now || host.guards == self.now;
        let news = self.fences.managers.get_mut(&id);
        let news = news.is_some_and(|manager| std::mem::take(&mut manager.changed));
        if news {
            self.expect_stopped(id);
            self.confirm_again(id);
        }
        if news || fenced {
            self.step_fenced(id, fence::node_agent::Input::Nothing);
        }
        let member = self.services.managers.get_mut(&id);
        let changed = member.is_some_and(|member| std::mem::take(&mut member.changed));
        if news || changed || manager || self.hosts[&id].changed == self.now {
            self.step_manager(id, services::node_agent::Input::Nothing);
        } else if settles {
            self.fences_of(id);
        }
    }

    /// Returns the time of the next event.
    pub(crate) fn next_moment(&self, fault: u64) -> u64 {
        let millis = |span: Duration| u64::try_from(span.as_millis()).unwrap_or(u64::MAX);
        let hosts = self.hosts.values().flat_map(|host| {
            let own = [
                host.daemon,
                host.paused,
                host.look,
                host.fenced.starts,
                host.manager.starts,
                host.settles_at(),
                host.guards,
                host.waits.unwrap_or(0),
                host.read.as_ref().map_or(0, |it| it.ends),
            ];
            let deadlines = [
                host.fenced.node_agent.as_ref().and_then(|it| it.deadline()),
                host.manager.node_agent.as_ref().and_then(|it| it.deadline()),
            ];
            let agents = host.agents.iter().map(|agent| agent.ends);
            own.into_iter().chain(deadlines.into_iter().flatten().map(millis)).chain(agents)
        });
        let groups = self.fences.event_times().chain(self.services.event_times());
        let rings = self.rings.iter().filter_map(Ring::next_at);
        let calls = self.calls.iter().flat_map(Call::event_times);
        let watchdogs = self.watchdogs.iter().flat_map(Watchdogs::event_times);
        let event_times = hosts.chain(groups).chain(rings).chain(calls).chain(watchdogs);
        let hang = self.hang.iter().flat_map(Hang::event_times);
        let reports = self.power.iter().flat_map(|it| &it.reports).map(|report| report.at);
        let event_times = event_times.chain(reports).chain(hang).chain([fault, FAULTS]);
        let next = event_times.filter(|at| *at > self.now).min();
        next.unwrap_or(u64::MAX).min(self.now + MAX_STEP)
    }
}
