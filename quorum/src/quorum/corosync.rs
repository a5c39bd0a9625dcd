//! The rules of Corosync's votequorum, for a configuration from a `corosync.conf`.
//! Differences from the rules of a `cluster.conf`:
//!
//! - The expected votes rise to the votes present. Joining nodes adopt those of a quorate
//!   partition, and have the votes that they announce.
//! - `wait_for_all` waits for the expected votes, not for the configured nodes, also after an
//!   operator has changed votes. That does not apply beside a rule that lowers the expected votes.
//! - The tie-breaker node is selected among the last quorate members. Half of an odd number of
//!   votes is rounded down.
//! - `allow_downscale` does not go below the expected votes of the file.
//!
//! Unlike in Corosync, a tie only keeps a quorum. The other nodes of an even split therefore cannot
//! become quorate, whatever tie-breaker node they remember. With an odd number they may have a
//! majority, so `wait_for_all` has to hold them back.

use alloc::collections::BTreeMap;

use totem::{NodeId, NodeSet};

use super::{Output, Quorum};
use crate::electorate::Electorate;
use crate::error::Refused;
use crate::message::{Message, State};
use crate::rule::majority;
use crate::rule::tie::is_on_this_side;
use crate::votes::Votes;

/// State of these rules.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Votequorum {
    /// Members and their votes at the last exchange of states. The tie-breaker node is selected
    /// among them.
    synced: (NodeSet, u64),
    /// Votes present and expected votes for which this partition may keep its quorum by a tie.
    tie: Option<(u64, u64)>,
    /// This node was quorate before the membership change that is in progress.
    was_quorate: bool,
}

impl Quorum {
    /// Whether Corosync's rules are in force.
    pub(super) const fn follows_corosync(&self) -> bool {
        self.config.is_corosync()
    }

    /// Whether `wait_for_all` has no more reason to wait.
    pub(super) fn is_complete(&self) -> bool {
        let count = self.electorate.count();
        let has_votes = count.members > 0 && count.total >= count.highest_expected;
        (has_votes || !self.follows_corosync())
            && (!self.waits_for_nodes() || self.electorate.is_complete())
    }

    /// Raises the expected votes to those present, or to [`Self::votes_beyond_file`].
    pub(super) fn raise_expected(&mut self) {
        let count = self.electorate.count();
        let votes = count.total.max(self.votes_beyond_file(&self.electorate).unwrap_or(0));
        if self.follows_corosync() && votes > count.highest_expected {
            self.electorate.force_expected(Votes::saturated(votes));
        }
    }

    /// The votes of the members and the configured device, if the file expects fewer. A device
    /// that has not voted here could otherwise give a quorum to another partition. `None` if the
    /// expected votes are below those of the file, so that an operator can still lower them.
    fn votes_beyond_file(&self, electorate: &Electorate) -> Option<u64> {
        let device = self.config.device.filter(|_| !self.mode.lacks_confirmations)?;
        let votes = electorate.votes_present() + device.to_u64();
        let in_file = self.config.expected_in_file?.to_u64();
        let is_lowered = electorate.expected().to_u64().max(electorate.count().total) < in_file;
        (self.follows_corosync() && votes > in_file && !is_lowered).then_some(votes)
    }

    /// Members at the last exchange of states.
    pub(super) const fn synced_members(&self) -> &NodeSet {
        &self.votequorum.synced.0
    }

    /// Determines whether the members that remain after a departure have the tie-breaker node.
    pub(super) fn review_tie(&mut self) {
        let (synced, synced_votes) = &self.votequorum.synced;
        let count = self.electorate.count();
        let expected = count.highest_expected;
        let members = self.electorate.members();
        let has_node = |rule| is_on_this_side(rule, synced, &members, Some(synced));
        let keeps = self.verdict.quorate
            && self.is_handed_over()
            && self.config.rules.tie_breaker.as_ref().is_some_and(has_node)
            && synced_votes.saturating_sub(count.total) < majority(expected, 0)
            && (expected.is_multiple_of(2) || self.mode.wait_for_all);
        self.votequorum.tie = keeps.then_some((count.total, expected));
    }

    /// Ends the tie, because the members expect only their own votes now.
    pub(super) const fn end_tie(&mut self) {
        self.votequorum.tie = None;
    }

    /// Whether this electorate keeps its quorum if it has half of the votes.
    pub(super) fn keeps_tie(&self, electorate: &Electorate) -> bool {
        let count = electorate.count();
        self.votequorum.tie == Some((count.total, count.highest_expected))
    }

    /// Completes a merge. `leader` is the state of the quorate partition, if there is one.
    pub(super) fn merge_votequorum(
        &mut self,
        leader: Option<&State>,
        states: &BTreeMap<NodeId, State>,
    ) {
        if self.follows_corosync() && self.deferred.is_none() {
            self.mode.wait_for_all = self.config.rules.wait_for_all;
            self.mode.waiting &= self.mode.wait_for_all;
            if leader.is_some() {
                let is_joining =
                    |(node, state): &(&NodeId, &State)| !state.quorate && self.config.has(**node);
                for (&node, state) in states.iter().filter(is_joining) {
                    self.electorate.set_votes(node, state.votes);
                }
            }
            let expected = leader.map_or(self.electorate.expected(), |it| it.highest_expected);
            self.electorate.force_expected(expected);
            self.mode.two_node =
                self.config.two_node || leader.is_some_and(|it| self.depends_on_two_node(it));
        }
        let has_rule = self.config.rules.tie_breaker.is_some();
        let leader = leader.filter(|_| has_rule);
        self.votequorum.tie = leader.map(|it| (it.present, it.highest_expected.to_u64()));
        self.votequorum.synced = (self.electorate.members(), self.electorate.count().total);
    }

    /// Notes before a loss of members whether this node is quorate. If other members join in the
    /// same change, as after a pause, Corosync does not wait for all nodes. That is unsafe with a
    /// rule that lets less than a majority be quorate, so the wait applies then.
    pub(super) fn note_recent_quorum(&mut self) {
        let rules = &self.config.rules;
        let needs_majority = rules.tie_breaker.is_none() && !rules.lowers_expected();
        self.votequorum.was_quorate |=
            self.follows_corosync() && self.verdict.quorate && needs_majority;
    }

    /// Whether this node was quorate before the present membership change. Returns true only once.
    pub(super) fn take_recent_quorum(&mut self) -> bool {
        core::mem::take(&mut self.votequorum.was_quorate)
    }

    /// Asks the members to expect `former` votes again, or those present, if they expect more now.
    /// Call it when a file has taken effect that this node was restarted with: Corosync expects the
    /// new votes of such a file only when they are present. Does nothing without Corosync's rules.
    pub fn restore_expected(&mut self, former: Votes) {
        let votes = former.max(self.verdict.present);
        if self.follows_corosync() && self.verdict.quorate && votes < self.verdict.expected {
            self.outputs.push_back(Output::Multicast(Message::SetExpected(votes)));
        }
    }

    /// Checks a number of expected votes from an operator. Corosync refuses it only if it would
    /// cost the members their quorum.
    pub(super) fn check_expected(&self, votes: Votes) -> Result<(), Refused> {
        let mut trial = self.electorate.clone();
        trial.force_expected(votes);
        if let Some(raised) = self.votes_beyond_file(&trial) {
            trial.force_expected(votes.max(Votes::saturated(raised)));
        }
        self.check_votes(&trial).or_else(|why| {
            let costs_quorum = self.verdict.quorate && matches!(why, Refused::TooMany { .. });
            if self.follows_corosync() && !costs_quorum { Ok(()) } else { Err(why) }
        })
    }

    /// Applies a number of expected votes from an operator.
    pub(super) fn on_expected(&mut self, votes: Votes) -> Result<(), Refused> {
        self.check_expected(votes)?;
        self.memory.overrule();
        // Expecting only the votes present is how the tools of Corosync end any wait.
        let is_met = self.electorate.count().total >= votes.to_u64();
        self.mode.waiting &= !(is_met && self.waits_for_nodes());
        self.apply_change(|electorate| electorate.force_expected(votes));
        Ok(())
    }
}
