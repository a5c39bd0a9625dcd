//! Listener for programs: one Unix socket in the run directory, open to every user of this node.
//!
//! The socket of a running daemon is never replaced.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::net::sockopt::set_socket_send_buffer_size;
use rustix::rand::{GetRandomFlags, getrandom};
use thiserror::Error;
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::{mpsc, watch};
use tracing::debug;

use super::connection_limits::ConnectionLimits;
use super::credentials::{Peer, Policy};
use super::log_limit::log_limited;
use super::session::{self, Key, SessionProperties};
use super::{Event, Limits};
use crate::stack::command::SessionId;

/// Every user may connect. The credentials of a program decide which requests it may send.
const MODE: u32 = 0o666;

/// Retry delay after the system refused to accept a connection.
const RETRY: Duration = Duration::from_secs(1);

/// Requested size in bytes of the send buffer (`SO_SNDBUF`) for a program that may send messages:
/// it holds the notices of a whole rotation. With more, a busy program never sleeps, and starves
/// others with the same real-time priority. The buffer of other programs grows to 512 KiB; more
/// gains nothing.
const SEND_BUFFER: usize = 208 << 10;

/// Why the socket could not be opened.
#[derive(Debug, Error)]
pub enum ListenError {
    /// Another daemon answers on the socket.
    #[error("another daemon is already running: it answers on {0}")]
    Occupied(PathBuf),
    /// A system call failed.
    #[error("cannot open the socket {path}: {why}")]
    System { path: PathBuf, why: io::Error },
}

/// A socket that programs can connect to, whether or not connections are accepted yet. An event
/// loop that ends can pass it to the next one, so that programs always find the daemon.
#[derive(Debug)]
pub struct ListeningSocket {
    socket: net::UnixListener,
    path: SocketPath,
}

/// Accepts connections of programs.
#[derive(Debug)]
pub(crate) struct Listener {
    socket: Option<UnixListener>,
    path: PathBuf,
    /// Read for each new connection.
    policy: watch::Receiver<Policy>,
    limits: Limits,
    connections: ConnectionLimits,
}

/// Removes the path of the socket when the socket is closed.
#[derive(Debug)]
struct SocketPath(PathBuf);

impl Drop for SocketPath {
    fn drop(&mut self) {
        // The file may have been removed already. No error can be handled here.
        let _ = fs::remove_file(&self.0);
    }
}

impl ListeningSocket {
    /// Opens the socket at `path`. Replaces a stale one if no daemon answers there.
    ///
    /// # Errors
    /// Another daemon answers on the socket, or a system call fails.
    pub fn open(path: &Path) -> Result<Self, ListenError> {
        let refused = |why| ListenError::System { path: path.to_owned(), why };
        if net::UnixStream::connect(path).is_ok() {
            return Err(ListenError::Occupied(path.to_owned()));
        }
        match fs::remove_file(path) {
            Ok(()) => debug!(target: "ipc", "removed the stale socket {}", path.display()),
            Err(why) if why.kind() == io::ErrorKind::NotFound => {}
            Err(why) => return Err(refused(why)),
        }
        let socket = net::UnixListener::bind(path).map_err(refused)?;
        let path_of_socket = SocketPath(path.to_owned());
        socket.set_nonblocking(true).map_err(refused)?;
        fs::set_permissions(path, Permissions::from_mode(MODE)).map_err(refused)?;
        Ok(Self { socket, path: path_of_socket })
    }
}

impl Listener {
    /// Creates a listener, on an open socket if there is one.
    ///
    /// # Errors
    /// A system call fails.
    pub(super) fn new(
        listening: Option<&ListeningSocket>,
        policy: watch::Receiver<Policy>,
        limits: Limits,
    ) -> Result<Self, ListenError> {
        let path = listening.map(|listening| listening.path.0.clone()).unwrap_or_default();
        let connections = ConnectionLimits::new(limits.sessions);
        let socket = listening.map(|it| it.socket.try_clone().and_then(UnixListener::from_std));
        match socket.transpose() {
            Ok(socket) => Ok(Self { socket, path, policy, limits, connections }),
            Err(why) => Err(ListenError::System { path, why }),
        }
    }

    /// Accepts connections until the task is aborted.
    pub(super) async fn run(
        self,
        mut direct: Option<mpsc::Receiver<UnixStream>>,
        events: mpsc::Sender<Event>,
    ) {
        let mut next = 1;
        loop {
            let accepted = tokio::select! {
                Some(accepted) = async { Some(self.socket.as_ref()?.accept().await) } => {
                    accepted.map(|(stream, _)| stream)
                }
                Some(stream) = async { direct.as_mut()?.recv().await } => Ok(stream),
                else => return,
            };
            match accepted {
                Ok(stream) => {
                    if self.welcome(stream, SessionId(next), &events).await {
                        next += 1;
                    }
                }
                Err(why) => {
                    // Most likely out of file descriptors. Accepting again at once would spin, and
                    // no event reports a free descriptor.
                    log_limited!(warn, "cannot accept on {}: {why}", self.path.display());
                    tokio::time::sleep(RETRY).await;
                }
            }
        }
    }

    /// Gives the program a session, or refuses it with the reason.
    async fn welcome(
        &self,
        stream: UnixStream,
        session: SessionId,
        events: &mpsc::Sender<Event>,
    ) -> bool {
        let peer = match Peer::of(&stream) {
            Ok(peer) => peer,
            Err(why) => {
                log_limited!(warn, "a program without credentials was refused: {why}");
                return false;
            }
        };
        let permitted = self.policy.borrow().permits(&peer);
        let Some(permits) = self.connections.take(permitted) else {
            log_limited!(warn, "{peer} refused: {} sessions already", self.limits.sessions);
            session::reject_client(&stream, self.limits.sessions);
            return false;
        };
        let key = match key() {
            Ok(key) => key,
            Err(why) => {
                log_limited!(warn, "{peer} refused: cannot get random bytes: {why}");
                return false;
            }
        };
        debug!(target: "ipc", "session {}: {peer}, permitted: {permitted}", session.0);
        if permitted {
            // The default size works as well.
            let _ = set_socket_send_buffer_size(&stream, SEND_BUFFER);
        }
        let properties = SessionProperties { session, peer, permitted, key, limits: self.limits };
        let (task, queue) = session::open(stream, properties, events.clone());
        // The arrival is reported before any event of the session. If there is no receiver any
        // more, the daemon is shutting down, and no task is spawned.
        let arrived = Event::Arrived { session, queue, key, uid: peer.uid, permitted };
        if events.send(arrived).await.is_err() {
            return false;
        }
        tokio::spawn(async move {
            task.run().await;
            drop(permits);
        });
        true
    }
}

/// Creates a session key that cannot be guessed.
fn key() -> io::Result<Key> {
    let mut key = Key::default();
    let filled = getrandom(&mut key, GetRandomFlags::empty())?;
    if filled < key.len() {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(key)
}

#[cfg(test)]
mod tests;
