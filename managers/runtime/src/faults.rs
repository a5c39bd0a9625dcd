//! Reports the local faults of a manager to the cluster daemon, so that every node shows them.

use std::path::{Path, PathBuf};
use std::time::Duration;

use client::Connection;
use client::faults::{Fault, REPORT_INTERVAL};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

/// Delay before the next attempt to reach the daemon.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Handle of a task that repeats the last report. The task ends when this is dropped.
#[derive(Debug)]
pub struct FaultReporter(watch::Sender<Option<Vec<Fault>>>);

impl FaultReporter {
    /// Starts the task, without a report. Requires a tokio runtime.
    #[must_use]
    pub fn start(socket: &Path, program: &'static str) -> Self {
        let (sender, faults) = watch::channel(None);
        tokio::spawn(run(socket.to_owned(), program, faults));
        Self(sender)
    }

    /// Replaces the report. `None` withdraws it, and closes the connection.
    pub fn set(&self, faults: Option<Vec<Fault>>) {
        self.0.send_if_modified(|it| std::mem::replace(it, faults) != *it);
    }
}

async fn run(
    socket: PathBuf,
    program: &'static str,
    mut faults: watch::Receiver<Option<Vec<Fault>>>,
) {
    let mut connection = None;
    while faults.has_changed().is_ok() {
        let current = faults.borrow_and_update().clone();
        let (socket, open) = (socket.clone(), connection.take());
        let Some(current) = current else {
            drop(open);
            // The loop ends if the handle was dropped.
            let _ = faults.changed().await;
            continue;
        };
        let sent = spawn_blocking(move || send(open, &socket, program, current)).await;
        connection = sent.ok().flatten();
        let delay = if connection.is_some() { REPORT_INTERVAL } else { RETRY_DELAY };
        let _ = timeout(delay, faults.changed()).await;
    }
}

/// Returns the connection, unless it has failed. A report that does not arrive makes the state of
/// the program unknown to the status.
fn send(
    open: Option<Connection>,
    socket: &Path,
    program: &str,
    faults: Vec<Fault>,
) -> Option<Connection> {
    let mut connection = open.or_else(|| Connection::open(socket, program).ok())?;
    let error = connection.report_faults(program, faults).err();
    error.is_none_or(|why| why.is_harmless()).then_some(connection)
}
