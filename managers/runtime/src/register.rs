//! Connects the event loop of a manager to the register of the cluster daemon.
//!
//! Two threads make the blocking calls: one follows the view, the other one sends the requests in
//! their order. Both connect again when the daemon restarts, and end after their [`Link`].

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use client::proto::Reason;
use client::register::{Bytes, Evidence, Failure, Stamp, Standing, View, Why};
use client::{Connection, Error};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::watch;
use tokio::task::spawn_blocking;

/// Delay before the next attempt to reach the daemon.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// An event of the register.
#[derive(Clone, PartialEq, Eq, Debug)]
#[expect(clippy::large_enum_variant, reason = "updates are rare, and are not stored")]
pub enum Update {
    View(View),
    /// The result of [`Link::swap`]. The view is at least as new.
    Swapped {
        tag: u64,
        result: Result<Stamp, Failure>,
    },
}

#[derive(Debug)]
enum Request {
    Swap { tag: u64, key: String, expected: Option<Stamp>, value: Option<Bytes> },
    Evidence(Evidence),
    Found,
}

/// The view of the keys with one prefix, and requests.
#[derive(Debug)]
pub struct Link {
    client: Arc<Client>,
    views: watch::Receiver<View>,
    requests: mpsc::Sender<Request>,
    results: UnboundedReceiver<Update>,
    /// Ends the thread that follows the view.
    _alive: mpsc::Sender<()>,
}

#[derive(Debug)]
struct Client {
    socket: PathBuf,
    program: &'static str,
    prefix: String,
    views: watch::Sender<View>,
}

impl Link {
    /// Starts to follow the keys that begin with `prefix`.
    #[must_use]
    pub fn start(socket: &Path, program: &'static str, prefix: &str) -> Self {
        let (sender, views) = watch::channel(View::default());
        let (socket, prefix) = (socket.to_owned(), prefix.to_owned());
        let client = Arc::new(Client { socket, program, prefix, views: sender });
        let ((requests, queue), (alive, ended)) = (mpsc::channel(), mpsc::channel());
        let (done, results) = unbounded_channel();
        let (follower, server) = (Arc::clone(&client), Arc::clone(&client));
        thread::spawn(move || follower.follow(&ended));
        thread::spawn(move || server.serve(&queue, &done));
        Self { client, views, requests, results, _alive: alive }
    }

    /// The newest view. It is the default one while the daemon is unreachable.
    #[must_use]
    pub fn view(&self) -> View {
        self.views.borrow().clone()
    }

    /// Waits for the next event. Cancel safe.
    pub async fn next(&mut self) -> Update {
        tokio::select! {
            biased;
            Ok(()) = self.views.changed() => Update::View(self.views.borrow_and_update().clone()),
            Some(result) = self.results.recv() => result,
        }
    }

    /// Starts a swap. Exactly one [`Update::Swapped`] with this tag follows.
    pub fn swap(&self, tag: u64, key: String, expected: Option<Stamp>, value: Option<Bytes>) {
        self.send(Request::Swap { tag, key, expected, value });
    }

    /// Makes one attempt to pass on evidence.
    pub fn give_evidence(&self, evidence: Evidence) {
        self.send(Request::Evidence(evidence));
    }

    /// Makes one attempt to ask for the first record.
    pub fn found(&self) {
        self.send(Request::Found);
    }

    /// See [`Connection::set_watchdog`]. Returns whether the daemon has the id, or has no register.
    pub fn set_watchdog(&self, id: Option<u64>) -> impl Future<Output = bool> + Send + use<> {
        let client = Arc::clone(&self.client);
        async move {
            let result = spawn_blocking(move || client.open()?.set_watchdog(id)).await;
            let is_needless =
                |why: Error| matches!(why, Error::NotRunning(_)) || is_old_daemon(&why);
            result.is_ok_and(|it| it.err().is_none_or(is_needless))
        }
    }

    fn send(&self, request: Request) {
        // The thread runs as long as this link exists.
        let _ = self.requests.send(request);
    }
}

impl Client {
    fn open(&self) -> Result<Connection, Error> {
        Connection::open(&self.socket, self.program)
    }

    fn follow(&self, ended: &mpsc::Receiver<()>) {
        let pause = |delay| ended.recv_timeout(delay) == Err(RecvTimeoutError::Timeout);
        loop {
            if let Ok(mut connection) = self.open() {
                let mut next = connection.register(&self.prefix);
                if next.as_ref().is_err_and(is_old_daemon) {
                    let standing = Standing::Waiting { why: Why::OldRelease, needs: [].into() };
                    self.publish(View { serial: 1, standing, ..View::default() }, true);
                    while pause(RETRY_DELAY) && connection.dispatch().is_ok() {}
                }
                while let Some(view) = next.ok().filter(|_| pause(Duration::ZERO)) {
                    let serial = view.serial;
                    self.publish(view, true);
                    next = connection.next_register(&self.prefix, serial);
                }
            }
            self.views.send_if_modified(|view| std::mem::take(view) != View::default());
            if !pause(RETRY_DELAY) {
                return;
            }
        }
    }

    /// Replaces an older view. Only the follower ends the default view, whose serial is 0, because
    /// only it notices in time that the daemon has ended.
    fn publish(&self, view: View, is_follower: bool) {
        self.views.send_if_modified(|old| {
            let is_newer = view.serial > old.serial && (is_follower || old.serial > 0);
            if is_newer {
                *old = view;
            }
            is_newer
        });
    }

    fn serve(&self, queue: &mpsc::Receiver<Request>, done: &UnboundedSender<Update>) {
        let mut open: Option<Connection> = None;
        for request in queue {
            // A connection to a daemon that has ended would make the next result unknown.
            open.take_if(|it| it.dispatch().is_err());
            open = open.or_else(|| self.open().ok());
            match (request, &mut open) {
                (Request::Swap { tag, key, expected, value }, connection) => {
                    let result = connection.as_mut().map_or(Err(Failure::Waiting), |it| {
                        let result = it.swap(&key, expected, value);
                        if let Ok(view) = it.register(&self.prefix) {
                            self.publish(view, false);
                        }
                        result.unwrap_or(Err(Failure::Unknown))
                    });
                    // Fails if the link was dropped.
                    let _ = done.send(Update::Swapped { tag, result });
                }
                // The view continues to ask if one of these fails.
                (Request::Evidence(evidence), Some(it)) => drop(it.give_evidence(evidence)),
                (Request::Found, Some(it)) => drop(it.found_register()),
                (Request::Evidence(_) | Request::Found, None) => {}
            }
        }
    }
}

/// Whether the daemon is of a release without the register.
const fn is_old_daemon(error: &Error) -> bool {
    matches!(error, Error::Refused { reason: Reason::UnknownRequest, .. })
}
