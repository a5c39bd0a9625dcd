//! Accept loop of a control socket. It limits connections, and continues after every error.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

use super::{Answer, PendingRequest, Question, converse};
use crate::descriptors::is_reserved;

/// Limit of concurrent connections from unprivileged users.
const MAX_UNPRIVILEGED: usize = 64;

/// Additional descriptors that unprivileged users leave free, so that root can still connect.
const ROOT_RESERVE: u64 = 32;

/// Delay after a failed `accept`. The cause, such as a lack of memory or descriptors, may last.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Minimum time between two warnings about one socket.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// Accepts clients until the receiver of `to` is dropped.
pub(super) async fn serve<Q: Question>(
    listener: UnixListener,
    reserve: u64,
    to: mpsc::Sender<PendingRequest<Q>>,
) {
    let slots = Arc::new(Semaphore::new(MAX_UNPRIVILEGED));
    let mut warned: Option<Instant> = None;
    let mut warn = |why: &str| {
        if warned.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            warned = Some(Instant::now());
            tracing::warn!(error = why, "cannot accept a connection to {}: {why}", Q::SOCKET);
        }
    };
    loop {
        let accepted = tokio::select! {
            biased;
            () = to.closed() => return,
            accepted = listener.accept() => accepted,
        };
        let stream = match accepted {
            Ok((stream, _)) => stream,
            Err(why) => {
                warn(&why.to_string());
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            }
        };
        match admit(&stream, reserve, &slots) {
            Ok(slot) => {
                let to = to.clone();
                tokio::spawn(async move {
                    // A failed connection only concerns its client.
                    let _ = converse(stream, slot.is_none(), to).await;
                    drop(slot);
                });
            }
            Err(why) => {
                warn(why);
                // The client may have closed the connection.
                let _ = refuse::<Q>(&stream, why);
            }
        }
    }
}

/// Checks the limits. An unprivileged client gets a slot; root and the own user need none.
fn admit(
    stream: &UnixStream,
    reserve: u64,
    slots: &Arc<Semaphore>,
) -> Result<Option<OwnedSemaphorePermit>, &'static str> {
    let own = rustix::process::geteuid().as_raw();
    let trusted = stream.peer_cred().is_ok_and(|peer| [0, own].contains(&peer.uid()));
    if is_reserved(stream, if trusted { reserve } else { reserve + ROOT_RESERVE }) {
        return Err("too many clients for the limit of open files (LimitNOFILE)");
    }
    let slot = (!trusted).then(|| Arc::clone(slots).try_acquire_owned());
    slot.transpose().map_err(|_| "too many connections of unprivileged users")
}

/// Sends the reason without waiting. It fits into the empty buffer of a new socket.
fn refuse<Q: Question>(stream: &UnixStream, why: &str) -> io::Result<usize> {
    let mut line = serde_json::to_vec(&Q::Answer::refused(format!("{}: {why}", Q::DAEMON)))?;
    line.push(b'\n');
    Ok(rustix::net::send(stream, &line, rustix::net::SendFlags::NOSIGNAL)?)
}
