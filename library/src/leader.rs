//! Leader election and locks: the handle of a leader, which ends by the local clock.

mod absence;
mod announcements;
mod expiry;
mod fenced;
mod freshness;
mod guard;
mod lease;
pub(crate) mod table;

use std::fmt;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{Notify, mpsc, oneshot};
use tokio::time::sleep_until;

pub use self::announcements::{LeaderInfo, Leaders};
pub(crate) use self::expiry::remove_expired;
pub use self::guard::Guard;
pub(crate) use self::lease::Leases;
pub(crate) use self::table::Owner;
use self::table::Table;
use crate::host::Host;
use crate::{Error, Replica, lock};

const MAX_NAME: usize = 255;
const MIN_LEASE: Duration = Duration::from_millis(100);
const MAX_LEASE: Duration = Duration::from_secs(24 * 3600);

/// Interval at which [`Leader::lost`] reads the clock. The timers of tokio stop during a suspend.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// How a new leader is protected from the previous one. All candidates for a name must use the same
/// value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Safety {
    /// The leadership ends by the leader's own clock before another one can begin, unless a
    /// majority renews it in the background. A failed leader is replaced 110 % of this duration
    /// after its last renewal has arrived. The duration is 100 ms to one day. Renewals pause when
    /// any node fails, so it should be at least twice the
    /// [`failure_timeout`](crate::Builder::failure_timeout).
    ///
    /// The rates of the clocks must differ by less than 10 %. A process can be paused between a
    /// check and an action, so resources should reject a token below the highest they have seen.
    Lease(Duration),
    /// The next leader begins when the previous one has been dropped, its process has ended, or
    /// `fenced` has a proof that its host has stopped. A paused leader is waited for. No clock is
    /// involved, so this protects resources that cannot check a token.
    ///
    /// It needs [`Node::connect`](crate::Node::connect), `fenced` on all hosts, and the user of
    /// `fenced`. The names are those of `cluster-lock`, and all applications share them.
    Fenced,
}

/// What a candidate does if the name has a holder.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Patience {
    Wait,
    /// It fails with [`Error::Conflict`].
    Try,
}

/// The holder of a lease.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Holder {
    pub node: u32,
    pub token: u64,
}

/// Leadership, or a held lock. Dropping it lets the next candidate lead at once, so keep it until
/// the work has ended.
///
/// ```no_run
/// use clusterd::{Error, Node, Safety};
/// use std::time::Duration;
///
/// async fn bill_once(node: &Node) -> Result<(), Error> {
///     let leader = node.lead("billing", Safety::Lease(Duration::from_secs(2))).await?;
///     // The work is dropped if the leadership ends first.
///     leader.run(send_invoices(leader.token())).await?;
///     leader.resign().await;
///     Ok(())
/// }
/// # async fn send_invoices(_fencing_token: u64) {}
/// ```
#[must_use = "the leadership ends when it is dropped"]
pub struct Leader {
    /// The only strong reference, so that a [`Guard`] sees the end of the leader.
    name: Arc<str>,
    /// The table that has the lease; `None` for a lock of `fenced`.
    table: Option<Replica<Table>>,
    /// The duration of the lease.
    duration: Duration,
    token: u64,
    validity: Arc<Validity>,
    /// The file by which `fenced` sees that the leader exists.
    _record: Option<Box<fenced::RequestFile>>,
    /// Its end tells the task that maintains the leadership to release the name.
    _alive: mpsc::Receiver<()>,
    /// Completes when the name has been released.
    released: oneshot::Receiver<()>,
}

struct Validity {
    host: Arc<dyn Host>,
    /// End of the leadership; `None` without a time limit. It is never moved once it has passed.
    end: Mutex<Option<Duration>>,
    ended: Notify,
}

impl Validity {
    fn is_valid(&self) -> bool {
        lock(&self.end).is_none_or(|end| self.host.now() < end)
    }
}

/// The other side of a [`Leader`], for the task that maintains it.
struct Term {
    validity: Arc<Validity>,
    leader: mpsc::Sender<()>,
    _released: oneshot::Sender<()>,
}

impl Term {
    fn is_valid(&self) -> bool {
        self.validity.is_valid()
    }

    fn extend(&self, until: Duration) {
        let mut end = lock(&self.validity.end);
        if end.is_some_and(|end| self.validity.host.now() < end) {
            *end = Some(until);
        }
    }

    fn end(&self) {
        *lock(&self.validity.end) = Some(Duration::ZERO);
        self.validity.ended.notify_waiters();
    }

    /// Waits until the leader has been dropped.
    async fn abandoned(&self) {
        self.leader.closed().await;
    }
}

pub(crate) async fn acquire(
    leases: &Leases,
    run_dir: Option<&Path>,
    name: &str,
    safety: Safety,
    patience: Patience,
) -> Result<Leader, Error> {
    if !(1..=MAX_NAME).contains(&name.len()) {
        let text = format!("the name has {} bytes, and needs 1 to {MAX_NAME}", name.len());
        return Err(Error::Invalid(text));
    }
    match safety {
        Safety::Fenced => {
            let text = "Safety::Fenced needs the daemon and fenced: use Node::connect";
            let run_dir = run_dir.ok_or_else(|| Error::Invalid(text.to_owned()))?;
            let leader = fenced::acquire(&leases.table().host, run_dir, name, patience).await?;
            Ok(Leader { name: name.into(), ..leader })
        }
        Safety::Lease(duration) if (MIN_LEASE..=MAX_LEASE).contains(&duration) => {
            let leader = leases.acquire(name, duration, patience).await?;
            Ok(Leader {
                name: name.into(),
                table: Some(leases.table().clone()),
                duration,
                ..leader
            })
        }
        Safety::Lease(duration) => {
            Err(Error::Invalid(format!("a lease lasts from 100 ms to one day, not {duration:?}")))
        }
    }
}

impl Leader {
    fn new(host: Arc<dyn Host>, token: u64, end: Option<Duration>) -> (Self, Term) {
        let validity = Arc::new(Validity { host, end: Mutex::new(end), ended: Notify::new() });
        let (keeper, handle) = mpsc::channel(1);
        let (sender, released) = oneshot::channel();
        let term = Term { validity: Arc::clone(&validity), leader: keeper, _released: sender };
        let (name, table, duration) = ("".into(), None, Duration::ZERO);
        (
            Self {
                name,
                table,
                duration,
                token,
                validity,
                _record: None,
                _alive: handle,
                released,
            },
            term,
        )
    }

    /// The fencing token: higher than that of every earlier leader under this name.
    #[must_use]
    pub const fn token(&self) -> u64 {
        self.token
    }

    /// Whether the leadership lasts at this moment. After `false` it never returns `true` again.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        self.validity.is_valid()
    }

    /// Waits until the leadership has ended. Cancel safe.
    pub async fn lost(&self) {
        let Validity { host, end, ended } = &*self.validity;
        loop {
            let ended = ended.notified();
            if !self.is_valid() {
                return;
            }
            let now = host.now();
            let end = lock(end).map_or(now + MAX_LEASE, |end| end.min(now + CHECK_INTERVAL));
            tokio::select! {
                biased;
                () = ended => {}
                () = sleep_until(host.instant(end)) => {}
            }
        }
    }

    /// Runs `work` while the leadership lasts. The clock is read before each poll, so `work` never
    /// resumes from an `await` after the end. Tasks that it has spawned are not stopped. Cancel
    /// safe if `work` is.
    ///
    /// # Errors
    /// [`Error::Lost`] if the leadership has ended first. `work` has been dropped then.
    pub async fn run<T>(&self, work: impl Future<Output = T>) -> Result<T, Error> {
        let mut work = std::pin::pin!(work);
        let checked = std::future::poll_fn(|context| {
            if self.is_valid() {
                work.as_mut().poll(context).map(Ok)
            } else {
                Err(Error::Lost).into()
            }
        });
        tokio::select! {
            biased;
            result = checked => result,
            () = self.lost() => Err(Error::Lost),
        }
    }

    /// Like dropping the leader, and waits for at most 5 seconds until the cluster has recorded it.
    /// Cancel safe: the release continues.
    pub async fn resign(self) {
        let Self { name, _record: record, _alive: alive, released, .. } = self;
        drop((name, record, alive));
        // The sender is dropped after the release.
        let _ = released.await;
    }
}

impl fmt::Debug for Leader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Leader").field("token", &self.token).finish_non_exhaustive()
    }
}

#[cfg(test)]
#[cfg(feature = "testing")]
mod tests;
