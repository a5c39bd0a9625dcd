//! Watches the cluster daemon, `fenced`, `rgmanager` and `cluster-files`, and updates the shared
//! state.
//!
//! All of them send a notice on every change, so little is polled. After a notice of the daemon,
//! and when a client requests the page or the metrics, the facts are collected as for `cluster
//! status`, unless they are recent. That also finds a manager that hangs. Lost connections are
//! retried every second.
//!
//! A host that runs Corosync instead is queried with Corosync's tools, every few seconds.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use client::Error;
use client::tasks::Daemon;
use control::{Facts, FenceRequest, Managers, ServiceRequest};
use health::Code;
use health::corosync::CorosyncState;
use runtime::control::Question;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tracing::info;

use crate::hooks::Hooks;
use crate::problem_events::code_of;
use crate::state::{ClusterState, Event};

/// Delay before the next connection attempt.
const RETRY_DELAY: Duration = Duration::from_secs(1);

const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// Changes within this time cause a single query.
const BATCH_DELAY: Duration = Duration::from_millis(50);

/// A state that is not older is served without another query.
const MAX_AGE: Duration = Duration::from_millis(500);

/// No notice reports a link that fails or a local manager that hangs, so the daemon and the
/// managers are polled at this interval.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Interval between queries of Corosync, which needs four processes for each.
const COROSYNC_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Maximum length of a line from a manager, bytes.
const MAX_LINE: u64 = 16 << 20;

/// The shared state, and the channel for refresh requests.
#[derive(Debug)]
pub struct Watcher {
    state: Mutex<ClusterState>,
    requests: mpsc::Sender<oneshot::Sender<()>>,
    hooks: Hooks,
}

/// Requests for a new query. Each is answered when the state has been updated.
pub type RefreshRequests = mpsc::Receiver<oneshot::Sender<()>>;

impl Watcher {
    /// Creates an empty state. The hooks receive all events.
    #[must_use]
    pub fn new(hooks: Hooks) -> (Arc<Self>, RefreshRequests) {
        let (requests, receiver) = mpsc::channel(64);
        (Arc::new(Self { state: Mutex::default(), requests, hooks }), receiver)
    }

    pub const fn hooks(&self) -> &Hooks {
        &self.hooks
    }

    /// Locks the shared state.
    pub fn state(&self) -> MutexGuard<'_, ClusterState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until the state is recent, or the daemon does not reply.
    pub async fn refresh(&self) {
        let (request, answer) = oneshot::channel();
        if self.requests.send(request).await.is_ok() {
            // If there is no answer in time, the old state is served.
            let _ = timeout(2 * REPLY_TIMEOUT, answer).await;
        }
    }

    fn update(&self, facts: Facts, first: bool) {
        self.record(|state, at| state.update_facts(at, facts, first));
        let mut state = self.state();
        let new = state.update_problems(unix_time());
        new.iter().for_each(|(event, code)| self.send(&state, event, Some(*code)));
    }

    fn record(&self, change: impl FnOnce(&mut ClusterState, i64) -> Vec<Event>) {
        let mut state = self.state();
        let new = change(&mut state, unix_time());
        new.iter().for_each(|event| self.send(&state, event, code_of(event)));
    }

    fn send(&self, state: &ClusterState, event: &Event, code: Option<Code>) {
        let status = state.picture().map(|picture| &picture.status);
        let (cluster, by) = status.map_or(("", ""), |status| (&status.cluster, &status.me.name));
        info!(kind = event.kind, node = ?event.nodes, "{}", event.text.escape_debug());
        self.hooks.notify_of(event, code, cluster, by);
    }
}

pub(crate) fn unix_time() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_secs()).unwrap_or(i64::MAX)
}

/// Keeps a connection to the daemon at `socket` open.
pub async fn daemon(watcher: Arc<Watcher>, socket: PathBuf, mut requests: RefreshRequests) {
    let mut next_corosync = Instant::now();
    let managers = Managers::beside(&socket).with_timeout(REPLY_TIMEOUT);
    loop {
        let ended = match Daemon::open(&socket, "cluster-monitor").await {
            Ok(daemon) => follow_connection(&watcher, &daemon, &managers, &mut requests).await,
            Err(why) => Err(why),
        };
        let mut delay = RETRY_DELAY;
        if let Err(why) = ended {
            let is_due = Instant::now() >= next_corosync;
            if is_due {
                next_corosync = Instant::now() + COROSYNC_POLL_INTERVAL;
            }
            if is_due && query_corosync(&watcher).await {
                delay = COROSYNC_POLL_INTERVAL;
            } else {
                watcher.record(|state, at| state.daemon_lost(at, why.to_string()));
            }
        }
        let until = Instant::now() + delay;
        while let Ok(request) = timeout_at(until, requests.recv()).await {
            let Some(request) = request else { return };
            let _ = request.send(());
        }
    }
}

/// Queries Corosync. Returns false if this host does not run it, or if it refuses this program.
async fn query_corosync(watcher: &Watcher) -> bool {
    let Ok(Ok(state)) = tokio::task::spawn_blocking(CorosyncState::take).await else {
        return false;
    };
    let is_corosync =
        |state: &ClusterState| state.picture().is_some_and(|picture| picture.status.is_corosync());
    watcher.record(|cluster, at| {
        let first = !is_corosync(cluster);
        cluster.update(at, state.picture, first)
    });
    true
}

/// Queries the daemon after each change and on request. Returns when the connection fails, or when
/// all senders of requests are gone.
async fn follow_connection(
    watcher: &Watcher,
    daemon: &Daemon,
    managers: &Managers,
    requests: &mut RefreshRequests,
) -> Result<(), Error> {
    daemon
        .ask(|connection| {
            connection.set_reply_timeout(Some(REPLY_TIMEOUT));
            connection.watch(true)
        })
        .await?;
    let mut first = true;
    let mut waiting: Vec<oneshot::Sender<()>> = Vec::new();
    loop {
        let managers = managers.clone();
        match daemon.ask(move |daemon| Facts::collect(daemon, &managers)).await {
            Ok(facts) => {
                watcher.update(facts, first);
                first = false;
            }
            Err(why) if why.is_harmless() => {
                watcher.record(|state, at| state.daemon_lost(at, why.to_string()));
            }
            Err(why) => return Err(why),
        }
        for request in waiting.drain(..) {
            // The client may have disconnected.
            let _ = request.send(());
        }
        let updated = Instant::now();
        let is_away = watcher.state().away().is_some();
        loop {
            tokio::select! {
                change = daemon.change() => {
                    change?;
                    let until = Instant::now() + BATCH_DELAY;
                    while let Ok(change) = timeout_at(until, daemon.change()).await {
                        change?;
                    }
                    break;
                }
                request = requests.recv() => {
                    let Some(request) = request else { return Ok(()) };
                    if updated.elapsed() >= MAX_AGE {
                        waiting.push(request);
                        break;
                    }
                    let _ = request.send(());
                }
                () = sleep_until(updated + RETRY_DELAY), if is_away => break,
                () = sleep_until(updated + POLL_INTERVAL) => break,
            }
        }
    }
}

/// Keeps a connection to `fenced` open. `run_dir` is the directory of its socket.
pub async fn fenced(watcher: Arc<Watcher>, run_dir: PathBuf) {
    use control::FenceReply as Answer;
    let view = |answer| match answer {
        Answer::Domain(view) => Some(*view),
        Answer::Dump(_)
        | Answer::Done
        | Answer::StillMember
        | Answer::Refused(_)
        | Answer::Follow(_) => None,
    };
    let note = |answer: Option<Answer>| {
        watcher.record(|state, at| state.update_fencing(at, answer.and_then(view)));
    };
    manager(&run_dir, FenceRequest::Follow, note).await;
}

/// Keeps a connection to `rgmanager` open. `run_dir` is the directory of its socket.
pub async fn rgmanager(watcher: Arc<Watcher>, run_dir: PathBuf) {
    use control::ServiceReply as Answer;
    let view = |answer| match answer {
        Answer::Services(view) => Some(*view),
        Answer::Done { .. } | Answer::Refused(_) | Answer::Follow(_) => None,
    };
    let note = |answer: Option<Answer>| {
        watcher.record(|state, at| state.update_services(at, answer.and_then(view)));
    };
    manager(&run_dir, ServiceRequest::Follow, note).await;
}

/// Keeps a connection to `cluster-files` open. `run_dir` is the directory of its socket.
pub async fn files(watcher: Arc<Watcher>, run_dir: PathBuf) {
    use runtime::files::{Reply, Request};
    let note = |reply: Option<Reply>| {
        let groups = if let Some(Reply::Summary(it)) = reply { Some(it) } else { None };
        watcher.record(|state, _| {
            state.set_files(groups);
            Vec::new()
        });
    };
    manager(&run_dir, Request::Follow, note).await;
}

/// Sends a query to a manager and passes on each reply, or `None` while it does not run.
async fn manager<Q: Question>(run_dir: &Path, request: Q, note: impl Fn(Option<Q::Answer>)) {
    // Serialization of a query cannot fail.
    let request = serde_json::to_vec(&request).unwrap_or_default();
    loop {
        // The manager may not be installed, which is no error.
        let _ = answers::<Q>(run_dir, &request, &note).await;
        note(None);
        sleep(RETRY_DELAY).await;
    }
}

async fn answers<Q: Question>(
    run_dir: &Path,
    request: &[u8],
    note: impl Fn(Option<Q::Answer>),
) -> io::Result<()> {
    let mut stream = UnixStream::connect(run_dir.join(Q::SOCKET)).await?;
    stream.write_all(&[request, b"\n"].concat()).await?;
    let mut lines = BufReader::new(stream);
    loop {
        let mut line = Vec::new();
        if (&mut lines).take(MAX_LINE).read_until(b'\n', &mut line).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        note(Some(serde_json::from_slice(&line)?));
    }
}
