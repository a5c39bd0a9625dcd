//! The part of the state for the witness that the exhaustive search compares.

use super::{Wanted, Witnessed};
use crate::replication::search::Digest;
use crate::replication::wire::Ballot;

impl Witnessed {
    /// `lasting` is the promised ballot, if that can outlast a step.
    pub(in crate::replication) fn add_to(&self, digest: &mut Digest, lasting: Option<Ballot>) {
        #[rustfmt::skip]
        let Self {
            claimed, attempt, lag, timeout, written_at, presence, proposed, started,
            // Constant in a search.
            is_failing: _, lacks_room: _, delay: _,
            // Taken from the arbiter before each use.
            memory: _, standing: _,
        } = self;
        digest.add((timeout, claimed.is_some(), attempt.is_some()));
        // The arbiter has the claim and its term, and `checks` follows from a timer.
        if let Some(Wanted { claim: _, overwrites, is_peer_listed, raises_generation, checks: _ }) =
            claimed
        {
            digest.add((overwrites, is_peer_listed, raises_generation));
        }
        if let Some(ballot) = lasting {
            let listed = presence.filter(|(it, _)| *it == ballot).map(|(_, it)| it.is_listed);
            let has_proposed = proposed.is_some_and(|(it, _)| it == ballot);
            digest.add((listed, has_proposed, *started == ballot));
            digest.add((lag.is_some(), written_at.is_some()));
        }
    }
}
