//! Requests of an operator to change votes or expected votes. Each one is checked twice: before it
//! is sent, and when it arrives.

use totem::NodeId;

use super::{Lowering, Output, Quorum};
use crate::electorate::Electorate;
use crate::error::Refused;
use crate::message::Message;
use crate::votes::Votes;

impl Quorum {
    /// Asks all members to expect this many votes (`cman_tool expected`). The change takes effect
    /// when the message returns to this node, at the same position in the order for all members.
    ///
    /// # Errors
    /// Two partitions could be quorate with this number, or this one could not. CMAN tests the
    /// number on the live state, so that a refused request can cost the quorum. This counter tests
    /// it on a copy.
    pub fn set_expected(&mut self, votes: Votes) -> Result<(), Refused> {
        if votes == Votes::ZERO {
            return Err(Refused::Zero);
        }
        self.check_member()?;
        self.check_expected(votes)?;
        self.outputs.push_back(Output::Multicast(Message::SetExpected(votes)));
        Ok(())
    }

    /// Asks all members to count this many votes for `node` (`cman_tool votes`). Zero needs
    /// Corosync's rules.
    ///
    /// # Errors
    /// The node is unknown, two partitions could be quorate with this number, or this one could
    /// not.
    pub fn set_votes(&mut self, node: NodeId, votes: Votes) -> Result<(), Refused> {
        if votes == Votes::ZERO && !self.follows_corosync() {
            return Err(Refused::Zero);
        }
        self.check_known(node)?;
        self.check_member()?;
        let mut trial = self.electorate.clone();
        trial.set_votes(node, votes);
        self.check_votes(&trial)?;
        self.outputs.push_back(Output::Multicast(Message::SetVotes { node, votes }));
        Ok(())
    }

    pub(super) fn check_member(&self) -> Result<(), Refused> {
        let present = self.electorate.voter(self.config.me).present;
        if present { Ok(()) } else { Err(Refused::NotMember) }
    }

    /// Checks a request as CMAN does: the quorum must be at least half of the votes present, and
    /// not more than all of them.
    pub(super) fn check_votes(&self, trial: &Electorate) -> Result<(), Refused> {
        let needed = self.decide(trial, Lowering::Allowed).needed;
        let present = trial.count().total;
        if needed < present / 2 {
            return Err(Refused::TooFew { needed, present });
        }
        if needed > present {
            return Err(Refused::TooMany { needed, present });
        }
        Ok(())
    }

    /// Applies a request of an operator, if it is still possible.
    pub(super) fn apply_request(
        &mut self,
        change: impl Fn(&mut Electorate),
    ) -> Result<(), Refused> {
        let mut trial = self.electorate.clone();
        change(&mut trial);
        self.check_votes(&trial)?;
        self.apply_change(change);
        Ok(())
    }

    /// Applies a checked request. With a `cluster.conf` this also ends `wait_for_all`: an operator
    /// who sets votes has decided which nodes will not return.
    pub(super) fn apply_change(&mut self, change: impl Fn(&mut Electorate)) {
        change(&mut self.electorate);
        self.mode.waiting &= self.follows_corosync();
        self.recount(Lowering::Allowed);
    }

    pub(super) fn check_known(&self, node: NodeId) -> Result<(), Refused> {
        if self.electorate.known(node).is_some() { Ok(()) } else { Err(Refused::Unknown(node)) }
    }
}
