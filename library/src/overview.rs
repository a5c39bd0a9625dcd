//! The state that the replicas of one node share: whether they may make a first start, and their
//! readiness and seats.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::sync::{Mutex, Weak};

use witness::watch;

use crate::backup::capture::Sources;
use crate::catalog::Catalog;
use crate::founding::Founding;
use crate::group::{LEASES, short_name};
use crate::guest::Relays;
use crate::map::Maps;
use crate::replacement::Replacement;
use crate::replication::wire::{Ballot, Seats};
use crate::replication::{Identity, Seating};
use crate::status::listing::Rows;
use crate::{Error, Status, lock};

/// The condition of one replica.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Summary {
    pub(crate) is_ready: bool,
    /// Only the lease table has one.
    pub(crate) identity: Option<Identity>,
    /// The clusters from which that one descends.
    pub(crate) ancestors: Vec<u64>,
    /// The random id of the first start of this replica; 0 before it.
    pub(crate) history: u64,
    /// Whether the replica waits with [`Wait::NewName`](crate::Wait::NewName).
    pub(crate) is_new: bool,
    /// Whether some voter has no replica in the group.
    pub(crate) is_partial: bool,
    pub(crate) seats: Seats,
    pub(crate) seating: Seating,
    pub(crate) is_only_voter: bool,
    /// Whether the replica commits without its peer, with the grant of the witness.
    pub(crate) is_alone: bool,
    /// The nodes that have lost their seat.
    pub(crate) unseated: Vec<u32>,
}

#[derive(Debug)]
pub(crate) struct Overview {
    pub(crate) founding: Founding,
    pub(crate) catalog: Catalog,
    pub(crate) replacement: Replacement,
    /// Whether the last attempt to give the ring the voters of the log has failed.
    pub(crate) has_refused_voters: AtomicBool,
    /// The open replicas, for the status of the node.
    pub(crate) rows: watch::Sender<Rows>,
    pub(crate) relays: Relays,
    /// The id of each guest that follows the lease table of this voter, by its connection.
    pub(crate) guests: watch::Sender<BTreeMap<u64, u32>>,
    pub(crate) sources: Sources,
    pub(crate) maps: Maps,
    /// On a guest: the epoch in which a closed replica has left a command without a result, by
    /// group. The next replica under that name waits for its end.
    pub(crate) unsettled: Mutex<BTreeMap<String, Ballot>>,
    /// The running replicas, by group.
    replicas: watch::Sender<BTreeMap<String, Summary>>,
    /// The status of each replica that has stopped. It exists while the program has a handle.
    stopped: Mutex<BTreeMap<String, Weak<Mutex<Status>>>>,
}

impl Overview {
    pub(crate) fn new(founding: Founding) -> Self {
        let (catalog, rows, relays, guests, sources, maps, unsettled, replicas, stopped) =
            Default::default();
        Self {
            founding,
            catalog,
            replacement: Replacement::default(),
            has_refused_voters: AtomicBool::new(false),
            rows,
            relays,
            guests,
            sources,
            maps,
            unsettled,
            replicas,
            stopped,
        }
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<BTreeMap<String, Summary>> {
        self.replicas.subscribe()
    }

    /// Tells the subscribers that the catalog has changed.
    pub(crate) fn wake(&self) {
        self.replicas.send_modify(|_| ());
    }

    pub(crate) fn publish(&self, group: &str, summary: Summary) {
        if self.replicas.borrow().get(group) == Some(&summary) {
            return;
        }
        lock(&self.stopped).remove(group);
        if summary.is_ready && !short_name(group).starts_with(LEASES) {
            self.catalog.on_started([group.to_owned()]);
        }
        self.replicas.send_modify(|all| drop(all.insert(group.to_owned(), summary)));
    }

    /// Notes that a replica has ended. `status` is `None` if the program has closed it.
    pub(crate) fn remove(&self, group: &str, status: Option<Weak<Mutex<Status>>>) {
        let mut stopped = lock(&self.stopped);
        stopped.retain(|_, it| it.strong_count() > 0);
        stopped.extend(status.map(|it| (group.to_owned(), it)));
        drop(stopped);
        self.replicas.send_modify(|all| drop(all.remove(group)));
    }

    /// Waits until a condition holds for all running replicas. Returns the error of one that has
    /// stopped and is still open.
    pub(crate) async fn until_all(&self, holds: impl Fn(&Summary) -> bool) -> Result<(), Error> {
        // Fails only without a sender.
        let _ = self.replicas.subscribe().wait_for(|all| all.values().all(&holds)).await;
        let error = |status: &Weak<Mutex<Status>>| lock(&*status.upgrade()?).stopped.clone();
        lock(&self.stopped).values().find_map(error).map_or(Ok(()), Err)
    }

    /// Waits until a condition holds for the running replicas, by group. They are locked while it
    /// runs, so it must not call [`Overview::get`].
    pub(crate) async fn until(&self, holds: impl Fn(&BTreeMap<String, Summary>) -> bool) {
        // Fails only without a sender.
        let _ = self.replicas.subscribe().wait_for(holds).await;
    }

    /// Number of running replicas.
    pub(crate) fn count(&self) -> usize {
        self.replicas.borrow().len()
    }

    pub(crate) fn get(&self, group: &str) -> Option<Summary> {
        self.replicas.borrow().get(group).cloned()
    }

    /// The cluster of this node, after its first start.
    pub(crate) fn identity(&self) -> Option<Identity> {
        self.replicas.borrow().values().find_map(|summary| summary.identity)
    }

    /// The groups for which a condition does not hold.
    pub(crate) fn exceptions(&self, holds: impl Fn(&Summary) -> bool) -> Vec<String> {
        let all = self.replicas.borrow();
        all.iter().filter(|(_, summary)| !holds(summary)).map(|(group, _)| group.clone()).collect()
    }
}
