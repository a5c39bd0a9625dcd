//! Views: the members of the cluster and its quorum state, for any number of subscribers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use tokio::sync::broadcast::{self, error::RecvError};

use crate::lock;
use crate::replication::Roster;

/// Number of views that a subscriber can be behind without missing one.
const BACKLOG: usize = 1024;

/// The cluster as one node sees it. A view informs, and does not exclude: a paused node still has
/// its old one. Use [`Node::lead`](crate::Node::lead) for work that only one node may do.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct View {
    /// The nodes that are in contact, by ascending id. Empty while the daemon is not running,
    /// and while the cluster refuses this node. Guests are not listed: they have the view of their
    /// voter, and no members without one.
    pub members: Vec<Member>,
    /// The configured nodes that have a vote, present or not, by ascending id.
    pub voters: Vec<Member>,
    /// Whether the members have quorum.
    pub quorate: bool,
}

/// A node of the cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Member {
    pub id: u32,
    /// Host name or address, as configured: with its port, if it has one.
    pub name: String,
}

impl Member {
    pub(crate) fn list(names: &BTreeMap<u32, String>) -> Vec<Self> {
        names.iter().map(|(id, name)| Self { id: *id, name: name.clone() }).collect()
    }
}

impl View {
    /// Builds a view from the node table, whose rows say whether a node has a vote.
    pub(crate) fn new(table: &[(Member, bool)], members: &[u32], quorate: bool) -> Self {
        let member = |id: &u32| {
            let known = table.iter().find(|(node, _)| node.id == *id);
            known.map_or(Member { id: *id, name: String::new() }, |(node, _)| node.clone())
        };
        let voters = table.iter().filter(|(_, votes)| *votes).map(|(node, _)| node.clone());
        Self { members: members.iter().map(member).collect(), voters: voters.collect(), quorate }
    }

    pub(crate) fn voter_ids(&self) -> BTreeSet<u32> {
        self.voters.iter().map(|voter| voter.id).collect()
    }

    /// The view as the replicas of this node need it.
    pub(crate) fn roster(&self, node: u32) -> Roster {
        let voters: Vec<u32> = self.voters.iter().map(|voter| voter.id).collect();
        let members = || self.members.iter().map(|member| member.id);
        let observers = members().filter(|id| !voters.contains(id)).collect();
        Roster { voters, observers, is_admitted: members().any(|id| id == node) }
    }
}

/// A subscription to the views of a node.
#[derive(Debug)]
pub struct Views {
    current: Option<View>,
    changes: broadcast::Receiver<View>,
}

impl Views {
    /// Returns the view at the time of the subscription, then waits for each later one. Returns
    /// `None` after the node has left. A subscriber that is 1024 views behind skips the oldest.
    /// Cancel safe.
    pub async fn next(&mut self) -> Option<View> {
        if let Some(current) = self.current.take() {
            return Some(current);
        }
        loop {
            match self.changes.recv().await {
                Ok(view) => return Some(view),
                Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return None,
            }
        }
    }
}

/// The current view and its subscribers. There is no sender after the node has left.
#[derive(Debug)]
pub(crate) struct Publisher(Mutex<Published>);

#[derive(Debug, Default)]
struct Published {
    current: View,
    changes: Option<broadcast::Sender<View>>,
}

impl Publisher {
    pub(crate) fn new() -> Self {
        let changes = Some(broadcast::Sender::new(BACKLOG));
        Self(Mutex::new(Published { changes, ..Published::default() }))
    }

    pub(crate) fn publish(&self, view: View) {
        let Published { current, changes } = &mut *lock(&self.0);
        if let Some(changes) = changes.as_ref().filter(|_| *current != view) {
            current.clone_from(&view);
            // Fails without subscribers.
            let _ = changes.send(view);
        }
    }

    /// Publishes the first view of a guest, with the voters of its program.
    pub(crate) fn expect_voters(&self, voters: &BTreeMap<u32, String>) {
        self.publish(View { voters: Member::list(voters), ..View::default() });
    }

    pub(crate) fn current(&self) -> View {
        lock(&self.0).current.clone()
    }

    /// The ids of the voters in the current view.
    pub(crate) fn voters(&self) -> BTreeSet<u32> {
        lock(&self.0).current.voter_ids()
    }

    /// Publishes a view without members.
    pub(crate) fn disconnect(&self) {
        let voters = lock(&self.0).current.voters.clone();
        self.publish(View { voters, ..View::default() });
    }

    /// Ends all subscriptions, and with them all replicas of the node.
    pub(crate) fn close(&self) {
        self.disconnect();
        lock(&self.0).changes = None;
    }

    pub(crate) fn subscribe(&self) -> Views {
        let Published { current, changes } = &*lock(&self.0);
        let closed = || broadcast::channel(1).1;
        let changes = changes.as_ref().map_or_else(closed, broadcast::Sender::subscribe);
        Views { current: Some(current.clone()), changes }
    }
}
