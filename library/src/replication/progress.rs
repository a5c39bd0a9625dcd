//! The lag of each replica, and the sizes of this one, for the status.

use std::collections::BTreeMap;

use super::consensus::Consensus;

#[derive(Clone, Debug, Default)]
pub(crate) struct Progress {
    /// Committed entries that the replica on each node has not acknowledged.
    pub(crate) lag: BTreeMap<u32, u64>,
    /// Nodes whose replicas do not follow the epoch yet, or lack the vote of their node.
    pub(crate) behind: Vec<u32>,
    pub(crate) log_bytes: usize,
    pub(crate) snapshot_bytes: usize,
}

impl Progress {
    pub(super) fn of(cx: &Consensus, applied: u64) -> Self {
        let (log_bytes, snapshot_bytes) = (cx.log().bytes(), cx.store().snapshot_bytes());
        let mut progress = Self { log_bytes, snapshot_bytes, ..Self::default() };
        let is_behind = cx.is_behind();
        let Some(epoch) = cx.followed().or(cx.epoch().filter(|_| is_behind)) else {
            return progress;
        };
        for node in cx.group().listed() {
            let is_fetching = is_behind && node == cx.node();
            let reached = if is_fetching { applied } else { epoch.acknowledged(node) };
            progress.lag.insert(node, epoch.commit.saturating_sub(reached));
            if reached == 0 || (cx.group().roster.voters.contains(&node) && !epoch.has_vote(node)) {
                progress.behind.push(node);
            }
        }
        progress
    }
}
