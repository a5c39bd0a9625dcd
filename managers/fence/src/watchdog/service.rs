//! The part of `fenced` that feeds the watchdog of this host, and serves `fenced_watchdog`.
//!
//! It runs in a thread of its own, so that a slow disk, fence agent or tool never delays the
//! watchdog. The thread starts only if the configuration uses watchdogs, or a stop is unannounced.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use runtime::control::listen;
use runtime::event_loop::{Event, Sources, boot_id};
use runtime::register::Link;
use runtime::replica::{ReplicaHandle, Standing, State};
use runtime::{outage, service_marker};
use tokio::sync::{mpsc, oneshot, watch};
use tracing::warn;

use super::control::{Answer, ControlRequest, PendingRequest, SOCKET};
use super::feeder::Feeder;
use super::judge::{Judge, NoProof, find};
use super::limit::Timers;
use super::local::Local;
use super::table::{Node, Table};
use super::{Settings, unannounced, watchdog_id};
use crate::shell::NO_KEYS;
use crate::tools::HostPaths;
use crate::tools::domain::has_lockspaces;

/// Name of the process group.
const GROUP: &[u8] = b"fenced:watchdog\0";

/// Longest time between two steps. A command that was dropped is repeated then.
const STEP_INTERVAL: Duration = Duration::from_secs(5);

/// Interval between attempts to take part in the table, for example while the cluster daemon
/// restarts.
const RECONNECT_INTERVAL: Duration = Duration::from_millis(500);

/// Time for a node to report its watchdog after the start.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// Time for the other nodes to learn that the watchdog is about to stop.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

/// Handle of the watchdog service for the main loop of `fenced`.
///
/// It outlives a crash of the cluster daemon, during which the host keeps running.
pub(crate) struct Watchdog {
    paths: HostPaths,
    running: Mutex<Option<Running>>,
}

struct Running {
    settings: watch::Sender<Option<Settings>>,
    stops: mpsc::Sender<oneshot::Sender<()>>,
}

impl Watchdog {
    pub(crate) const fn new(paths: HostPaths) -> Self {
        Self { paths, running: Mutex::new(None) }
    }

    /// Applies the settings of a new configuration to node `me`; `None` if no node uses a watchdog.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub(crate) fn configure(&self, settings: Option<Settings>, me: u32) -> io::Result<()> {
        let mut running = self.running.lock().unwrap_or_else(PoisonError::into_inner);
        match &*running {
            Some(running) => {
                running.settings.send_replace(settings);
            }
            // Even without a watchdog in these settings, the others may still rely on one.
            None if settings.is_some() || unannounced::is_marked(&self.paths.run_dir) => {
                *running = Some(self.start(settings, me)?);
            }
            None => {}
        }
        drop(running);
        Ok(())
    }

    /// Stops the watchdog, because `fenced` is about to end. If the other nodes cannot be
    /// notified, and services may run here or the cluster daemon has crashed, the watchdog
    /// continues and restarts this host.
    pub(crate) async fn stop(&self) {
        let running = self.running.lock().unwrap_or_else(PoisonError::into_inner).take();
        let Some(running) = running else { return };
        let (done, stopped) = oneshot::channel();
        if running.stops.send(done).await.is_ok() {
            // Fails if the thread has ended.
            let _ = stopped.await;
        }
    }

    fn start(&self, settings: Option<Settings>, me: u32) -> io::Result<Running> {
        let boot = boot_id()?;
        let paths = self.paths.clone();
        let (settings, configured) = watch::channel(settings);
        let (stops, stopped) = mpsc::channel(1);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let serve = move || {
            runtime.block_on(async {
                match listen(paths.run_dir.join(SOCKET)).await {
                    Ok(requests) => {
                        let service = Service::new(paths, me, boot);
                        service.run(Inputs { configured, stopped, requests }).await;
                    }
                    Err(why) => warn!(error = %why, "the watchdog is not used: {why}"),
                }
            });
        };
        std::thread::Builder::new().name("watchdog".to_owned()).spawn(serve)?;
        Ok(Running { settings, stops })
    }
}

/// Sources of events.
struct Inputs {
    configured: watch::Receiver<Option<Settings>>,
    stopped: mpsc::Receiver<oneshot::Sender<()>>,
    requests: mpsc::Receiver<PendingRequest>,
}

/// Orders of the main loop of `fenced`.
enum Order {
    Configure,
    Stop(oneshot::Sender<()>),
    /// The main loop has ended.
    End,
}

/// A client that asks whether a node has a running watchdog.
struct Question {
    node: String,
    wants_times: bool,
    answer: oneshot::Sender<Answer>,
    /// The node has to report it before this time.
    until: Duration,
}

struct Service {
    paths: HostPaths,
    boot: String,
    began: Instant,
    replica: Option<ReplicaHandle<Table>>,
    state: State<Table>,
    local: Local,
    /// `None` until a configuration has had a watchdog.
    timers: Option<Timers>,
    judge: Judge,
    clients: BTreeMap<u64, oneshot::Sender<Answer>>,
    questions: Vec<Question>,
    requests: u64,
    /// Earliest time of the next attempt to take part in the table.
    retry_at: Duration,
    /// The cluster daemon has crashed, and this node has not been quorate since.
    has_crashed: bool,
    /// `fenced` waits until the watchdog has stopped, at most until this time.
    stopping: Option<(oneshot::Sender<()>, Duration)>,
}

impl Service {
    fn new(paths: HostPaths, me: u32, boot: String) -> Self {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let first = u64::try_from(since.as_millis()).unwrap_or_default();
        let feeder = Feeder::new(me, boot.clone(), first);
        let register = Link::start(&paths.socket, "watchdog", NO_KEYS);
        Self {
            local: Local::new(paths.run_dir.clone(), feeder, register, watchdog_id(&boot)),
            timers: None,
            paths,
            judge: Judge::new(me, first),
            boot,
            began: Instant::now(),
            replica: None,
            state: State::default(),
            clients: BTreeMap::new(),
            questions: Vec::new(),
            requests: 0,
            retry_at: Duration::ZERO,
            has_crashed: false,
            stopping: None,
        }
    }

    /// Serves until `fenced` ends.
    async fn run(mut self, mut inputs: Inputs) {
        inputs.configured.mark_changed();
        loop {
            let wait = self.deadline().saturating_sub(self.began.elapsed());
            let order = async {
                tokio::select! {
                    biased;
                    changed = inputs.configured.changed() => {
                        changed.map_or(Order::End, |()| Order::Configure)
                    }
                    Some(done) = inputs.stopped.recv() => Order::Stop(done),
                }
            };
            let sources = Sources::of_task(self.replica.as_mut(), &mut inputs.requests, wait);
            match sources.next(order).await {
                Event::State(state) => {
                    self.state = state;
                    self.has_crashed &= !self.acts();
                }
                // After a crash, the cluster daemon returns.
                Event::Disconnected(_) => {
                    (self.replica, self.state) = (None, State::default());
                    self.local.on_disconnected();
                    self.has_crashed |= outage::is_crash(&self.paths.socket);
                    self.retry_at = self.began.elapsed() + RECONNECT_INTERVAL;
                }
                Event::Own(Order::Configure) => {
                    let settings = inputs.configured.borrow_and_update().clone();
                    self.configure(settings.as_ref());
                }
                Event::Own(Order::Stop(done)) => {
                    self.stopping = Some((done, self.began.elapsed() + RELEASE_TIMEOUT));
                    self.local.configure(None);
                }
                Event::Own(Order::End) => return,
                Event::Request(request) => self.handle(request),
                Event::Timeout | Event::Signal(()) | Event::Change(_) => {}
            }
            self.step().await;
        }
    }

    fn configure(&mut self, settings: Option<&Settings>) {
        if self.stopping.is_none() {
            self.local.configure(settings);
        }
        if let Some(Settings { timers, .. }) = settings {
            self.timers = Some(*timers);
            self.judge.set_token(timers.token);
            self.judge.set_grace(timers.grace);
        }
    }

    fn acts(&self) -> bool {
        self.state.standing == Standing::Acting
    }

    async fn step(&mut self) {
        let now = self.began.elapsed();
        if now >= self.retry_at && self.stopping.is_none() {
            if self.replica.is_none() {
                self.replica = ReplicaHandle::join(&self.paths.socket, GROUP, "watchdog").ok();
            }
            let is_connected = self.replica.is_some();
            self.retry_at = now + if is_connected { STEP_INTERVAL } else { RECONNECT_INTERVAL };
        }
        let acts = self.acts();
        self.local.adjust(now, acts, &self.state.shared).await;
        self.finish_stop(now).await;
        self.answer_questions(now);
        let (now, table) = (self.began.elapsed(), &self.state.shared);
        let renewal = self.local.feed(now, acts, table);
        let (commands, replies) = self.judge.step(now, acts, table);
        if let Some(replica) = &self.replica {
            commands.into_iter().chain(renewal).for_each(|command| replica.send(command));
        }
        for (id, result) in replies {
            let answer = result.map_or_else(|why| Answer::Refused(why.to_string()), Answer::Done);
            // The client may have closed the connection.
            self.clients
                .remove(&id)
                .into_iter()
                .for_each(|client| drop(client.send(answer.clone())));
        }
    }

    /// Lets `fenced` end when the other nodes have recorded that the watchdog stops, or cannot do
    /// so.
    async fn finish_stop(&mut self, now: Duration) {
        let Some((_, until)) = self.stopping else { return };
        let reason = if self.has_crashed {
            Some("the cluster daemon has crashed")
        } else {
            (!self.is_idle()).then_some("services may run here")
        };
        if self.local.is_running() && now < until && (self.acts() || reason.is_some()) {
            return;
        }
        self.local.end(reason.or_else(|| self.mark_unannounced_stop())).await;
        if let Some((done, _)) = self.stopping.take() {
            // The main loop does not wait any more if the daemon was killed.
            let _ = done.send(());
        }
    }

    /// Keeps `rgmanager` from starting, if the others still rely on the watchdog. Returns a reason
    /// if it must continue after all.
    fn mark_unannounced_stop(&self) -> Option<&'static str> {
        if !self.local.is_running() {
            None
        } else if unannounced::mark(&self.paths.run_dir).is_err() {
            Some("the run directory cannot be written")
        } else {
            (!self.is_idle()).then_some("rgmanager has just started")
        }
    }

    /// Whether nothing runs here that other nodes could take over.
    fn is_idle(&self) -> bool {
        let commands = std::fs::read_dir(self.paths.run_dir.join("locks"));
        !service_marker::may_have_left_services(&self.paths.run_dir, &self.boot)
            && !has_lockspaces()
            && !commands.is_ok_and(|mut commands| commands.next().is_some())
    }

    /// Answers the questions about watchdogs that have been reported, or should have been.
    fn answer_questions(&mut self, now: Duration) {
        let table = &self.state.shared;
        let is_final = |question: &mut Question| {
            let has_trouble = |node: &Node| node.name == question.node && !node.trouble.is_empty();
            now >= question.until
                || find(&question.node, table).is_ok()
                || table.nodes().values().any(has_trouble)
        };
        for Question { node, answer, wants_times, .. } in self.questions.extract_if(.., is_final) {
            let running = |(_, node): (u32, &Node)| {
                let timers = self.timers.unwrap_or_default();
                let timeout = timers.device_timeout(node.timeout);
                if wants_times {
                    return Answer::Times { timeout, failover: timers.failover(node.timeout) };
                }
                Answer::Done(format!("resets {} after {} ms", node.name, timeout.as_millis()))
            };
            let refused = |why: NoProof| Answer::Refused(why.to_string());
            // The client may have closed the connection.
            let _ = answer.send(find(&node, table).map_or_else(refused, running));
        }
    }

    fn deadline(&self) -> Duration {
        let stop = self.stopping.as_ref().map_or(self.retry_at, |(_, until)| *until);
        let judge = self.judge.deadline().filter(|_| self.acts());
        let local = self.local.deadline(self.began.elapsed(), self.acts());
        let questions = self.questions.iter().map(|question| question.until);
        [judge, local].into_iter().flatten().chain(questions).fold(stop, Duration::min)
    }

    fn handle(&mut self, request: PendingRequest) {
        let PendingRequest { ask, trusted, answer, .. } = request;
        let wants_times = matches!(ask, ControlRequest::Times { .. });
        let result = match ask {
            ControlRequest::Status { node } | ControlRequest::Times { node } => {
                let until = self.began.elapsed() + REPORT_TIMEOUT;
                return self.questions.push(Question { node, wants_times, answer, until });
            }
            ControlRequest::Stop { .. } if !trusted => Err("only root may stop a node".to_owned()),
            // The judge would wait without the token timeout.
            ControlRequest::Stop { .. } if self.timers.is_none() => {
                Err("no node has a watchdog in the configuration".to_owned())
            }
            ControlRequest::Stop { node, boot } => {
                self.requests += 1;
                match self.judge.request(self.requests, &node, &boot, &self.state.shared) {
                    Ok(()) => {
                        self.clients.insert(self.requests, answer);
                        return;
                    }
                    Err(why) => Err(why.to_string()),
                }
            }
        };
        // The client may have closed the connection.
        let _ = answer.send(result.map_or_else(Answer::Refused, Answer::Done));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn no_reset_is_judged_without_the_timeouts_of_the_cluster() {
        let dir = tempfile::tempdir().unwrap();
        let paths = HostPaths { socket: dir.path().join("none"), ..HostPaths::of_process() };
        let mut service = Service::new(paths, 1, "boot".to_owned());
        let ask = ControlRequest::Stop { node: "node2".to_owned(), boot: String::new() };
        let (answer, mut answered) = oneshot::channel();
        service.handle(PendingRequest { ask, trusted: true, pid: None, answer });
        let Ok(Answer::Refused(why)) = answered.try_recv() else { panic!("it was not refused") };
        assert_eq!(why, "no node has a watchdog in the configuration");
    }

    /// The configuration of a node without quorum can be older than that of the others.
    #[tokio::test]
    async fn a_stop_stays_unannounced_without_quorum_even_if_no_watchdog_is_configured() {
        let dir = tempfile::tempdir().unwrap();
        let (run_dir, socket) = (dir.path().to_owned(), dir.path().join("clusterd.sock"));
        unannounced::mark(&run_dir).unwrap();
        let watchdog = Watchdog::new(HostPaths { run_dir, socket, ..HostPaths::of_process() });
        watchdog.configure(None, 1).unwrap();
        watchdog.stop().await;
        assert!(unannounced::is_marked(dir.path()));
    }
}
