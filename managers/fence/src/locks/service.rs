//! The part of `fenced` that serves `cluster-lock`: socket, files, timers, and the replica of the
//! lock table.
//!
//! It runs beside the main loop of `fenced`. The two exchange only the state of the fence domain
//! and the order to leave it. A thread writes the files, so a hanging disk delays new grants and
//! never fencing.

mod clients;
mod disk;

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use client::Error;
use runtime::control::listen_with_reserve;
use runtime::event_loop::{Event, Sources, boot_id};
use runtime::faults::FaultReporter;
use runtime::replica::{ReplicaHandle, Shared, Standing, State as Replicated};
use rustix::process::Signal;
use tokio::sync::{mpsc, oneshot, watch};

use self::clients::Client;
pub(crate) use self::clients::MAX_COMMAND_LEN;
use self::disk::{Disk, Written};
use super::agent::{Agent, Cluster, is_stopped};
use super::control::{Answer, ControlRequest, PendingRequest, SOCKET};
use super::processes::Processes;
use super::record;
use super::table::Table;
use crate::shell::control::View;
use crate::tools::HostPaths;

/// Name of the process group.
const GROUP: &[u8] = b"fenced:locks\0";

/// Interval for checking whether a command without its `cluster-lock` still runs. The end of a
/// process that is no child causes no event.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Time between SIGTERM and SIGKILL.
pub(crate) const KILL_DELAY: Duration = Duration::from_secs(5);

/// Time after the loss of a lock at which this daemon kills a command whose `cluster-lock` has
/// not done so, for example because it was suspended.
const TAKEOVER_DELAY: Duration = KILL_DELAY.saturating_add(Duration::from_secs(2));

/// Number of descriptors that requests for locks leave free for fence agents and other tools.
const RESERVE: u64 = crate::shell::RESERVE + 64;

/// Time for the other nodes to learn that the locks of a leaving node are free. After that, they
/// find out from the fence domain.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);

/// Handle of the lock service for the main loop of `fenced`.
pub(crate) struct Locks {
    names: watch::Sender<BTreeMap<u32, String>>,
    leaves: mpsc::Sender<()>,
    ended: mpsc::Receiver<()>,
    /// See [`Table::without_locks`].
    pub(crate) free_nodes: watch::Receiver<BTreeSet<u32>>,
}

impl Locks {
    /// Starts the service on node `me`. `domain` is the state of the fence domain.
    pub(crate) async fn start(
        paths: &HostPaths,
        me: u32,
        domain: watch::Receiver<View>,
    ) -> Result<Self, Error> {
        let boot = boot_id()?;
        let requests = listen_with_reserve(paths.run_dir.join(SOCKET), RESERVE).await?;
        let (disk, written) = Disk::start(paths.run_dir.clone(), paths.lib_dir.clone())?;
        let instance = u64::try_from(unix_time().as_nanos()).unwrap_or_default();
        let mut agent = Agent::new(me, boot, instance, record::stored_number(&paths.lib_dir));
        let mut service = Service::new(paths.clone(), me, disk);
        for (request, number) in record::running(&paths.run_dir) {
            service.recorded.insert(request.id.clone());
            service.unattended.insert(request.id.clone());
            agent.adopt(request, number);
        }
        let (names, known) = watch::channel(BTreeMap::new());
        let (leaves, orders) = mpsc::channel(1);
        let (service_ended, ended) = mpsc::channel(1);
        let inputs = Inputs { requests, domain, names: known, leaves: orders, written };
        let free_nodes = service.free_nodes.subscribe();
        tokio::spawn(service.run(agent, inputs, service_ended));
        Ok(Self { names, leaves, ended, free_nodes })
    }

    /// Sets the names of the configured nodes.
    pub(crate) fn set_names(&self, names: BTreeMap<u32, String>) {
        self.names.send_if_modified(|known| {
            let changed = *known != names;
            *known = names;
            changed
        });
    }

    /// Ends all commands with locks, because this node is about to leave the fence domain.
    pub(crate) fn leave(&self) {
        // A second call has no further effect.
        let _ = self.leaves.try_send(());
    }

    pub(crate) async fn next(&mut self) -> LockNews {
        tokio::select! {
            Some(()) = self.ended.recv() => LockNews::Ended,
            Ok(()) = self.free_nodes.changed() => LockNews::FreeNodes,
            else => std::future::pending().await,
        }
    }
}

/// Events for the main loop of `fenced`.
pub(crate) enum LockNews {
    /// No command runs any more after [`Locks::leave`].
    Ended,
    /// [`Locks::free_nodes`] has changed.
    FreeNodes,
}

fn unix_time() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Sources of events.
struct Inputs {
    requests: mpsc::Receiver<PendingRequest>,
    domain: watch::Receiver<View>,
    names: watch::Receiver<BTreeMap<u32, String>>,
    leaves: mpsc::Receiver<()>,
    written: mpsc::UnboundedReceiver<Written>,
}

/// Events of the lock service itself.
enum Own {
    /// The domain or the names have changed.
    Changed,
    Leave,
    Closed(String),
    Written(Written),
    /// The main loop of `fenced` has ended.
    End,
}

struct Service {
    paths: HostPaths,
    me: u32,
    began: Instant,
    disk: Disk,
    /// Participation in the lock table, while this node is in the fence domain.
    replica: Option<ReplicaHandle<Table>>,
    state: Replicated<Table>,
    /// Connected `cluster-lock` processes, by the id of their request.
    clients: BTreeMap<String, Client>,
    closed: (mpsc::UnboundedSender<String>, mpsc::UnboundedReceiver<String>),
    /// Requests without a `cluster-lock`, whose commands may still run.
    unattended: BTreeSet<String>,
    /// Requests that have just become unattended, and are checked in the next step.
    unchecked: BTreeSet<String>,
    /// When the locks of these requests were lost.
    ending: BTreeMap<String, Duration>,
    check_at: Duration,
    /// Requests whose grant is being written to disk, or was.
    submitted: BTreeSet<String>,
    /// Requests whose grant is on disk.
    recorded: BTreeSet<String>,
    /// Clients that wait until their lock is released.
    releasing: Vec<(String, oneshot::Sender<Answer>)>,
    /// When this node began to leave the fence domain.
    leaving: Option<Duration>,
    /// No command runs any more, and the main loop leaves the domain.
    left: bool,
    /// Earliest time of the next attempt to take part in the lock table.
    join_at: Duration,
    faults: FaultReporter,
    /// A lock was requested on this node.
    is_used: bool,
    free_nodes: watch::Sender<BTreeSet<u32>>,
}

impl Service {
    fn new(paths: HostPaths, me: u32, disk: Disk) -> Self {
        Self {
            faults: FaultReporter::start(&paths.socket, "locks"),
            is_used: false,
            free_nodes: watch::Sender::default(),
            paths,
            me,
            began: Instant::now(),
            disk,
            replica: None,
            state: Replicated::default(),
            clients: BTreeMap::new(),
            closed: mpsc::unbounded_channel(),
            unattended: BTreeSet::new(),
            unchecked: BTreeSet::new(),
            ending: BTreeMap::new(),
            check_at: Duration::ZERO,
            submitted: BTreeSet::new(),
            recorded: BTreeSet::new(),
            releasing: Vec::new(),
            leaving: None,
            left: false,
            join_at: Duration::ZERO,
        }
    }

    /// Serves until `fenced` ends.
    async fn run(mut self, mut agent: Agent, mut inputs: Inputs, ended: mpsc::Sender<()>) {
        // A step reads all requests, so it handles all events since the last one together.
        let (mut step_at, mut earliest) = (Duration::ZERO, Duration::ZERO);
        loop {
            let wait = step_at.saturating_sub(self.began.elapsed());
            let own = async {
                tokio::select! {
                    open = inputs.domain.changed() => open.map_or(Own::End, |()| Own::Changed),
                    Ok(()) = inputs.names.changed() => Own::Changed,
                    Some(()) = inputs.leaves.recv() => Own::Leave,
                    Some(id) = self.closed.1.recv() => Own::Closed(id),
                    Some(written) = inputs.written.recv() => Own::Written(written),
                }
            };
            let sources = Sources::of_task(self.replica.as_mut(), &mut inputs.requests, wait);
            match sources.next(own).await {
                Event::State(state) => (self.state, earliest) = (state, Duration::ZERO),
                // `fenced` is about to end.
                Event::Disconnected(_) => self.stop(),
                Event::Request(request) => {
                    self.handle(&mut agent, &inputs.domain.borrow(), request);
                }
                Event::Own(Own::Leave) => self.leaving = Some(self.began.elapsed()),
                Event::Own(Own::Closed(id)) => self.disconnected(&id),
                Event::Own(Own::Written(written)) => self.written(&mut agent, written),
                Event::Own(Own::End) => return,
                Event::Own(Own::Changed)
                | Event::Timeout
                | Event::Signal(())
                | Event::Change(_) => {}
            }
            if self.began.elapsed() < earliest {
                step_at = earliest;
                continue;
            }
            let domain = inputs.domain.borrow_and_update().clone();
            let names = inputs.names.borrow_and_update().clone();
            self.follow_domain(&mut agent, &domain);
            self.step(&mut agent, &domain, &names);
            let free = self.state.shared.without_locks();
            if *self.free_nodes.borrow() != free {
                self.free_nodes.send_replace(free);
            }
            if self.leaving.is_some_and(|since| self.has_left(&agent, since)) && !self.left {
                self.left = true;
                // The queue is empty: the main loop has received the notification of the last time.
                let _ = ended.try_send(());
            }
            earliest = self.began.elapsed() + self.state.shared.snapshot_interval();
            step_at = self.deadline(&agent);
        }
    }

    fn stop(&mut self) {
        (self.replica, self.state) = (None, Replicated::default());
    }

    fn acts(&self) -> bool {
        self.state.standing == Standing::Acting
    }

    /// Takes part in the lock table while this node is in the fence domain.
    fn follow_domain(&mut self, agent: &mut Agent, domain: &View) {
        if !domain.joined {
            if self.replica.is_some() {
                agent.lose_all("this node has left the fence domain");
                self.stop();
            }
            (self.leaving, self.left) = (None, false);
            return;
        }
        let joined = domain.domain.nodes().get(&self.me).is_some_and(|node| node.joined);
        let now = self.began.elapsed();
        if joined && self.replica.is_none() && self.leaving.is_none() && now >= self.join_at {
            self.join_at = now + CHECK_INTERVAL;
            self.replica = ReplicaHandle::join(&self.paths.socket, GROUP, "cluster-lock").ok();
        }
    }

    fn step(&mut self, agent: &mut Agent, domain: &View, names: &BTreeMap<u32, String>) {
        let now = self.began.elapsed();
        self.check_commands(agent, now);
        if self.state.standing == Standing::Lost {
            agent.lose_held("the cluster has lost its quorum");
        }
        if self.leaving.is_some() {
            agent.lose_all("this node leaves the fence domain");
        }
        if let Some(replica) = self.replica.as_ref().filter(|_| self.acts()) {
            let is_stopped = |id: u32, boot: &str, settled: bool| {
                domain.acting && is_stopped(&domain.domain, id, boot, settled)
            };
            let cluster = Cluster { table: &self.state.shared, names, is_stopped };
            let commands = agent.step(now, &cluster);
            let unix = u64::try_from(unix_time().as_millis()).unwrap_or_default();
            let commands = agent.stamp(cluster.table, commands, unix);
            commands.into_iter().for_each(|command| replica.send(command));
        }
        self.disk.store(self.state.shared.number());
        for (request, number) in agent.requests().filter(|(_, number)| *number > 0) {
            if !self.recorded.contains(&request.id) && self.submitted.insert(request.id.clone()) {
                self.disk.grant(request.clone(), number);
            }
        }
        for id in agent.lost() {
            self.ending.entry(id.clone()).or_insert(now);
        }
        self.inform(agent, domain);
        self.report_obstacles(domain);
    }

    /// Ends requests whose `cluster-lock` is gone, when nothing of their command runs any more.
    fn check_commands(&mut self, agent: &mut Agent, now: Duration) {
        let (is_due, unchecked) = (now >= self.check_at, std::mem::take(&mut self.unchecked));
        let ids = if is_due { self.unattended.clone() } else { unchecked };
        for id in ids {
            if self.unattended.contains(&id) && !record::is_running(&self.paths.run_dir, &id) {
                self.end(agent, &id);
            }
        }
        if is_due {
            self.check_at = now + CHECK_INTERVAL;
            self.signal_lost(now);
        }
    }

    /// Signals the commands that have lost their lock, unless their `cluster-lock` is doing so.
    fn signal_lost(&self, now: Duration) {
        let due = |(id, since): (&String, &Duration)| {
            let signal = match self.unattended.contains(id) {
                true if now < *since + KILL_DELAY => Signal::TERM,
                false if now < *since + TAKEOVER_DELAY => return None,
                true | false => Signal::KILL,
            };
            Some((id.clone(), signal))
        };
        let due: Vec<(String, Signal)> = self.ending.iter().filter_map(due).collect();
        if !due.is_empty() {
            let run_dir = self.paths.run_dir.clone();
            // Reading `/proc` must not delay fencing.
            drop(tokio::task::spawn_blocking(move || {
                let processes = Processes::scan();
                for (id, signal) in due {
                    processes.signal(&id, &record::scope(&run_dir, &id), signal);
                }
            }));
        }
    }

    fn end(&mut self, agent: &mut Agent, id: &str) {
        record::remove(&self.paths.run_dir, id);
        agent.end(id);
        self.clients.remove(id);
        self.unattended.remove(id);
        self.ending.remove(id);
        self.submitted.remove(id);
        self.recorded.remove(id);
    }

    /// Whether the other nodes have recorded that no command runs here.
    fn has_left(&self, agent: &Agent, since: Duration) -> bool {
        let listed = self.state.shared.entries().iter().any(|entry| entry.node == self.me);
        let late = self.began.elapsed() >= since + LEAVE_TIMEOUT;
        agent.requests().next().is_none() && (!listed || !self.acts() || late)
    }

    /// Time of the next step if no event arrives before, measured from the start.
    fn deadline(&self, agent: &Agent) -> Duration {
        let now = self.began.elapsed();
        let resend = agent.deadline(now).filter(|_| self.acts());
        let check =
            (!self.unattended.is_empty() || !self.ending.is_empty()).then_some(self.check_at);
        let leave = self.leaving.map(|since| since + LEAVE_TIMEOUT).filter(|at| *at > now);
        let join = self.replica.is_none().then_some(self.join_at).filter(|at| *at > now);
        let next = [resend, check, leave, join].into_iter().flatten().min();
        next.unwrap_or(now + Duration::from_secs(3600))
    }

    fn written(&mut self, agent: &mut Agent, written: Written) {
        let Written { id, result } = written;
        match result {
            Ok(()) => {
                self.recorded.insert(id);
            }
            // The `cluster-lock` has ended in the meantime.
            Err(why) if why.kind() == ErrorKind::NotFound => {}
            Err(why) => {
                tracing::warn!(
                    error = %why,
                    "cluster-lock: the grant of a lock cannot be recorded: {why}"
                );
                agent.lose(&id, &format!("fenced cannot record it: {why}"));
            }
        }
    }

    fn handle(&mut self, agent: &mut Agent, domain: &View, request: PendingRequest) {
        let PendingRequest { ask, trusted, answer, .. } = request;
        let reply = match ask {
            ControlRequest::List => Answer::List(Box::new(self.list(domain, trusted))),
            _ if !trusted => Answer::Refused("only root may lock".to_owned()),
            ControlRequest::Lock(request) => {
                self.is_used = true;
                self.lock(agent, request)
            }
            ControlRequest::Unlock { id } => {
                self.detach(&id);
                self.releasing.push((id, answer));
                return;
            }
        };
        // The client may have closed the connection.
        let _ = answer.send(reply);
    }
}
