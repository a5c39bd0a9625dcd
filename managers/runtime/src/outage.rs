//! Crash of the cluster daemon: the managers of the node keep running while it restarts.
//!
//! A daemon that ends on purpose removes its socket before it disconnects its clients. After a
//! crash, the socket file remains.

use std::path::{Path, PathBuf};
use std::time::Duration;

use client::{Connection, Error, Status};
use tokio::task::spawn_blocking;

/// Delay before each attempt to connect to the daemon.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Whether the daemon at `socket`, which has closed a connection, did not end on purpose.
#[must_use]
pub fn is_crash(socket: &Path) -> bool {
    socket.exists()
}

/// Waits until the daemon at `socket` answers again with a status that satisfies `is_ready`.
/// Returns `false` if that takes longer than `limit`.
pub async fn has_returned(
    socket: &Path,
    limit: Duration,
    is_ready: impl Fn(&Status) -> bool,
) -> bool {
    let wait = async {
        loop {
            tokio::time::sleep(RETRY_DELAY).await;
            if status(socket.to_owned(), limit).await.is_some_and(|status| is_ready(&status)) {
                return;
            }
        }
    };
    tokio::time::timeout(limit, wait).await.is_ok()
}

/// Status of the daemon; `None` if it does not run, or has not loaded its configuration.
async fn status(socket: PathBuf, limit: Duration) -> Option<Status> {
    let ask = move || {
        let mut daemon = Connection::open_within(&socket, "manager", Some(limit))?;
        daemon.running()?;
        daemon.status()
    };
    let asked: Result<Result<Status, Error>, _> = spawn_blocking(ask).await;
    asked.ok()?.ok()
}
