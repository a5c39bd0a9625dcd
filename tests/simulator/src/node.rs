//! A simulated machine, which drives the same [`LinkedStack`] as the shell of the real daemon.
//!
//! The simulated shell behaves like the real one: it applies effects in order, the disk confirms
//! only what it has stored, and the clock never goes back.

pub mod address_map;
mod clock;
mod epoch_rollback;
pub mod links;
mod versions;

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use confdb::replica::Ticket;
use daemon::stack::command::{Command, GroupCommand, RequestId, SessionId, VoteCommand};
use daemon::stack::effect::{Address, Effect, Reply};
use daemon::stack::lookup::Shown;
use daemon::stack::reconfigure::Reconfiguration;
use daemon::stack::{Config, LinkedStack, Stack, StoredConfiguration};
use totem::{
    ConfigError, Deadline, Features, Identity, Input, Instant, NodeId, PacketError, RingId,
    RingSeq, Transport, Tuning,
};

use self::address_map::AddressMap;
use self::clock::Clock;
use self::links::{OutgoingPacket, Sockets};
use crate::conf;
use crate::disk::{Disk, Text};
use crate::encryption::{Datagram, KeyStep, Keys};
use crate::message::MessageId;
use crate::network::{Port, Socket};
use crate::plan::Plan;
use crate::programs::Programs;
use crate::second_client::{self, SecondClient};

/// Session of the program that controls the quorum device.
pub const DEVICE: SessionId = SessionId(u64::MAX);

/// Unix time at the start of a simulation.
const YEAR: Duration = Duration::from_secs(365 * 24 * 60 * 60);

/// Number of packets that the receive buffer of a port holds while the daemon does not read.
const BUFFERED: usize = 256;

/// Requests of a scripted client.
#[derive(Clone, Debug, Default)]
struct Session {
    requests: u64,
    asked: BTreeMap<u64, MessageId>,
    /// Text of the operator's commands, by request number.
    questions: BTreeMap<u64, String>,
}

/// Configuration changes in progress at a daemon.
#[derive(Clone, Debug, Default)]
pub struct Versions {
    /// Contents of the configuration file, for each request to activate it.
    pub files: BTreeMap<RequestId, Text>,
    /// New versions to be stored next to the configuration file.
    pub staged: BTreeMap<Ticket, (u64, Text)>,
}

/// Input that is queued while a daemon is stopped.
#[derive(Debug, Default)]
struct Waiting {
    token: VecDeque<(Socket, Datagram)>,
    data: VecDeque<(Socket, Datagram)>,
    inputs: Vec<Input>,
    timeout: bool,
    /// Time when the whole host was frozen, including its clock.
    frozen: Option<Instant>,
}

/// Queued input that a stopped daemon receives when it resumes.
#[derive(Debug)]
pub struct Missed {
    /// Input from helper processes and the kernel.
    pub inputs: Vec<Input>,
    /// Packets from the ports, in the order that the daemon reads them.
    pub parcels: Vec<(Socket, Datagram)>,
    /// Whether the timer has expired.
    pub timeout: bool,
}

/// One simulated machine.
#[derive(Debug)]
pub struct Node {
    id: NodeId,
    stack: Option<Box<LinkedStack>>,
    transport: Option<Box<Transport>>,
    /// Whether the daemon probes its paths, and can use several networks.
    has_links: bool,
    /// Datagrams to be sent.
    pub sockets: Sockets,
    /// Addresses of the machine, if the run simulates them.
    site: Option<AddressMap>,
    clock: Clock,
    boot: u64,
    /// Epoch of the daemon, which identifies its incarnation to other nodes.
    epoch: u64,
    /// Number of times that the machine lost its incarnation counter.
    forgot: u32,
    /// Storage that survives a crash of the daemon.
    pub disk: Disk,
    /// Configuration changes in progress.
    pub versions: Versions,
    tuning: Tuning,
    /// Encryption keys in the configuration.
    keys: Keys,
    /// The daemon has not been notified of the new timers and limits yet.
    untold: bool,
    session: Session,
    paused: Option<Waiting>,
    deadline: Option<Instant>,
    alarm: Option<Instant>,
    /// The second client of the daemon.
    pub second_client: SecondClient,
    /// Programs that are members of process groups.
    pub programs: Programs,
    /// Number of messages that clients have sent.
    pub sent: usize,
    /// Names of messages in scenarios, by message number.
    pub labels: BTreeMap<usize, String>,
}

impl Node {
    /// Creates the machine with this index. Its daemon is not running.
    #[must_use]
    pub fn new(plan: &Plan, index: usize) -> Self {
        let machine = &plan.machines[index];
        // Machines boot at different times, so their monotonic clocks are unrelated.
        let offset = u64::from(machine.id.get()) * 1_000_000_007;
        Self {
            id: machine.id,
            stack: None,
            transport: None,
            has_links: false,
            sockets: Sockets::default(),
            site: None,
            clock: Clock { ppm: machine.clock_ppm, offset, stood: Duration::ZERO },
            boot: 0,
            epoch: 0,
            forgot: 0,
            disk: Disk::new(conf::text(plan, 1, 0)),
            versions: Versions::default(),
            tuning: Tuning {
                timing: plan.timing,
                window: plan.limits.window,
                per_turn: plan.limits.per_turn,
                accelerated: plan.limits.accelerated,
                weight: machine.votes.get(),
            },
            keys: Keys::default(),
            untold: false,
            session: Session::default(),
            paused: None,
            deadline: None,
            alarm: None,
            second_client: SecondClient::default(),
            programs: Programs::default(),
            sent: 0,
            labels: BTreeMap::new(),
        }
    }

    /// Returns the node id.
    #[must_use]
    pub const fn id(&self) -> NodeId {
        self.id
    }

    /// Returns the name of a message in the trace, given its number.
    #[must_use]
    pub fn label(&self, number: usize) -> String {
        let counted = || format!("{}#{number}", self.id);
        self.labels.get(&number).cloned().unwrap_or_else(counted)
    }

    /// Number of times that the daemon was started.
    #[must_use]
    pub const fn boot(&self) -> u64 {
        self.boot
    }

    /// Whether the daemon exists, running or stopped.
    #[must_use]
    pub const fn is_up(&self) -> bool {
        self.stack.is_some()
    }

    /// Whether the daemon is stopped temporarily.
    #[must_use]
    pub const fn is_paused(&self) -> bool {
        self.paused.is_some()
    }

    /// Starts the daemon.
    pub fn start(&mut self, plan: &Plan, index: usize, now: Instant) {
        self.boot += 1;
        self.epoch += 1;
        self.session = Session::default();
        self.open_transport(plan);
        let mut config = self.config(plan, index);
        if self.disk.seq().is_none() {
            config.last = RingSeq::from_clock(YEAR + now.since(Instant::ORIGIN));
        }
        let mut stack = Box::new(LinkedStack::new(config, self.clock.read(now)));
        if !plan.releases.last.contains(&index) && !plan.releases.unsupported.contains(&index) {
            stack.restore_last_quorum(self.disk.last_quorum().clone());
        }
        let ring = Command::Group(GroupCommand::WatchRing(true));
        for command in [Command::Attach, Command::Watch { on: true, objects: false }, ring] {
            stack.command(self.clock.read(now), self.session.request(), command);
        }
        self.stack = Some(stack);
    }

    /// Kills the daemon. `written`: whether a disk write in progress was completed.
    pub fn stop(&mut self, written: bool) {
        self.stack = None;
        self.second_client.go();
        self.programs.end();
        self.transport = None;
        self.site = None;
        self.paused = None;
        self.deadline = None;
        self.alarm = None;
        self.disk.crash(written);
        self.versions = Versions::default();
    }

    fn config(&self, plan: &Plan, index: usize) -> Config {
        let mut config = stack_config(plan, index, self.boot, self.epoch, &self.disk);
        config.ring = config.ring.tuned(self.tuning).expect("plans draw tunings that work");
        config
    }

    /// Checks whether these timers and limits are valid for this machine.
    ///
    /// # Errors
    /// The invalid setting.
    pub fn accepts(&self, plan: &Plan, index: usize, tuning: Tuning) -> Result<(), ConfigError> {
        self.config(plan, index).ring.tuned(tuning).map(drop)
    }

    /// Timers and limits in the configuration of the machine.
    #[must_use]
    pub const fn tuning(&self) -> Tuning {
        self.tuning
    }

    /// Changes timers and limits in the configuration. A running daemon is notified immediately, a
    /// stopped one when it resumes.
    pub fn retune(&mut self, plan: &Plan, now: Instant, tuning: Tuning) {
        self.tuning = tuning;
        self.untold = true;
        if self.paused.is_none() {
            self.catch_up(plan, now);
        }
    }

    /// Notifies the daemon of configuration changes that it missed while it was stopped.
    pub fn catch_up(&mut self, plan: &Plan, now: Instant) {
        let local = self.clock.read(now);
        let untold = core::mem::take(&mut self.untold);
        if let Some(stack) = self.stack.as_mut().filter(|_| untold) {
            let new = reconfiguration(plan, self.id, stack.text(), self.tuning);
            let new = Reconfiguration { voting: None, ..new };
            stack.reconfigure(local, &new).expect("plans draw tunings that work");
        }
    }

    /// Passes one input to the stack, or queues it if the daemon is stopped.
    ///
    /// # Errors
    /// A malformed packet from a peer.
    pub fn handle(&mut self, now: Instant, input: Input) -> Result<(), PacketError> {
        if let Some(waiting) = &mut self.paused {
            waiting.inputs.push(input);
            return Ok(());
        }
        let local = self.clock.read(now);
        self.stack.as_mut().map_or(Ok(()), |stack| stack.handle(local, input))
    }

    /// Sends a request of the client to the daemon.
    pub fn command(&mut self, now: Instant, command: Command) {
        let local = self.clock.read(now);
        let mut request = self.session.request();
        if let Command::Vote(VoteCommand::Device(_)) | Command::Manage(_) = command {
            // The program of the quorum device has its own session.
            request.session = DEVICE;
        }
        if let Some(stack) = &mut self.stack {
            stack.command(local, request, command);
        }
    }

    /// Sends a request of an operator, and stores its text.
    pub fn ask(&mut self, now: Instant, words: &str, command: Command) {
        self.session.questions.insert(self.session.requests, words.into());
        self.command(now, command);
    }

    /// Removes and returns the text of an operator's request.
    pub fn question(&mut self, request: RequestId) -> Option<String> {
        self.session.questions.remove(&request.number)
    }

    /// Disconnects the program that controls the quorum device.
    pub fn hang_up(&mut self, now: Instant) {
        let local = self.clock.read(now);
        if let Some(stack) = &mut self.stack {
            stack.remove_session(local, DEVICE);
        }
    }

    /// Connects the second client on this ring, or disconnects it. Returns whether it is connected
    /// now.
    pub fn visit(&mut self, now: Instant, ring: Option<RingId>) -> bool {
        let local = self.clock.read(now);
        let Some(stack) = &mut self.stack else { return false };
        if let Some(session) = self.second_client.go() {
            stack.remove_session(local, session);
            return false;
        }
        let session = self.second_client.come(ring);
        for (number, command) in
            [Command::Attach, Command::Watch { on: true, objects: false }].into_iter().enumerate()
        {
            // Replies to the first client are matched by request number, so these numbers must
            // differ.
            let number = u64::MAX - u64::from(number > 0);
            stack.command(local, RequestId { session, number }, command);
        }
        true
    }

    /// Sends a request of a program to the daemon.
    pub fn request(&mut self, now: Instant, request: RequestId, command: Command) {
        let local = self.clock.read(now);
        if let Some(stack) = &mut self.stack {
            stack.command(local, request, command);
        }
    }

    /// Disconnects a program.
    pub fn remove_session(&mut self, now: Instant, session: SessionId) {
        let local = self.clock.read(now);
        if let Some(stack) = &mut self.stack {
            stack.remove_session(local, session);
        }
    }

    /// Lists all groups and their members at this daemon, which must be idle.
    pub fn groups(&mut self, now: Instant) -> Vec<(Bytes, Vec<Address>)> {
        let list = Command::Group(GroupCommand::List { after: Bytes::new() });
        self.request(now, RequestId { session: SessionId(0), number: 0 }, list);
        let mut effects = Vec::new();
        let drained = self.drain(now, &mut effects);
        let list = effects.into_iter().find_map(|(effect, _)| {
            let Effect::Reply { reply: Reply::Groups(list), .. } = effect else { return None };
            Some(list.groups)
        });
        drained.ok().and(list).unwrap_or_default()
    }

    /// Sends a multicast request of the client.
    pub fn send_message(&mut self, now: Instant, id: MessageId, command: Command) {
        self.session.asked.insert(self.session.requests, id);
        self.command(now, command);
    }

    /// Removes and returns the id of the message that this request tried to send, if any.
    pub fn asked(&mut self, request: RequestId) -> Option<MessageId> {
        self.session.asked.remove(&request.number)
    }

    /// Collects all pending effects of the stack in order, each with the datagrams that were sent
    /// since the previous one.
    ///
    /// # Errors
    /// The stack does not stop producing effects.
    pub fn drain(
        &mut self,
        now: Instant,
        effects: &mut Vec<(Effect, Vec<OutgoingPacket>)>,
    ) -> Result<(), &'static str> {
        let local = self.clock.read(now);
        for _ in 0..1_000_000 {
            let effect = match self.split() {
                None => return Ok(()),
                Some((stack, Some(mut adapter))) => stack.poll(local, &mut adapter),
                Some((stack, None)) => Stack::poll(stack),
            };
            if let (Effect::Send { to, packet }, None) = (&effect, &self.transport) {
                self.sockets.send_plain(*to, packet);
            }
            let datagrams = core::mem::take(&mut self.sockets.outgoing);
            if let Effect::Wait(deadline) = effect {
                self.deadline = deadline.map(|Deadline { at, .. }| self.clock.world(at));
                effects.push((Effect::Wait(deadline), datagrams));
                return Ok(());
            }
            effects.push((effect, datagrams));
        }
        Err("a million effects in one go")
    }

    /// Returns the time of the new alarm, if one must be set.
    pub fn set_alarm(&mut self) -> Option<Instant> {
        let deadline = self.deadline.filter(|_| self.paused.is_none())?;
        if self.alarm.is_some_and(|alarm| alarm <= deadline) {
            return None;
        }
        self.alarm = Some(deadline);
        Some(deadline)
    }

    /// Handles the alarm for `at`. Returns whether a deadline has passed.
    pub fn rings(&mut self, at: Instant, now: Instant) -> bool {
        if self.alarm != Some(at) {
            return false;
        }
        self.alarm = None;
        let due = self.deadline.is_some_and(|deadline| deadline <= now);
        if due && let Some(waiting) = &mut self.paused {
            waiting.timeout = true;
            return false;
        }
        due
    }

    /// Stops the daemon without killing it.
    pub fn pause(&mut self) {
        self.paused.get_or_insert_default();
    }

    /// Freezes the whole host, including its clock.
    pub fn freeze(&mut self, now: Instant) {
        self.paused.get_or_insert_default().frozen.get_or_insert(now);
    }

    /// Resumes the daemon. Returns the queued input, with packets in the order that a daemon reads
    /// its ports.
    pub fn resume(&mut self, now: Instant) -> Option<Missed> {
        let mut waiting = self.paused.take()?;
        if let Some(since) = waiting.frozen {
            let span = now.since(since);
            self.clock.stood += span;
            self.deadline = self.deadline.map(|deadline| deadline + span);
            waiting.timeout = false;
        }
        let mut parcels = Vec::new();
        loop {
            let token_first = self.stack.as_ref().is_some_and(|stack| stack.token_first());
            let next = if token_first || waiting.data.is_empty() {
                waiting.token.pop_front()
            } else {
                None
            };
            let next =
                next.or_else(|| waiting.data.pop_front()).or_else(|| waiting.token.pop_front());
            let Some(next) = next else { break };
            parcels.push(next);
        }
        Some(Missed { inputs: waiting.inputs, parcels, timeout: waiting.timeout })
    }

    /// Queues a packet at the port of a stopped daemon. Returns `Some(false)` if the buffer is full
    /// or the host is frozen, and `None` if the daemon is not stopped.
    pub fn buffer(&mut self, socket: Socket, parcel: &Datagram) -> Option<bool> {
        let waiting = self.paused.as_mut()?;
        if waiting.frozen.is_some() {
            return Some(false);
        }
        let queue = match socket.port {
            Port::Token => &mut waiting.token,
            Port::Data => &mut waiting.data,
        };
        let room = queue.len() < BUFFERED;
        if room {
            queue.push_back((socket, parcel.clone()));
        }
        Some(room)
    }

    /// Performs a step of the key rotation in the configuration and in the daemon. Returns whether
    /// the daemon accepted the step.
    pub fn change_key(&mut self, step: KeyStep) -> bool {
        self.keys.step(step);
        let keys = self.keys;
        self.transport.as_mut().is_some_and(|it| keys.apply(step, &mut it.seal))
    }

    /// Whether this node is the one that proposes new versions from the directory.
    pub fn polls_directory(&self) -> bool {
        self.stack.as_ref().is_some_and(|stack| stack.polls_directory())
    }

    /// Notifies the daemon whether the directory is reachable.
    pub fn look(&mut self, now: Instant, sees: bool) {
        let local = self.clock.read(now);
        if let Some(stack) = &mut self.stack {
            stack.set_directory_readable(local, sees);
        }
    }

    /// Whether the daemon is between two rings.
    #[must_use]
    pub fn is_between(&self) -> bool {
        self.stack.as_ref().is_some_and(|stack| stack.ring_members().is_empty())
    }

    /// Features that the daemon assumes all members of its ring support.
    #[must_use]
    pub fn common(&self) -> Option<Features> {
        self.stack.as_ref().map(|stack| stack.common())
    }

    /// The nodes that the daemon refuses for their release.
    #[must_use]
    pub fn old_nodes(&self) -> Vec<NodeId> {
        self.stack.iter().flat_map(|stack| stack.old_nodes().keys()).copied().collect()
    }
}

impl Session {
    fn request(&mut self) -> RequestId {
        let number = self.requests;
        self.requests += 1;
        RequestId { session: second_client::FIRST, number }
    }
}

fn stack_config(plan: &Plan, index: usize, boot: u64, epoch: u64, disk: &Disk) -> Config {
    let machine = &plan.machines[index];
    let identity = Identity {
        me: machine.id,
        boot: epoch,
        weight: machine.votes.get(),
        seed: plan.seed ^ (u64::from(machine.id.get()) << 32) ^ boot,
    };
    let ring = totem::Config::new(identity, plan.timing, plan.limits)
        .expect("plans draw timers and limits that fit together")
        .with_planted(plan.plant);
    let text = disk.conf().clone();
    let cluster = conf::read(&text);
    let version = u64::from(cluster.config_version);
    let expected = plan.voting.expected.get(index).copied().flatten();
    let accepted = disk.accepted(version);
    let held = StoredConfiguration { text, accepted, ..StoredConfiguration::default() };
    Config {
        ring,
        last: disk.seq().unwrap_or_default(),
        cluster: cluster.name.clone(),
        cluster_id: cluster.id,
        config_version: version,
        nodes: conf::entries(&cluster),
        voting: conf::voting(&cluster, plan, machine.id, expected),
        disallowed: cluster.voting.disallowed,
        shutdown_timeout: Duration::from_secs(5),
        held,
        shown: Shown::default(),
    }
}

/// Returns the reconfiguration of node `me` for this text.
fn reconfiguration(plan: &Plan, me: NodeId, text: &[u8], tuning: Tuning) -> Reconfiguration {
    let cluster = conf::read(text);
    Reconfiguration {
        version: cluster.config_version.into(),
        nodes: conf::entries(&cluster),
        voting: Some(conf::voting(&cluster, plan, me, None)),
        keeps_votes: false,
        tuning,
        disallowed: cluster.voting.disallowed,
        shutdown_timeout: cluster.voting.shutdown_timeout,
        shown: Shown::default(),
        separates: None,
        keys: 0,
    }
}
