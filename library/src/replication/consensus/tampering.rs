//! Lets tests set up conditions that would need many messages.

use super::{Bootstrap, Consensus, Epoch, Group, Role};

impl Consensus {
    pub(in crate::replication) const fn group_mut(&mut self) -> &mut Group {
        &mut self.group
    }

    pub(in crate::replication) const fn bootstrap_mut(&mut self) -> &mut Bootstrap {
        &mut self.bootstrap
    }

    pub(in crate::replication) fn epoch_mut(&mut self) -> &mut Epoch {
        self.epoch.as_mut().unwrap()
    }

    pub(in crate::replication) fn exclude(&mut self) {
        self.role = Role::Excluded;
    }
}
