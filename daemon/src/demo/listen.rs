//! Event queue of the demonstration: reports of the daemons, and signals of the operator.
//!
//! Nothing is polled. One thread per daemon waits until the daemon is ready, then subscribes to
//! changes of membership and quorum. Another thread waits for signals.

use std::path::{Path, PathBuf};
use std::process::ChildStdout;
use std::sync::mpsc::Sender;
use std::thread;
use std::time::Instant;

use client::{Change, Connection, Error, Status};
use nix::sys::signal::{SigSet, Signal};
use testbed::home;

use super::views::NodeView;

/// Client name of this connection in the logs of the daemons.
const NAME: &str = "clusterd demo";

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum DemoEvent {
    /// A report from a daemon.
    Node {
        /// Index of the node, counted from 0.
        index: usize,
        /// Number of earlier daemons of the same node. Reports of an earlier daemon are ignored.
        run: u32,
        report: NodeReport,
    },
    /// A signal asks the demonstration to stop.
    Stop,
}

/// State of a daemon.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum NodeReport {
    /// The start failed. The text is the reason that the daemon gave, or empty.
    NotStarted(String),
    /// Changed membership or quorum.
    View(NodeView),
    /// The daemon closed the connection.
    Gone,
    /// The daemon's answer is invalid, or a request failed.
    Misunderstood(String),
}

/// Blocked termination signals: SIGINT, SIGTERM and SIGHUP.
#[derive(Debug)]
pub(super) struct Blocked(SigSet);

/// Blocks the termination signals for this thread and those that it starts later.
pub(super) fn block() -> Result<Blocked, nix::Error> {
    let mut set = SigSet::empty();
    for signal in [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP] {
        set.add(signal);
    }
    set.thread_block()?;
    Ok(Blocked(set))
}

impl Blocked {
    /// Starts a thread that queues these signals, including those that are already pending.
    pub(super) fn listen(self, events: Sender<DemoEvent>) {
        let Self(set) = self;
        thread::spawn(move || while set.wait().is_ok() && events.send(DemoEvent::Stop).is_ok() {});
    }
}

/// Starts a thread that reports the state of one daemon until the connection ends.
pub(super) fn daemon(
    index: usize,
    run: u32,
    pipe: Option<ChildStdout>,
    socket: PathBuf,
    events: Sender<DemoEvent>,
) {
    let send = move |report| events.send(DemoEvent::Node { index, run, report }).is_ok();
    thread::spawn(move || {
        let ready = pipe.map_or(Ok(()), home::ready);
        let end = match ready {
            Err(why) => NodeReport::NotStarted(why),
            Ok(()) => match views(&socket, &send) {
                Ok(()) | Err(Error::Lost | Error::NotRunning(_)) => NodeReport::Gone,
                Err(why) => NodeReport::Misunderstood(why.to_string()),
            },
        };
        // Fails only when the demonstration is over.
        let _ = send(end);
    });
}

fn views(socket: &Path, send: &impl Fn(NodeReport) -> bool) -> Result<(), Error> {
    let mut daemon = Connection::open(socket, NAME)?;
    daemon.watch(true)?;
    let mut at = Instant::now();
    loop {
        let status = daemon.status()?;
        // During a configuration change the state is incomplete.
        let settled = status.synchronized && status.ring_members.contains(&status.me.id);
        if settled && !send(NodeReport::View(view(status, at))) {
            return Ok(());
        }
        match daemon.change(None)? {
            Some(
                Change::Membership(_)
                | Change::Quorum(_)
                | Change::State(_)
                | Change::TryShutdown(_)
                | Change::ConfigUpdate(_),
            ) => at = Instant::now(),
            None => return Ok(()),
        }
    }
}

fn view(status: Status, at: Instant) -> NodeView {
    NodeView {
        ring: status.generation,
        members: status.ring_members,
        quorate: status.quorum.quorate,
        present: status.quorum.present,
        needed: status.quorum.needed,
        expected: status.quorum.expected,
        at,
    }
}
