//! Names the replicas that hang: they are members of the group, but neither acknowledge entries
//! nor fetch any. The result is only reported. The protocol never waits for a particular replica.
//! The watchdog also tells an overload from a majority that hangs.

use std::collections::BTreeSet;
use std::time::Duration;

use super::epoch::Epoch;
use crate::Wait;

/// Time in which a replica must acknowledge an entry. It is named after at most twice this time.
const ACK_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Clone, Debug, Default)]
pub(super) struct Watchdog {
    /// Start of the current interval, and the last index at that time.
    since: Duration,
    head: u64,
    fetching: BTreeSet<u32>,
    unresponsive: Vec<u32>,
    /// The commit index at the start of the interval, and whether it rose in the previous one.
    commit: u64,
    has_progress: bool,
    /// The commit index, if an entry has waited for a whole interval in which it did not rise.
    stalled_at: Option<u64>,
}

impl Watchdog {
    pub(super) fn restart(&mut self, now: Duration, head: u64) {
        (self.since, self.head) = (now, head);
        (self.commit, self.has_progress, self.stalled_at) = (head, false, None);
        self.fetching.clear();
    }

    pub(super) fn on_fetch(&mut self, node: u32) {
        self.fetching.insert(node);
    }

    pub(super) fn check(&mut self, now: Duration, epoch: Option<&Epoch>, members: &[u32]) {
        self.unresponsive.retain(|node| members.contains(node));
        let Some(epoch) = epoch.filter(|_| now >= self.since + ACK_TIMEOUT) else { return };
        let hangs =
            |node: &u32| epoch.acknowledged(*node) < self.head && !self.fetching.contains(node);
        self.unresponsive = members.iter().copied().filter(hangs).collect();
        let has_progress = epoch.commit > self.commit;
        let stalled_at = (!has_progress && epoch.commit < self.head).then_some(epoch.commit);
        self.restart(now, epoch.head);
        (self.commit, self.has_progress) = (epoch.commit, has_progress);
        self.stalled_at = stalled_at;
    }

    /// Whether a majority hangs. That ends with the next commit.
    pub(super) fn is_stalled(&self, epoch: &Epoch) -> bool {
        self.stalled_at == Some(epoch.commit)
    }

    /// Why a request has timed out although the replica is ready.
    pub(super) const fn timeout_reason(&self) -> Wait {
        if self.has_progress { Wait::Overloaded } else { Wait::Majority }
    }

    pub(super) fn set_unresponsive(&mut self, nodes: Vec<u32>) {
        self.unresponsive = nodes;
    }

    pub(super) fn unresponsive(&self) -> &[u32] {
        &self.unresponsive
    }
}

#[cfg(test)]
mod tests;
