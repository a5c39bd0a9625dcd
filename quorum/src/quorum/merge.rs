//! Merges members from different partitions into one count.
//!
//! Every member receives the same states and computes the same result. In CMAN the highest expected
//! votes win, so that one wrong configuration file blocks the cluster. Here the quorate side wins:
//!
//! - If a member is quorate, all members follow the *leader*: the quorate member with the most
//!   votes in its partition, then the one with the lowest id. They adopt its vote table, its mode
//!   and its floor. Expected votes of other members count up to the highest of the leader's
//!   partition. They count up to those in the leader's file if the votes present suffice, which
//!   undoes an earlier reduction by an operator.
//! - If no member is quorate, the highest expected votes and the highest floor count, as in CMAN.
//!   Two-node mode applies only if all members have it. Each configured member has the votes that
//!   it announces, since an operator may have changed them while others were absent. Absent nodes
//!   have the votes of the file, because some members missed later changes.
//!
//! Without a configured node list, a node has the votes of the leader's table, otherwise those that
//! it announces.
//!
//! The members of the leader therefore stay quorate: all of them are present, the votes do not
//! decrease, and the expected votes rise only as far as the votes present allow.

use alloc::collections::BTreeMap;
use core::cmp::Reverse;

use totem::{Instant, NodeId, NodeSet};

use super::{Lowering, Output, Quorum};
use crate::digest::Digest;
use crate::message::State;
use crate::planted::planted;
use crate::quorum::Difference;
use crate::rule::majority;
use crate::votes::Votes;

/// The quorate member with the most votes in its partition, then the one with the lowest id.
fn leader(states: &BTreeMap<NodeId, State>) -> Option<&State> {
    let quorate = states.iter().filter(|(_, state)| state.quorate);
    quorate.max_by_key(|&(id, state)| (state.present, Reverse(*id))).map(|(_, state)| state)
}

/// Whether expected votes from outside of the leader's partition count, given the votes present.
fn is_accepted(expected: Votes, leader: &State, present: u64) -> bool {
    let restores = !leader.lowers_expected && expected <= leader.configured_expected;
    expected <= leader.highest_expected
        || restores && majority(expected.to_u64(), present) <= present
}

impl Quorum {
    /// Merges the announced states. `running` is the count that is already in force, if nodes join
    /// a running partition.
    pub(super) fn merge(&mut self, states: &BTreeMap<NodeId, State>, running: Option<&State>) {
        for (&node, state) in states {
            if node == self.config.me && !self.electorate.voter(node).present {
                // The members have ignored what this node announced while it was none of them.
                self.announced = (state.device, state.is_witness);
            }
            self.electorate.enter(node, state.expected);
            let lost_since = node == self.config.me && !self.device.is_alive();
            let device = if lost_since { Votes::ZERO } else { state.device };
            self.electorate.set_device(node, device, state.is_witness);
            self.electorate.set_losses(node, state.losses);
        }
        self.mode.wait_for_all = states.values().chain(running).any(|state| state.wait_for_all);
        let leader = running.or_else(|| leader(states));
        match leader {
            Some(leader) => self.adopt_leader(leader, states),
            None => self.start_fresh(states),
        }
        self.merge_votequorum(leader, states);
        self.compare_last_quorate(states);
        if leader.is_some() {
            self.memory.lift_barrier();
        } else {
            self.raise_barrier();
        }
    }

    /// Counts the votes after a merge of these states.
    pub(super) fn count_merged(&mut self, now: Instant, states: &BTreeMap<NodeId, State>) {
        self.lost.clear();
        self.recount(Lowering::Forbidden);
        self.review_handover(states);
        self.review_last_man_window(now);
        self.request_safe_count();
        if states.contains_key(&self.config.me) {
            self.announce();
        }
    }

    /// Determines whether all voting members have the same last quorate membership.
    fn compare_last_quorate(&mut self, states: &BTreeMap<NodeId, State>) {
        let voters = self.electorate.voting_members();
        // A join has no states of the earlier members, so the result for them still counts.
        let all_have = |digest: u64, earlier: bool| {
            let has = |node| states.get(node).map_or(earlier, |it| it.last_quorate == digest);
            digest != 0 && voters.iter().all(has)
        };
        if !self.follows_corosync() && all_have(digest_of(&voters), false) {
            // A node that has no vote, or replays this exchange, may have missed that membership.
            self.mode.last_quorate.clone_from(&voters);
            self.complete_handover();
        }
        self.mode.last_quorate_shared =
            all_have(self.last_quorate_digest(), self.mode.last_quorate_shared);
    }

    /// Adopts the count of the leader.
    fn adopt_leader(&mut self, leader: &State, states: &BTreeMap<NodeId, State>) {
        self.electorate.adopt(&leader.vote_table);
        self.count_unlisted(&leader.vote_table, states);
        let present = self.electorate.count().total;
        for (&node, state) in states {
            if !is_accepted(state.expected, leader, present)
                && !planted!(self.config, JoiningNodeDecides)
            {
                self.electorate.enter(node, leader.highest_expected);
            }
        }
        if leader.lowers_expected {
            let there = Votes::saturated(self.electorate.votes_present());
            self.electorate.force_expected(leader.highest_expected.max(there));
        }
        self.floor = leader.floor;
        self.mode.two_node = leader.two_node;
        self.mode.same_rules = leader.rules_digest == self.config.rules_digest();
        self.mode.waiting = false;
        self.mode.follows_quorate = true;
        self.report_differences(leader, &BTreeMap::new(), states);
    }

    /// Starts a new count, because no member is quorate.
    fn start_fresh(&mut self, states: &BTreeMap<NodeId, State>) {
        if !planted!(self.config, LocalVoteTableCounts) {
            self.reset_votes(states);
        }
        let own = self.config.rules_digest();
        self.floor = states.values().map(|state| state.floor).max().unwrap_or(0).max(self.floor);
        self.mode.follows_quorate = false;
        self.mode.two_node = states.values().all(|state| state.two_node);
        self.mode.same_rules = states.values().all(|state| state.rules_digest == own);
        if !planted!(self.config, WaitForAllNotRearmed) {
            self.mode.waiting = self.mode.wait_for_all;
        }
        let file = State {
            two_node: self.config.two_node,
            configured_expected: self.config.expected,
            rules_digest: own,
            ..State::default()
        };
        let vote_table = self.config.votes.clone();
        self.report_differences(&file, &vote_table, states);
    }

    /// Gives members the votes that they announced, if they may have any, and absent nodes those of
    /// the file.
    fn reset_votes(&mut self, states: &BTreeMap<NodeId, State>) {
        self.electorate.reset_absent_votes(&self.config.votes);
        let may_vote =
            |node: &NodeId| self.config.no_node_list || self.config.votes.contains_key(node);
        for (&node, state) in states.iter().filter(|(node, _)| may_vote(node)) {
            self.electorate.set_votes(node, state.votes);
        }
    }

    /// Without a configured node list, members that are not in `vote_table` get the votes that they
    /// announced.
    fn count_unlisted(
        &mut self,
        vote_table: &BTreeMap<NodeId, Votes>,
        states: &BTreeMap<NodeId, State>,
    ) {
        let unlisted = states.iter().filter(|(node, _)| !vote_table.contains_key(node));
        for (&node, state) in unlisted.filter(|_| self.config.no_node_list) {
            self.electorate.set_votes(node, state.votes);
        }
    }

    /// Reports members whose configuration differs from the one in force, or whose votes differ
    /// from `vote_table`.
    fn report_differences(
        &mut self,
        in_force: &State,
        vote_table: &BTreeMap<NodeId, Votes>,
        states: &BTreeMap<NodeId, State>,
    ) {
        // The joining nodes already have the new settings.
        if self.deferred.is_some() {
            return;
        }
        for (&node, state) in states {
            let counted = || self.electorate.voter(node).votes;
            let ours = vote_table.get(&node).copied().unwrap_or_else(counted);
            let mut report = |differs: bool, difference: Difference| {
                if differs {
                    self.outputs.push_back(Output::ConfigDiffers { node, difference });
                }
            };
            let theirs = state.votes;
            report(theirs != ours, Difference::Votes { theirs, ours });
            let (theirs, ours) = (state.configured_expected, in_force.configured_expected);
            report(theirs != ours, Difference::Expected { theirs, ours });
            let theirs = state.two_node;
            report(theirs != in_force.two_node, Difference::TwoNode { theirs });
            report(state.rules_digest != in_force.rules_digest, Difference::Rules);
        }
    }

    /// Digest of the last quorate membership; 0 if there was none.
    pub(super) fn last_quorate_digest(&self) -> u64 {
        if self.is_handed_over() { digest_of(&self.mode.last_quorate) } else { 0 }
    }
}

/// Digest of a membership; 0 if it is empty.
fn digest_of(members: &NodeSet) -> u64 {
    if members.is_empty() {
        return 0;
    }
    let mut digest = Digest::default();
    members.iter().for_each(|node| digest.add(node.get().into()));
    digest.value()
}
