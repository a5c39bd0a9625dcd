//! The state that the replicas of one node share: whether they may make a first start, and their
//! readiness and seats.

use std::collections::BTreeMap;

use tokio::sync::watch;

use crate::founding::Founding;
use crate::replication::Seating;

/// The condition of one replica.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Summary {
    pub(crate) is_ready: bool,
    pub(crate) has_had_loss: bool,
    pub(crate) seating: Seating,
}

#[derive(Debug)]
pub(crate) struct Overview {
    pub(crate) founding: Founding,
    /// The running replicas, by group.
    replicas: watch::Sender<BTreeMap<String, Summary>>,
}

impl Overview {
    pub(crate) fn new(founding: Founding) -> Self {
        Self { founding, replicas: watch::Sender::default() }
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<BTreeMap<String, Summary>> {
        self.replicas.subscribe()
    }

    pub(crate) fn publish(&self, group: &str, summary: Summary) {
        if self.replicas.borrow().get(group) == Some(&summary) {
            return;
        }
        if summary.is_ready {
            self.founding.on_ready(group);
        }
        self.replicas.send_modify(|all| drop(all.insert(group.to_owned(), summary)));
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
