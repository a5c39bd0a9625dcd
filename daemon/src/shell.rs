//! Event loop around the stack: one thread waits for events, passes them to the stack, and executes
//! the resulting effects.
//!
//! The shell decides nothing about the cluster. The loop waits only for the next event: blocking
//! work runs on helper threads, and its result returns as a `LoopEvent`. Effects of the
//! stack are executed in their order.
//!
//! Encryption has no thread of its own: where three daemons share two processors, none of them uses
//! more than 55 % of one. This was not measured with more processors.

mod addresses;
mod alarm;
pub mod clock;
mod consent;
mod corosync;
pub(crate) mod directory;
mod directory_updates;
mod disk;
mod event;
mod faults;
mod heap;
mod host_id;
mod keys;
mod last_quorum;
mod logging;
mod lookup;
mod ready;
mod realtime;
mod register;
mod rejoin;
mod reload;
mod report;
mod signals;
mod sources;
pub mod start;
mod unproven;
mod versions;

use std::time::Duration;

use confdb::replica::Edition;
use tokio::sync::watch;
use totem::{Input, Instant, NodeId};
use tracing::{Level, debug, error, info, warn};

use self::clock::Clock;
use self::corosync::Corosync;
use self::directory::follower::Follower;
use self::event::LoopEvent;
use self::faults::Faults;
use self::keys::KeyOwner;
use self::last_quorum::Recorder;
use self::logging::Logging;
use self::ready::Readiness;
use self::report::{Line, Reporter};
use self::signals::Request;
use self::sources::Sources;
use crate::configuration::InUse;
use crate::ipc::Incoming;
use crate::ipc::listener::ListeningSocket;
use crate::ipc::translate::context::LinkEvent;
use crate::ipc::translate::context::{NetworkStatus, ShellStatus};
use crate::net::{Arrival, Limiter, Look, PathEvent};
use crate::stack::command::{Command, RequestId, SessionId};
use crate::stack::effect::{Effect, Exit, Reply, Report};
use crate::stack::{Arbiter, LinkedStack};

/// Session id for requests of the shell itself. No program has this id.
const OWN: SessionId = SessionId(u64::MAX - 1);

/// Maximum number of packet batches per wake-up.
const BATCHES: usize = 4;

/// Longest delay of client requests while the ring waits for the token. They are then read in
/// batches. A shorter delay gains nothing.
const MAX_IDLE_WAIT: Duration = Duration::from_millis(1);

/// Maximum number of client requests served after each look at the network.
const REQUESTS: usize = 256;

/// Time for programs to read the last replies.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// Stop requests within this time count as one: `timeout` and terminals signal a process and its
/// group.
const ONE_REQUEST: Duration = Duration::from_millis(500);

/// Tolerated step of the wall clock. After a larger one, programs get times by the new clock.
const WALL_TOLERANCE: Duration = Duration::from_secs(1);

/// How far [`Shell::execute`] polls the stack.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Until {
    /// Only the queued effects. Frames stay collected, because further requests may follow.
    Empty,
    /// Also the timers of the transport, which send the collected frames.
    Wait,
}

/// One running node.
#[derive(Debug)]
pub struct Shell {
    clock: Clock,
    stack: LinkedStack,
    sources: Sources,
    reporter: Reporter,
    readiness: Readiness,
    /// `None` in an embedded node, whose program owns the subscriber.
    logging: Option<Logging>,
    /// `None` in an embedded node, and without a configuration.
    recorder: Option<Recorder>,
    follower: Follower,
    /// Configuration of the LDAP directory, while it is proposed to all nodes.
    proposed: Option<(Edition, Vec<u8>)>,
    errors: Limiter,
    corosync: Corosync,
    faults: Faults,
    key_owner: Option<KeyOwner>,
    wall: Duration,
    end: Option<End>,
    stopping: Option<Instant>,
    /// Whether this node leaves the ring to start again.
    outgrown: bool,
    /// Whether the node shares its runtime and its heap with a program.
    embedded: bool,
    pub(crate) arbiter: Option<watch::Receiver<Option<Arbiter>>>,
    /// Receives each new version of the configuration, for an embedded node.
    pub(crate) activated: Option<watch::Sender<InUse>>,
    /// Held until the end, otherwise unused.
    #[expect(dead_code, reason = "a lock is there to be held")]
    lock: Option<start::Lock>,
}

/// Why a node stopped.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum End {
    /// The node left the cluster.
    Left,
    /// The others have killed or refused this node, for this reason as it is logged.
    Killed(String),
    /// The node found a cluster that keeps nodes out.
    SawDisallowed,
    /// The node was asked twice to stop.
    Interrupted,
    /// The node left the ring to start again with the configuration of the cluster.
    Outgrown,
}

impl End {
    fn of(exit: Exit) -> Self {
        match exit {
            Exit::Left => Self::Left,
            Exit::Killed { by, reason } => Self::Killed(report::killed(by, reason)),
            Exit::SawDisallowed => Self::SawDisallowed,
            Exit::OtherHost => Self::Killed("the last host of this node may still run".to_owned()),
        }
    }
}

impl Shell {
    /// Runs the node until it ends. Returns the socket for programs if the node starts again.
    pub async fn run(mut self) -> (End, Option<ListeningSocket>) {
        if !self.embedded {
            heap::keep_free_memory();
            self.stack.set_host(host_id::read());
        }
        if let Some(recorder) = &self.recorder {
            self.stack.restore_last_quorum(recorder.stored().clone());
        }
        self.start_corosync();
        let now = self.clock.now();
        self.start_keys(now);
        self.start_register(now);
        self.start_consent(now);
        self.readiness.ready();
        self.sources.directory.set_pace(Some(self.follower.pace()));
        self.drain(now);
        while self.end.is_none() {
            let wake = self.sources.next().await;
            self.apply(wake).await;
            self.resume();
            self.wait_for_packets().await;
        }
        self.sources.net.flush();
        if let Some(recorder) = self.recorder.take() {
            recorder.finish();
        }
        self.summarize();
        let end = self.end.unwrap_or(End::Left);
        if self.outgrown && self.stopping.is_none() && end == End::Left {
            return (End::Outgrown, self.sources.ipc.hand_on(CLOSE_TIMEOUT).await);
        }
        self.readiness.stopping();
        self.sources.ipc.close(CLOSE_TIMEOUT).await;
        (end, None)
    }

    /// Delays client requests for a moment while messages wait for the token. Each further message
    /// would wake this thread, and none would be sent sooner. The wait blocks the thread, so
    /// an embedded node does without it.
    async fn wait_for_packets(&mut self) {
        if self.embedded || self.stack.token_delay().is_none() {
            return;
        }
        self.sources.read_requests().await;
        if self.clients().await >= REQUESTS / 2 {
            // Further requests may wait in the sockets.
            return;
        }
        let Some(span) = self.stack.token_delay() else { return };
        let left = self.sources.alarm.left(self.clock.now()).unwrap_or(MAX_IDLE_WAIT);
        self.sources.wait_for_packets(span.min(left).min(MAX_IDLE_WAIT)).await;
        self.clients().await;
    }

    async fn apply(&mut self, wake: LoopEvent) {
        let changed = self.arbiter.as_mut().filter(|it| it.has_changed().unwrap_or(false));
        if let Some(arbiter) = changed.and_then(|it| it.borrow_and_update().clone()) {
            self.stack.set_arbiter(arbiter);
        }
        match wake {
            LoopEvent::Network => {
                self.network(if self.stack.is_idle() { Look::Calm } else { Look::Eager });
                self.clients().await;
            }
            LoopEvent::Deadline => {
                // Packets that have arrived are read first: after a pause of this process, the
                // missed token may be waiting in the socket.
                self.network(Look::Eager);
                let now = self.clock.now();
                if self.sources.alarm.is_due(now) {
                    self.input(now, Input::Timeout);
                }
            }
            LoopEvent::Client(incoming) => self.first_client(incoming).await,
            LoopEvent::Stored(seq) => {
                let now = self.clock.now();
                self.input(now, Input::Stored(seq));
            }
            LoopEvent::Register(done) => self.on_register_file(done),
            LoopEvent::Consent(written) => self.on_consent_written(written),
            LoopEvent::Reload(done) => self.reloaded(done),
            LoopEvent::KeyFiles(done) => self.on_key_files(done),
            LoopEvent::Names(found) => self.named(found),
            LoopEvent::Directory(looked) => self.on_directory_event(looked),
            LoopEvent::Signal(Request::Stop) => self.stop(),
            LoopEvent::Signal(Request::Reload) => self.logging.iter().for_each(Logging::reopen),
            LoopEvent::WatchdogTimer => self.readiness.alive(),
        }
    }

    /// Reads a bounded number of packet batches.
    fn network(&mut self, look: Look) {
        for _ in 0..BATCHES {
            let now = self.clock.now();
            if !self.sources.net.fetch(self.stack.token_first(), look, now) {
                return;
            }
            while let Some(arrival) = self.sources.net.next(now) {
                let input = match arrival {
                    Arrival::Packet { from, bytes } => Input::Packet { from, bytes },
                    Arrival::Refused(node) => Input::Unreachable(node),
                    Arrival::Outdated(above) => {
                        self.rejoin(now, above);
                        continue;
                    }
                };
                self.handle(now, input);
            }
            self.follow_outsiders(now);
            self.drain(now);
        }
    }

    /// Serves client requests that are already waiting. Returns their number.
    async fn clients(&mut self) -> usize {
        let Some(first) = self.sources.client().await else { return 0 };
        let (now, mut served) = (self.clock.now(), 1);
        self.request(now, first);
        while served < REQUESTS
            && let Some(incoming) = self.sources.client().await
        {
            self.request(now, incoming);
            served += 1;
        }
        self.drain(now);
        served
    }

    /// Serves programs whose messages waited for room on the ring.
    fn resume(&mut self) {
        let stalls = self.sources.ipc.stalls();
        for _ in 0..REQUESTS {
            let Some(incoming) = self.sources.ipc.resume(self.stack.max_message_size()) else {
                return;
            };
            self.client(incoming);
            if self.sources.ipc.stalls() > stalls {
                return;
            }
        }
    }

    /// Serves the request that has woken the loop. If an idle ring delivers its message at once,
    /// local programs get it before the multicast, which takes longer than their writes.
    async fn first_client(&mut self, incoming: Incoming) {
        let (now, was_idle) = (self.clock.now(), self.stack.is_idle());
        let delivered = self.stack.delivered();
        self.request(now, incoming);
        if was_idle && !self.embedded && self.stack.delivered() != delivered {
            tokio::task::yield_now().await;
        }
        self.drain(now);
    }

    fn client(&mut self, incoming: Incoming) {
        let now = self.clock.now();
        self.request(now, incoming);
        self.drain(now);
    }

    /// Serves a request of a client. The caller must call [`Shell::drain`] after the last one.
    fn request(&mut self, now: Instant, incoming: Incoming) {
        match incoming {
            Incoming::Command { request, command } => {
                if command.shows_connections() || self.stack.lacks_session(request.session) {
                    self.update_statistics();
                }
                if matches!(command, Command::Faults) {
                    self.report_faults(now);
                } else if matches!(command, Command::Register(_)) {
                    self.set_unix_time();
                }
                self.command(now, request, command);
            }
            Incoming::Gone(session) => {
                self.faults.unproven.on_disconnected(session);
                self.update_unproven();
                self.stack.remove_session(now, session);
            }
            Incoming::ReopenLogs(request) => {
                self.logging.iter().for_each(Logging::reopen);
                self.sources.ipc.reply(request, &Reply::Done);
            }
            // Delayed multicasts resume like those that waited for the ring.
            Incoming::CaughtUp => {}
        }
        // The reply decides whether later requests of this client have to wait.
        self.execute(now, Until::Empty);
    }

    fn input(&mut self, now: Instant, input: Input) {
        self.handle(now, input);
        self.drain(now);
    }

    fn handle(&mut self, now: Instant, input: Input) {
        if self.stack.statistics_due(now) {
            self.update_statistics();
        }
        if let Err(why) = self.stack.handle(now, input)
            && let Some(held) = self.errors.pass(now, 1)
        {
            warn!(target: "TOTEM", "dropped a member's packet: {why} ({held} since last logged)");
        }
    }

    fn update_statistics(&mut self) {
        self.stack.update_traffic(self.sources.net.traffic());
        self.stack.connected(self.sources.ipc.connections());
    }

    /// Leaves the cluster. A second request ends the node at once.
    fn stop(&mut self) {
        let now = self.clock.now();
        if let Some(first) = self.stopping {
            if now.since(first) >= ONE_REQUEST {
                self.end = Some(End::Interrupted);
            }
            return;
        }
        self.stopping = Some(now);
        self.readiness.stopping();
        info!(target: "MAIN", "stop requested: leaving the cluster");
        let request = RequestId { session: OWN, number: 0 };
        self.stack.command(now, request, Command::Stop);
        self.drain(now);
    }

    /// Logs and applies the changes of the paths to the other nodes.
    fn follow_paths(&mut self, now: Instant) {
        while let Some(event) = self.sources.net.next_event() {
            if let PathEvent::Link { node, link, up, .. } = event {
                self.sources.ipc.note_link(LinkEvent { at: now, link, node, up, via: None });
            } else if let PathEvent::Detour { node, via } = event {
                let (link, up) = (0, via.is_none());
                self.sources.ipc.note_link(LinkEvent { at: now, link, node, up, via });
            }
            log(&self.reporter.path(&event));
            if let PathEvent::Moved { node, from, to } = event {
                self.relocated(node, from, to);
            }
        }
        if self.stack.take_link_update() {
            self.sources.names.doubt(&self.sources.net.silent());
            self.sources.names.hurry(&self.sources.net.take_refused_nodes());
        }
    }

    /// Executes all pending effects of the stack, sends the collected frames and sets the alarm.
    fn drain(&mut self, now: Instant) {
        self.finish_unchanged_reload();
        self.follow_file(now);
        self.follow_register(now);
        self.follow_consent();
        let mut deadline = self.execute(now, Until::Wait);
        if self.faults.due <= now {
            self.report_faults(now);
            deadline = self.execute(now, Until::Wait);
        }
        self.follow_paths(now);
        self.sources.alarm.set(deadline);
    }

    /// Executes effects of the stack, in order. Returns the deadline of a final `Wait`.
    fn execute(&mut self, now: Instant, until: Until) -> Option<Instant> {
        while until == Until::Wait || self.stack.has_effects() {
            match self.stack.poll(now, &mut self.sources.net) {
                Effect::Send { .. } => {}
                Effect::Store(seq) => self.sources.disk.store(seq),
                Effect::StoreQuorum(stored) => {
                    if let Some(recorder) = &mut self.recorder {
                        recorder.store(stored);
                    }
                }
                Effect::Reply { to: corosync::PROPOSAL, reply } => {
                    self.on_file_proposed(now, &reply);
                }
                Effect::Reply { to, reply } if to.session == OWN => self.answered(&reply),
                Effect::Reply { to, reply: Reply::Reload(Err(why)) } if self.embedded => {
                    let reply = Reply::Reload(Err(Self::refusal_for_program(why)));
                    self.sources.ipc.reply(to, &reply);
                }
                Effect::Reply { to, reply } => {
                    // `Done` contains no times, and is sent for every message.
                    if reply != Reply::Done {
                        let status = self.status(&reply);
                        self.sources.ipc.set_status(status);
                    }
                    self.sources.ipc.reply(to, &reply);
                }
                Effect::Notify { to: OWN, .. } => {}
                Effect::Notify { to, notice } => self.sources.ipc.notify(to, &notice),
                Effect::NotifyAll { to, notice } => self.sources.ipc.notify_all(&to, &notice),
                Effect::Report(report) => {
                    self.report(&report);
                    self.dismiss_guests(now, &report);
                    self.give_up_after(&report);
                    self.faults.on_report(now, &report);
                }
                Effect::File(job) => self.file(job),
                Effect::Key(job) => self.key_job(job),
                Effect::Debug(on) => self.logging.iter().for_each(|log| log.set_debug(on)),
                Effect::Admit(admitted) => self.sources.ipc.admit(&admitted),
                Effect::Exit(exit) => self.end = Some(End::of(exit)),
                Effect::Wait(deadline) => return deadline.map(|deadline| deadline.at),
            }
        }
        None
    }

    fn report(&mut self, report: &Report) {
        self.reporter.lines(report).iter().for_each(log);
        self.readiness.shows(self.reporter.state());
        if matches!(report, Report::Synchronized { .. })
            && let Some(wait) = self.last_quorum_wait()
        {
            warn!(target: "QUORUM", "waiting for {wait}");
        }
    }

    /// Logs the network traffic and its losses in one line.
    fn summarize(&self) {
        let net = &self.sources.net;
        let (sent, received, refused) = (net.sent(), net.received(), net.refused());
        info!(
            target: "TOTEM",
            "sent {} packets in {} calls, {} lost to a full buffer, {} refused by the system; \
             received {} in {} calls, {} lost to a full buffer, {} forged, {} repeated or old, {} \
             foreign",
            sent.packets, sent.calls, sent.full, sent.lost,
            received.packets, received.calls, received.overflowed, refused.forged,
            refused.replayed + refused.old_boot + refused.stale,
            refused.truncated + refused.not_ours + refused.foreign_cluster + refused.unknown_key,
        );
    }

    /// The shell's part of the node status, as far as this reply contains it.
    fn status(&mut self, reply: &Reply) -> ShellStatus {
        self.follow_wall_clock();
        let (now, net) = (self.clock.now(), &self.sources.net);
        let key = self.key_state(now);
        let is_unsaved = key.agreement.as_ref().is_some_and(|it| !it.is_agreed);
        let mut flags = net.key_flags(is_unsaved);
        let ldap = ("ldap", "Present while the configuration comes from an LDAP directory");
        flags.extend(self.sources.directory.is_there().then_some(ldap));
        self.sources.ipc.set_flags(flags);
        let network = if matches!(reply, Reply::Status(_) | Reply::Links { .. }) {
            NetworkStatus {
                paths: net.path_states().collect(),
                links: net.rows().collect(),
                warnings: net.warnings().to_vec(),
                releases: self.stack.releases(),
            }
        } else {
            NetworkStatus::default()
        };
        ShellStatus {
            at_origin: self.wall,
            copy: self.follower.copy().map(str::to_owned),
            foreign: net.refused().foreign() + net.refused_by_address(),
            waits: self.upgrades().chain(self.waits(now)).collect(),
            offline: net.is_offline(),
            network,
            key,
        }
    }

    /// The nodes that are too old, as conditions that this node is waiting for.
    fn upgrades(&self) -> impl Iterator<Item = String> {
        self.stack.old_nodes().iter().map(|(node, release)| {
            format!("an upgrade: {}", self.reporter.old_release(*node, *release))
        })
    }

    /// Conditions that this node is waiting for, apart from missing peers, as text for people.
    fn waits(&self, now: Instant) -> Vec<String> {
        let Sources { disk, names, net, .. } = &self.sources;
        let outside = disk.trouble().map(str::to_owned).into_iter().chain(names.trouble());
        let lost = net.lost().map(|(link, address)| names.lost(link, address));
        outside
            .chain(self.key_owner.as_ref().and_then(KeyOwner::trouble))
            .chain(lost)
            .chain(names.outdated())
            .chain(self.consent_wait())
            .chain(self.reporter.waits())
            .chain(self.last_quorum_wait())
            .chain(self.record_trouble())
            .chain(net.refused_hosts(now))
            .collect()
    }

    fn follow_wall_clock(&mut self) {
        let wall = self.clock.unix_time_at_origin();
        if wall.abs_diff(self.wall) > WALL_TOLERANCE {
            self.wall = wall;
        }
    }
}

fn log(line: &Line) {
    let Line { level, subsystem, text, subject } = line;
    let (node, link) = (subject.node.map(NodeId::get), subject.link);
    let ring = subject.ring.map(tracing::field::display);
    match *level {
        Level::ERROR => error!(subsystem, node, link, ring, "{text}"),
        Level::WARN => warn!(subsystem, node, link, ring, "{text}"),
        Level::INFO => info!(subsystem, node, link, ring, "{text}"),
        Level::DEBUG | Level::TRACE => debug!(subsystem, node, link, ring, "{text}"),
    }
}
