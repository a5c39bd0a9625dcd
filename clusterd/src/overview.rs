//! The state that the replicas of one node share: whether they may make a first start, and their
//! readiness and seats.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::watch;

use crate::replication::Seating;

/// The condition of one replica.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Summary {
    pub(crate) is_ready: bool,
    pub(crate) seating: Seating,
}

#[derive(Debug)]
pub(crate) struct Overview {
    /// Until this time, a running cluster may still find this node.
    listens_until: Duration,
    may_found: AtomicBool,
    /// The running replicas, by group.
    replicas: watch::Sender<BTreeMap<String, Summary>>,
}

impl Overview {
    pub(crate) fn new(listens_until: Duration, may_found: bool) -> Self {
        Self { listens_until, may_found: may_found.into(), replicas: watch::Sender::default() }
    }

    /// The earliest time for a first start. `None` while a node that must not found a cluster has
    /// not found its own.
    pub(crate) fn first_start(&self) -> Option<Duration> {
        self.may_found.load(Ordering::Relaxed).then_some(self.listens_until)
    }

    /// A node with damaged files may have had a state, so it founds no cluster. It takes part in the
    /// first start of a further replica after one of the others has been ready.
    pub(crate) fn on_damage(&self) {
        let has_cluster = self.replicas.borrow().values().any(|replica| replica.is_ready);
        self.may_found.store(has_cluster, Ordering::Relaxed);
    }

    pub(crate) fn publish(&self, group: &str, summary: Summary) {
        self.may_found.fetch_or(summary.is_ready, Ordering::Relaxed);
        if self.replicas.borrow().get(group) != Some(&summary) {
            self.replicas.send_modify(|all| drop(all.insert(group.to_owned(), summary)));
        }
    }

    pub(crate) fn remove(&self, group: &str) {
        self.replicas.send_modify(|all| drop(all.remove(group)));
    }

    /// Waits until a condition holds for all running replicas.
    pub(crate) async fn until_all(&self, holds: impl Fn(&Summary) -> bool) {
        // Fails only without a sender.
        let _ = self.replicas.subscribe().wait_for(|all| all.values().all(&holds)).await;
    }

    /// The groups for which a condition does not hold.
    pub(crate) fn exceptions(&self, holds: impl Fn(&Summary) -> bool) -> Vec<String> {
        let all = self.replicas.borrow();
        all.iter().filter(|(_, summary)| !holds(summary)).map(|(group, _)| group.clone()).collect()
    }
}
