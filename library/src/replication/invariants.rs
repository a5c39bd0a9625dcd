//! The invariants of a replica. Builds with debug assertions check them after each flush.

use super::{Core, Role, State};

impl<S: State> Core<S> {
    pub(super) fn check_invariants(&self) {
        debug_assert!(self.log.contains(self.applied), "the log lacks the applied entry");
        let has_no_epoch = matches!(self.role, Role::Idle | Role::Electing(_));
        debug_assert_eq!(self.epoch.is_none(), has_no_epoch, "the role does not fit the epoch");
        let Some(epoch) = &self.epoch else { return };
        debug_assert_eq!(epoch.ballot, self.meta.promised, "the epoch has outlasted its promise");
        debug_assert!(epoch.commit <= epoch.head, "an entry is committed before it exists");
        if matches!(self.role, Role::Following) {
            debug_assert_eq!(self.log.last().index, epoch.head, "the log has left its epoch");
            debug_assert!(self.acknowledged <= epoch.head, "a missing entry is acknowledged");
        }
    }
}
