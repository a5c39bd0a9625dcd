//! Keeps the expected votes when the members switch to a `corosync.conf` that one of them was
//! restarted with. `database/files/restart.rs` has the protocol.

use quorum::{Config, Message, Votes, restart};
use totem::NodeId;

use super::Voting;
use crate::effect::Report;
use crate::outbox::Outbox;

impl Voting {
    /// Applies a configuration and the expected votes of node `by` as one change.
    pub(crate) fn reconfigure_expecting(
        &mut self,
        config: &Config,
        by: NodeId,
        votes: Votes,
        outbox: &mut Outbox,
    ) {
        restart::reconfigure(&mut self.quorum, config, votes);
        outbox.report(Report::VotesSet { by, what: Message::SetExpected(votes) });
        self.publish(outbox);
    }

    /// Replays that change, after this node has caught up on the configuration.
    pub(crate) fn replay_expecting(&mut self, votes: Votes, outbox: &mut Outbox) {
        restart::replay(&mut self.quorum, votes);
        self.publish(outbox);
    }
}
