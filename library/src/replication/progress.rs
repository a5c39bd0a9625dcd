//! The lag of each replica, and the sizes and the consents of this one, for the status.

use std::collections::BTreeMap;

use witness::rule::Standing;

use super::{Core, Role, State};
use crate::Wait;

#[derive(Clone, Debug, Default)]
pub(crate) struct Progress {
    /// Committed entries that the replica on each node has not acknowledged.
    pub(crate) lag: BTreeMap<u32, u64>,
    /// Nodes whose replicas do not follow the epoch yet, or lack the vote of their node.
    pub(crate) behind: Vec<u32>,
    pub(crate) log_bytes: usize,
    pub(crate) snapshot_bytes: usize,
}

impl<S: State> Core<S> {
    /// Whether entries wait for a majority that is in the group, and does not acknowledge them.
    pub(crate) fn is_stalled(&self) -> bool {
        self.followed().is_some_and(|epoch| self.watchdog.is_stalled(epoch))
    }

    /// Nodes whose replicas are in the group and do not respond.
    pub(crate) fn unresponsive(&self) -> &[u32] {
        self.watchdog.unresponsive()
    }

    /// Whether the history has continued after a loss at some time.
    pub(crate) fn has_had_loss(&self) -> bool {
        let voters = self.epoch.as_ref().map(|epoch| &epoch.voters);
        voters.is_some_and(|voters| voters.origin == 0)
    }

    /// Whether the history has the time of a consent. Release 0.4 stores none, and accepts each
    /// loss of the lease table by itself.
    pub(crate) fn has_had_consent(&self) -> bool {
        self.epoch.as_ref().is_some_and(|epoch| epoch.voters.consented_at != 0)
    }

    /// Whether a consent would end the wait of this replica.
    pub(crate) fn has_loss(&self) -> bool {
        use Wait::{FirstStart, NoCluster, Outdated, StateLost, Witness};
        match self.wait() {
            Some(FirstStart | NoCluster | StateLost | Outdated) => true,
            Some(Witness) => {
                *self.standing() == Standing::Missing
                    || matches!(&self.role, Role::Electing(it) if self.obstacle(it) == StateLost)
            }
            Some(_) | None => false,
        }
    }

    pub(crate) fn progress(&self) -> Progress {
        let (log_bytes, snapshot_bytes) = (self.log.bytes(), self.compaction.snapshot_bytes);
        let mut progress = Progress { log_bytes, snapshot_bytes, ..Progress::default() };
        let is_behind = matches!(self.role, Role::Behind(_));
        let Some(epoch) = self.followed().or(self.epoch.as_ref().filter(|_| is_behind)) else {
            return progress;
        };
        for node in self.listed_members() {
            let is_fetching = is_behind && node == self.node;
            let reached = if is_fetching { self.applied.index } else { epoch.acknowledged(node) };
            progress.lag.insert(node, epoch.commit.saturating_sub(reached));
            if reached == 0 || (self.roster.voters.contains(&node) && !epoch.has_vote(node)) {
                progress.behind.push(node);
            }
        }
        progress
    }
}
