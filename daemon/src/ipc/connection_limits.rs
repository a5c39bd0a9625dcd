//! Maximum number of client connections, derived from the limit of file descriptors
//! (`RLIMIT_NOFILE`) and the memory of the host.
//!
//! Half of the connections are reserved for clients that may make changes, so that unprivileged
//! clients cannot lock out administrators.

use std::sync::Arc;

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::sysinfo::sysinfo;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tracing::debug;

/// Upper limit for connections.
const MAX_CONNECTIONS: u64 = 16 << 10;

/// Minimum number of connections that memory always allows.
const MIN_CONNECTIONS: u64 = 256;

/// File descriptors reserved for the daemon itself.
const RESERVED_DESCRIPTORS: u64 = 128;

/// Upper bound for the memory of an idle connection in bytes.
const IDLE_MEMORY: u64 = 32 << 10;

/// Idle connections may use one part in this many of the host's memory.
const MEMORY_SHARE: u64 = 16;

/// Free connections.
#[derive(Debug)]
pub(super) struct ConnectionLimits {
    /// For all clients.
    all: Arc<Semaphore>,
    /// For clients that may only read.
    readers: Arc<Semaphore>,
}

/// Permits that a session holds until it ends.
pub(super) type Permits = (OwnedSemaphorePermit, Option<OwnedSemaphorePermit>);

impl ConnectionLimits {
    pub(super) fn new(sessions: usize) -> Self {
        Self {
            all: Arc::new(Semaphore::new(sessions)),
            readers: Arc::new(Semaphore::new(sessions.div_ceil(2))),
        }
    }

    /// Reserves a connection. `permitted` means that the client may make changes.
    pub(super) fn take(&self, permitted: bool) -> Option<Permits> {
        let readers = if permitted {
            None
        } else {
            Some(Arc::clone(&self.readers).try_acquire_owned().ok()?)
        };
        let place = Arc::clone(&self.all).try_acquire_owned().ok()?;
        Some((place, readers))
    }
}

/// Maximum number of connections on this host. Raises the descriptor limit of this process, because
/// each client needs one or two descriptors and the default limit is low.
#[must_use]
pub(crate) fn possible() -> usize {
    let memory = sysinfo().map_or(0, |info| info.ram_total());
    usize::try_from(max_connections(raise(), memory)).unwrap_or(usize::MAX)
}

/// Maximum number of connections for this number of descriptors and bytes of memory.
fn max_connections(descriptors: u64, memory: u64) -> u64 {
    let room = (memory / MEMORY_SHARE / IDLE_MEMORY).clamp(MIN_CONNECTIONS, MAX_CONNECTIONS);
    descriptors.saturating_sub(RESERVED_DESCRIPTORS).clamp(1, room)
}

/// Raises the soft limit of descriptors as far as necessary and permitted. Returns the new limit.
fn raise() -> u64 {
    let wanted = MAX_CONNECTIONS + RESERVED_DESCRIPTORS;
    let (mut soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap_or((0, 0));
    // Only privileged processes may exceed the hard limit.
    for (new, max) in [(wanted, hard.max(wanted)), (hard.min(wanted), hard)] {
        if soft >= new {
            break;
        }
        match setrlimit(Resource::RLIMIT_NOFILE, new, max) {
            Ok(()) => soft = new,
            Err(why) => debug!(target: "ipc", "no {new} descriptors: {why}"),
        }
    }
    soft
}

#[cfg(test)]
mod tests;
