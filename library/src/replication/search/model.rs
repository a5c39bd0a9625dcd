//! The steps of the search, and the properties that it checks.
//!
//! The replicas and the lease table are the shipped code. The ring, the disks, the exchange of
//! configurations and the candidate are models. In a step with a ring, its nodes exchange messages
//! until none is left, and the first node then waits for the lease and requests it. The writes of
//! the last node complete only when no message is left.
//!
//! # Properties
//!
//! - No lease is granted before the previous one has ended, and each token is higher.
//! - A read returns the last grant, also on a node that has not noticed that it is cut off.
//! - A node that is not a voter gets no lease and no seat.
//! - A replica has stored everything that it promises or acknowledges.
//! - No replica stops, also beside one with an old copy of its disk.
//! - A majority of the voters that has kept its state is ready, with that state.
//! - Nodes that must not found a cluster do not begin a second history.
//! - Two voters that reach the witness are both current, and a current one works alone.
//! - Logs agree within an epoch, and a connected majority needs no ring to replace its sequencer.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use witness::rule::{Arbiter, Memory};

use super::Scope;
use super::connections::Connection;
use super::register::{Register, Service, TOPIC};
use super::traffic::{Network, Tear, Traffic, is_stored};
use crate::group::{LEASES, group};
use crate::leader::table::{Command, Table};
use crate::recovery::survivor::Survivor;
use crate::replication::epoch::is_majority;
use crate::replication::tests::setup;
use crate::replication::wire::Ballot;
use crate::replication::{
    Core, FirstStart, Input, Outcome, Output, Reading, Roster, Rule, Setup, State, Stored,
};
use crate::{Error, Machine, Risk};

pub(super) const NAME: &str = "job";
pub(super) const LEASE: Duration = Duration::from_secs(3600);

/// Delays after which the timers of an election have expired, one after the other.
const DELAYS: [u64; 3] = [1, 200, 1100];

/// More rounds of messages than this are a livelock.
const MAX_ROUNDS: usize = 200;

#[derive(Clone, Debug)]
pub(super) enum Step {
    Ring(Vec<u32>),
    /// The replicas use their own configurations, until the ring has become idle.
    LateViews(Vec<u32>),
    /// From the first message of a kind on, only this many nodes receive messages.
    Torn(Vec<u32>, Tear, usize),
    /// A fault of the direct connections, or of the ring beside them.
    Network(Vec<u32>, Network),
    /// The ring adds or removes a voter, without waiting for the previous change.
    Change(Vec<u32>, u32),
    Disk(u32, Fault),
    /// A new cluster begins from the disk of this node. The others start with empty disks.
    Recover(u32),
    /// A ring whose requests to the witness fail.
    Faulty(Vec<u32>, Service),
    /// A node repeats its claim before it has learned of any change.
    Probe(u32),
    /// The late write reaches the witness.
    Arrive,
    Empty,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Fault {
    Wipe,
    Restart,
    /// The node restarts with its other disk, which is empty at first.
    Swap,
    /// The node restarts with a copy of its disk from the beginning of the search.
    RollBack,
}

#[derive(Clone, Default)]
pub(super) struct Leases(pub(super) Table);

impl State for Leases {
    type Reply = Option<u64>;

    fn apply(&mut self, command: &[u8]) -> Result<Option<u64>, Error> {
        Ok(self.0.apply(rmp_serde::from_slice(command).unwrap()))
    }

    fn after_loss(&mut self, epoch: Ballot) {
        self.0.after_loss(epoch);
    }

    fn save(&self) -> Result<Bytes, Error> {
        Ok(rmp_serde::to_vec(&self.0).unwrap().into())
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), Error> {
        self.0 = rmp_serde::from_slice(snapshot).unwrap();
        Ok(())
    }
}

#[derive(Clone, PartialEq, Eq)]
pub(super) struct Config {
    pub(super) version: u32,
    pub(super) voters: Vec<u32>,
}

#[derive(Clone)]
pub(super) struct Replica {
    pub(super) core: Core<Leases>,
    pub(super) config: Config,
    pub(super) disk: Stored,
    pub(super) arbiter: Arbiter,
    /// When the candidate has submitted the command that has no result yet.
    pub(super) request: Option<Duration>,
}

#[derive(Clone)]
pub(super) struct Host {
    pub(super) running: Replica,
    pub(super) spare: Option<Replica>,
    pub(super) program: Config,
}

#[derive(Clone)]
pub(super) struct Model {
    pub(super) scope: Scope,
    pub(super) hosts: Vec<Rc<Host>>,
    pub(super) now: Duration,
    pub(super) boots: u64,
    pub(super) is_recovered: bool,
    /// The hosts at the beginning, and the node that has an old copy and has not met the others.
    pub(super) copies: Rc<[Rc<Host>]>,
    pub(super) rolled_back: Option<u32>,
    /// Number of changes, disk faults, tears and faults of the witness so far.
    pub(super) used: [u8; 4],
    pub(super) register: Register,
    pub(super) service: Service,
    pub(super) connections: BTreeMap<(u32, u32), Connection>,
    /// Nodes that must be able to continue alone.
    pub(super) current: Vec<u32>,
    pub(super) latest: Config,
    /// Nodes that have ever been voters.
    pub(super) added: u32,
    /// Nodes that have kept their disks since all of the latest voters were ready together.
    pub(super) intact: Vec<u32>,
    /// The history of the first lease, and the token and the end of the last one.
    pub(super) origin: Option<u64>,
    pub(super) last_token: u64,
    pub(super) led_until: Duration,
}

fn up_to(last: u32) -> Vec<u32> {
    (1..=last).collect()
}

impl Model {
    pub(super) fn new(scope: Scope) -> Result<Self, String> {
        let mut model = Self {
            scope,
            hosts: Vec::new(),
            now: Duration::from_secs(1),
            boots: 0,
            is_recovered: false,
            copies: Rc::new([]),
            rolled_back: None,
            used: [0; 4],
            register: Register::default(),
            service: Service::Working,
            connections: BTreeMap::new(),
            current: Vec::new(),
            latest: Config { version: 1, voters: up_to(scope.founders) },
            added: scope.founders,
            intact: Vec::new(),
            origin: None,
            last_token: 0,
            led_until: Duration::ZERO,
        };
        for node in 1..=scope.nodes {
            let program = Config { version: 1, voters: up_to(scope.founders.max(node)) };
            let running = model.boot(node, program.clone(), None);
            model.hosts.push(Rc::new(Host { running, spare: None, program }));
        }
        for voters in scope.founders..=scope.voters {
            if voters > scope.founders {
                model.take(&Step::Change(up_to(voters - 1), voters))?;
            }
            model.take(&Step::Ring(up_to(voters)))?;
            assert_eq!(model.intact, up_to(voters), "the cluster does not start");
        }
        Ok(Self { used: [0; 4], copies: model.hosts.clone().into(), ..model })
    }

    fn boot(&mut self, node: u32, config: Config, earlier: Option<Replica>) -> Replica {
        self.boots += 1;
        let new = (Stored::default(), Memory { id: self.boots, generation: 0 });
        let (disk, memory) = earlier.map_or(new, |it| (it.disk, it.arbiter.memory()));
        let witness = self.scope.witness.map_or(0, |_| 1);
        let setup = Setup { seed: self.boots, is_lease_table: true, witness, ..setup(node) };
        let mut core = Core::new(setup, Leases::default());
        if self.scope.is_direct {
            core.direct.enable();
        }
        (1..=self.scope.nodes).for_each(|peer| self.break_connection(node, peer));
        let is_join_only = self.scope.is_join_only && self.origin.is_some();
        // With disks, the operator asks one node for the first start.
        let rule = if self.scope.is_durable { Rule::Founder } else { Rule::Unanimous };
        let may_found =
            !is_join_only && (node == 1 || !self.scope.is_durable || !self.scope.is_join_only);
        core.take(Input::FirstStart(may_found.then_some(FirstStart { at: Duration::ZERO, rule })));
        // This allows all steps of embedded nodes, and more.
        core.take(Input::Daemons(true));
        if self.scope.is_durable {
            core.load(disk.clone()).unwrap();
        }
        Replica { core, config, disk, arbiter: Arbiter::new(node, memory), request: None }
    }

    pub(super) fn host(&self, node: u32) -> &Host {
        &self.hosts[usize::try_from(node).unwrap() - 1]
    }

    pub(super) fn host_mut(&mut self, node: u32) -> &mut Host {
        Rc::make_mut(&mut self.hosts[usize::try_from(node).unwrap() - 1])
    }

    /// The highest version wins, and among equal ones that of the lowest node.
    fn config_of(&self, ring: &[u32]) -> &Config {
        let config = |node: u32| &self.host(node).running.config;
        config(*ring.iter().max_by_key(|node| (config(**node).version, !**node)).unwrap())
    }

    fn is_admitted(&self, node: u32, config: &Config) -> bool {
        let own = &self.host(node).running.config;
        own == config || (own.version < config.version && config.voters.contains(&node))
    }

    pub(super) fn allows(&self, step: &Step) -> bool {
        let [changes, disks, tears, outages] = self.used;
        match step {
            Step::Torn(..) | Step::Network(_, Network::Reset(_)) => tears < self.scope.tears,
            Step::Ring(ring) => {
                ring.len() == self.hosts.len()
                    || self.rolled_back.is_none_or(|it| !ring.contains(&it))
            }
            Step::Network(..) | Step::Probe(_) => true,
            Step::Disk(_, Fault::RollBack) if self.rolled_back.is_some() => false,
            Step::Faulty(..) | Step::Empty => self.scope.witness.is_some_and(|max| outages < max),
            Step::Arrive => self.register.late.is_some(),
            Step::LateViews(ring) => {
                ring.iter().any(|node| self.host(*node).running.config != *self.config_of(ring))
            }
            Step::Recover(node) => {
                let has_state = !self.host(*node).running.disk.entries.is_empty();
                !self.is_recovered && has_state && self.latest.voters.contains(node)
            }
            Step::Disk(..) => disks < self.scope.disks,
            Step::Change(ring, node) => {
                let has_quorum = |voters: &[u32]| is_majority(voters, |it| ring.contains(it));
                let before = &self.latest.voters;
                changes < self.scope.changes
                    && *node <= self.added + 1
                    && *self.config_of(ring) == self.latest
                    && ring.iter().all(|node| self.is_admitted(*node, &self.latest))
                    && has_quorum(before)
                    && (before.len() == 1 || has_quorum(&self.changed(*node).voters))
            }
        }
    }

    fn changed(&self, node: u32) -> Config {
        let is_voter = |it: &u32| self.latest.voters.contains(it) != (*it == node);
        let voters = (1..=self.scope.nodes).filter(is_voter).collect();
        Config { version: self.latest.version + 1, voters }
    }

    pub(super) fn take(&mut self, step: &Step) -> Result<(), String> {
        self.service = Service::Working;
        match step {
            Step::Faulty(ring, service) => {
                self.used[3] += 1;
                self.service = *service;
                self.form(Traffic::new(ring, Network::Working), false)
            }
            Step::Probe(node) => {
                self.host_mut(*node).running.arbiter.probe();
                self.access_witness(*node);
                Ok(())
            }
            Step::Arrive => {
                self.register.record = self.register.late.take();
                Ok(())
            }
            Step::Empty => {
                self.used[3] += 1;
                (self.register, self.current) = (Register::default(), Vec::new());
                Ok(())
            }
            Step::Ring(ring) => {
                self.rolled_back.take_if(|it| ring.contains(it));
                self.form(Traffic::new(ring, Network::Working), false)
            }
            Step::LateViews(ring) => self.form(Traffic::new(ring, Network::Working), true),
            Step::Torn(ring, at, reached) => self.form(Traffic::torn(ring, *at, *reached), false),
            Step::Network(nodes, Network::Stalled) => self.stall(nodes),
            Step::Network(ring, network) => {
                self.used[2] += u8::from(matches!(network, Network::Reset(_)));
                self.form(Traffic::new(ring, *network), false)
            }
            Step::Change(ring, node) => {
                self.used[0] += 1;
                (self.latest, self.added) = (self.changed(*node), self.added.max(*node));
                self.intact.clear();
                self.current.clear();
                self.host_mut(ring[0]).running.config = self.latest.clone();
                self.form(Traffic::new(ring, Network::Working), false)
            }
            Step::Recover(node) => self.recover(*node),
            Step::Disk(node, fault) => {
                self.used[1] += 1;
                let is_kept = |it: &u32| it != node || matches!(fault, Fault::Restart);
                self.intact.retain(is_kept);
                self.current.retain(is_kept);
                self.replace_disk(*node, *fault);
                Ok(())
            }
        }
    }

    fn recover(&mut self, survivor: u32) -> Result<(), String> {
        let group = group("it", LEASES, "all").unwrap();
        let source = Survivor::new([(group, self.host(survivor).running.disk.clone())].into());
        let random = fastrand::Rng::with_seed(self.boots);
        let seeds = source.and_then(|it| it.into_seeds("it", self.now, random));
        let (_, write) = seeds.map_err(|why| why.to_string())?.remove(0);
        self.origin = write.snapshot.as_ref().map(|it| it.voters.origin);
        (self.is_recovered, self.intact, self.current) = (true, Vec::new(), Vec::new());
        for node in 1..=self.scope.nodes {
            let (old, config) = (self.host(node).running.clone(), self.latest.clone());
            let mut disk = Stored::default();
            if node == survivor {
                disk.apply(write.clone());
            }
            let running = self.boot(node, config.clone(), Some(Replica { disk, ..old.clone() }));
            *self.host_mut(node) = Host { running, spare: Some(old), program: config };
        }
        Ok(())
    }

    fn replace_disk(&mut self, node: u32, fault: Fault) {
        let Host { running, spare, program } = self.host(node).clone();
        // Without a disk, the guide requires that the list of the program follows each change.
        let is_updated = !self.scope.is_durable && self.latest.voters.contains(&node);
        let program = if is_updated { self.latest.clone() } else { program };
        let (next, spare) = match fault {
            Fault::Wipe => (None, spare),
            Fault::Restart => (Some(running), spare),
            Fault::Swap => (spare, Some(running)),
            Fault::RollBack => {
                self.rolled_back = Some(node);
                (Some(self.copies[usize::try_from(node).unwrap() - 1].running.clone()), spare)
            }
        };
        let config = next.as_ref().map_or(program, |it| it.config.clone());
        let running = self.boot(node, config, next);
        let host = self.host_mut(node);
        (host.running, host.spare) = (running, spare);
    }

    fn form(&mut self, mut traffic: Traffic, is_late: bool) -> Result<(), String> {
        let ring = traffic.ring;
        let (config, mut members) = (self.config_of(ring).clone(), ring.to_vec());
        members.sort_unstable();
        for &node in ring {
            let (now, replica) = (self.now, &mut self.host_mut(node).running);
            let voters = replica.config.voters.clone();
            replica.core.consensus.set_time(now, now);
            replica.core.take(Input::Roster(Roster {
                voters,
                observers: Vec::new(),
                is_admitted: true,
            }));
            replica.core.take(Input::Members(members.clone()));
            // A direct epoch outlasts this step, so only the regular probe finds an empty witness.
            if replica.core.sequencer().is_some() {
                replica.arbiter.probe();
            }
        }
        if is_late {
            self.settle(&mut traffic)?;
            self.lead(&mut traffic)?;
        }
        for &node in ring {
            let is_admitted = self.is_admitted(node, &config);
            let replica = &mut self.host_mut(node).running;
            if is_admitted {
                replica.config = config.clone();
            }
            let voters = replica.config.voters.clone();
            replica.core.take(Input::Roster(Roster { voters, observers: Vec::new(), is_admitted }));
        }
        self.settle(&mut traffic)?;
        let token = self.last_token;
        self.lead(&mut traffic)?;
        if self.last_token != token && !config.voters.contains(&ring[0]) {
            return Err(format!("node {} leads, and is not a voter", ring[0]));
        }
        if self.scope.is_direct {
            // The request may have met a fault, after which the replicas need time.
            self.settle(&mut traffic)?;
            self.check_logs()?;
        }
        self.check_reads(&ring[..traffic.reached])?;
        if traffic.reached < ring.len() {
            self.used[2] += 1;
            self.current.clear();
            return Ok(());
        }
        self.check_progress(ring, &config)?;
        self.check_witness(ring, &config)
    }

    /// Returns whether the node had a request.
    fn access_witness(&mut self, node: u32) -> bool {
        let host = Rc::make_mut(&mut self.hosts[usize::try_from(node).unwrap() - 1]);
        self.scope.witness.is_some()
            && self.register.serve(&mut host.running.arbiter, &mut self.service)
    }

    /// Runs the ring until all its replicas are ready, or no timer of the election is left.
    fn settle(&mut self, traffic: &mut Traffic) -> Result<(), String> {
        let has_witness = self.scope.witness.is_some();
        let more = [has_witness, self.scope.is_direct].into_iter().filter(|it| *it);
        for delay in DELAYS.into_iter().chain(more.map(|_| DELAYS[2])) {
            self.now += Duration::from_millis(delay);
            self.run(traffic)?;
            let is_ready = |core: &Core<Leases>| {
                core.wait().or(core.obstacle_to_readiness()).is_none()
                    && !(has_witness && core.risk() == Some(Risk::Unconfirmed))
            };
            if traffic.ring.iter().all(|node| is_ready(&self.host(*node).running.core)) {
                break;
            }
        }
        Ok(())
    }

    /// The first node waits until its table allows the lease, and requests it.
    pub(super) fn lead(&mut self, traffic: &mut Traffic) -> Result<(), String> {
        let node = traffic.ring[0];
        let Replica { core, request, .. } = &self.host(node).running;
        let observed = core.applier.state().0.observe(NAME, LEASE);
        let is_possible = request.is_none() && core.consensus.followed().is_some();
        let Some((seen, free_at)) = observed.filter(|_| is_possible) else { return Ok(()) };
        self.now = self.now.max(free_at);
        let command = Command::Acquire { name: NAME.into(), node, duration: LEASE, seen, claim: 0 };
        let (now, replica) = (self.now, &mut self.host_mut(node).running);
        replica.core.consensus.set_time(now, now);
        replica.core.submit(Some(rmp_serde::to_vec(&command).unwrap().into()));
        replica.request = Some(now);
        self.run(traffic)
    }

    pub(super) fn run(&mut self, traffic: &mut Traffic) -> Result<(), String> {
        let (ring, mut is_idle) = (traffic.ring, false);
        for _ in 0..MAX_ROUNDS {
            let mut has_written = false;
            for &node in &ring[..traffic.reached] {
                has_written |= self.flush(node, is_idle || ring.last() != Some(&node), traffic)?;
                has_written |= self.access_witness(node);
            }
            if traffic.network == Network::Stalled {
                traffic.queue.clear();
            }
            let is_quiet = !has_written && traffic.is_empty();
            let is_quiet = !self.exchange_frames(traffic) && is_quiet;
            if std::mem::replace(&mut is_idle, is_quiet) && is_quiet {
                return Ok(());
            }
            while let Some((from, message)) = traffic.queue.pop_front() {
                traffic.on_message(&message);
                for &node in &ring[..traffic.reached] {
                    let core = &mut self.host_mut(node).running.core;
                    let result = core.dispatch(Input::Message(from, message.clone()));
                    result.map_err(|why| format!("node {node} has stopped: {why}"))?;
                }
            }
        }
        Err("the replicas never stop sending".into())
    }

    /// Does the work of the driver. Returns whether a write has completed.
    fn flush(&mut self, node: u32, writes: bool, traffic: &mut Traffic) -> Result<bool, String> {
        let (now, added) = (self.now, self.added);
        let Replica { core, disk, request, arbiter, .. } = &mut self.host_mut(node).running;
        core.consensus.set_time(now, now);
        let (is_failing, is_foreign, delay) = Default::default();
        core.take(Input::Witness(Reading { topic: TOPIC, arbiter, is_failing, is_foreign, delay }));
        core.flush(|_| false).unwrap();
        if core.has_new_claim() {
            core.write_witness(TOPIC, arbiter);
        }
        core.applier.state_mut().0.stamp(now);
        let (mut grant, mut actions) = (None, Vec::new());
        while let Some(output) = core.outputs.pop_front() {
            match output {
                _ if core.consensus.store().is_durable() && !is_stored(&output, node, disk) => {
                    return Err(format!("node {node} has not stored what it states"));
                }
                Output::Send(message) => traffic.queue.push_back((node, message)),
                Output::Direct(action) => actions.push(action),
                Output::Deposit(part) => core.take(Input::Deposited(part.content)),
                Output::Collect(..) => unreachable!("all parts travel on the ring"),
                Output::Write(_)
                | Output::Discard(_)
                | Output::Job(_)
                | Output::Stage(_)
                | Output::Notice(_) => {}
                Output::Done(_, Outcome::Applied(Some(Some(token)))) => {
                    grant = request.take().map(|start| (token, start));
                }
                Output::Done(..) => *request = None,
            }
        }
        let voters = core.consensus.log().voters_at(u64::MAX);
        if let Some(node) = voters.current.keys().find(|node| **node > added) {
            return Err(format!("node {node} has a seat, and is not a voter"));
        }
        let origin = voters.origin;
        let write = if writes { core.next_write() } else { None };
        let has_written =
            write.map(|write| (disk.apply(write), core.take(Input::Written))).is_some();
        actions.into_iter().for_each(|action| self.execute(node, action, traffic));
        if let Some((token, start)) = grant {
            self.check_grant(node, origin, token, start)?;
        }
        Ok(has_written)
    }
}
