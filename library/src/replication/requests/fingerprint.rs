//! The part of the open requests that the exhaustive search compares.

use super::{Pending, Queue};
use crate::replication::search::Digest;

impl Queue {
    pub(in crate::replication) fn add_to(&self, digest: &mut Digest) {
        #[rustfmt::skip]
        let Self {
            pending, unsent,
            // Only identify the requests, or limit their size.
            session: _, last_id: _, in_flight: _,
            // Reads run on copies of the replicas.
            reads: _,
        } = self;
        digest.add((pending.len(), unsent.len()));
        // Each command requests the lease, and none is that of a guest.
        for Pending { command: _, sent_in, deadline, only_in: _ } in pending.values() {
            digest.add((sent_in.is_some(), *deadline <= digest.now));
        }
    }
}
