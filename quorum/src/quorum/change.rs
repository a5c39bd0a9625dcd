//! Changes of votes by operators that [`Quorum::set_expected`] and [`Quorum::reconfigure`] do not
//! cover: forced changes, and configuration versions that keep the current votes. Also detects
//! whether the absent nodes could be quorate after a change (split brain).

use alloc::vec::Vec;

use totem::NodeId;

use super::{Lowering, Output, Quorum};
use crate::config::Config;
use crate::electorate::Electorate;
use crate::error::Refused;
use crate::message::Message;
use crate::rule::{self, Conditions, Count};
use crate::votes::Votes;

/// Absent nodes that could be quorate without the members.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Rivals {
    /// Votes of the absent nodes, including those of a quorum device that does not count here.
    pub votes: Votes,
    /// Votes that the absent nodes need for quorum.
    pub needed: Votes,
}

impl Quorum {
    /// Sets the expected votes like [`Quorum::set_expected`], even if the members lose quorum or
    /// two partitions could be quorate. Every member must support [`Message::ForcedExpected`].
    ///
    /// # Errors
    /// The number is zero, or this node is not a member.
    pub fn force_expected(&mut self, votes: Votes) -> Result<(), Refused> {
        self.in_force(votes, Message::ForcedExpected(votes))
    }

    /// Sets the votes of a node like [`Quorum::set_votes`], even if the members lose quorum or two
    /// partitions could be quorate. Every member must support forced changes.
    ///
    /// # Errors
    /// As [`Quorum::force_expected`], or the node is unknown.
    pub fn force_votes(&mut self, node: NodeId, votes: Votes) -> Result<(), Refused> {
        self.check_known(node)?;
        self.in_force(votes, Message::ForcedVotes { node, votes })
    }

    fn in_force(&mut self, votes: Votes, message: Message) -> Result<(), Refused> {
        if votes == Votes::ZERO {
            return Err(Refused::Zero);
        }
        self.check_member()?;
        self.outputs.push_back(Output::Multicast(message));
        Ok(())
    }

    /// Applies a forced change.
    pub(super) fn on_forced(&mut self, change: impl FnOnce(&mut Electorate)) {
        let was_quorate = self.verdict.quorate;
        change(&mut self.electorate);
        self.mode.waiting = false;
        self.recount(Lowering::Allowed);
        self.note_loss(was_quorate);
    }

    /// Applies a configuration file with unchanged votes. Unlike [`Quorum::reconfigure`], this
    /// keeps the votes that operators have set at run time.
    ///
    /// # Panics
    /// The file belongs to another node.
    pub fn keep_votes(&mut self, config: &Config) {
        assert!(config.me == self.config.me, "a file of node {} for another", config.me);
        if self.replace_deferred(config) {
            return;
        }
        if config.witness == self.config.witness {
            self.config = config.taken(self.config.is_literal);
        } else {
            // The new witness applies even if the proposer has not compared the two.
            self.reconfigure(config);
        }
    }

    /// The active configuration of this node.
    #[must_use]
    pub const fn config(&self) -> &Config {
        &self.config
    }

    /// Configured nodes that are not members here, if they could be quorate together with this
    /// configuration. With `wait_for_all` they cannot be.
    #[must_use]
    pub fn rivals(&self, config: &Config) -> Option<Rivals> {
        if config.rules.wait_for_all { None } else { self.absent(config, false) }
    }

    /// The absent node of a pair, if `new` ends two-node mode and still lists that node. It starts
    /// with its old file, and is quorate by it unless it can join and fetch the new one.
    #[must_use]
    pub fn rival_in_two_node_mode(&self, new: &Config) -> Option<Rivals> {
        let stays_absent = |node: &NodeId| !self.electorate.voter(*node).present && new.has(*node);
        if self.config.two_node && !new.two_node && self.config.votes.keys().any(stays_absent) {
            self.rivals(&self.config)
        } else {
            None
        }
    }

    /// The absent nodes, if `new` drops the witness and they could be quorate with its vote. They
    /// start with their old file, and the members no longer keep them out of its record.
    #[must_use]
    pub fn rivals_with_old_witness(&self, new: &Config) -> Option<Rivals> {
        let is_dropped = self.config.witness.is_some() && self.config.witness != new.witness;
        let mut without_vote = is_dropped.then(|| self.clone())?;
        without_vote.electorate.replace_device(Votes::ZERO, None);
        without_vote.absent(&self.config, false)
    }

    /// Configured nodes that are not members here, if they could be quorate now. For members that
    /// are not quorate, and so may have missed changes: the others need not wait for all nodes, and
    /// `last_man_standing` or `allow_downscale` may have lowered their expected votes.
    #[must_use]
    pub fn unseen_rivals(&self) -> Option<Rivals> {
        self.absent(&self.config, self.config.rules.lowers_expected())
    }

    /// Configured nodes that are not members here, if their votes suffice. With `any`, one vote
    /// does.
    fn absent(&self, config: &Config, any: bool) -> Option<Rivals> {
        let absent = config.votes.iter().filter(|(node, _)| !self.electorate.voter(**node).present);
        let votes: Vec<Votes> =
            absent.map(|(_, votes)| *votes).filter(|votes| *votes > Votes::ZERO).collect();
        let device = config.device.filter(|_| self.electorate.device() == Votes::ZERO);
        let count = Count {
            members: votes.len(),
            total: Votes::sum(votes.into_iter().chain(device)),
            highest_expected: config.expected.to_u64(),
        };
        let conditions = Conditions {
            two_node: config.two_node,
            has_tie_breaker: config.rules.tie_breaker.is_some(),
            ..Conditions::default()
        };
        let decision = rule::decide(&count, &conditions);
        let needed = if any { 1 } else { decision.needed };
        let suffices = any || decision.is_met_by(count.total);
        (count.members > 0 && suffices).then(|| Rivals {
            votes: Votes::saturated(count.total),
            needed: Votes::saturated(needed),
        })
    }
}
