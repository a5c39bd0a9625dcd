//! The part of an election that the exhaustive search compares.

use super::Election;
use crate::replication::search::Digest;

impl Election {
    pub(in crate::replication) fn add_to(&self, digest: &mut Digest) {
        // `since` is a timer.
        let Self { promises, since: _, has_promised, has_forced } = self;
        digest.add((has_promised, has_forced));
        digest.add_each(|node| promises.contains_key(&node));
    }
}
