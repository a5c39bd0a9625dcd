//! The part of an epoch that the exhaustive search compares.

use super::Epoch;
use crate::replication::search::Digest;
use crate::replication::wire::Position;

impl Epoch {
    pub(in crate::replication) fn add_to(&self, digest: &mut Digest, is_behind: bool) {
        #[rustfmt::skip]
        let Self {
            ballot, donor, head, commit, voters, voters_index, alone, presences, acks,
            // Only limits the uncommitted entries, of which a search has few.
            base: _,
            // Reads run on copies of the replicas.
            barriers: _, confirms: _,
        } = self;
        digest.add_position(Position { epoch: *ballot, index: *head });
        digest.add((*commit > 0, commit == head, voters_index > commit));
        digest.add_nodes(alone.as_slice());
        digest.add_nodes(is_behind.then_some(*donor).as_slice());
        digest.add_voters(voters);
        digest.add_each(|node| {
            let is_current = acks.get(&node).map(|ack| ack.index == *head);
            (is_current, presences.get(&node).map(|it| it.is_listed))
        });
    }
}
