//! Queries the LDAP directory that the configuration comes from: at startup, when an operator
//! requests a newer version, and periodically while the node runs.
//!
//! The query runs in a child process ([`crate::directory`]), and a thread of its own waits for that
//! process, so a slow or hostile server cannot delay the ring or block the thread pool that writes
//! to the disk. At most one query runs at a time. Requests that arrive during a query share the
//! next one.

pub(super) mod follower;
mod notifications;

use std::path::Path;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};
use tracing::error;

use self::notifications::Notifications;
use super::realtime;
use super::reload::files::{protect, protect_secret};
use crate::directory::child::{Child, FetchError};
use crate::directory::program;
use crate::options::{Loader, Options};
use crate::stack::command::RequestId;

/// Name of this source in error messages and in replies about a newer version.
pub(super) const SOURCE: &str = "directory";

/// The files from which the units take the settings of the client.
const VARIABLE_FILES: [&str; 2] = ["/etc/default/cman", "/etc/sysconfig/cman"];

/// Maximum number of requests that wait for a query.
const MAX_WAITING: usize = 64;

/// Stack size of the thread that waits for the child process, bytes.
const STACK: usize = 256 << 10;

/// The text of the configuration, or why there is none.
type Answer = Result<Vec<u8>, FetchError>;

/// Too many requests wait for a query.
#[derive(Debug, thiserror::Error)]
#[error("{MAX_WAITING} requests are waiting for the directory: try again later")]
pub(crate) struct QueueFull;

/// An event of the directory.
#[derive(Debug)]
pub(crate) enum DirectoryEvent {
    /// The polling interval is over, or a server has announced a change.
    PollDue,
    /// A query has finished. The ids are those of the requests that it answers, if any.
    Answered(Vec<RequestId>, Result<Vec<u8>, FetchError>),
}

/// Client of the directory. If the configuration comes from a file, it has no child process to
/// start and never reports an event.
#[derive(Debug)]
pub(crate) struct Directory {
    child: Option<Child>,
    answers: mpsc::Receiver<Answer>,
    answered: mpsc::Sender<Answer>,
    /// Requests that the running query will answer; `None` if no query is running.
    asking: Option<Vec<RequestId>>,
    /// Requests for the next query.
    waiting: Vec<RequestId>,
    pace: Option<(Duration, Interval)>,
    notifications: Notifications,
}

impl Directory {
    /// Creates the client for the configuration source that the options select.
    #[must_use]
    pub(crate) fn new(options: &Options) -> Self {
        let asked = options.loader() == Loader::Directory;
        let (answered, answers) = mpsc::channel(1);
        Self {
            child: asked.then(|| client(options)),
            answers,
            answered,
            asking: None,
            waiting: Vec::new(),
            pace: None,
            notifications: Notifications::default(),
        }
    }

    /// Until the next poll, waits for a server to announce another version than `known`. Does
    /// nothing if the servers do not support change notifications, or if the last announcement led
    /// to the same version.
    pub(crate) fn listen(&mut self, known: u64) {
        let Some(((every, _), child)) = self.pace.as_ref().zip(self.child.as_ref()) else { return };
        if let Some(sender) = self.notifications.begin(known) {
            start(child.clone().for_change(known, *every), &sender);
        }
    }

    /// Whether the configuration comes from a directory.
    #[must_use]
    pub(crate) const fn is_there(&self) -> bool {
        self.child.is_some()
    }

    /// Sets the polling interval; `None` stops polling. Must be called inside a tokio runtime.
    pub(crate) fn set_pace(&mut self, every: Option<Duration>) {
        let now = self.pace.as_ref().map(|(every, _)| *every);
        if !self.is_there() || now == every {
            return;
        }
        self.pace = every.map(|every| {
            let mut interval = interval_at(Instant::now() + every, every);
            interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
            (every, interval)
        });
    }

    /// Starts a query for a client request, or queues the request while another query is running.
    ///
    /// # Errors
    /// Too many requests are waiting.
    pub(crate) fn fetch(&mut self, request: RequestId) -> Result<(), QueueFull> {
        if self.waiting.len() >= MAX_WAITING {
            return Err(QueueFull);
        }
        self.waiting.push(request);
        self.query();
        Ok(())
    }

    /// Starts a query unless one is running.
    pub(crate) fn query(&mut self) {
        let Some(child) = self.child.clone().filter(|_| self.asking.is_none()) else { return };
        self.asking = Some(std::mem::take(&mut self.waiting));
        start(child, &self.answered);
    }

    /// Waits for the next event. Cancel safe.
    pub(crate) async fn next(&mut self) -> DirectoryEvent {
        let tick = async {
            match &mut self.pace {
                Some((_, interval)) => drop(interval.tick().await),
                None => std::future::pending().await,
            }
        };
        let notifications = &mut self.notifications;
        let answer = tokio::select! {
            answer = self.answers.recv() => answer,
            () = tick => return DirectoryEvent::PollDue,
            () = notifications.changes() => return DirectoryEvent::PollDue,
        };
        let answer = answer.expect("this struct holds a sender");
        let requests = self.asking.take().unwrap_or_default();
        if !self.waiting.is_empty() {
            self.query();
        }
        DirectoryEvent::Answered(requests, answer)
    }
}

/// Runs the child process on a thread of its own and sends the result to `to`.
fn start(child: Child, to: &mpsc::Sender<Answer>) {
    let answers = to.clone();
    let ask = move || {
        realtime::leave();
        // Fails only during shutdown, when nothing waits for the answer.
        let _ = answers.blocking_send(child.run());
    };
    let thread = std::thread::Builder::new().name(SOURCE.into()).stack_size(STACK);
    if let Err(why) = thread.spawn(ask) {
        error!(target: "MAIN", "cannot start a thread to query the directory: {why}");
        let why = FetchError::No(format!("cannot start a thread: {why}"));
        // The channel has room because no other query is running.
        let _ = to.try_send(Err(why));
    }
}

/// Queries the directory at startup, and blocks until it answers.
///
/// # Errors
/// The reason why there is no answer.
pub(super) fn ask(options: &Options) -> Answer {
    client(options).run()
}

fn client(options: &Options) -> Child {
    let variables = vec![("CLUSTER_LIB_DIR", options.lib_dir.clone().into())];
    Child::new(program(), options.loader_timeout).with_variables(variables)
}

/// Keeps other users from reading the password of the directory.
pub(super) fn protect_variables(options: &Options) -> std::io::Result<()> {
    if options.loader() != Loader::Directory {
        return Ok(());
    }
    let [debian, rhel] = VARIABLE_FILES.map(|file| protect(Path::new(file)));
    let named = std::env::var("COROSYNC_LDAP_BINDPWD_FILE").unwrap_or_default();
    debian.and(rhel).and(protect_secret(Path::new(confdb::boolean::unquote(&named))))
}
