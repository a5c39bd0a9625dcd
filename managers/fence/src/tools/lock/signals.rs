//! Signals that `cluster-lock` passes on to its command.

use std::future::poll_fn;
use std::task::Poll;

use procfs_core::FromRead;
use procfs_core::process::Status;
use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind};

/// Whether this process ignores a signal.
pub(super) fn is_ignored(signal: Signal) -> bool {
    let status = Status::from_file("/proc/self/status");
    status.is_ok_and(|status| status.sigign >> (signal.as_raw() - 1) & 1 == 1)
}

/// Handlers of the signals that are passed on.
pub(super) struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    /// Installs the handlers. A signal that the caller ignores, as `nohup` does, stays ignored here
    /// and in the command.
    pub(super) fn new() -> std::io::Result<Self> {
        let all =
            [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM, Signal::USR1, Signal::USR2];
        let handler = |it: Signal| Ok((it, unix::signal(SignalKind::from_raw(it.as_raw()))?));
        all.into_iter()
            .filter(|it| !is_ignored(*it))
            .map(handler)
            .collect::<Result<_, _>>()
            .map(Self)
    }

    pub(super) async fn next(&mut self) -> Signal {
        poll_fn(|context| {
            let received = self.0.iter_mut().find_map(|(signal, handler)| {
                handler.poll_recv(context).is_ready().then_some(*signal)
            });
            received.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}
