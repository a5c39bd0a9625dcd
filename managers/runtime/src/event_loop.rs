//! The event loop that all managers share: signals, readiness, the order of events, and the loss of
//! the cluster daemon.
//!
//! A manager calls [`Sources::next`] in a loop, and keeps only its own events and its policy. The
//! policies for [`Event::Disconnected`] differ, and use [`crate::outage`].

use std::future::pending;
use std::io;
use std::time::Duration;

use client::Change;
use client::tasks::Daemon;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::{Receiver, channel};

use crate::control::{PendingRequest, Question};
use crate::replica::{ReplicaHandle, Shared, State};

/// The signals that end a manager, for [`signals`].
pub const STOP: [(SignalKind, ()); 2] =
    [(SignalKind::terminate(), ()), (SignalKind::interrupt(), ())];

/// Longest wait for an event, so that a timeout can be [`Duration::MAX`].
const MAX_WAIT: Duration = Duration::from_secs(3600);

/// Catches these signals from now on. Each is reported once, with its meaning.
///
/// # Errors
/// A handler cannot be installed.
pub fn signals<G: Copy + Send + 'static>(kinds: &[(SignalKind, G)]) -> io::Result<Receiver<G>> {
    let (sender, receiver) = channel(1);
    for &(kind, meaning) in kinds {
        let (mut signals, sender) = (signal(kind)?, sender.clone());
        tokio::spawn(async move {
            signals.recv().await;
            // Fails if the loop has ended.
            let _ = sender.send(meaning).await;
        });
    }
    Ok(receiver)
}

/// Reports to systemd that this process has started. Without systemd it does nothing.
pub fn notify_ready() {
    let _ = sd_notify::notify(&[sd_notify::NotifyState::Ready]);
}

/// The random id that the kernel chose at the boot of this host.
///
/// # Errors
/// `/proc` is not mounted.
pub fn boot_id() -> io::Result<String> {
    Ok(std::fs::read_to_string("/proc/sys/kernel/random/boot_id")?.trim().to_owned())
}

/// An event for a manager. If several are ready, the first in this list is returned, so a manager
/// never serves a request with an outdated view. `Own` and `Request` take turns at random.
pub enum Event<S, Q: Question, G, O> {
    Signal(G),
    /// The newest replicated state.
    State(State<S>),
    /// A connection to the cluster daemon has ended, for this reason. Every later call returns this
    /// again, unless the replica and the daemon are left out.
    Disconnected(String),
    Change(Change),
    Own(O),
    Request(PendingRequest<Q>),
    /// The timeout has expired. A stream of other events delays this one.
    Timeout,
}

/// Everything that a loop waits for, apart from its own events. `None` leaves a source out.
pub struct Sources<'a, S: Shared, Q: Question, G = ()> {
    pub signals: Option<&'a mut Receiver<G>>,
    pub replica: Option<&'a mut ReplicaHandle<S>>,
    pub daemon: Option<&'a Daemon>,
    pub requests: &'a mut Receiver<PendingRequest<Q>>,
    pub timeout: Duration,
}

impl<'a, S: Shared, Q: Question> Sources<'a, S, Q> {
    /// The sources of a loop beside the main one, which has neither signals nor changes.
    pub const fn of_task(
        replica: Option<&'a mut ReplicaHandle<S>>,
        requests: &'a mut Receiver<PendingRequest<Q>>,
        timeout: Duration,
    ) -> Self {
        Self { signals: None, replica, daemon: None, requests, timeout }
    }
}

impl<S: Shared, Q: Question, G> Sources<'_, S, Q, G> {
    /// Waits for the next event. `own` must be cancel safe.
    pub async fn next<O>(self, own: impl Future<Output = O>) -> Event<S, Q, G, O> {
        let Self { signals, replica, daemon, requests, timeout } = self;
        let work = async {
            tokio::select! {
                event = own => Event::Own(event),
                Some(request) = requests.recv() => Event::Request(request),
            }
        };
        let closed = || Event::Disconnected(client::Error::Lost.to_string());
        tokio::select! {
            biased;
            Some(signal) = optional(signals.map(Receiver::recv)) => Event::Signal(signal),
            state = optional(replica.map(ReplicaHandle::next)) => {
                state.map_or_else(closed, Event::State)
            }
            change = optional(daemon.map(Daemon::change)) => {
                change.map_or_else(|why| Event::Disconnected(why.to_string()), Event::Change)
            }
            event = work => event,
            () = tokio::time::sleep(timeout.min(MAX_WAIT)) => Event::Timeout,
        }
    }
}

async fn optional<T>(source: Option<impl Future<Output = T>>) -> T {
    match source {
        Some(source) => source.await,
        None => pending().await,
    }
}
