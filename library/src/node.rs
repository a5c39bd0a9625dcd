//! The handle of a node.

mod admin;
mod backup;
mod closed;
mod founding;
mod members;
mod names;
mod subscriptions;
mod updates;
mod voters;

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{sleep_until, timeout};
use tracing::warn;

pub use self::members::MemberInfo;
pub(crate) use self::members::{RELEASE, require_release};
use crate::configuration::DEFAULT_FAILURE_TIMEOUT;
use crate::founding::Founding;
use crate::group::{LEASES, MACHINE, MAP, are_related, group, short_name};
use crate::host::Host;
use crate::leader::table::Table;
use crate::leader::{Leases, Patience};
use crate::overview::Overview;
use crate::replica::{LeaseHooks, Place};
use crate::replication::REQUEST_TIMEOUT;
use crate::witness::Access;
use crate::{
    Builder, ClusterId, Connector, Data, Error, Holder, Leader, Machine, Map, Replica, Safety,
    Views, Wait, guest, leader, lock, replacement,
};

/// A node makes no first start until twice the failure timeout and this time have passed. By then a
/// running cluster has given up the previous process of the node, and has found the new one.
const DISCOVERY_MARGIN: Duration = Duration::from_millis(500);

/// Interval at which an idle node checks that its files still exist.
const FILE_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The settings of a node that its host does not need.
#[derive(Clone, Debug, Default)]
pub(crate) struct Options {
    /// Run directory of the daemon; `None` for an embedded node.
    pub(crate) run_dir: Option<PathBuf>,
    /// The value that the program has set.
    pub(crate) failure_timeout: Option<Duration>,
    pub(crate) is_join_only: bool,
    pub(crate) is_guest: bool,
    pub(crate) witness: Option<Access>,
}

/// A node of a cluster. Clones are cheap, and refer to the same node.
///
/// An embedded node leaves the cluster with [`Node::leave`], or when it has been dropped together
/// with its maps, replicas and leaders.
#[derive(Clone)]
pub struct Node(Arc<Inner>);

struct Inner {
    registry: Registry,
    /// The leases of this application. Every node has a replica, so that any node can take one.
    leases: Leases,
    lease_group: String,
    options: Options,
    /// The shortest lease that has been compared with the failure timeout of the cluster.
    checked_lease: Mutex<Duration>,
    /// Held during a change of the voters.
    changing: Arc<tokio::sync::Mutex<()>>,
    /// The random code that the tool must name to found a cluster. It ends with the process.
    founding_code: Mutex<Option<String>>,
}

type Locks = BTreeMap<String, Weak<tokio::sync::Mutex<()>>>;

/// Ensures that a process has one replica under each name.
struct Registry {
    host: Arc<dyn Host>,
    id: u32,
    application: String,
    overview: Arc<Overview>,
    witness: Option<Access>,
    guest_timeout: Option<Duration>,
    /// Each replica holds the lock of its group until its last write has completed.
    groups: Arc<Mutex<Locks>>,
}

impl Registry {
    /// The maps and machines on the disk. Fails if that has only the state of another application.
    async fn stored_names(&self, lease_group: &str) -> Result<Vec<String>, Error> {
        let stored = self.host.stored_groups().await?.into_iter();
        let (mut own, others): (Vec<_>, Vec<_>) =
            stored.partition(|it| are_related(it, lease_group));
        if let Some(other) = others.first().filter(|_| own.is_empty()) {
            let other = text::printable(other.split('/').nth(2).unwrap_or_default());
            return Err(Error::Invalid(format!(
                "the state_dir belongs to {other}, not {}: use another one, or restore it again \
                 with this name",
                self.application
            )));
        }
        own.retain(|group| group != lease_group);
        Ok(own)
    }

    fn record_closed(&self, table: Replica<Table>) -> impl Future<Output = ()> + use<> {
        let (overview, groups) = (Arc::clone(&self.overview), Arc::clone(&self.groups));
        async move {
            // A replica that has stopped has only its row.
            let is_in_use = |group: &str| {
                lock(&groups).get(group).is_some_and(|it| it.strong_count() > 0)
                    || overview.rows.borrow().contains_key(short_name(group))
            };
            closed::record(&table, &overview, is_in_use).await;
        }
    }

    async fn reserve(&self, kind: &str, name: &str, owner: Option<&Node>) -> Result<Place, Error> {
        let group = group(&self.application, kind, name)?;
        let mutex = {
            let mut groups = lock(&self.groups);
            groups.retain(|_, mutex| mutex.strong_count() > 0);
            let mutex = groups.get(&group).and_then(Weak::upgrade).unwrap_or_default();
            groups.insert(group.clone(), Arc::downgrade(&mutex));
            mutex
        };
        let guard = timeout(REQUEST_TIMEOUT, mutex.lock_owned()).await;
        let is_open = |_| Error::Invalid(format!("{name:?} is open already: clone its handle"));
        Ok(Place {
            host: Arc::clone(&self.host),
            node: self.id,
            overview: Arc::clone(&self.overview),
            witness: self.witness.clone(),
            guest_timeout: self.guest_timeout,
            group,
            guard: guard.map_err(is_open)?,
            _owner: owner.map(|node| -> Arc<dyn Send + Sync> { node.0.clone() }),
        })
    }
}

impl Node {
    /// Begins the settings of an embedded node. The name of the cluster has at most 15 bytes, and
    /// is the name of the application, too. The key is a random secret of 16 to 128 bytes that
    /// encrypts and authenticates all packets.
    pub fn builder(cluster: &str, key: impl AsRef<[u8]>) -> Builder {
        Builder::new(cluster, key.as_ref())
    }

    /// Begins the settings of a node that uses the daemon of this host. Each application has its
    /// own leases, maps and state machines, and one process per host. A further process waits with
    /// [`Wait::InUse`].
    pub fn connect(application: &str) -> Connector {
        Connector::new(application)
    }

    pub(crate) async fn new(
        host: Arc<dyn Host>,
        id: u32,
        application: &str,
        options: Options,
    ) -> Result<Self, Error> {
        let application = application.to_owned();
        let failure_timeout = options.failure_timeout.unwrap_or(DEFAULT_FAILURE_TIMEOUT);
        let listens_until = host.now() + 2 * failure_timeout + DISCOVERY_MARGIN;
        let overview = Arc::new(Overview::new(Founding::new(listens_until, options.is_join_only)));
        let (witness, groups) = (options.witness.clone(), Arc::default());
        let guest_timeout = options.is_guest.then_some(failure_timeout);
        let registry = Registry { host, id, application, overview, witness, guest_timeout, groups };
        let place = registry.reserve(LEASES, "all", None).await?;
        let hooks = LeaseHooks {
            on_loss: Table::after_loss,
            on_applied: Table::stamp,
            uncertain_until: Table::uncertain_until,
        };
        let (lease_group, overview) = (place.group.clone(), Arc::clone(&place.overview));
        overview.catalog.on_started(registry.stored_names(&lease_group).await?);
        let mark = replacement::storage(&*registry.host, &registry.application);
        if let Some(mark) = &mark {
            overview.replacement.load(&**mark).await?;
        }
        let table = Replica::open(place, Some(hooks), Box::new(|_| None)).await?;
        let leases = Leases::new(table, options.is_guest);
        if !options.is_guest {
            leases.spawn(guest::admit(Arc::clone(&registry.host), Arc::clone(&overview)));
            leases.spawn(voters::follow(leases.table().clone(), Arc::clone(&overview)));
            leases.spawn(names::record(leases.table().clone(), Arc::clone(&overview)));
            leases.spawn(members::publish(leases.table().clone(), Arc::clone(&overview)));
            leases.spawn(leader::remove_expired(leases.table().clone()));
            leases.spawn(registry.record_closed(leases.table().clone()));
        }
        if let Some(mark) = mark.filter(|_| !options.is_guest) {
            let table = leases.table().clone();
            leases.spawn(async move {
                tokio::join!(overview.replacement.store(&*table.host, &*mark), check_files(&table));
            });
        }
        if let Some(witness) = options.witness.clone() {
            let (table, overview) = (leases.table().clone(), Arc::clone(&registry.overview));
            leases.spawn(witness.evict_removed(table, lease_group.clone(), overview));
        }
        let (checked_lease, changing) = (Mutex::new(Duration::MAX), Arc::default());
        Ok(Self(Arc::new(Inner {
            registry,
            leases,
            lease_group,
            options,
            checked_lease,
            changing,
            founding_code: Mutex::default(),
        })))
    }

    /// The id of this node.
    #[must_use]
    pub fn id(&self) -> u32 {
        self.0.registry.id
    }

    /// Subscribes to the membership and quorum state.
    #[must_use]
    pub fn views(&self) -> Views {
        self.0.registry.host.views().subscribe()
    }

    /// Waits until the lease table and all open maps and machines of this node are up to date, and
    /// have its vote. In a rolling restart, wait for this before the next node stops. A name
    /// that waits with [`Wait::NewName`] does not count. Cancel safe.
    ///
    /// # Errors
    /// The error that has stopped the node, or an open map or machine.
    pub async fn ready(&self) -> Result<(), Error> {
        self.0.leases.table().ready().await?;
        self.0.registry.overview.until_all(|replica| replica.is_ready || replica.is_new).await
    }

    /// The id that the cluster has got when it was founded or recovered. `None` until this node has
    /// the state of a cluster.
    #[must_use]
    pub fn cluster_id(&self) -> Option<ClusterId> {
        self.0.registry.overview.identity().map(|it| ClusterId(it.id))
    }

    /// Waits until the caller is the only leader under this name, which has 1 to 255 bytes. This is
    /// a lock as well: tasks of one process exclude each other, too. Waiters are not served in a
    /// particular order.
    ///
    /// Cancel safe, so `tokio::time::timeout` can limit the wait. A cancelled call leaves the name
    /// free. Repeated short calls get it as soon as one long call would, if they follow each other
    /// at once or last longer than one write.
    ///
    /// # Errors
    /// [`Error::Invalid`] for an argument, also for a lease within [`Builder::failure_timeout`].
    /// [`Error::Io`] if `fenced` is needed and does not run, or the error that has stopped the
    /// node.
    pub async fn lead(&self, name: &str, safety: Safety) -> Result<Leader, Error> {
        self.acquire(name, safety, Patience::Wait).await
    }

    /// Like [`Node::lead`], but returns `None` if this node has seen the holder take or renew the
    /// lease within 110 % of its duration. A node that has just started waits for a renewal or the
    /// expiry. A dropped holder counts until its release is stored: [`Leader::resign`] waits for
    /// that. The call takes at most 15 seconds. Cancel safe.
    ///
    /// With [`Safety::Fenced`], it returns `None` if the lock has a holder, even a paused one.
    ///
    /// # Errors
    /// [`Error::Unavailable`] without a majority. It has [`Wait::Expiry`] if the wait for a renewal
    /// or an expiry takes more than 5 seconds, and [`Wait::Fencing`] while `fenced` grants no lock.
    /// Those of [`Node::lead`].
    pub async fn try_lead(&self, name: &str, safety: Safety) -> Result<Option<Leader>, Error> {
        match timeout(3 * REQUEST_TIMEOUT, self.acquire(name, safety, Patience::Try)).await {
            Ok(Err(Error::Conflict)) => Ok(None),
            Ok(result) => result.map(Some),
            Err(_) if safety == Safety::Fenced => Err(Error::Unavailable(Wait::Fencing)),
            Err(_) => Err(Error::Unavailable(self.status().waiting.unwrap_or(Wait::Majority))),
        }
    }

    async fn acquire(
        &self,
        name: &str,
        safety: Safety,
        patience: Patience,
    ) -> Result<Leader, Error> {
        if let Safety::Lease(duration) = safety {
            self.check_lease(duration)?;
        }
        let run_dir = self.0.options.run_dir.as_deref();
        leader::acquire(&self.0.leases, run_dir, name, safety, patience).await
    }

    #[cfg(test)]
    #[cfg(feature = "testing")]
    pub(crate) fn leases(&self) -> &Leases {
        &self.0.leases
    }

    /// Refuses a lease that contradicts a setting of the program. Warns of one that is short for
    /// the timeout in use, which may be that of a daemon.
    fn check_lease(&self, lease: Duration) -> Result<(), Error> {
        let problem = move |limit: Duration| {
            format!(
                "a lease of {lease:?} can end when any node fails: make it at least twice the \
                 failure_timeout (token timeout) of {limit:?}"
            )
        };
        if let Some(limit) = self.0.options.failure_timeout.filter(|limit| lease <= *limit) {
            return Err(Error::Invalid(problem(limit)));
        }
        let mut checked = lock(&self.0.checked_lease);
        if lease < *checked {
            *checked = lease;
            let host = Arc::clone(&self.0.registry.host);
            self.0.registry.host.spawn(Box::pin(async move {
                let limit = host.configuration().await.ok().and_then(|it| it.failure_timeout());
                if let Some(limit) = limit.filter(|it| lease < 2 * *it) {
                    warn!("{}", problem(limit));
                }
            }));
        }
        Ok(())
    }

    /// Returns the holder of a lease. The read is linearizable, but the lease may have expired: the
    /// voters remove it shortly after a candidate could have taken it. Cancel safe.
    ///
    /// # Errors
    /// As [`Replica::read`].
    pub async fn leader(&self, name: &str) -> Result<Option<Holder>, Error> {
        self.0.leases.table().read(|table| table.holder(name)).await
    }

    /// Opens the replica of a map on this node. Cancel safe.
    ///
    /// # Errors
    /// As [`Node::replicate`].
    pub async fn map<K, V>(&self, name: &str) -> Result<Map<K, V>, Error>
    where
        K: Data + Clone + Ord,
        V: Data + Clone,
    {
        let place = self.0.registry.reserve(MAP, name, Some(self)).await?;
        Map::open(place, self.0.leases.table().clone()).await
    }

    /// Opens the replica of a state machine on this node, and loads its stored state. All voters
    /// should open the same names and keep them open: the first start and each command need a
    /// majority. Cancel safe.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the name is open in this process, has more than 48 bytes or contains a
    /// `/`. [`Error::Io`] or [`Error::Encoding`] if the stored state cannot be read.
    /// [`Error::Stopped`] if the machine panics on it.
    pub async fn replicate<M: Machine>(&self, name: &str) -> Result<Replica<M>, Error> {
        let place = self.0.registry.reserve(MACHINE, name, Some(self)).await?;
        let opener = names::machine_opener(self.0.leases.table().clone(), &place.group);
        Replica::open(place, None, opener).await
    }

    fn check_is_voter(&self) -> Result<(), Error> {
        let refusal = || Error::Invalid("a guest cannot make this call: use a voter".to_owned());
        if self.0.options.is_guest { Err(refusal()) } else { Ok(()) }
    }

    /// Runs work to its end, also if the caller is cancelled. Returns `None` if the runtime ends.
    async fn detach<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Option<T> {
        let (sender, result) = oneshot::channel();
        self.0.registry.host.spawn(Box::pin(async { drop(sender.send(work.await)) }));
        result.await.ok()
    }

    /// Stops all replicas of this node and closes its files. An embedded node leaves the cluster,
    /// so that the others continue without a timeout. It first waits for up to 5 seconds until the
    /// leaders that were dropped are released. Leases that are still held expire.
    ///
    /// Cancel safe: the node continues to leave.
    pub async fn leave(self) {
        let node = Arc::clone(&self.0);
        let leave = async move {
            let Registry { host, groups, .. } = &node.registry;
            node.leases.close().await;
            host.views().close();
            let open: Vec<_> = lock(groups).values().filter_map(Weak::upgrade).collect();
            for group in open {
                drop(group.lock().await);
            }
            host.stop().await;
        };
        self.detach(leave).await;
    }
}

/// Makes the table write when the files are gone, so that it waits with [`Wait::Disk`].
async fn check_files(table: &Replica<Table>) {
    while table.check().is_ok() {
        sleep_until(table.host.instant(table.host.now() + FILE_CHECK_INTERVAL)).await;
        if !table.host.has_files().await {
            // The status has the result.
            let _ = table.store().await;
        }
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("id", &self.id()).finish_non_exhaustive()
    }
}
