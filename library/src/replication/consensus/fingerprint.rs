//! The part of the consensus that the exhaustive search compares.

use std::mem::discriminant;

use super::{Consensus, Role};
use crate::replication::Roster;
use crate::replication::search::Digest;

impl Consensus {
    pub(in crate::replication) fn add_to(&self, digest: &mut Digest) {
        #[rustfmt::skip]
        let Self {
            store, bootstrap,
            // See `add_ballot_to`.
            group: _, role: _, epoch: _, ballots: _, vote: _,
            // The node counts by its place. A new ballot is higher than all others by its time.
            local: _,
        } = self;
        store.add_to(digest);
        digest
            .add((bootstrap.first_start.is_some(), self.is_founder().then_some(bootstrap.attempt)));
    }

    pub(in crate::replication) fn add_ballot_to(&self, digest: &mut Digest, is_direct: bool) {
        // The voters are those of the configuration, and the model has no observers.
        let Roster { voters: _, observers: _, is_admitted } = &self.group.roster;
        digest.add((is_admitted, discriminant(&self.role)));
        digest.add_nodes(&self.group.members);
        if let Some(epoch) = &self.epoch {
            epoch.add_to(digest, self.is_behind());
            digest.add((self.vote.acknowledged == epoch.head, self.vote.requested_seat));
        }
        if is_direct {
            digest.add(self.ballots.must_report);
            digest.add_each(|node| (self.reports().has_replied(node), self.group.is_refused(node)));
            if let Role::Electing(election) = &self.role {
                election.add_to(digest);
            }
        }
    }
}
