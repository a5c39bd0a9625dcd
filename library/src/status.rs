//! The health of a node: readiness, lag, sizes, and the problems of the replicas on all nodes.
//!
//! Each replica sees the members of its group and their acknowledgements. So the status needs no
//! messages of its own, and covers nodes that hang.

pub(crate) mod instruments;
pub(crate) mod listing;

use std::collections::BTreeMap;
use std::fmt;

use witness::watch;

use self::listing::{LEASES, Rows};
use crate::{Error, Risk, Status, Views, Wait};

/// The result of [`Node::status`](crate::Node::status). Numbers, and the problems of other nodes,
/// are up to 0.2 seconds old.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct NodeStatus {
    /// Whether all replicas of this node are ready, as for [`Node::ready`](crate::Node::ready).
    /// It is also false from 2 to 4 seconds after a request for which a majority hangs.
    pub is_ready: bool,
    /// Why the lease table is not ready, and [`Node::lead`](crate::Node::lead) waits.
    pub waiting: Option<Wait>,
    /// The first [`Status::risk`] of any replica of this node. It is [`Risk::Unused`] only if no
    /// replica has another one.
    pub risk: Option<Risk>,
    /// The replicas that are open on this node: `leases`, `map/NAME` and `machine/NAME`.
    pub replicas: BTreeMap<String, ReplicaStatus>,
    /// Each replica under these names that is missing, stopped or behind, on any node. The list is
    /// empty only if every voter has all of them, with a vote.
    pub problems: Vec<Problem>,
}

/// A replica of this node.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct ReplicaStatus {
    pub status: Status,
    /// Index of the last log entry that is applied here.
    pub applied: u64,
    /// For each node with a replica, the number of committed entries that it has not confirmed.
    /// Empty without a majority.
    pub lag: BTreeMap<u32, u64>,
    /// Number of reads and writes of this node that wait for their result.
    pub pending: usize,
    /// Number of keys of a map.
    pub keys: Option<usize>,
    /// Size of the log in memory.
    pub log_bytes: usize,
    /// Size of the last snapshot on the disk. It is 0 before the first one.
    pub snapshot_bytes: usize,
}

/// A replica that does not work as it should. `Display` gives a line for a log.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Problem {
    pub node: u32,
    /// A name like the keys of [`NodeStatus::replicas`].
    pub replica: String,
    pub condition: Condition,
}

/// The kind of a [`Problem`].
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Condition {
    /// The replica of this node has stopped.
    #[error("it has stopped: {0}")]
    Stopped(Error),
    /// The replica of this node is not ready.
    #[error("it is not ready: {0}")]
    Waiting(Wait),
    /// The other voter is not a member.
    #[error("the node is not a member")]
    Unreachable,
    /// The other voter is a member, and its replica has stopped, is not open, or waits with
    /// [`Wait::Disk`]. The status on that node has the reason.
    #[error("it has stopped or is not open, or its disk fails: see the log of that node")]
    Missing,
    /// The other replica is receiving the state or its vote. This is normal for a moment after each
    /// change of the members.
    #[error("it is catching up")]
    Behind,
    /// The replica is more than 2 seconds behind the writes: see [`Status::unresponsive`].
    #[error("it does not keep up with the writes")]
    Unresponsive,
    /// The replica has another state: see [`Status::differing`].
    #[error("its state differs from that of other replicas")]
    Differs,
    /// The map or machine is not open on this node, and that voter has no copy on its disk. It gets
    /// one only while the name is open. [`Node::retire`](crate::Node::retire) gives up a name.
    #[error("it is closed, and that node has no copy: open it on all voters, or retire the name")]
    Closed,
    /// Without `state_dir`: the voters have lost all copies of the map or machine, and it has begun
    /// empty. The problem stays until [`Node::forget`](crate::Node::forget) confirms it.
    #[error("it was lost from memory, and has begun empty: use state_dir. To confirm, call forget")]
    Lost,
    /// The nodes do not use the last change of the voters, and the log of this one has the reason.
    /// [`Node::remove_voter`](crate::Node::remove_voter) withdraws an addition.
    #[error("the last change of the voters is not in use: see the log, or remove the added voter")]
    RefusedVoters,
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} on node {}: {}", self.replica, self.node, self.condition)
    }
}

impl NodeStatus {
    pub(crate) fn of(rows: &Rows) -> Self {
        let statuses = || rows.values().map(|row| &row.replica.status);
        let leases = rows.get(LEASES).map(|row| &row.replica.status);
        let works =
            |it: &Status| matches!(it.waiting, None | Some(Wait::NewName)) && it.stopped.is_none();
        Self {
            is_ready: leases.is_some() && statuses().all(works),
            waiting: leases.and_then(|it| it.waiting),
            risk: first_risk(statuses().filter_map(|it| it.risk.as_ref())),
            replicas: rows.iter().map(|(name, row)| (name.clone(), row.replica.clone())).collect(),
            problems: rows.values().flat_map(|row| row.problems.clone()).collect(),
        }
    }
}

/// [`Risk::Unused`] allows the start of a removed voter, so it must not hide another risk.
pub(crate) fn first_risk<'a>(risks: impl Iterator<Item = &'a Risk>) -> Option<Risk> {
    risks.min_by_key(|risk| **risk == Risk::Unused).cloned()
}

/// A subscription to the status of a node, from [`Node::statuses`](crate::Node::statuses).
#[derive(Debug)]
pub struct Statuses {
    rows: watch::Receiver<Rows>,
    /// Ends when the node has left.
    views: Views,
}

impl Statuses {
    pub(crate) fn new(mut rows: watch::Receiver<Rows>, views: Views) -> Self {
        rows.mark_changed();
        Self { rows, views }
    }

    /// Returns the current status, then waits for each change of it. A slow caller skips the states
    /// in between. Returns `None` after the node has left. Cancel safe.
    pub async fn next(&mut self) -> Option<NodeStatus> {
        tokio::select! {
            biased;
            () = async { while self.views.next().await.is_some() {} } => return None,
            changed = self.rows.changed() => changed.ok()?,
        }
        Some(NodeStatus::of(&self.rows.borrow_and_update()))
    }
}

#[cfg(test)]
mod tests {
    use super::{Risk, first_risk};

    #[test]
    fn an_unused_witness_hides_no_other_risk() {
        let risks = [Risk::Unused, Risk::Removed(2), Risk::Alone];
        let firsts = [0, 1, 3].map(|count| first_risk(risks.iter().take(count)));
        assert_eq!(firsts, [None, Some(Risk::Unused), Some(Risk::Removed(2))]);
    }
}
