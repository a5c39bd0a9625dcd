//! Signals that `cluster-lock` passes on to its command.

use std::fs;
use std::future::poll_fn;
use std::task::Poll;

use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind};

/// Handlers of the signals that end a command.
pub(super) struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    /// Installs the handlers. A signal that the caller ignores, as `nohup` does, stays ignored here
    /// and in the command.
    pub(super) fn new() -> std::io::Result<Self> {
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
        let ignored = ignored.and_then(|mask| u128::from_str_radix(mask.trim(), 16).ok());
        let is_handled = |signal: &Signal| ignored.unwrap_or(0) >> (signal.as_raw() - 1) & 1 == 0;
        let all = [Signal::HUP, Signal::INT, Signal::QUIT, Signal::TERM];
        let handler = |it: Signal| Ok((it, unix::signal(SignalKind::from_raw(it.as_raw()))?));
        all.into_iter().filter(is_handled).map(handler).collect::<Result<_, _>>().map(Self)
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
