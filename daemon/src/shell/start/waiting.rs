//! Waits for the network before the start. The daemon already answers programs, and reports the
//! missing part to the log and to the service manager.
//!
//! The node is no member and sends nothing: in two-node mode a node that starts without a network
//! would be quorate alone, and fence its healthy peer. The service manager does not consider the
//! unit started, so units that need the cluster wait as well. The daemon extends the start timeout
//! of its unit regularly. Corrected names and files are noticed, so that nobody has to start the
//! daemon again.

use std::future::pending;
use std::time::Duration;

use confdb::cluster::local::LocalError;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, interval};
use totem::RingSeq;
use tracing::{info, warn};

use super::files::Lock;
use super::missing::{Missing, read};
use super::{StartError, listen, log, reply_context};
use crate::ipc::listener::ListeningSocket;
use crate::ipc::translate::context::ShellStatus;
use crate::ipc::{Incoming, Ipc};
use crate::net::host_addresses::Changes;
use crate::options::Options;
use crate::shell::CLOSE_TIMEOUT;
use crate::shell::clock::Clock;
use crate::shell::logging::Logging;
use crate::shell::lookup::LOOKUP_INTERVAL;
use crate::shell::ready::Readiness;
use crate::shell::signals::{Request, Signals};
use crate::stack::command::Command;
use crate::stack::effect::{Effect, FileJob, NotReloaded, ObjectRefused, Reply};
use crate::stack::{Stack, StoredConfiguration};

/// Interval between two extensions of the daemon's start timeout in the service manager.
const EXTEND_INTERVAL: Duration = Duration::from_secs(20);

/// Time after a change of interfaces during which a host may match none of the nodes: its other
/// addresses may appear later than the first one.
const SETTLE: Duration = Duration::from_secs(60);

/// Result of the wait.
#[derive(Debug)]
pub(super) enum Waited {
    /// Nothing is missing any more. Programs connect to this socket, and are served when the node
    /// starts.
    Over(Option<ListeningSocket>),
    /// An operator or the service manager stopped the daemon.
    Stopped,
}

/// A daemon that has not started yet.
struct Waiting<'a> {
    options: &'a Options,
    missing: Missing,
    readiness: &'a mut Readiness,
    logging: Logging,
    ipc: Ipc,
    /// Answers requests about the node. This stack gets no packets and no timer events, so it never
    /// forms a ring.
    stack: Stack,
    clock: Clock,
}

/// Waits until the network has provided the missing part.
///
/// # Errors
/// The start now fails for another reason.
pub(super) fn wait(
    options: &Options,
    missing: Missing,
    listening: Option<ListeningSocket>,
    readiness: &mut Readiness,
    logging: &mut Option<Logging>,
) -> Result<Waited, StartError> {
    crate::shell::disk::make_dir(&options.run_dir)?;
    let _lock = Lock::take(&options.run_dir)?;
    let logging = log(options, &missing.settings, logging)?;
    logging.started();
    let system = |why: std::io::Error| StartError::System("wait for the network", why.to_string());
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(system)?;
    let waited = runtime.block_on(async {
        let waiting = Waiting::open(options, missing, listening, readiness, logging)?;
        waiting.run(Signals::new().map_err(system)?).await
    });
    // A silent name server must not keep the process alive.
    runtime.shutdown_background();
    waited
}

impl<'a> Waiting<'a> {
    fn open(
        options: &'a Options,
        missing: Missing,
        listening: Option<ListeningSocket>,
        readiness: &'a mut Readiness,
        logging: Logging,
    ) -> Result<Self, StartError> {
        let mut clock = Clock::new();
        let settings = &missing.settings;
        let text = confdb::load::normalize::normalize(&missing.text).into_owned().into();
        let held = StoredConfiguration { text, ..StoredConfiguration::default() };
        let config = settings
            .stack(1, 1, RingSeq::default(), held)
            .map_err(|why| StartError::System("configure the ring", why.to_string()))?;
        let ipc = listen(options, reply_context(settings, Vec::new()), listening)?;
        let stack = Stack::new(config, clock.now());
        let mut waiting = Self { options, missing, readiness, logging, ipc, stack, clock };
        waiting.report();
        Ok(waiting)
    }

    /// Reports the missing part to the log, to programs and to the service manager.
    fn report(&mut self) {
        warn!(target: "MAIN", "{}: this node joins as soon as it is there", self.missing);
        self.ipc.set_status(ShellStatus {
            at_origin: self.clock.unix_time_at_origin(),
            waits: vec![self.missing.what.clone()],
            offline: true,
            ..ShellStatus::default()
        });
        self.readiness.waits(self.missing.to_string());
    }

    async fn run(mut self, mut signals: Signals) -> Result<Waited, StartError> {
        let mut changes = Changes::new();
        let (mut pace, mut pulse) = (interval(LOOKUP_INTERVAL), interval(EXTEND_INTERVAL));
        let mut looking: Option<JoinHandle<Result<(), StartError>>> = None;
        // The missing part may have appeared before changes were reported.
        let (mut look, mut changed) = (true, Instant::now());
        let is_over = loop {
            if look && looking.is_none() {
                look = false;
                let options = self.options.clone();
                looking = Some(spawn_blocking(move || read(&options).map(drop)));
            }
            tokio::select! {
                incoming = self.ipc.next() => if self.serve(incoming) {
                    break false;
                },
                request = signals.next() => match request {
                    Request::Stop => break false,
                    Request::Reload => self.logging.reopen(),
                },
                () = change(changes.as_mut()) => (look, changed) = (true, Instant::now()),
                // No event announces a changed name or file.
                _ = pace.tick() => look = true,
                _ = pulse.tick() => self.readiness.waits(self.missing.to_string()),
                found = result(looking.as_mut()) => {
                    looking = None;
                    if self.judge(found, changed)? {
                        break true;
                    }
                }
            }
        };
        if is_over {
            info!(target: "MAIN", "the network is there: starting");
            return Ok(Waited::Over(self.ipc.hand_on(CLOSE_TIMEOUT).await));
        }
        info!(target: "MAIN", "stop requested: this node had not started");
        self.ipc.close(CLOSE_TIMEOUT).await;
        Ok(Waited::Stopped)
    }

    /// Whether the start can succeed now.
    fn judge(
        &mut self,
        found: Result<(), StartError>,
        changed: Instant,
    ) -> Result<bool, StartError> {
        match found {
            Ok(()) => Ok(true),
            Err(StartError::Missing(missing)) => {
                if missing.what != self.missing.what {
                    self.missing = missing;
                    self.report();
                }
                Ok(false)
            }
            Err(StartError::Local(LocalError::Unknown { .. })) if changed.elapsed() < SETTLE => {
                Ok(false)
            }
            // An operator may be writing the file.
            Err(why @ (StartError::Read { .. } | StartError::Configuration(_))) => {
                let why = why.to_string();
                let what = format!("a valid configuration: {}", why.lines().next().unwrap_or(&why));
                if what != self.missing.what {
                    self.missing.what = what;
                    self.report();
                }
                Ok(false)
            }
            Err(why) => Err(why),
        }
    }

    /// Answers a program. Returns whether the program stopped this node.
    fn serve(&mut self, incoming: Incoming) -> bool {
        let now = self.clock.now();
        match incoming {
            // The node is in no cluster, so no other node has to be asked or notified.
            Incoming::Command { request, command: Command::Leave(_) | Command::Stop } => {
                self.ipc.reply(request, &Reply::Done);
                return true;
            }
            Incoming::Command { request, command } => {
                if command.shows_connections() || self.stack.lacks_session(request.session) {
                    self.stack.connected(self.ipc.connections());
                }
                self.stack.command(now, request, command);
            }
            Incoming::Gone(session) => self.stack.remove_session(now, session),
            Incoming::ReopenLogs(request) => {
                self.logging.reopen();
                self.ipc.reply(request, &Reply::Done);
            }
            Incoming::CaughtUp => {}
        }
        let mut stopped = false;
        loop {
            match self.stack.poll() {
                Effect::Reply { to, reply } => self.ipc.reply(to, &not_joined(reply)),
                Effect::Notify { to, notice } => self.ipc.notify(to, &notice),
                Effect::NotifyAll { to, notice } => self.ipc.notify_all(&to, &notice),
                Effect::File(FileJob::Fetch(request)) => {
                    self.stack.fetched(now, request, Err(self.missing.to_string()));
                }
                Effect::File(FileJob::Try { request, .. }) => {
                    self.stack.tried(now, request, Err(self.missing.to_string()));
                }
                Effect::Exit(_) => stopped = true,
                Effect::Debug(on) => self.logging.set_debug(on),
                Effect::File(
                    FileJob::Stage { .. } | FileJob::Unstage(_) | FileJob::Activate { .. },
                )
                | Effect::Send { .. }
                | Effect::Store(_)
                | Effect::StoreQuorum(_)
                | Effect::Report(_)
                | Effect::Key(_)
                | Effect::Admit(_) => {}
                Effect::Wait(_) => return stopped,
            }
        }
    }
}

/// Replaces the advice to try again in a reply, because it does not help while this node is on no
/// ring.
fn not_joined(mut reply: Reply) -> Reply {
    if let Reply::Reload(Err(why)) | Reply::Objects(Err(ObjectRefused::NotWritten(why))) =
        &mut reply
        && *why == NotReloaded::Interrupted
    {
        *why = NotReloaded::NotJoined;
    }
    reply
}

async fn change(changes: Option<&mut Changes>) {
    match changes {
        Some(changes) => changes.next().await,
        None => pending().await,
    }
}

/// Waits for the result of the current check; forever if there is none.
async fn result(
    looking: Option<&mut JoinHandle<Result<(), StartError>>>,
) -> Result<(), StartError> {
    match looking {
        Some(looking) => looking.await.unwrap_or_else(|why| {
            Err(StartError::System("look at the configuration", why.to_string()))
        }),
        None => pending().await,
    }
}
