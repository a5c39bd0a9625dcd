//! The lag of each replica, and the sizes of this one, for the status.

use std::collections::BTreeMap;

use super::{Core, Role, State};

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

    pub(crate) fn progress(&self) -> Progress {
        let (log_bytes, snapshot_bytes) = (self.log.bytes(), self.disk.compaction.snapshot_bytes);
        let mut progress = Progress { log_bytes, snapshot_bytes, ..Progress::default() };
        let is_behind = matches!(self.role, Role::Behind(_));
        let Some(epoch) = self.followed().or(self.epoch.as_ref().filter(|_| is_behind)) else {
            return progress;
        };
        for node in self.group.listed() {
            let is_fetching = is_behind && node == self.node;
            let reached = if is_fetching { self.applied.index } else { epoch.acknowledged(node) };
            progress.lag.insert(node, epoch.commit.saturating_sub(reached));
            if reached == 0 || (self.group.roster.voters.contains(&node) && !epoch.has_vote(node)) {
                progress.behind.push(node);
            }
        }
        progress
    }
}
