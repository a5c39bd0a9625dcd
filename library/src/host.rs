//! Everything that a node needs from its environment: clocks, tasks, process groups and a disk.
//!
//! [`system`] implements it with the operating system, and the test kit with a simulation. All code
//! above this interface is the same in both.

#[cfg(target_os = "linux")]
mod courier;
#[cfg(target_os = "linux")]
mod database;
#[cfg(target_os = "linux")]
mod files;
#[cfg(target_os = "linux")]
pub(crate) mod fuzz;
#[cfg(target_os = "linux")]
mod gate;
#[cfg(target_os = "linux")]
mod journal;
pub(crate) mod local;
#[cfg(target_os = "linux")]
mod opening;
pub(crate) mod pipe;
#[cfg(target_os = "linux")]
mod random;
#[cfg(target_os = "linux")]
mod sealed;
pub(crate) mod socket;
#[cfg_attr(not(target_os = "linux"), path = "host/unsupported.rs")]
pub(crate) mod system;
#[cfg(target_os = "linux")]
mod trunk;
#[cfg(target_os = "linux")]
mod voters;

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};

use self::pipe::{Ends, Pipe};
use crate::configuration::{Configuration, InUse};
use crate::replication::wire::{Claim, Snapshot, Ticket};
use crate::replication::{Limits, Stored, Write};
use crate::view::Publisher;
use crate::{Error, Member, Wait};

pub(crate) type Task<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Capacity of both queues of a [`Link`], messages.
pub(crate) const LINK_QUEUE: usize = 4096;

/// The byte before the payload of a group message that is not fragmented.
pub(crate) const WHOLE: u8 = 3;

pub(crate) trait Host: Send + Sync {
    /// Monotonic time, including the time that the machine was suspended.
    fn now(&self) -> Duration;
    /// Unix time.
    fn wall(&self) -> Duration;
    /// Converts a time of [`Host::now`] for the timers of tokio.
    fn instant(&self, at: Duration) -> tokio::time::Instant;
    fn random(&self) -> Result<u64, Error>;
    fn spawn(&self, task: Task<'static, ()>);
    /// Runs work that blocks outside of the runtime. [`compute`] adds a result.
    fn run_blocking(&self, work: Box<dyn FnOnce() + Send>) -> Task<'static, ()>;
    fn views(&self) -> &Publisher;
    /// Joins a process group. A node has at most one member in each.
    fn join(&self, group: &str) -> Link;
    /// Keeps a part of a state transfer until node `to` collects it outside of the ring.
    fn deposit(&self, group: &str, to: u32, part: &Bytes) -> io::Result<Ticket>;
    /// Fetches a part from another node. Fails after a few seconds without progress.
    fn collect(&self, ticket: Ticket) -> Task<'static, io::Result<Bytes>>;
    /// Opens the port for direct connections, and returns its address with a new id and key.
    fn ticket(&self) -> io::Result<Ticket>;
    /// Connects to another replica, or waits for its connection. Fails after a few seconds.
    fn open_pipe<'a>(&'a self, ends: &'a Ends) -> Task<'a, io::Result<Pipe>>;
    /// Connects this guest to a voter. The caller has the timeout.
    fn dial_voter<'a>(&'a self, voter: &'a Member) -> Task<'a, io::Result<Pipe>>;
    /// Accepts guests until the result is dropped; `None` if this voter admits none.
    fn listen_for_guests(&self) -> Option<mpsc::Receiver<Pipe>>;
    /// Stable storage for a replica; `None` if the node keeps its state in memory.
    fn storage(&self, group: &str) -> Option<Arc<dyn Storage>>;
    /// The groups that have a snapshot or a log on the disk. Call it before the first write.
    fn stored_groups(&self) -> Task<'_, Result<Vec<String>, Error>>;
    fn configuration(&self) -> Task<'_, Result<InUse, Error>>;
    /// Makes all nodes use another version of the configuration, also without quorum.
    /// [`Error::Invalid`] is a refusal, which a repetition would not change.
    fn reconfigure(&self, configuration: Configuration) -> Task<'_, Result<(), Error>>;
    /// Fails unless this node could use that version, and start with it. It changes nothing.
    fn try_configuration(&self, _: Configuration) -> Task<'_, Result<(), Error>> {
        Box::pin(std::future::ready(Ok(())))
    }
    /// Whether the files that this node has opened are still in its state directory.
    fn has_files(&self) -> Task<'_, bool> {
        Box::pin(std::future::ready(true))
    }
    /// Sets the cluster that an embedded node claims on the next rings.
    fn claim(&self, claim: Claim);
    /// Closes the storage, and makes an embedded node leave the cluster.
    fn stop(&self) -> Task<'_, ()>;
    /// Whether the configuration in use is that of daemons, whose hosts need not run this program.
    fn has_daemons(&self) -> bool {
        false
    }
    fn limits(&self) -> Limits {
        Limits::default()
    }
    /// Whether to withhold the result of an applied command from its caller, as a simulated fault.
    fn loses_reply(&self) -> bool {
        false
    }
}

/// Returns the result of work that blocks, or [`Error::Stopped`] after its panic.
pub(crate) async fn compute<T: Send + 'static>(
    host: &dyn Host,
    work: impl FnOnce() -> Result<T, Error> + Send + 'static,
) -> Result<T, Error> {
    let (sender, result) = oneshot::channel();
    host.run_blocking(Box::new(|| drop(sender.send(work())))).await;
    result.await.unwrap_or(Err(Error::Stopped))
}

/// After [`Error::Io`], each call can be repeated.
pub(crate) trait Storage: Send + Sync {
    fn load(&self) -> Task<'static, Result<Stored, Error>>;
    /// Writes a large state ahead, beside other writes, and returns the snapshot for a [`Write`].
    /// The write of any other snapshot makes the result invalid.
    fn stage(&self, snapshot: Snapshot) -> Task<'static, Result<Snapshot, Error>>;
    /// Completes when the changes would survive a power failure.
    fn write(&self, write: Write) -> Task<'static, Result<(), Error>>;
    /// Keeps commands for the operator. Completes when they would survive a power failure.
    fn set_aside(&self, commands: Vec<Bytes>) -> Task<'static, Result<(), Error>>;
}

/// Membership in a process group. It ends when either side drops its channels.
#[derive(Debug)]
pub(crate) struct Link {
    pub(crate) messages: mpsc::Sender<Bytes>,
    pub(crate) events: mpsc::Receiver<Event>,
}

#[derive(Debug)]
pub(crate) enum Event {
    /// The nodes that have a member in the group, ascending.
    Members(Vec<u32>),
    /// The ring has changed, or a message was delivered in a transitional configuration.
    Interrupted,
    /// This node uses another configuration, and the ring key of that.
    Reconfigured,
    Message {
        from: u32,
        payload: Bytes,
    },
    /// The last event of a link, with a text for the log.
    Closed(Wait, String),
}
