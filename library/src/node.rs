//! The handle of a node.

mod backup;
mod subscriptions;

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{sleep_until, timeout};
use tracing::warn;

use crate::configuration::{DEFAULT_FAILURE_TIMEOUT, InUse};
use crate::founding::{self, Founding};
use crate::group::{LEASES, MAP, group};
use crate::host::Host;
use crate::leader::table::Table;
use crate::leader::{Leases, Patience};
use crate::overview::{Overview, Summary};
use crate::replica::{LeaseHooks, Place};
use crate::replication::{REQUEST_TIMEOUT, Seating};
use crate::witness::Access;
use crate::{
    Builder, Connector, Data, Error, Holder, Leader, Machine, Map, Replica, Safety, View, Views,
    Wait, configuration, guest, leader, lock, presence,
};

/// A node makes no first start until twice the failure timeout and this time have passed. By then a
/// running cluster has given up the previous process of the node, and has found the new one.
const DISCOVERY_MARGIN: Duration = Duration::from_millis(500);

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
}

/// Ensures that a process has one replica under each name.
struct Registry {
    host: Arc<dyn Host>,
    id: u32,
    application: String,
    overview: Arc<Overview>,
    witness: Option<Access>,
    guest_timeout: Option<Duration>,
    /// Each replica holds the lock of its group until its last write has completed.
    groups: Mutex<BTreeMap<String, Weak<tokio::sync::Mutex<()>>>>,
}

impl Registry {
    async fn reserve(&self, kind: &str, name: &str) -> Result<Place, Error> {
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
        let (witness, groups) = (options.witness.clone(), Mutex::default());
        let guest_timeout = options.is_guest.then_some(failure_timeout);
        let registry = Registry { host, id, application, overview, witness, guest_timeout, groups };
        let place = registry.reserve(LEASES, "all").await?;
        let hooks = LeaseHooks { on_loss: Table::after_loss, on_applied: Table::stamp };
        let (lease_group, overview) = (place.group.clone(), Arc::clone(&place.overview));
        overview.founding.on_stored(registry.host.stored_groups().await?, &lease_group);
        let leases = Leases::new(Replica::open(place, Some(hooks)).await?);
        if !options.is_guest {
            leases.spawn(guest::admit(Arc::clone(&registry.host), Arc::clone(&overview)));
            leases.spawn(founding::record(leases.table().clone(), lease_group.clone(), overview));
        }
        if !options.is_guest && registry.host.storage(&lease_group).is_some() {
            let name = group(&registry.application, "programs", "all")?;
            let (host, overview) = (Arc::clone(&registry.host), Arc::clone(&registry.overview));
            let task = presence::announce(host, name, overview, leases.closed());
            registry.host.spawn(Box::pin(task));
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
    /// have its vote. In a rolling restart, wait for this before the next node stops. Cancel safe.
    ///
    /// # Errors
    /// The error that has stopped the node, or an open map or machine.
    pub async fn ready(&self) -> Result<(), Error> {
        self.0.leases.table().ready().await?;
        self.0.registry.overview.until_all(|replica| replica.is_ready).await
    }

    /// Like [`Replica::accept_loss`], for the lease table. The absent voters must be gone for good:
    /// otherwise there can be two leaders. Maps and machines need their own consent. The table
    /// records which of them exist, so with `join_only`, new ones need it from then on, too.
    /// Cancel safe: a cancelled call may have given the consent, and can be repeated.
    pub async fn accept_loss(&self) {
        self.0.registry.overview.founding.on_consent();
        self.0.leases.table().accept_loss().await;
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

    /// Returns the last holder of a lease, unless it has resigned. The read is linearizable, but
    /// the lease may have expired. Cancel safe.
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
        let place = self.0.registry.reserve(MAP, name).await?;
        Map::open(place).await
    }

    /// Opens the replica of a state machine on this node, and loads its stored state. All voters
    /// should open the same names and keep them open: the first start needs all of them, and
    /// commands need a majority. Cancel safe.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the name is open in this process, has more than 48 bytes or contains a
    /// `/`. [`Error::Io`] or [`Error::Encoding`] if the stored state cannot be read.
    /// [`Error::Stopped`] if the machine panics on it.
    pub async fn replicate<M: Machine>(&self, name: &str) -> Result<Replica<M>, Error> {
        Replica::open(self.0.registry.reserve("machine", name).await?, None).await
    }

    /// Adds a voter to the running cluster. Start the new node afterwards. The next change waits
    /// for up to 5 seconds until that node has a vote in all replicas that are open here. Nodes
    /// with a state directory store the new list, and a majority has done so when the call
    /// succeeds. Add the voter to the settings for later starts, too. A map or machine that is
    /// closed does not move to the new voter.
    ///
    /// Cancel safe: the change takes effect completely or not at all, and can be repeated.
    ///
    /// # Errors
    /// [`Error::Unavailable`] without quorum or during another change. [`Error::Invalid`] if the
    /// cluster refuses the change for another reason, or has daemons as members.
    /// [`Error::OutcomeUnknown`] if no majority confirms the change; the call can be repeated.
    /// [`Error::Io`] if the change is in force, and this node cannot store it. The error that has
    /// stopped an open map or machine.
    pub async fn add_voter(&self, id: u32, host: &str) -> Result<(), Error> {
        self.check_is_voter()?;
        self.set_voter(id, Some(host)).await
    }

    /// Removes a voter that has stopped, or undoes the addition of one that has never started.
    /// Waits and can be cancelled like [`Node::add_voter`]. During [`Wait::FirstStart`], success
    /// only means that this node has stored the list. The first start stores it on the others.
    /// **That is a consent to start empty:** remove only a voter that has never had a state.
    ///
    /// One of two voters is no majority. To remove the other one after it has had a vote, call
    /// [`Node::accept_loss`] before, and `accept_loss` of each map and machine afterwards. A node
    /// that continues alone with a witness needs no consent if all its maps and machines do so.
    /// The call waits for up to 5 seconds until the witness has stored the removal. After that,
    /// keep the node stopped until [`crate::NodeStatus::risk`] is `None` or
    /// [`crate::Risk::Unused`].
    ///
    /// # Errors
    /// As [`Node::add_voter`].
    pub async fn remove_voter(&self, id: u32) -> Result<(), Error> {
        self.check_is_voter()?;
        self.set_voter(id, None).await?;
        if let Registry { witness: Some(witness), host, .. } = &self.0.registry {
            // The removal is in force without the witness. The status reports the risk.
            let _ = timeout(REQUEST_TIMEOUT, witness.until_evicted(id, host.views())).await;
        }
        Ok(())
    }

    fn check_is_voter(&self) -> Result<(), Error> {
        let refusal = || Error::Invalid("a guest cannot make this call: use a voter".to_owned());
        if self.0.options.is_guest { Err(refusal()) } else { Ok(()) }
    }

    async fn set_voter(&self, id: u32, name: Option<&str>) -> Result<(), Error> {
        let host = Arc::clone(&self.0.registry.host);
        let changing = Arc::clone(&self.0.changing).lock_owned().await;
        let (mut in_use, is_removal) = (host.configuration().await?, name.is_none());
        if configuration::with_voter(&in_use, id, name)?.is_none() && self.may_be_outdated() {
            self.confirm_voters(is_removal).await?;
            in_use = host.configuration().await?;
        }
        let Some(mut proposal) = configuration::with_voter(&in_use, id, name)? else {
            if is_removal {
                self.check_has_no_vote(id)?;
            }
            return host.store_voters().await.map_err(Error::after_voter_change);
        };
        if is_removal && proposal.before.len() == 2 {
            self.wait_until_sufficient(id).await?;
            proposal.force = true;
        } else {
            // Otherwise two unconfirmed versions on one disk could outrank a later confirmed one.
            self.confirm_voters(is_removal).await?;
            self.wait_for_seats(&proposal.before, id).await?;
            if is_removal {
                self.wait_until_gone(id, &in_use).await;
            }
        }
        self.warn_of_closed_groups();
        let needs_quorum = !proposal.force;
        let change = self.detach(async move {
            let _changing = changing;
            host.reconfigure(proposal).await
        });
        let result = change.await.unwrap_or(Err(Error::OutcomeUnknown));
        if result.is_ok() {
            self.0.registry.host.store_voters().await.map_err(Error::after_voter_change)?;
            if needs_quorum {
                self.confirm_voters(is_removal).await.map_err(|_| Error::OutcomeUnknown)?;
            }
            return Ok(());
        } else if !matches!(result, Err(Error::Invalid(_))) {
            return result;
        } else if self.0.registry.host.configuration().await? != in_use {
            return Err(Error::Unavailable(Wait::Change));
        }
        let view = self.view().await;
        let (running, voters) = (view.members.len(), view.voters.len() + 1);
        if needs_quorum && !view.quorate {
            Err(Error::Unavailable(Wait::Majority))
        } else if is_removal {
            self.check_stopped(id).await.and(result)
        } else if needs_quorum && 2 * running <= voters {
            Err(Error::Invalid(format!(
                "only {running} of the {voters} voters would be running: first start the others, \
                 or remove those that are gone"
            )))
        } else {
            result
        }
    }

    /// Fails if a node may keep its vote, because only the list of the program lacks it.
    fn check_has_no_vote(&self, id: u32) -> Result<(), Error> {
        let Registry { host, overview, witness, .. } = &self.0.registry;
        if witness.is_none() || host.views().proves_removals(&host.views().voters()) {
            return Ok(());
        }
        match overview.get(&self.0.lease_group).map(|it| it.seating) {
            Some(Seating::Changing) => Err(Error::Unavailable(Wait::Change)),
            Some(Seating::Stable(seats)) if seats.contains(&id) => Err(Error::Invalid(format!(
                "node {id} has a vote, but this node has lost its list of voters: first start \
                 that node, or call add_voter for it"
            ))),
            Some(Seating::Stable(_) | Seating::Empty) | None => Ok(()),
        }
    }

    /// Waits until a majority has stored the voters in use. Each replica stores them before it
    /// acknowledges an entry.
    ///
    /// A removal does not wait for a first start, which may need that removal. An addition does,
    /// or the first start would wait for the new node.
    async fn confirm_voters(&self, is_removal: bool) -> Result<(), Error> {
        let (Registry { host, overview, .. }, table) = (&self.0.registry, self.0.leases.table());
        let is_empty = |table: Summary| table.seating == Seating::Empty;
        if !is_removal || !overview.get(&self.0.lease_group).is_none_or(is_empty) {
            return table.store().await;
        }
        // Until then, a running cluster with another list may still find this node.
        sleep_until(host.instant(overview.founding.listens_until)).await;
        let mut store = std::pin::pin!(table.store());
        loop {
            let changed = table.changed();
            if table.status().waiting == Some(Wait::FirstStart) {
                return table.check();
            }
            tokio::select! {
                biased;
                result = &mut store => return result,
                () = changed => {}
            }
        }
    }

    /// A closed name does not delay a change, because the program may never use it again.
    fn warn_of_closed_groups(&self) {
        let mut groups = self.0.registry.overview.founding.recorded_groups();
        groups.retain(|group| self.0.registry.overview.get(group).is_none());
        if !groups.is_empty() {
            warn!(?groups, "changing the voters without these groups, which are not open here");
        }
    }

    /// Whether the voters may have changed without this node.
    fn may_be_outdated(&self) -> bool {
        let table = self.0.registry.overview.get(&self.0.lease_group);
        table.is_none_or(|table| !table.is_only_voter)
    }

    async fn view(&self) -> View {
        self.views().next().await.unwrap_or_default()
    }

    /// Gives the ring the time to notice that a node has just stopped. Writes do not wait for that.
    async fn wait_until_gone(&self, id: u32, in_use: &InUse) {
        let limit = 2 * in_use.failure_timeout().unwrap_or(DEFAULT_FAILURE_TIMEOUT);
        let (mut views, has_node) =
            (self.views(), |it: View| it.members.iter().any(|it| it.id == id));
        let _ = timeout(limit, async { while views.next().await.is_some_and(has_node) {} }).await;
    }

    async fn check_stopped(&self, id: u32) -> Result<(), Error> {
        if self.view().await.members.iter().any(|member| member.id == id) {
            return Err(Error::Invalid(format!(
                "node {id} is running: stop it before you remove it"
            )));
        }
        Ok(())
    }

    /// Waits until this node may continue without the only other voter. There is no majority for
    /// that, and node `id` could decide the same, so it needs consent unless that node has no seat
    /// or this node continues alone with the leases and with each map and machine. The record does
    /// not prove that: an eviction can leave an outdated copy as the only one of a topic.
    async fn wait_until_sufficient(&self, id: u32) -> Result<(), Error> {
        let Registry { overview, witness, .. } = &self.0.registry;
        let until = overview.until(|replicas| {
            let is_current = |group: &String| {
                replicas.get(group).is_some_and(|it| it.is_alone || it.is_only_voter)
            };
            let has_all = |witness: &Access| {
                let groups = overview.founding.recorded_groups();
                groups.iter().all(is_current) && witness.lists_only(self.id(), &groups)
            };
            replicas.get(&self.0.lease_group).is_some_and(|table| {
                table.accepts_loss
                    || table.is_only_voter
                    || (table.is_alone && witness.as_ref().is_some_and(has_all))
            })
        });
        if timeout(REQUEST_TIMEOUT, until).await.is_ok() {
            return Ok(());
        }
        self.check_stopped(id).await?;
        warn!("one of two voters is no majority: if node {id} is gone for good, call accept_loss");
        Err(Error::Unavailable(Wait::Majority))
    }

    /// Waits until the previous change is complete in all replicas, unless that of node `id` undoes
    /// it. So the seats and the configuration differ by one node at most, and their majorities
    /// overlap.
    async fn wait_for_seats(&self, voters: &[u32], id: u32) -> Result<(), Error> {
        let overview = &self.0.registry.overview;
        let is_settled = |replica: &Summary| match &replica.seating {
            Seating::Empty => true,
            Seating::Changing => false,
            Seating::Stable(nodes) => {
                nodes == voters || nodes.contains(&id) != voters.contains(&id)
            }
        };
        if let Ok(result) = timeout(REQUEST_TIMEOUT, overview.until_all(is_settled)).await {
            return result;
        }
        let groups = overview.exceptions(is_settled);
        warn!(?groups, "the voters stay unchanged: not all of them have a vote in these groups");
        Err(Error::Unavailable(if self.view().await.quorate {
            Wait::Change
        } else {
            Wait::Majority
        }))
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

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("id", &self.id()).finish_non_exhaustive()
    }
}
