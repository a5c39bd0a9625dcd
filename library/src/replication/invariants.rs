//! The invariants of a replica, which all builds check after each flush.
//!
//! A violation is a fault of this crate. It stops the replica before its next write or message, so
//! the others continue as after a crash.

use super::consensus::Consensus;
use super::wire::{Ballot, Position};

/// The values at the last check, for the invariants that limit a change.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Checked {
    promised: Ballot,
    /// The commit index in the epoch of that ballot.
    commit: u64,
}

impl Checked {
    pub(super) fn check(&mut self, cx: &Consensus, applied: Position) {
        let (promised, commit) = (cx.promised(), cx.epoch().map(|it| it.commit));
        let now = Self { promised, commit: commit.unwrap_or(0) };
        let last = std::mem::replace(self, now);
        assert!(last.promised <= promised, "a promise was withdrawn");
        let written = cx.store().written().unwrap_or_default();
        assert!(written.promised <= promised, "the disk has a later promise");
        assert!(cx.log().contains(applied), "the log lacks the applied entry");
        let has_no_epoch = cx.is_idle() || cx.electing_since().is_some();
        assert_eq!(cx.epoch().is_none(), has_no_epoch, "the role does not fit the epoch");
        let Some(epoch) = cx.epoch() else { return };
        assert_eq!(epoch.ballot, promised, "the epoch has outlasted its promise");
        assert!(epoch.commit <= epoch.head, "an entry is committed before it exists");
        assert!(last.promised < promised || last.commit <= epoch.commit, "a commit was undone");
        assert!(!epoch.voters.current.is_empty(), "the epoch has no seats");
        if cx.followed().is_some() {
            assert_eq!(cx.log().last().index, epoch.head, "the log has left its epoch");
            assert!(cx.acknowledged() <= epoch.head, "a missing entry is acknowledged");
            assert_eq!(
                cx.store().lineage(),
                epoch.voters.lineage,
                "the lineage is not the epoch's"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::Replica;

    #[test]
    #[should_panic(expected = "a commit was undone")]
    fn a_commit_index_that_falls_stops_the_replica() {
        let mut replica = Replica::ready(1);
        replica.sent();
        replica.consensus.epoch_mut().commit = 0;
        replica.sent();
    }
}
