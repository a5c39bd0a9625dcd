//! The service of the register: joins [`quorum::register::Node`] to the ring, the members, the
//! clients and the disk. No other service waits for it, except a clean stop.
//!
//! The register is off until a shell calls [`Stack::start_register`]. That shell also takes the
//! writes.

mod inputs;
mod pieces;

use std::collections::BTreeMap;
use std::time::Duration;

use quorum::Tally;
use quorum::register::{Evidence, Loaded, Node, View, Why, Write};
use totem::{Configuration, Features, Instant, Kind, NodeId, NodeSet, Ring, RingId};

use self::pieces::Assembler;
use super::Stack;
use super::api::register::{RegisterCommand, RegisterView};
use super::command::{RequestId, SessionId};
use super::effect::{Refusal, Reply};
use super::members::Members;
use super::outbox::Outbox;
use super::service::{Context, RequestContext, Service, ServiceMessage};
use super::wire::{MessageError, ServiceId};

/// A node whose disk is silent for this time is left out of the rounds.
const DISK_TIMEOUT: Duration = Duration::from_secs(5);

/// Longest delay of a clean stop.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Longest wait of a reader for a change.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// Time for the other nodes of a ring to begin a round, before the register counts as unused.
const BEGIN_TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum number of swaps and consents without a reply.
const MAX_REQUESTS: usize = 64;

/// A client that waits for a change of the view.
#[derive(Debug)]
struct Reader {
    request: RequestId,
    prefix: Option<String>,
    until: Instant,
}

/// The state that ends with a ring.
#[derive(Debug)]
struct OnRing {
    id: RingId,
    nodes: NodeSet,
    /// All nodes have exchanged their states, and can receive the messages.
    is_open: bool,
    /// The nodes that cannot.
    old: NodeSet,
    assembler: Assembler,
}

#[derive(Debug, Default)]
struct Timers {
    disk: Option<Instant>,
    leave: Option<Instant>,
    begin: Option<Instant>,
}

#[derive(Debug)]
pub(super) struct Register {
    node: Node,
    is_on: bool,
    /// The configuration has a cluster id.
    has_id: bool,
    ring: Option<OnRing>,
    /// The state of the members from which the inputs were computed.
    basis: Option<(u64, Tally, bool)>,
    /// The node has had an event since its outputs were last taken.
    is_dirty: bool,
    shown: RegisterView,
    readers: Vec<Reader>,
    requests: BTreeMap<u64, RequestId>,
    last_request: u64,
    timers: Timers,
    unix_time: i64,
}

impl Service for Register {
    fn id(&self) -> Option<ServiceId> {
        Some(ServiceId::Register)
    }

    fn on_ring(&mut self, new: &Configuration, _lost: &NodeSet, _context: &mut Context<'_>) {
        self.ring = (new.kind == Kind::Regular).then(|| OnRing {
            id: new.ring,
            nodes: new.members.clone(),
            is_open: false,
            old: NodeSet::new(),
            assembler: Assembler::default(),
        });
        let nodes = self.ring.iter().flat_map(|ring| &ring.nodes).map(|it| it.get()).collect();
        self.touch().on_ring(nodes);
    }

    fn on_message(
        &mut self,
        message: ServiceMessage,
        _context: &mut Context<'_>,
    ) -> Result<(), MessageError> {
        let Some(ring) = &mut self.ring else { return Ok(()) };
        if let Some(whole) = ring.assembler.add(ring.id, message.from, message.body)? {
            self.touch().on_message(message.from.get(), whole);
        }
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        let Timers { disk, leave, begin } = self.timers;
        [disk, leave, begin, self.readers.first().map(|it| it.until)].into_iter().flatten().min()
    }

    fn on_time(&mut self, context: &mut Context<'_>) {
        let is_due = |at: &mut Instant| *at <= context.now;
        if self.timers.disk.take_if(is_due).is_some() {
            self.node.on_silence();
        }
        self.timers.begin.take_if(is_due);
        for reader in self.readers.extract_if(.., |it| it.until <= context.now) {
            context.outbox.reply(reader.request, reply(&self.shown, reader.prefix));
        }
        self.is_dirty = true;
    }

    fn on_disconnected(&mut self, session: SessionId, _context: &mut Context<'_>) {
        self.readers.retain(|it| it.request.session != session);
    }

    fn on_left(&mut self, context: &mut Context<'_>) {
        self.ring = None;
        self.node.on_ring([].into());
        self.publish(context.outbox);
    }
}

impl Register {
    pub(super) fn new(me: NodeId) -> Self {
        let node = Node::new(me.get());
        Self {
            shown: RegisterView { serial: 1, view: node.view(), ..RegisterView::default() },
            node,
            is_on: false,
            has_id: false,
            ring: None,
            basis: None,
            is_dirty: false,
            readers: Vec::new(),
            requests: BTreeMap::new(),
            last_request: 0,
            timers: Timers::default(),
            unix_time: 0,
        }
    }

    const fn touch(&mut self) -> &mut Node {
        self.is_dirty = true;
        &mut self.node
    }

    pub(super) fn command(&mut self, command: RegisterCommand, context: &mut RequestContext<'_>) {
        let (request, at) = (context.request, self.unix_time);
        let is_change = matches!(command, RegisterCommand::Swap(_) | RegisterCommand::Consent(_));
        if is_change && self.requests.len() >= MAX_REQUESTS {
            return context.reply(Reply::Refused(Refusal::TryAgain));
        } else if is_change {
            self.last_request += 1;
            self.requests.insert(self.last_request, request);
        }
        let id = self.last_request;
        match command {
            RegisterCommand::Read { prefix, after } if after == Some(self.shown.serial) => {
                let until = context.now + READ_TIMEOUT;
                return self.readers.push(Reader { request, prefix, until });
            }
            RegisterCommand::Read { prefix, .. } => {
                return context.reply(reply(&self.shown, prefix));
            }
            RegisterCommand::Swap(swap) => self.touch().swap(id, swap, at),
            RegisterCommand::Consent(seen) => self.touch().accept_loss(id, seen, at),
            RegisterCommand::Stopped { node, ring } if ring == self.ring_sequence() => {
                self.touch().on_evidence(Evidence::Stopped(node));
            }
            RegisterCommand::Stopped { .. } => {}
            RegisterCommand::Evidence(evidence) => self.touch().on_evidence(evidence),
            RegisterCommand::Watchdog(watchdog) => self.touch().set_watchdog(watchdog),
            RegisterCommand::Found => self.touch().found(false, at),
        }
        if !is_change {
            context.reply(Reply::Done);
        }
        self.publish(context.outbox);
    }

    fn ring_sequence(&self) -> u64 {
        self.ring.as_ref().map_or(0, |ring| ring.id.seq.get())
    }

    /// Follows the members, queues messages, and answers clients. Returns whether a delayed stop
    /// continues.
    pub(super) fn advance(
        &mut self,
        now: Instant,
        ring: &Ring,
        members: &mut Members,
        outbox: &mut Outbox,
    ) -> bool {
        if !self.is_on && !self.is_dirty {
            return false;
        }
        self.follow(members);
        self.open(now, ring, members);
        if !self.is_dirty {
            return false;
        }
        let open = self.ring.as_ref().filter(|it| it.is_open && ring.in_use() == Some(it.id));
        if let Some(open) = open {
            while let Some(message) = self.node.poll_message() {
                pieces::send(open.id, &message, outbox);
            }
        }
        // Messages that are due wait in the node until the ring can take them.
        let is_open = open.is_some();
        self.is_dirty = !is_open;
        self.publish(outbox);
        members.delays_leave = self.is_on && self.shown.view.record.is_some();
        if !members.is_leave_delayed() {
            return false;
        }
        let until = *self.timers.leave.get_or_insert(now + LEAVE_TIMEOUT);
        let continues = until <= now || !is_open || self.node.may_leave();
        if continues {
            self.timers.leave = None;
            members.continue_leave(outbox);
        }
        continues
    }

    fn follow(&mut self, members: &Members) {
        self.node.set_version(members.nodes.cluster().config_version);
        let verdict = *members.voting.quorum().verdict();
        let basis = Some((members.revision(), verdict, members.agreed_leave().is_some()));
        // Between the exchange and the admission, the members are those of no ring.
        if self.basis != basis && members.sync.is_done() {
            self.basis = basis;
            let has_changed = self.node.set_inputs(inputs::of(members, self.has_id));
            self.is_dirty |= has_changed;
        }
        self.is_dirty |= members.is_leave_delayed();
    }

    /// Notices when the ring can take the messages of the register.
    fn open(&mut self, now: Instant, ring: &Ring, members: &Members) {
        let Some(own) = self.ring.as_mut().filter(|it| !it.is_open) else { return };
        if !members.sync.is_done() || ring.in_use() != Some(own.id) {
            return;
        }
        own.is_open = ring.common_features().contains(Features::REGISTER);
        let is_old = |node: &NodeId| {
            ring.software(*node).is_some_and(|it| !it.features.contains(Features::REGISTER))
        };
        own.old = own.nodes.iter().copied().filter(is_old).collect();
        self.timers.begin = (self.is_on && own.is_open).then_some(now + BEGIN_TIMEOUT);
        self.is_dirty = true;
    }

    /// Updates the view, and then sends the replies that are due.
    fn publish(&mut self, outbox: &mut Outbox) {
        let (view, ring) = (self.view(), self.ring_sequence());
        if (&view, ring) != (&self.shown.view, self.shown.ring) {
            self.shown = RegisterView { serial: self.shown.serial + 1, ring, prefix: None, view };
            for reader in self.readers.drain(..) {
                outbox.reply(reader.request, reply(&self.shown, reader.prefix));
            }
        }
        while let Some((id, outcome)) = self.node.poll_reply() {
            if let Some(request) = self.requests.remove(&id) {
                outbox.reply(request, Reply::RegisterOutcome(outcome));
            }
        }
    }

    fn view(&self) -> View {
        let mut view = self.node.view();
        let ring = self.ring.as_ref().filter(|_| self.is_on);
        match (view.waiting, ring) {
            (Some(Why::Forming | Why::Unused), Some(ring)) if !ring.old.is_empty() => {
                view.waiting = Some(Why::OldRelease);
                view.needs = ring.old.iter().map(|it| it.get()).collect();
            }
            (Some(Why::Unused), Some(ring)) if !ring.is_open || self.timers.begin.is_some() => {
                view.waiting = Some(Why::Forming);
            }
            _ => {}
        }
        view
    }
}

fn reply(shown: &RegisterView, prefix: Option<String>) -> Reply {
    Reply::Register(Box::new(RegisterView { prefix, ..shown.clone() }))
}

/// The register, for the shell.
impl Stack {
    /// Turns the register on, before the first poll. `seed` is random, and `has_id` says whether
    /// the configuration has a cluster id. [`Stack::register_loaded`] must follow.
    pub fn start_register(&mut self, now: Instant, seed: u64, has_id: bool) {
        let register = &mut self.services.register;
        register.touch().start(seed, has_id);
        (register.has_id, register.basis) = (has_id, None);
        (register.is_on, register.timers.disk) = (true, Some(now + DISK_TIMEOUT));
        self.settle(now);
    }

    /// Notes that this host has had a register, before [`Stack::register_loaded`].
    pub const fn note_register_trace(&mut self) {
        self.services.register.node.note_trace();
    }

    /// Passes the content of the disk. `has_consent` says that an operator has asked for the first
    /// record.
    pub fn register_loaded(&mut self, now: Instant, loaded: Loaded, has_consent: bool) {
        let register = &mut self.services.register;
        register.timers.disk = None;
        register.touch().on_loaded(loaded);
        if has_consent {
            register.node.found(true, register.unix_time);
        }
        self.settle(now);
    }

    /// Returns the next write, unless one is in progress. Call this after each event, and
    /// [`Stack::register_written`] when the write is synced.
    pub fn take_register_write(&mut self, now: Instant) -> Option<Write> {
        let register = &mut self.services.register;
        let write = register.node.poll_write()?;
        register.timers.disk = Some(now + DISK_TIMEOUT);
        Some(write)
    }

    /// Handles the end of the write.
    pub fn register_written(&mut self, now: Instant) {
        self.services.register.timers.disk = None;
        self.services.register.touch().on_written();
        self.settle(now);
    }

    /// Sets the wall-clock time, in seconds, for the next requests to the register.
    pub const fn set_unix_time(&mut self, seconds: i64) {
        self.services.register.unix_time = seconds;
    }

    /// The state of the register.
    #[must_use]
    pub const fn register(&self) -> &RegisterView {
        &self.services.register.shown
    }

    /// Whether the file of the register is damaged.
    #[must_use]
    pub const fn is_register_damaged(&self) -> bool {
        self.services.register.node.is_damaged()
    }
}
