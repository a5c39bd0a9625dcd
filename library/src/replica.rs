//! Replicated state machines: the trait that applications implement, and the handle of a replica.

mod background;
mod driver;
mod follower;
pub(crate) mod hash;
mod mesh;
mod relay;
mod retry;

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::futures::Notified;
use tokio::sync::{Notify, OwnedMutexGuard, RwLock, RwLockReadGuard, mpsc, oneshot};
use tokio::time::timeout_at;
use tracing::error;

use self::driver::{Caller, Driver, Request};
use self::follower::Follower;
use crate::host::Host;
use crate::overview::Overview;
use crate::replication::wire::{Ballot, Opening, StateHash};
use crate::replication::{REQUEST_TIMEOUT, State};
use crate::status::instruments::Instruments;
use crate::status::listing::Listing;
use crate::witness::Access;
use crate::{Error, Member, Risk, Wait, lock};

/// Maximum size of an encoded command, bytes.
const MAX_COMMAND: usize = 512 << 10;

/// Number of requests that wait for the task of the replica.
const QUEUE: usize = 1024;

/// A value that can be sent to other nodes and stored. The encoding is MessagePack with field
/// names, so a struct can gain fields that have `#[serde(default)]`.
pub trait Data: Serialize + DeserializeOwned + Send + 'static {}

impl<T: Serialize + DeserializeOwned + Send + 'static> Data for T {}

/// A state machine of which each node has a replica. It starts as `Default::default()`, and its
/// serialized form is the snapshot for disks and for new replicas.
///
/// ```no_run
/// use clusterd::{Error, Machine, Node};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Default, Serialize, Deserialize)]
/// struct Counter(u64);
///
/// impl Machine for Counter {
///     type Command = u64;
///     type Reply = u64;
///
///     fn apply(&mut self, step: u64) -> u64 {
///         self.0 = self.0.saturating_add(step);
///         self.0
///     }
/// }
///
/// async fn count(node: &Node) -> Result<(), Error> {
///     let visits = node.replicate::<Counter>("visits").await?;
///     let number = visits.submit(1).await?;
///     assert!(visits.read(|counter| counter.0).await? >= number);
///     Ok(())
/// }
/// ```
pub trait Machine: Data + Default {
    type Command: Data;
    type Reply: Send + 'static;

    /// Applies a committed command. All replicas apply the same commands in the same order, and a
    /// replica applies them again after a restart. So the result must depend only on the state and
    /// the command, and the function must have no other effect. It must not block or panic.
    ///
    /// A panic stops this machine on all nodes, and again after a restart. The command stays in the
    /// log: restart all nodes with a program that handles or ignores it.
    fn apply(&mut self, command: Self::Command) -> Self::Reply;
}

/// The condition of a replica.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Status {
    /// Why the replica is not ready; `None` if it is.
    pub waiting: Option<Wait>,
    /// Nodes whose replicas have not responded for 2 to 4 seconds, although the nodes are members.
    /// The others continue without them, and they catch up when they resume.
    pub unresponsive: Vec<u32>,
    /// Nodes whose replicas have applied the same commands as the others, and have another state.
    /// If no state is the most frequent one, all are named. The cause is an `apply` that is not
    /// deterministic, or a field that a snapshot lacks.
    pub differing: Vec<u32>,
    /// With a witness: why the failure of a voter could stop the replica. `None` if either voter
    /// may fail, and without a witness. An idle node checks its witness once a minute.
    pub risk: Option<Risk>,
    /// During [`Wait::Outdated`]: the voter that may have later writes.
    pub ahead: Option<u32>,
    /// The node that orders the commands over direct connections. `None` while the ring orders
    /// them, which is slower and pauses when any node fails.
    pub sequencer: Option<u32>,
    /// The error that has stopped the replica.
    pub stopped: Option<Error>,
}

/// The replica of a state machine on this node. Clones refer to the same replica, and it is closed
/// when the last one is dropped.
pub struct Replica<M: Machine> {
    shared: Arc<Shared<M>>,
    requests: mpsc::Sender<Request<M::Reply>>,
    pub(crate) host: Arc<dyn Host>,
    pub(crate) node: u32,
}

/// The exclusive right of this process to a group.
pub(crate) struct Place {
    pub(crate) host: Arc<dyn Host>,
    pub(crate) node: u32,
    pub(crate) group: String,
    pub(crate) overview: Arc<Overview>,
    pub(crate) witness: Option<Access>,
    /// The failure timeout of a guest; `None` on a voter.
    pub(crate) guest_timeout: Option<Duration>,
    #[expect(dead_code, reason = "a lock is there to be held")]
    pub(crate) guard: OwnedMutexGuard<()>,
    /// Keeps the node of a map or machine running. Its lease table has the records of the group.
    pub(crate) _owner: Option<Arc<dyn Send + Sync>>,
}

/// The events that only the lease table receives. In memory, it accepts every loss.
pub(crate) struct LeaseHooks<M> {
    /// Called where committed commands may be missing.
    pub(crate) on_loss: fn(&mut M, Ballot),
    /// Called with the current time after commands may have been applied.
    pub(crate) on_applied: fn(&mut M, Duration),
    /// Takes the voters and the time. Among daemons, returns the end of the wait after a loss.
    pub(crate) uncertain_until: fn(&M, &[Member], Duration) -> Option<Duration>,
}

/// Returns the hash of a machine and its cost, like [`hash::of`].
pub(crate) type HashFunction<M> = fn(&M) -> Option<(StateHash, usize)>;

/// Encodes a machine, which does not change in the meantime.
pub(crate) type SaveFunction<M> = fn(&Mutex<M>) -> Result<Bytes, Error>;

/// Returns [`State::opening`].
pub(crate) type Opener<M> = Box<dyn Fn(&Mutex<M>) -> Option<Opening> + Send + Sync>;

struct Shared<M> {
    machine: Mutex<M>,
    /// Held for writing while another thread may lock the machine for a long time.
    access: RwLock<()>,
    status: Arc<Mutex<Status>>,
    /// Notified after a change of the machine or the status.
    changed: Notify,
    hooks: Option<LeaseHooks<M>>,
    hash: HashFunction<M>,
    group: String,
    listing: Listing,
    /// Only a map has this function.
    count_keys: OnceLock<fn(&M) -> usize>,
    save: SaveFunction<M>,
    opener: Opener<M>,
    /// Whether the state has become much smaller than its snapshot.
    has_shrunk: AtomicBool,
}

impl<M: Machine> Replica<M> {
    pub(crate) async fn open(
        place: Place,
        hooks: Option<LeaseHooks<M>>,
        opener: Opener<M>,
    ) -> Result<Self, Error> {
        let save = |machine: &Mutex<M>| encode(&*lock(machine));
        Self::open_with(place, hooks, hash::of, save, opener).await
    }

    pub(crate) async fn open_with(
        place: Place,
        hooks: Option<LeaseHooks<M>>,
        hash: HashFunction<M>,
        save: SaveFunction<M>,
        opener: Opener<M>,
    ) -> Result<Self, Error> {
        let (unresponsive, differing) = (Vec::new(), Vec::new());
        let risk = place.witness.as_ref().map(|_| Risk::Unconfirmed);
        let waiting = Some(Wait::Majority);
        let (ahead, sequencer, stopped) = (None, None, None);
        let status = Status { waiting, unresponsive, differing, risk, ahead, sequencer, stopped };
        let (machine, status) = (Mutex::default(), Arc::new(Mutex::new(status)));
        let listing = Listing::new(Arc::clone(&place.overview), place.node, &place.group);
        let shared = Arc::new(Shared {
            machine,
            access: RwLock::default(),
            status,
            changed: Notify::new(),
            hooks,
            hash,
            group: place.group.clone(),
            listing,
            count_keys: OnceLock::new(),
            save,
            opener,
            has_shrunk: AtomicBool::new(false),
        });
        let (requests, queue) = mpsc::channel(QUEUE);
        let (host, node) = (Arc::clone(&place.host), place.node);
        host.spawn(match place.guest_timeout {
            Some(it) => Box::pin(Follower::new(place, Arc::clone(&shared), queue, it).run()),
            None => Box::pin(Driver::load(place, Arc::clone(&shared), queue).await?.run()),
        });
        Ok(Self { shared, requests, host, node })
    }

    /// Applies a command on all replicas, and returns its reply after a majority has stored it. The
    /// command is repeated as needed when nodes fail, and is applied at most once. Cancel safe:
    /// dropping the future withdraws a command that has not been sent, and otherwise leaves its
    /// outcome unknown.
    ///
    /// # Errors
    /// [`Error::Unavailable`] or [`Error::OutcomeUnknown`] after 5 seconds, the second also if the
    /// replica stops or takes over a snapshot. [`Error::Invalid`] above 512 KiB.
    pub async fn submit(&self, command: M::Command) -> Result<M::Reply, Error> {
        let (encoded, start) = (encode(&command)?, self.host.now());
        Self::check_command(&encoded)?;
        let result = self.request(false, |reply| Request::Submit(Some(encoded), reply)).await;
        self.record(false, start, result.and_then(|reply| reply.ok_or(Error::OutcomeUnknown)))
    }

    /// Each command must pass this check on the voter that submits it.
    fn check_command(encoded: &[u8]) -> Result<(), Error> {
        if encoded.len() > MAX_COMMAND {
            let size = encoded.len();
            let text = format!("the command has {size} bytes, at most {MAX_COMMAND} are possible");
            return Err(Error::Invalid(text));
        }
        // A command that cannot be decoded would stop all replicas.
        decode::<M::Command>("the command", encoded).map(drop)
    }

    /// Reads a state that contains every command that had returned on any node before this call (a
    /// linearizable read). It needs a reply of a majority, and no disk. Cancel safe.
    ///
    /// # Errors
    /// [`Error::Unavailable`] after 5 seconds, or the error that has stopped the replica.
    pub async fn read<T>(&self, read: impl FnOnce(&M) -> T) -> Result<T, Error> {
        let start = self.host.now();
        let result = self.access_latest(start + REQUEST_TIMEOUT).await;
        let _access = self.record(true, start, result)?;
        Ok(self.read_local(read))
    }

    /// Waits until the state is up to date, and no job has it.
    async fn access_latest(&self, deadline: Duration) -> Result<RwLockReadGuard<'_, ()>, Error> {
        self.request(true, |reply| Request::Submit(None, reply)).await?;
        // A job can have the state for any time, also one that began after the reply.
        if let Ok(access) = self.shared.access.try_read() {
            return Ok(access);
        }
        let access = timeout_at(self.host.instant(deadline), self.shared.access.read()).await;
        access.map_err(|_| Error::Unavailable(Wait::CatchUp))
    }

    /// Reads the state of this replica at once. It contains only committed commands, but may be of
    /// any age, or still empty. The replica waits while `read` runs, so `read` must not call it.
    ///
    /// This call blocks its thread while the state is encoded for a snapshot or a backup. With a
    /// large state, use [`Replica::read`] or `spawn_blocking`, or the node can lose its leases.
    pub fn read_local<T>(&self, read: impl FnOnce(&M) -> T) -> T {
        read(&lock(&self.shared.machine))
    }

    #[must_use]
    pub fn status(&self) -> Status {
        lock(&self.shared.status).clone()
    }

    /// Waits until this replica is up to date and has the vote of its node. In a rolling restart,
    /// wait for this before the next node stops. Cancel safe.
    ///
    /// # Errors
    /// The error that has stopped the replica.
    pub async fn ready(&self) -> Result<(), Error> {
        loop {
            let changed = self.changed();
            self.check()?;
            if self.status().waiting.is_none() {
                return Ok(());
            }
            changed.await;
        }
    }

    pub(crate) fn group(&self) -> &str {
        &self.shared.group
    }

    pub(crate) fn instruments(&self) -> &Instruments {
        &self.shared.listing.instruments
    }

    /// Sets the function for [`ReplicaStatus::keys`](crate::ReplicaStatus::keys).
    pub(crate) fn count_keys_with(&self, count: fn(&M) -> usize) {
        self.shared.count_keys.get_or_init(|| count);
    }

    /// Waits until a majority has written to its disks after this call. Fails like a read.
    pub(crate) async fn store(&self) -> Result<(), Error> {
        let stopped = || self.check().err().unwrap_or(Error::Stopped);
        let (reply, result) = oneshot::channel();
        self.requests.send(Request::Store(reply)).await.map_err(|_| stopped())?;
        result.await.map_err(|_| stopped())?.map(drop)
    }

    /// Completes at the next change of the state or the status after this call.
    pub(crate) fn changed(&self) -> Notified<'_> {
        self.shared.changed.notified()
    }

    /// Like [`Replica::read_local`], and waits for a job without blocking.
    pub(crate) async fn peek<T>(&self, read: impl FnOnce(&M) -> T) -> T {
        let _access = self.shared.access.read().await;
        self.read_local(read)
    }

    /// Waits until a condition holds for the local state, or the replica stops.
    pub(crate) async fn until(&self, holds: impl Fn(&M) -> bool) -> Result<(), Error> {
        loop {
            let changed = self.changed();
            self.check()?;
            if self.read_local(&holds) {
                return Ok(());
            }
            changed.await;
        }
    }

    /// Waits for the end of the replica's task, without waking at each write.
    pub(crate) async fn ended(&self) -> Error {
        self.requests.closed().await;
        self.check().err().unwrap_or(Error::Stopped)
    }

    /// Replaces the snapshot and the log on the disk soon.
    pub(crate) fn request_snapshot(&self) {
        self.shared.has_shrunk.store(true, Ordering::Relaxed);
    }

    /// Returns the error that has stopped the replica.
    pub(crate) fn check(&self) -> Result<(), Error> {
        lock(&self.shared.status).stopped.clone().map_or(Ok(()), Err)
    }

    async fn request(
        &self,
        is_read: bool,
        request: impl FnOnce(Caller<M::Reply>) -> Request<M::Reply>,
    ) -> Result<Option<M::Reply>, Error> {
        let stopped = || self.check().err().unwrap_or(Error::Stopped);
        let (reply, result) = oneshot::channel();
        self.requests.send(request(reply)).await.map_err(|_| stopped())?;
        result.await.map_err(|_| if is_read { stopped() } else { Error::OutcomeUnknown })?
    }

    /// Adds the final result of a call to the metrics, and returns it.
    fn record<T>(
        &self,
        is_read: bool,
        start: Duration,
        result: Result<T, Error>,
    ) -> Result<T, Error> {
        let time = self.host.now().saturating_sub(start);
        self.shared.listing.instruments.on_result(is_read, result.as_ref().err(), time);
        result
    }
}

impl<M> Shared<M> {
    /// Reports that the task of the replica has ended. `is_closed` means that it has no handle.
    fn on_end(&self, place: &Place, is_closed: bool) {
        let why = lock(&self.status).stopped.get_or_insert(Error::Stopped).clone();
        if !is_closed {
            self.listing.stop(why);
        }
        place.overview.remove(&place.group, (!is_closed).then(|| Arc::downgrade(&self.status)));
        self.changed.notify_waiters();
    }
}

impl<M: Machine> Clone for Replica<M> {
    fn clone(&self) -> Self {
        let Self { shared, requests, host, node } = self;
        Self { shared: shared.clone(), requests: requests.clone(), host: host.clone(), node: *node }
    }
}

impl<M: Machine> fmt::Debug for Replica<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replica").field("status", &self.status()).finish_non_exhaustive()
    }
}

impl<M: Machine> State for Arc<Shared<M>> {
    type Reply = M::Reply;
    const HAS_HASH: bool = true;

    fn apply(&mut self, command: &[u8]) -> Result<M::Reply, Error> {
        let command = decode("a command", command)?;
        let _hint = PanicHint(std::any::type_name::<M>());
        Ok(lock(&self.machine).apply(command))
    }

    fn reset(&mut self) {
        // The old state is freed without the lock.
        let _old = std::mem::take(&mut *lock(&self.machine));
    }

    fn after_loss(&mut self, epoch: Ballot) {
        if let Some(hooks) = &self.hooks {
            (hooks.on_loss)(&mut lock(&self.machine), epoch);
        }
    }

    fn opening(&self) -> Option<Opening> {
        (self.opener)(&self.machine)
    }

    fn save(&self) -> Result<Bytes, Error> {
        (self.save)(&self.machine)
    }

    fn hash(&self) -> Option<(StateHash, usize)> {
        (self.hash)(&lock(&self.machine))
    }

    fn restore(&mut self, snapshot: &[u8]) -> Result<(), Error> {
        let new = decode("a snapshot", snapshot)?;
        // The old state is freed without the lock.
        let _old = std::mem::replace(&mut *lock(&self.machine), new);
        Ok(())
    }
}

/// Logs the remedy if `apply` of the machine with this name panics.
struct PanicHint(&'static str);

impl Drop for PanicHint {
    fn drop(&mut self) {
        if std::thread::panicking() {
            error!(
                "apply of {} has panicked, and the command stays in the log: keep state_dir, and \
                 restart all nodes with a program that handles or ignores this command",
                self.0
            );
        }
    }
}

pub(crate) fn encode<T: Serialize>(value: &T) -> Result<Bytes, Error> {
    let failed =
        |why| Error::Encoding(format!("cannot encode {}: {why}", std::any::type_name::<T>()));
    rmp_serde::to_vec_named(value).map(Bytes::from).map_err(failed)
}

pub(crate) fn decode<T: DeserializeOwned>(what: &str, bytes: &[u8]) -> Result<T, Error> {
    rmp_serde::from_slice(bytes).map_err(|why| {
        let (name, why) = (std::any::type_name::<T>(), why.to_string());
        Error::Encoding(format!("cannot decode {what} as {name}: {}", text::printable(&why)))
    })
}
