//! Signal handling. SIGTERM and SIGINT make the node leave the cluster and end the process. A
//! second one ends it immediately. SIGHUP reloads the configuration.

use std::io;

use nix::sys::signal::{SigSet, Signal};
use tokio::signal::unix::{self, SignalKind, signal};
use tokio::sync::oneshot;

/// Meaning of a signal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Request {
    /// Leave the cluster and exit.
    Stop,
    /// Reload the configuration.
    Reload,
}

/// Unblocks the signals that this process handles. A parent process may have blocked them, and the
/// signal mask is inherited, so that the daemon could not be stopped. Must be called before a
/// second thread starts.
pub(super) fn unblock() {
    let mut signals = SigSet::empty();
    for signal in [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP] {
        signals.add(signal);
    }
    if let Err(errno) = signals.thread_unblock() {
        tracing::warn!(target: "MAIN", "cannot unblock signals: {errno}");
    }
}

/// Handlers for the signals of this process.
#[derive(Debug)]
pub(super) struct Signals(Source);

#[derive(Debug)]
enum Source {
    Process { terminate: unix::Signal, interrupt: unix::Signal, hangup: unix::Signal },
    Program(oneshot::Receiver<()>),
}

impl Signals {
    /// Installs the handlers. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// The operating system refuses a handler.
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self(Source::Process {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hangup: signal(SignalKind::hangup())?,
        }))
    }

    /// Installs no handler. The node stops when the sender of `stop` is used or dropped.
    pub(super) const fn embedded(stop: oneshot::Receiver<()>) -> Self {
        Self(Source::Program(stop))
    }

    /// Waits for the next signal. Cancel safe.
    pub(super) async fn next(&mut self) -> Request {
        match &mut self.0 {
            Source::Process { terminate, interrupt, hangup } => tokio::select! {
                Some(()) = terminate.recv() => Request::Stop,
                Some(()) = interrupt.recv() => Request::Stop,
                Some(()) = hangup.recv() => Request::Reload,
                else => std::future::pending().await,
            },
            Source::Program(stop) if stop.is_terminated() => std::future::pending().await,
            Source::Program(stop) => {
                let _ = stop.await;
                Request::Stop
            }
        }
    }
}
