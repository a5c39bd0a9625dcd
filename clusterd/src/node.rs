//! The handle of a node, and the names of its replicas.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, Weak};

use crate::host::Host;
use crate::leader::table::Table;
use crate::replica::Place;
use crate::replication::REQUEST_TIMEOUT;
use crate::{
    Builder, Connector, Data, Error, Holder, Leader, Machine, Map, Replica, Safety, Views, Wait,
    configuration, leader, lock,
};

/// Maximum length of the name of an application, a map or a state machine, bytes.
const MAX_NAME: usize = 48;

/// A node of a cluster. Clones are cheap, and refer to the same node.
///
/// An embedded node leaves the cluster with [`Node::leave`], or when it has been dropped together
/// with its maps, replicas and leaders.
#[derive(Clone)]
pub struct Node(Arc<Inner>);

struct Inner {
    registry: Registry,
    /// The leases of this application. Every node has a replica, so that any node can take one.
    leases: Replica<Table>,
    /// Run directory of the daemon; `None` for an embedded node.
    run_dir: Option<PathBuf>,
    /// Held during a change of the voters.
    changing: tokio::sync::Mutex<()>,
}

/// Ensures that a process has one replica under each name.
struct Registry {
    host: Arc<dyn Host>,
    id: u32,
    application: String,
    /// Each replica holds the lock of its group until its last write has completed.
    groups: Mutex<BTreeMap<String, Weak<tokio::sync::Mutex<()>>>>,
}

impl Registry {
    async fn reserve(&self, kind: &str, name: &str) -> Result<Place, Error> {
        for name in [&self.application, name] {
            if !(1..=MAX_NAME).contains(&name.len()) || name.contains('/') {
                let text = format!("the name {name:?} must have 1 to {MAX_NAME} bytes, and no /");
                return Err(Error::Invalid(text));
            }
        }
        // The number is the version of the protocol.
        let group = format!("clusterd/1/{}/{kind}/{name}", self.application);
        let mutex = {
            let mut groups = lock(&self.groups);
            groups.retain(|_, mutex| mutex.strong_count() > 0);
            let mutex = groups.get(&group).and_then(Weak::upgrade).unwrap_or_default();
            groups.insert(group.clone(), Arc::downgrade(&mutex));
            mutex
        };
        let guard = tokio::time::timeout(REQUEST_TIMEOUT, mutex.lock_owned()).await;
        let is_open = |_| Error::Invalid(format!("{name:?} is open already: clone its handle"));
        Ok(Place {
            host: Arc::clone(&self.host),
            node: self.id,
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
        run_dir: Option<PathBuf>,
    ) -> Result<Self, Error> {
        let application = application.to_owned();
        let registry = Registry { host, id, application, groups: Mutex::default() };
        let place = registry.reserve("leases", "all").await?;
        let leases = Replica::open(place, Some(Table::after_loss)).await?;
        let changing = tokio::sync::Mutex::default();
        Ok(Self(Arc::new(Inner { registry, leases, run_dir, changing })))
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

    /// Waits until the caller is the only leader under this name, which has 1 to 255 bytes. This is
    /// a lock as well: tasks of one process exclude each other, too. Waiters are not served in a
    /// particular order. Use `tokio::time::timeout` to limit the wait.
    ///
    /// # Errors
    /// [`Error::Invalid`] for an argument, [`Error::Io`] if `fenced` is needed and does not run, or
    /// the error that has stopped the node.
    pub async fn lead(&self, name: &str, safety: Safety) -> Result<Leader, Error> {
        leader::acquire(&self.0.leases, self.0.run_dir.as_deref(), name, safety).await
    }

    /// Returns the last holder of a lease, unless it has resigned. The read is linearizable, but
    /// the lease may have expired.
    ///
    /// # Errors
    /// As [`Replica::read`].
    pub async fn leader(&self, name: &str) -> Result<Option<Holder>, Error> {
        self.0.leases.read(|table| table.holder(name)).await
    }

    /// Opens the replica of a map on this node.
    ///
    /// # Errors
    /// As [`Node::replicate`].
    pub async fn map<K, V>(&self, name: &str) -> Result<Map<K, V>, Error>
    where
        K: Data + Clone + Ord,
        V: Data + Clone,
    {
        let place = self.0.registry.reserve("map", name).await?;
        Map::open(place).await
    }

    /// Opens the replica of a state machine on this node, and loads its stored state. All voters
    /// should open the same names and keep them open: the first start needs all of them, and
    /// commands need a majority.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the name is open in this process, has more than 48 bytes or contains a
    /// `/`. [`Error::Io`] or [`Error::Encoding`] if the stored state cannot be read.
    pub async fn replicate<M: Machine>(&self, name: &str) -> Result<Replica<M>, Error> {
        Replica::open(self.0.registry.reserve("machine", name).await?, None).await
    }

    /// Adds a voter to the running cluster. Start the new node afterwards, and wait until its
    /// replicas are ready before the next change. Nodes with a state directory store the new list.
    /// Without one, add the voter to the settings for later starts, too.
    ///
    /// # Errors
    /// [`Error::Unavailable`] without quorum or during another change. [`Error::Invalid`] if the
    /// cluster refuses the change for another reason, or has daemons as members.
    /// [`Error::OutcomeUnknown`] without a reply; the call can be repeated. [`Error::Io`] if the
    /// change is in force, and this node cannot store it.
    pub async fn add_voter(&self, id: u32, host: &str) -> Result<(), Error> {
        self.set_voter(id, Some(host)).await
    }

    /// Removes a voter that has stopped.
    ///
    /// # Errors
    /// As [`Node::add_voter`].
    pub async fn remove_voter(&self, id: u32) -> Result<(), Error> {
        self.set_voter(id, None).await
    }

    async fn set_voter(&self, id: u32, name: Option<&str>) -> Result<(), Error> {
        let (host, _changing) = (&self.0.registry.host, self.0.changing.lock().await);
        let Some(proposal) = configuration::with_voter(&host.configuration().await?, id, name)?
        else {
            return Ok(());
        };
        let (needs_quorum, result) = (!proposal.force, host.reconfigure(proposal).await);
        let is_refused = needs_quorum && matches!(result, Err(Error::Invalid(_)));
        if is_refused && self.views().next().await.is_some_and(|view| !view.quorate) {
            return Err(Error::Unavailable(Wait::Majority));
        }
        result
    }

    /// Stops all replicas of this node and closes its files. An embedded node leaves the cluster,
    /// so that the others continue without a timeout. Leases that are still held expire.
    pub async fn leave(self) {
        let Registry { host, groups, .. } = &self.0.registry;
        host.views().close();
        let open: Vec<_> = lock(groups).values().filter_map(Weak::upgrade).collect();
        for group in open {
            drop(group.lock().await);
        }
        host.stop().await;
    }
}

impl fmt::Debug for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Node").field("id", &self.id()).finish_non_exhaustive()
    }
}
