//! The part of the state for direct ballots that the exhaustive search compares.

use super::Direct;
use super::peers::{Connection, Peers};
use crate::replication::search::Digest;

impl Direct {
    pub(in crate::replication) fn add_to(&self, digest: &mut Digest) {
        #[rustfmt::skip]
        let Self {
            peers, sequencer, ordered, is_lost, backoff, is_falling_back,
            // Constant in a search.
            is_enabled: _,
            // Timers.
            doubted_at: _, asked_until: _, election_since: _, admission_until: _, handover_until: _,
            may_end_at: _,
        } = self;
        let Peers { tickets, announce_at, wanted, connections } = peers;
        digest.add_nodes(sequencer.as_slice());
        digest.add((ordered.len(), is_lost, is_falling_back, announce_at.is_some()));
        digest.add(backoff.has_passed(digest.now));
        let condition = |connection: &Connection| {
            #[rustfmt::skip]
            let Connection {
                is_receiver,
                // Only decides whether a frame is deferred, and the model delivers all at once.
                awaited: _,
                // Timers and measurements. `responds` has their result.
                heard_at: _, pinged_at: _, awaits_pong: _, silence: _, counted_at: _,
                noticed_at: _, round_trips: _, votes_until: _, distance: _,
            } = connection;
            (*is_receiver, connection.responds())
        };
        digest.add_each(|node| {
            let connection = connections.get(&node).map(condition);
            (tickets.contains_key(&node), wanted.contains(&node), connection)
        });
    }
}
