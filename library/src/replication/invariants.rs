//! The invariants of a replica, which all builds check after each flush.
//!
//! A violation is a fault of this crate. It stops the replica before its next write or message, so
//! the others continue as after a crash.

use super::wire::Ballot;
use super::{Core, Role, State};

/// The values at the last check, for the invariants that limit a change.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Checked {
    promised: Ballot,
    /// The commit index in the epoch of that ballot.
    commit: u64,
}

impl<S: State> Core<S> {
    pub(super) fn check_invariants(&mut self) {
        let (promised, commit) = (self.meta.promised, self.epoch.as_ref().map(|it| it.commit));
        let now = Checked { promised, commit: commit.unwrap_or(0) };
        let last = std::mem::replace(&mut self.checked, now);
        assert!(last.promised <= promised, "a promise was withdrawn");
        assert!(self.disk.written.promised <= promised, "the disk has a later promise");
        assert!(self.log.contains(self.applied), "the log lacks the applied entry");
        let has_no_epoch = matches!(self.role, Role::Idle | Role::Electing(_));
        assert_eq!(self.epoch.is_none(), has_no_epoch, "the role does not fit the epoch");
        let Some(epoch) = &self.epoch else { return };
        assert_eq!(epoch.ballot, promised, "the epoch has outlasted its promise");
        assert!(epoch.commit <= epoch.head, "an entry is committed before it exists");
        assert!(last.promised < promised || last.commit <= epoch.commit, "a commit was undone");
        assert!(!epoch.voters.current.is_empty(), "the epoch has no seats");
        if matches!(self.role, Role::Following) {
            assert_eq!(self.log.last().index, epoch.head, "the log has left its epoch");
            assert!(self.vote.acknowledged <= epoch.head, "a missing entry is acknowledged");
            assert_eq!(self.meta.lineage, epoch.voters.lineage, "the lineage is not the epoch's");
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
        replica.epoch.iter_mut().for_each(|epoch| epoch.commit = 0);
        replica.sent();
    }
}
