//! The part of the store that the exhaustive search compares.

use super::Store;
use crate::replication::search::Digest;
use crate::replication::wire::Meta;

impl Store {
    pub(in crate::replication) fn add_to(&self, digest: &mut Digest) {
        #[rustfmt::skip]
        let Self {
            meta, may_be_old_copy,
            // Counts by the results of its methods.
            log: _,
            // Only identifies the requests.
            session: _,
            // A write completes at once, and the next one precedes any statement.
            disk: _,
            // Only reports, or delays a promise.
            evidence: _,
        } = self;
        // `committed` is used only at a start. `promised` counts with the epoch.
        let Meta { id, lineage, promised: _, committed: _ } = *meta;
        digest.add(may_be_old_copy);
        digest.add_number(id);
        digest.add_number(lineage);
    }
}
