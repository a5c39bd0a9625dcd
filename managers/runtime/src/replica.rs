//! Replicated state machine: every manager of a kind holds a replica of the same state, and all
//! replicas apply the same commands in the same total order.
//!
//! A thread of its own maintains the replica, so the manager's main loop never blocks on the
//! cluster. The loop receives the newest state and skips intermediate ones. Commands are delivered
//! at most once: a command that finds no view or a full queue is dropped, and the sender must
//! repeat it. This file has the threads and sockets. The decisions are in `rules` and `heartbeat`,
//! which `tests/world` runs too.
//!
//! # One protocol with `client`, another in the crate `clusterd`
//!
//! This module has no protocol of its own: views, state transfer and timeouts are those of
//! [`client::strict`]. The majority log of the crate `clusterd` cannot replace that protocol:
//!
//! - It commits only with more than half of the nodes. The survivor of two nodes, or a node with
//!   the votes of a quorum disk, must still fence the others and start their services.
//! - The managers need each view at the same position among the commands, and that log has none.
//!
//! Nor can that crate use `strict`, which acknowledges a command before any disk has stored it, and
//! accepts quorums that share no node.
//!
//! # Managers that hang
//!
//! A new view needs an answer from the replica thread of every member. The others log a process
//! that does not answer, and continue without it after [`Shared::FLUSH_TIMEOUT`], except in the
//! cases that [`client::strict`] lists. To the state, that is a crash of the manager on a running
//! host, which proves nothing: its services and locks stay there until it returns or its node is
//! fenced. Unlike a crashed manager it can resume:
//!
//! - Its commands carry an old view, and are dropped.
//! - It is [`Standing::Outside`] until it has the current state, and stops nothing for that.
//! - It may act once more on its last state, and that state continues if all others have ended.
//!   Both could start a service twice, so `rgmanager` and the fence domain exclude them
//!   ([`Shared::HAS_HEARTBEAT`]).
//!
//! The waiting managers are [`Standing::Outside`] after a second. Their commands are dropped, so
//! the state no longer describes the hosts, and proves nothing.
//!
//! A process is not left out before the next view, nor while only its main loop hangs. Heartbeats
//! find it then, but only for the operator ([`Shared::show_unresponsive`]).
//!
//! # Rolling upgrades
//!
//! A replica may apply a new rule only while every replica applies it, or the states diverge. Each
//! manager therefore announces the newest version of the rules that it supports when it joins the
//! group, in the upper 8 bits of its process id (Linux uses 22 of 32 bits). All replicas see the
//! same members at the same position in the total order, and so agree on the version of each view
//! ([`Shared::on_rules`]). A manager refuses a view with a member whose rules it no longer
//! supports ([`Shared::MIN_RULES`]).

pub mod heartbeat;
mod refusal;
pub mod rules;

use std::io::{Read, Write};
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use client::strict::{Event, Strict};
use client::{Connection, Error, Member};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::time::timeout_at;
use tracing::{info, warn};

use self::heartbeat::Pulse;
pub use self::refusal::OldManager;
use self::refusal::Refusal;
use self::rules::{Action, Replica, Snapshot};

/// Capacity of the command queue to the thread.
const COMMAND_QUEUE: usize = 1024;

/// Maximum number of commands that are sent before events are read again. The main loop repeats
/// commands until it sees their effect, so it could otherwise refill the queue forever (livelock).
const SEND_BATCH: usize = 32;

/// Number of events that are applied before queued commands are sent.
const EVENT_BATCH: usize = 1024;

/// A member that delays a view is logged after this time.
const LOG_DELAY: Duration = Duration::from_secs(3);

/// The [`Shared::FLUSH_TIMEOUT`] of our managers, except for the table of the watchdogs.
pub const HANG_TIMEOUT: Duration = Duration::from_secs(10);

/// Replicated state. Only views and commands may change it, and deterministically.
pub trait Shared: Clone + Default + Serialize + DeserializeOwned + Send + Sync + 'static {
    type Command: Serialize + DeserializeOwned + Send + 'static;

    /// Newest version of the rules that this release supports, 1 to 255.
    const RULES: u32;

    /// Oldest version of the rules that this release supports. While a member has older ones, this
    /// manager is [`Standing::Refusing`]. A state that raises [`Shared::RULES`] must set this to
    /// the version of the last release, or no rolling upgrade is possible.
    const MIN_RULES: u32 = Self::RULES;

    /// Time after which a view is installed without a manager that hangs; `None` waits forever. It
    /// requires that the state never concludes from the absence of a manager that it has stopped.
    const FLUSH_TIMEOUT: Option<Duration> = None;

    /// Whether the main loops of the managers exchange heartbeats. A manager that has hung then
    /// acts only after its heartbeat has returned, and discards its state if it was left out.
    const HAS_HEARTBEAT: bool = false;

    /// Notes the nodes whose managers send no heartbeats. It is called on snapshots only, because
    /// the replicas need not agree on it.
    fn show_unresponsive(&mut self, _nodes: Vec<u32>) {}

    /// Sets the version of the rules that all members of the next view support, at least
    /// [`Shared::MIN_RULES`]. Also called after a state transfer, because the sender drops fields
    /// that it does not support.
    fn on_rules(&mut self, _rules: u32) {}

    /// Applies a view change. `members` are pairs of node id and process id.
    fn on_view(&mut self, members: impl Iterator<Item = (u32, u32)>);

    /// Applies a command that the manager of node `from` has sent.
    fn on_command(&mut self, from: u32, command: Self::Command);

    /// Minimum time between two snapshots for the main loop, unless the view or the standing
    /// changes. A snapshot costs time in proportion to the size of the state. With an interval that
    /// grows in the same way, a burst of commands costs linear time instead of quadratic time.
    fn snapshot_interval(&self) -> Duration {
        Duration::ZERO
    }
}

/// Number of lower bits that contain the process id. The bits above announce the rules.
const PID_BITS: u32 = 24;

/// Process id to join the group with: `pid` with the version `rules` in its upper bits.
#[must_use]
pub const fn announce(pid: u32, rules: u32) -> u32 {
    (pid & ((1 << PID_BITS) - 1)) | (rules << PID_BITS)
}

/// Newest version of the rules that all members support, from their announced process ids.
#[must_use]
pub fn common_rules(pids: impl IntoIterator<Item = u32>) -> u32 {
    pids.into_iter().map(|pid| pid >> PID_BITS).min().unwrap_or(0)
}

/// Whether this node takes part in the replicated state machine.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Standing {
    /// Not yet a member of the group, joining it again after a hang, or waiting for the state
    /// transfer or for a slow flush.
    #[default]
    Outside,
    /// Member of the group with a current state.
    Acting,
    /// Quorate, but outside of the group and without a state, until this member has left it.
    Refusing(OldManager),
    /// The connection to the cluster or the quorum is lost.
    Lost,
}

/// Snapshot of the replicated state, and whether the caller may act on it.
#[derive(Clone, Debug, Default)]
pub struct State<S> {
    pub shared: Arc<S>,
    /// The state may be acted on only while this is [`Standing::Acting`].
    pub standing: Standing,
}

/// Handle of the thread that maintains the replica. The thread exits when it is dropped.
pub struct ReplicaHandle<S: Shared> {
    commands: mpsc::SyncSender<Outgoing<S::Command>>,
    pulse: Pulse,
    wake: UnixStream,
    states: watch::Receiver<Snapshot<S>>,
}

enum Outgoing<C> {
    Command(C),
    Heartbeat(Vec<u8>),
}

impl<S: Shared> ReplicaHandle<S> {
    /// Connects to the cluster daemon at `socket` as client `name`, and joins the process group
    /// `group`.
    ///
    /// # Errors
    /// The daemon is not running, or refuses the request.
    pub fn join(socket: &Path, group: &[u8], name: &str) -> Result<Self, Error> {
        let mut connection = Connection::open(socket, name)?;
        let node = connection.status()?.me.id;
        let me = Member { node, pid: announce(std::process::id(), S::RULES) };
        let strict = Strict::join_with(connection, group, me.pid, rules::options::<S>())?;
        let (wake, wakes) = UnixStream::pair()?;
        wakes.set_nonblocking(true)?;
        wake.set_nonblocking(true)?;
        let (commands, queue) = mpsc::sync_channel(COMMAND_QUEUE);
        let (publisher, states) = watch::channel(Snapshot::default());
        let (socket, group, name) = (socket.to_owned(), group.to_owned(), name.to_owned());
        let thread = ReplicaThread { socket, group, name, me, queue, wakes, publisher };
        // After an error the channel closes, and the main loop notices that.
        let keep = move || drop(thread.run(strict));
        thread::Builder::new().name("replica".to_owned()).spawn(keep)?;
        Ok(Self { commands, pulse: Pulse::new(Instant::now()), wake, states })
    }

    /// Broadcasts a command to all replicas, in total order.
    pub fn send(&self, command: S::Command) {
        self.enqueue(Outgoing::Command(command));
    }

    fn enqueue(&self, command: Outgoing<S::Command>) {
        // This fails if the thread has exited, which closes the state channel too. A full socket
        // buffer already wakes the thread.
        let _ = self.commands.try_send(command);
        let _ = (&self.wake).write(&[1]);
    }

    /// Waits for the next state. Returns `None` after the connection to the daemon is lost.
    pub async fn next(&mut self) -> Option<State<S>> {
        if !S::HAS_HEARTBEAT {
            self.states.changed().await.ok()?;
            return Some(self.current());
        }
        let mut is_changed = false;
        loop {
            let (has_hung, heartbeat) = self.pulse.on_wake(Instant::now(), &self.states.borrow());
            if let Some(heartbeat) = heartbeat {
                self.enqueue(Outgoing::Heartbeat(heartbeat));
            }
            if is_changed || has_hung {
                return Some(self.current());
            }
            let deadline = self.pulse.deadline().into();
            if let Ok(changed) = timeout_at(deadline, self.states.changed()).await {
                changed.ok()?;
                is_changed = true;
            }
        }
    }

    fn current(&mut self) -> State<S> {
        self.pulse.state(&self.states.borrow_and_update())
    }
}

/// Result of sending the queued commands.
enum Queue {
    /// There were none.
    Empty,
    Sent,
    /// The handle has been dropped.
    Closed,
}

/// Why a membership has ended.
enum End {
    /// The handle has been dropped.
    Closed,
    Refused(OldManager),
}

struct ReplicaThread<S: Shared> {
    socket: PathBuf,
    group: Vec<u8>,
    /// Name of the manager, for the daemon and the log.
    name: String,
    me: Member,
    queue: mpsc::Receiver<Outgoing<S::Command>>,
    wakes: UnixStream,
    publisher: watch::Sender<Snapshot<S>>,
}

impl<S: Shared> ReplicaThread<S> {
    fn run(&self, mut strict: Strict) -> Result<(), Error> {
        while let End::Refused(old) = Membership::new(self, strict).keep()? {
            warn!(node = old.node, "{} does not act, because {old}", self.name);
            if !self.wait_outside(old)? {
                break;
            }
            info!("{} joins its group again", self.name);
            let (connection, options) = (self.connect()?, rules::options::<S>());
            strict = Strict::join_with(connection, &self.group, self.me.pid, options)?;
        }
        Ok(())
    }

    fn connect(&self) -> Result<Connection, Error> {
        Connection::open(&self.socket, &self.name)
    }

    /// Waits until the manager may join again. Returns `false` if the handle has been dropped.
    fn wait_outside(&self, old: OldManager) -> Result<bool, Error> {
        self.publish_without_state(Standing::Refusing(old));
        let mut refusal = Refusal::new(self.connect()?, &self.group, &self.name, self.me)?;
        while !self.publisher.is_closed() {
            let standing = refusal.standing::<S>()?;
            // These commands belong to the dropped state.
            self.queue.try_iter().for_each(drop);
            self.publish_without_state(standing.unwrap_or(Standing::Outside));
            if standing.is_none() {
                return Ok(true);
            }
            refusal.wait()?;
        }
        Ok(false)
    }

    fn publish_without_state(&self, standing: Standing) {
        if self.publisher.borrow().state.standing != standing {
            let state = State { shared: Arc::default(), standing };
            self.publisher.send_replace(Snapshot { state, confirmed: 0 });
        }
    }
}

/// The work of the thread while the manager is in its group. Dropping it leaves the group.
struct Membership<'t, S: Shared> {
    thread: &'t ReplicaThread<S>,
    /// Set while a view waits for members: the time to log them, until that has happened.
    delay: Option<Option<Instant>>,
    /// Members that the last view has left out.
    left_out: Vec<Member>,
    strict: Strict,
    replica: Replica<S>,
    /// Earliest time of the next snapshot: see [`Shared::snapshot_interval`].
    next_snapshot: Instant,
}

impl<'t, S: Shared> Membership<'t, S> {
    fn new(thread: &'t ReplicaThread<S>, strict: Strict) -> Self {
        let (replica, next_snapshot) = (Replica::new(thread.me), Instant::now());
        Self { thread, delay: None, left_out: Vec::new(), strict, replica, next_snapshot }
    }

    fn keep(mut self) -> Result<End, Error> {
        loop {
            let mut events = 0;
            // A batch must not end between the late messages of a partition and its view. That
            // state would show the lost nodes as members.
            while (events < EVENT_BATCH || self.strict.has_queued_events())
                && let Some(event) = self.strict.event(Some(Instant::now()))?
            {
                events += 1;
                match self.on_event(&event)? {
                    Some(Action::Give(state)) => self.strict.give(&state)?,
                    Some(Action::DiscardState) => self.strict.discard_state()?,
                    Some(Action::Refuse(old)) => return Ok(End::Refused(old)),
                    None => {}
                }
            }
            self.replica.check_flush(Instant::now(), self.strict.is_open());
            if self.replica.is_changed() && Instant::now() >= self.next_snapshot {
                self.next_snapshot = Instant::now() + self.replica.shared().snapshot_interval();
                if self.thread.publisher.send(self.replica.snapshot(self.strict.is_open())).is_err()
                {
                    return Ok(End::Closed);
                }
            }
            self.log_delay();
            match self.send_queued()? {
                Queue::Closed => return Ok(End::Closed),
                // Events that arrived before the reply do not make the descriptor readable.
                Queue::Sent => {}
                Queue::Empty if events >= EVENT_BATCH => {}
                Queue::Empty => self.wait()?,
            }
        }
    }

    fn on_event(&mut self, event: &Event) -> Result<Option<Action>, Error> {
        let is_left_out = self.strict.is_left_out();
        if !matches!(event, Event::Message(..)) {
            self.next_snapshot = Instant::now();
        }
        if matches!(event, Event::View(_)) {
            self.log_left_out();
        } else if matches!(event, Event::Suspended) && is_left_out {
            warn!("{} did not respond in time, and joins its group again", self.thread.name);
        }
        self.replica.on_event(event, is_left_out)
    }

    fn log_delay(&mut self) {
        let (members, now) = (self.strict.waiting_for(), Instant::now());
        if members.is_empty() {
            self.delay = None;
        } else if self.delay.get_or_insert(Some(now + LOG_DELAY)).take_if(|at| *at <= now).is_some()
        {
            for Member { node, pid } in members {
                let (name, pid) = (&self.thread.name, announce(pid, 0));
                warn!(
                    node,
                    "{name} waits for process {pid} on node {node}, which does not respond"
                );
            }
        }
    }

    fn log_left_out(&mut self) {
        let before = std::mem::replace(&mut self.left_out, self.strict.left_out());
        for &Member { node, pid } in self.left_out.iter().filter(|it| !before.contains(it)) {
            let (name, pid) = (&self.thread.name, announce(pid, 0));
            warn!(node, "{name} continues without process {pid} on node {node}, which hangs");
        }
    }

    /// Broadcasts a batch of the queued commands.
    fn send_queued(&mut self) -> Result<Queue, Error> {
        let mut result = Queue::Empty;
        for _ in 0..SEND_BATCH {
            let command = match self.thread.queue.try_recv() {
                Ok(command) => command,
                Err(mpsc::TryRecvError::Empty) => return Ok(result),
                Err(mpsc::TryRecvError::Disconnected) => return Ok(Queue::Closed),
            };
            result = Queue::Sent;
            let bytes = match command {
                Outgoing::Command(it) => rules::encode(&it),
                Outgoing::Heartbeat(bytes) => bytes,
            };
            match self.strict.send(&bytes) {
                // Nothing can be sent during a view change. The command is dropped, because it may
                // be obsolete in the next view.
                Err(why) if !why.is_harmless() => return Err(why),
                Ok(()) | Err(_) => {}
            }
        }
        Ok(result)
    }

    fn wait(&mut self) -> Result<(), Error> {
        let group = self.strict.as_fd();
        let mut fds =
            [PollFd::new(&group, PollFlags::IN), PollFd::new(&self.thread.wakes, PollFlags::IN)];
        let snapshot = self.next_snapshot.saturating_duration_since(Instant::now());
        let interval = self.strict.retry_interval().into_iter();
        let timers = self.delay.flatten().into_iter().chain(self.replica.deadline());
        let timers = timers.map(|at| at.saturating_duration_since(Instant::now()));
        let snapshot = self.replica.is_changed().then_some(snapshot);
        let interval = interval.chain(snapshot).chain(timers).min();
        let interval = interval.map(|it| Timespec::try_from(it).expect("milliseconds"));
        match poll(&mut fds, interval.as_ref()) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(why) => return Err(std::io::Error::from(why).into()),
        }
        let mut calls = [0; 64];
        while matches!((&self.thread.wakes).read(&mut calls), Ok(size) if size > 0) {}
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::{announce, common_rules};

    #[test]
    fn new_rules_apply_only_if_all_managers_support_them() {
        let (one, other, old) = (announce(4_194_303, 2), announce(1, 3), 4_194_303);
        assert_eq!(common_rules([one, other]), 2);
        assert_eq!(common_rules([one, other, old]), 0);
        assert_eq!(announce(4_194_303, 2) & 0xff_ffff, 4_194_303);
        assert_eq!(common_rules([]), 0);
    }
}
