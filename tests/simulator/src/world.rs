//! Event loop of the simulation: virtual time, a priority queue of events, and the nodes.
//!
//! A run depends only on its plan. Events at the same time are processed in the order in
//! which they were scheduled, and all random numbers come from the seed.
//!
//! - `world/apply.rs` executes the effects of the stacks.
//! - `world/bypass.rs` raises false alarms, and counts bypasses.
//! - `world/evictions.rs` checks that only absent nodes are evicted.
//! - `world/faults.rs` injects faults.
//! - `world/groups.rs` runs the programs in process groups.
//! - `world/load.rs` simulates busy processors.
//! - `world/places.rs` delivers packets by address.
//! - `world/power.rs` reports silent nodes as off.
//! - `world/receive.rs` passes packets through the transport to the stack.
//! - `world/relays.rs` checks the connectivity that relaying promises.
//! - `world/versions.rs` changes the configuration.
//! - `world/witness.rs` simulates a witness with quorum devices.
//! - `world/calm.rs`, `world/progress.rs` and `world/verdict.rs` check liveness: no needless
//!   configuration change, progress despite faults, and convergence after healing.

mod apply;
mod bypass;
mod calm;
mod evictions;
mod faults;
mod groups;
mod load;
mod places;
mod power;
pub mod progress;
mod receive;
mod relays;
mod verdict;
mod versions;
pub mod witness;

use core::time::Duration;

use daemon::stack::command::SessionId;
use daemon::stack::effect::Effect;
use kit::EventQueue;
use totem::{Cause, ConfigError, Input, Instant, NodeId, RingId, Tuning};

use crate::check::history::{Seen, What};
use crate::check::quorum::CountEvent;
use crate::check::versions::Event;
use crate::check::{Breach, Checks};
use crate::encryption::{Attacker, Datagram};
use crate::faults::{Fault, Trigger};
use crate::network::{Network, Port, Socket};
use crate::node::Node;
use crate::node::links::OutgoingPacket;
use crate::places::Places;
use crate::plan::{DurationRange, Plan};
use crate::rng::Rng;
use crate::statistics::Statistics;
use crate::trace::{Detail, Trace};
use crate::violation::Violation;

use self::evictions::Absences;
use self::load::Processor;
use self::progress::Due;
use self::versions::{Admin, HelperResult};
use self::witness::{Witness, Word};
pub use verdict::Stage;

/// Limit of processed events. No plan needs as many, so a run that reaches it would not end. Above
/// 40 nodes, both the events per second and the time for the final checks grow with their number.
fn max_events(nodes: usize) -> u64 {
    2_500 * u64::try_from(nodes).expect("plans have few nodes").max(40).pow(2)
}

/// A scheduled event.
#[derive(Debug)]
enum ScheduledEvent {
    Arrive {
        to: usize,
        socket: Socket,
        parcel: Datagram,
    },
    /// A daemon reads the next packet that has arrived.
    Read {
        node: usize,
    },
    Alarm {
        node: usize,
        boot: u64,
        deadline: Instant,
    },
    Stored {
        node: usize,
        boot: u64,
        ticket: u64,
    },
    /// The disk has had the time to write a record of the last quorum.
    Recorded {
        node: usize,
    },
    Hint {
        to: usize,
        link: usize,
        about: NodeId,
    },
    /// A helper process of a daemon has finished a task for the configuration.
    Helped {
        node: usize,
        boot: u64,
        done: HelperResult,
    },
    Say {
        node: usize,
    },
    Meet {
        node: usize,
    },
    /// A program continues to send from its callback.
    Callback {
        node: usize,
        session: SessionId,
    },
    Fault(Fault),
    Resume {
        node: usize,
        boot: u64,
    },
    /// Send a message that must arrive in time.
    Demand {
        every: Duration,
    },
    /// Check that the message has arrived.
    Due(Due),
    /// The witness checks the cluster.
    Look,
    /// An answer of the witness reaches a node.
    Word(Word),
    /// A daemon resolves host names again.
    LookUp {
        node: usize,
        boot: u64,
    },
    /// A member bypasses its successor without a reason.
    FalseAlarm {
        node: usize,
    },
    Heal,
    Verifier,
}

/// A simulated cluster with its network, clients and checkers.
#[derive(Debug)]
pub struct World {
    plan: Plan,
    now: Instant,
    queue: EventQueue<Instant, ScheduledEvent>,
    nodes: Vec<Node>,
    processors: Vec<Processor>,
    network: Network,
    places: Option<Places>,
    meddler: Option<Attacker>,
    rng: Rng,
    clients: Rng,
    /// Random numbers for programs in process groups.
    meeting: Rng,
    checks: Checks,
    stage: Stage,
    /// Buffer for the effects of one event, each with its datagrams.
    effects: Vec<(Effect, Vec<OutgoingPacket>)>,
    triggers: Vec<Trigger>,
    /// Time of the last fault or repair that may affect the ring.
    disturbed: Instant,
    /// Nothing that may end the ring of all nodes has happened from this time on.
    calm: Option<Instant>,
    absences: Absences,
    /// Whether a ring was forming at the time `disturbed`.
    forming: bool,
    /// When the network was last repaired.
    repaired: Option<Instant>,
    /// Number of messages that had to arrive in time.
    spoken_up: usize,
    admin: Admin,
    witness: Witness,
    /// Recorded events.
    pub trace: Trace,
    pub figures: Statistics,
    found: Option<Violation>,
}

impl World {
    /// A world before its first event.
    #[must_use]
    pub fn new(plan: Plan, detail: Detail) -> Self {
        let mut rng = Rng::new(plan.seed);
        let count = plan.machines.len();
        let nodes = (0..count).map(|index| Node::new(&plan, index)).collect();
        let network = Network::new(plan.links, count, plan.rough, rng.fork(1));
        let meddler = plan.tamper.map(|dials| Attacker::new(dials, rng.fork(2)));
        let labels = plan.machines.iter().map(|machine| machine.id.to_string()).collect();
        let votes = plan.machines.iter().map(|machine| machine.votes.get()).collect();
        let mut world = Self {
            now: Instant::ORIGIN,
            queue: EventQueue::default(),
            nodes,
            processors: vec![Processor::new(); count],
            network,
            places: plan.homes.map(|_| Places::new(count)),
            meddler,
            clients: rng.fork(3),
            meeting: Rng::new(plan.seed ^ 0x6772_6f75_7073),
            rng,
            checks: Checks::new(votes, plan.two_node)
                .with_disallowed(plan.disallowed.is_some())
                .counting(plan.voting.counting)
                .expecting(plan.expected()),
            stage: Stage::Rough,
            effects: Vec::new(),
            triggers: Vec::new(),
            disturbed: Instant::ORIGIN,
            calm: None,
            absences: Absences::new(count),
            forming: false,
            repaired: None,
            spoken_up: 0,
            admin: Admin::default(),
            witness: Witness::new(plan.seed, count),
            trace: Trace::new(detail, labels),
            figures: Statistics { seeds: 1, ..Statistics::default() },
            found: None,
            plan,
        };
        for (node, version) in world.plan.versions.clone() {
            world.set_version(node, version);
        }
        world.schedule_starts();
        world
    }

    /// A world with the faults, traffic and healing of a drawn plan.
    #[must_use]
    pub fn with_faults(plan: Plan, detail: Detail) -> Self {
        let mut world = Self::new(plan, detail);
        for (at, fault) in core::mem::take(&mut world.plan.faults) {
            world.schedule(at, ScheduledEvent::Fault(fault));
        }
        for node in 0..world.nodes.len() {
            let pause = world.draw(world.plan.traffic.pause);
            world.schedule(pause, ScheduledEvent::Say { node });
        }
        if let Some(pause) = world.plan.programs {
            for node in 0..world.nodes.len() {
                world.schedule(pause.most, ScheduledEvent::Meet { node });
            }
        }
        if let Some(every) = world.plan.demand {
            world.demand(every);
        }
        if world.plan.voting.witness.is_some() {
            world.schedule(Duration::ZERO, ScheduledEvent::Look);
        }
        world.schedule(world.plan.heal, ScheduledEvent::Heal);
        world
    }

    fn schedule_starts(&mut self) {
        for node in 0..self.nodes.len() {
            if let Some(at) = self.plan.machines[node].start {
                self.schedule(at, ScheduledEvent::Fault(Fault::Start { node }));
            }
        }
    }

    /// Simulation time.
    #[must_use]
    pub const fn now(&self) -> Instant {
        self.now
    }

    #[must_use]
    pub const fn checks(&self) -> &Checks {
        &self.checks
    }

    /// Whether the node's daemon exists. It may be paused.
    #[must_use]
    pub fn is_up(&self, node: usize) -> bool {
        self.nodes[node].is_up()
    }

    /// Whether the node's daemon is forming a ring.
    #[must_use]
    pub fn is_between_rings(&self, node: usize) -> bool {
        self.nodes[node].is_between()
    }

    /// The nodes that a running daemon refuses for their release.
    #[must_use]
    pub fn old_nodes(&self, node: usize) -> Vec<NodeId> {
        self.nodes[node].old_nodes()
    }

    /// A fault that changes timers and limits of a node.
    ///
    /// # Errors
    /// The new values are invalid.
    pub fn retuned(
        &self,
        node: usize,
        change: impl FnOnce(&mut Tuning),
    ) -> Result<Fault, ConfigError> {
        let mut tuning = self.nodes[node].tuning();
        change(&mut tuning);
        self.nodes[node].accepts(&self.plan, node, tuning)?;
        Ok(Fault::Retune { node, tuning })
    }

    /// Whether a trigger has not fired yet.
    #[must_use]
    pub const fn is_waiting(&self) -> bool {
        !self.triggers.is_empty()
    }

    /// Runs until convergence has been checked or a property is violated.
    ///
    /// # Errors
    /// The violation.
    pub fn run(&mut self) -> Result<(), Box<Violation>> {
        while self.stage != Stage::Over && self.step()? {}
        Ok(())
    }

    /// Runs for this time.
    ///
    /// # Errors
    /// The violation.
    pub fn advance(&mut self, span: Duration) -> Result<(), Box<Violation>> {
        let until = self.now + span;
        while self.queue.next_time().is_some_and(|at| at <= until) {
            self.step()?;
        }
        self.now = until;
        self.figures.nanos = self.now.as_nanos();
        Ok(())
    }

    /// Processes the next event. Returns `false` if there is none.
    ///
    /// # Errors
    /// The violation.
    pub fn step(&mut self) -> Result<bool, Box<Violation>> {
        let Some((at, event)) = self.queue.pop() else { return Ok(false) };
        self.now = self.now.max(at);
        self.figures.nanos = self.now.as_nanos();
        self.figures.happenings += 1;
        if self.figures.happenings > max_events(self.nodes.len()) {
            self.fail("bounded work", &Breach::default(), "the run does not end");
        }
        match event {
            ScheduledEvent::Arrive { to, socket, parcel } => self.arrive(to, socket, &parcel),
            ScheduledEvent::Read { node } => self.read(node),
            ScheduledEvent::Alarm { node, boot, deadline } => self.alarm(node, boot, deadline),
            ScheduledEvent::Stored { node, boot, ticket } => self.stored(node, boot, ticket),
            ScheduledEvent::Recorded { node } => self.nodes[node].disk.recorded(),
            ScheduledEvent::Hint { to, link, about } => self.hint(to, link, about),
            ScheduledEvent::Helped { node, boot, done } => self.helped(node, boot, done),
            ScheduledEvent::Say { node } => self.send_burst(node),
            ScheduledEvent::Meet { node } => self.meet(node),
            ScheduledEvent::Callback { node, session } => self.send_from_callback(node, session),
            ScheduledEvent::Fault(fault) => self.inject(&fault),
            ScheduledEvent::Resume { node, boot } => self.resume(node, boot),
            ScheduledEvent::Demand { every } => self.send_timed_message(every),
            ScheduledEvent::Due(due) => self.due(due),
            ScheduledEvent::Look => self.look(),
            ScheduledEvent::Word(word) => self.word(word),
            ScheduledEvent::LookUp { node, boot } => self.look_up(node, boot),
            ScheduledEvent::FalseAlarm { node } => self.false_alarm(node),
            ScheduledEvent::Heal => self.heal(),
            ScheduledEvent::Verifier => self.judge(),
        }
        self.found.take().map_or(Ok(true), |found| Err(Box::new(found)))
    }

    fn schedule(&mut self, after: Duration, what: ScheduledEvent) {
        self.queue.push(self.now + after, what);
    }

    fn schedule_at(&mut self, at: Instant, what: ScheduledEvent) {
        self.schedule(at.since(self.now), what);
    }

    fn draw(&mut self, span: DurationRange) -> Duration {
        self.rng.duration(span.least, span.most)
    }

    fn alarm(&mut self, node: usize, boot: u64, deadline: Instant) {
        if self.nodes[node].boot() != boot {
            return;
        }
        if let Some(free) = self.busy_until(node) {
            return self.schedule_at(free, ScheduledEvent::Alarm { node, boot, deadline });
        }
        if self.nodes[node].rings(deadline, self.now) {
            self.trace.fine(self.now, Some(node), || "timeout".into());
            self.handle(node, Input::Timeout);
        } else {
            self.set_alarm(node);
        }
    }

    fn stored(&mut self, node: usize, boot: u64, ticket: u64) {
        if self.nodes[node].boot() != boot {
            return;
        }
        if let Some(seq) = self.nodes[node].disk.stored(ticket) {
            self.trace.fine(self.now, Some(node), || format!("stored {seq}"));
            if self.nodes[node].disk.may_block() {
                // The disk may have delayed the node.
                self.disturb();
            }
            self.handle(node, Input::Stored(seq));
        }
    }

    fn hint(&mut self, to: usize, link: usize, about: NodeId) {
        if self.nodes[to].is_up() && self.nodes[to].is_refused(link, about) {
            self.figures.count("hint of a refused port");
            self.trace.fine(self.now, Some(to), || format!("port of {about} refuses"));
            self.handle(to, Input::Unreachable(about));
        }
    }

    fn arrive(&mut self, to: usize, socket: Socket, parcel: &Datagram) {
        if !self.nodes[to].is_up() || !self.listens(to) {
            self.refuse(to, socket, parcel.from);
            return;
        }
        match self.nodes[to].buffer(socket, parcel) {
            None => self.enqueue(to, socket, parcel),
            Some(true) => {}
            Some(false) => self.figures.count("packet dropped by a full buffer"),
        }
    }

    /// The port is closed. The kernel may inform the sender of a unicast packet with an ICMP error.
    fn refuse(&mut self, to: usize, Socket { link, port }: Socket, from: usize) {
        let answers = port == Port::Token && self.rng.chance(self.plan.hints_per_million);
        if !answers {
            return;
        }
        if let Some(about) = self.taken_for(from, to)
            && let Some(after) = self.network.answer(link, from, to)
        {
            self.schedule(after, ScheduledEvent::Hint { to: from, link, about });
        }
    }

    fn restart_above(&mut self, node: usize, above: u64) {
        self.figures.count("node began anew");
        self.trace.story(self.now, Some(node), || "is told that it is outdated: anew".into());
        self.disturb();
        self.nodes[node].restart_above(self.now, above);
        self.settle(node);
    }

    /// Passes one input to a stack and executes its effects.
    fn handle(&mut self, node: usize, input: Input) {
        if let Err(error) = self.nodes[node].handle(self.now, input) {
            let breach = Breach { nodes: vec![node], ..Breach::default() };
            self.fail("members understand each other", &breach, error.to_string());
            return;
        }
        self.settle(node);
    }

    fn set_alarm(&mut self, node: usize) {
        if let Some(deadline) = self.nodes[node].set_alarm() {
            let late = self.draw(self.plan.lateness);
            let boot = self.nodes[node].boot();
            self.schedule_at(deadline + late, ScheduledEvent::Alarm { node, boot, deadline });
        }
    }

    /// Passes an event to the checkers.
    fn observe(&mut self, node: usize, what: What<'_>) {
        if self.found.is_none() {
            let judged = self.checks.observe(&Seen { node, what });
            self.report_breach(judged);
        }
    }

    /// Passes an event of the cluster configuration to the checkers.
    fn observe_version(&mut self, node: usize, event: Event) {
        if self.found.is_none() {
            let judged = self.checks.observe_version(node, event);
            self.report_breach(judged);
        }
    }

    /// Passes the reason for leaving a ring to the checkers.
    fn observe_reason(&mut self, node: usize, ring: RingId, cause: Cause) {
        if self.found.is_none() {
            let judged = self.checks.observe_reason(node, ring, cause);
            self.report_breach(judged);
        }
    }

    /// Passes a vote count to the checkers.
    fn observe_count(&mut self, node: usize, counted: CountEvent) {
        if self.found.is_none() {
            let judged = self.checks.observe_count(node, counted);
            self.report_breach(judged);
        }
    }

    fn report_breach(&mut self, judged: Result<(), (&'static str, Breach)>) {
        if let Err((property, breach)) = judged {
            let detail = breach.detail.clone();
            self.fail(property, &breach, detail);
        }
    }

    /// Stores the first violation, which ends the run.
    fn fail(&mut self, property: &'static str, breach: &Breach, detail: impl Into<String>) {
        let nodes = &self.nodes;
        self.found.get_or_insert_with(|| Violation {
            property,
            kind: self.plan.kind,
            seed: self.plan.seed,
            at: self.now,
            nodes: breach.nodes.iter().map(|node| nodes[*node].id().to_string()).collect(),
            messages: breach.messages.iter().map(|id| nodes[id.sender].label(id.number)).collect(),
            detail: detail.into(),
            tail: Vec::new(),
        });
    }
}
