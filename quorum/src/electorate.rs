//! The electorate: all nodes with their votes, and which of them are members.
//!
//! Only configured nodes have votes, unless the cluster runs without a node list
//! ([`Config::without_node_list`]). CMAN gives every node a vote. There, two partitions that each
//! count an unconfigured node can both have a majority, and an unconfigured node that joins and
//! dies raises the quorum of the others.

use alloc::collections::BTreeMap;

use totem::{NodeId, NodeSet};

use crate::config::Config;
use crate::rule::Count;
use crate::votes::Votes;

/// Vote settings and membership of one node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Voter {
    /// Number of votes.
    pub votes: Votes,
    /// Expected votes that the node announced, as far as they were accepted. Before its first
    /// announcement, those of this node's file.
    pub expected: Votes,
    /// The node is a member, so its votes count.
    pub present: bool,
    /// The node is in the configuration.
    pub configured: bool,
    /// Votes of the quorum device registered on this node; zero while the device or the node is
    /// absent.
    pub device: Votes,
    /// The quorum device is a witness: its vote is void once a member is lost.
    pub is_witness: bool,
    /// Number of membership losses that the node had counted in its last message.
    pub(crate) losses: u32,
}

/// All configured nodes and all members.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Electorate {
    voters: BTreeMap<NodeId, Voter>,
    /// Expected votes assumed for a node that has not announced any.
    expected: Votes,
}

impl Electorate {
    pub(crate) fn new(config: &Config) -> Self {
        let mut electorate = Self { voters: BTreeMap::new(), expected: config.expected };
        let absent = |votes| Voter { votes, configured: true, ..electorate.unknown_voter() };
        let voters = config.votes.iter().map(|(&id, &votes)| (id, absent(votes))).collect();
        electorate.voters = voters;
        electorate
    }

    /// Applies a new configuration to the votes and expected votes of all nodes. Members stay
    /// members. Absent nodes that are no longer configured are forgotten.
    pub(crate) fn reconfigure(&mut self, config: &Config) {
        let fresh = Self::new(config);
        for (&node, voter) in &mut self.voters {
            let Voter { present, device, is_witness, losses, .. } = *voter;
            *voter = Voter { present, device, is_witness, losses, ..fresh.voter(node) };
        }
        self.voters.retain(|_, voter| voter.present || voter.configured);
        for (node, voter) in fresh.voters {
            self.voters.entry(node).or_insert(voter);
        }
        self.expected = fresh.expected;
    }

    /// The settings of a node, or the defaults of an unconfigured one.
    pub(crate) fn voter(&self, node: NodeId) -> Voter {
        self.voters.get(&node).copied().unwrap_or(self.unknown_voter())
    }

    /// The settings of a configured or present node.
    pub(crate) fn known(&self, node: NodeId) -> Option<&Voter> {
        self.voters.get(&node)
    }

    /// Votes of every node, present or not.
    pub(crate) fn vote_table(&self) -> BTreeMap<NodeId, Votes> {
        self.voters.iter().map(|(&node, voter)| (node, voter.votes)).collect()
    }

    /// Replaces the vote table. Members that the new table does not list lose their votes.
    pub(crate) fn adopt(&mut self, vote_table: &BTreeMap<NodeId, Votes>) {
        for (node, voter) in &mut self.voters {
            let unlisted = if voter.present { Votes::ZERO } else { voter.votes };
            voter.votes = vote_table.get(node).copied().unwrap_or(unlisted);
        }
    }

    /// Resets the votes of absent nodes to those of the configuration file.
    pub(crate) fn reset_absent_votes(&mut self, file: &BTreeMap<NodeId, Votes>) {
        for (node, voter) in self.voters.iter_mut().filter(|(_, voter)| !voter.present) {
            voter.votes = file.get(node).copied().unwrap_or(voter.votes);
        }
    }

    /// Numbers of the present members, as the rules need them.
    pub(crate) fn count(&self) -> Count {
        Count {
            members: self.present().filter(|(_, voter)| voter.votes > Votes::ZERO).count(),
            total: self.votes_present().saturating_add(self.device().to_u64()),
            highest_expected: self
                .present()
                .map(|(_, voter)| voter.expected.to_u64())
                .max()
                .unwrap_or(0),
        }
    }

    /// Votes of the members, without the quorum device.
    pub(crate) fn votes_present(&self) -> u64 {
        Votes::sum(self.present().map(|(_, voter)| voter.votes))
    }

    /// Votes of all configured nodes except one with the fewest votes.
    pub(crate) fn all_but_smallest(&self) -> Votes {
        let configured = self.voters.values().filter(|voter| voter.configured);
        let votes = || configured.clone().map(|voter| voter.votes).filter(|it| *it > Votes::ZERO);
        let smallest = votes().min().unwrap_or(Votes::ZERO);
        Votes::saturated(Votes::sum(votes()) - smallest.to_u64())
    }

    /// Votes of the quorum device. A device registered on several members counts once.
    pub(crate) fn device(&self) -> Votes {
        self.present().map(|(_, voter)| voter.device).max().unwrap_or(Votes::ZERO)
    }

    /// Whether every configured node with a vote is a member.
    pub(crate) fn is_complete(&self) -> bool {
        self.voters
            .values()
            .all(|voter| voter.present || !voter.configured || voter.votes == Votes::ZERO)
    }

    /// The highest number of expected votes among the members, as shown to operators; this node's
    /// own number while there is no member.
    pub(crate) fn expected(&self) -> Votes {
        self.present().map(|(_, voter)| voter.expected).max().unwrap_or(self.expected)
    }

    pub(crate) fn members(&self) -> NodeSet {
        self.present().map(|(&node, _)| node).collect()
    }

    pub(crate) fn voting_members(&self) -> NodeSet {
        let voting = self.present().filter(|(_, voter)| voter.votes > Votes::ZERO);
        voting.map(|(&node, _)| node).collect()
    }

    pub(crate) fn configured_voters(&self) -> NodeSet {
        let voters = self.voters.iter();
        let counts = |voter: &Voter| voter.configured && voter.votes > Votes::ZERO;
        voters.filter(|(_, voter)| counts(voter)).map(|(&node, _)| node).collect()
    }

    /// Adds `node` to the members, with its expected votes.
    pub(crate) fn enter(&mut self, node: NodeId, expected: Votes) {
        let unknown_voter = self.unknown_voter();
        let voter = self.voters.entry(node).or_insert(unknown_voter);
        voter.present = true;
        voter.expected = expected;
    }

    /// Removes `nodes` from the members.
    pub(crate) fn depart(&mut self, nodes: &NodeSet) {
        for node in nodes {
            if let Some(voter) = self.voters.get_mut(node) {
                voter.present = false;
                (voter.device, voter.is_witness) = (Votes::ZERO, false);
            }
        }
        self.voters.retain(|_, voter| voter.present || voter.configured);
    }

    /// Sets the expected votes of every member.
    pub(crate) fn force_expected(&mut self, expected: Votes) {
        for voter in self.voters.values_mut().filter(|voter| voter.present) {
            voter.expected = expected;
        }
    }

    /// Sets the votes of `node`, if it is configured or present.
    pub(crate) fn set_votes(&mut self, node: NodeId, votes: Votes) {
        if let Some(voter) = self.voters.get_mut(&node) {
            voter.votes = votes;
        }
    }

    /// Sets the votes of the quorum device registered on `node`, and whether that device is a
    /// witness.
    pub(crate) fn set_device(&mut self, node: NodeId, votes: Votes, is_witness: bool) {
        if let Some(voter) = self.voters.get_mut(&node) {
            (voter.device, voter.is_witness) = (votes, is_witness && votes > Votes::ZERO);
        }
    }

    /// Sets the number of membership losses that `node` has counted.
    pub(crate) fn set_losses(&mut self, node: NodeId, losses: u32) {
        if let Some(voter) = self.voters.get_mut(&node) {
            voter.losses = losses;
        }
    }

    /// Members with a registered witness.
    pub(crate) fn witnesses(&self) -> NodeSet {
        self.present().filter(|(_, voter)| voter.is_witness).map(|(&node, _)| node).collect()
    }

    /// Sets the votes of the quorum device on every member where it is alive.
    pub(crate) fn set_device_votes(&mut self, votes: Votes) {
        let speaks = |voter: &&mut Voter| voter.device > Votes::ZERO;
        self.voters.values_mut().filter(speaks).for_each(|voter| voter.device = votes);
    }

    /// Changes the configured votes of the quorum device from `before` to `after`; `None` removes
    /// the device. A device with other votes got them from its program, which will announce new
    /// ones.
    pub(crate) fn replace_device(&mut self, before: Votes, after: Option<Votes>) {
        for voter in self.voters.values_mut().filter(|voter| voter.device > Votes::ZERO) {
            if after.is_none() || voter.device == before {
                voter.device = after.unwrap_or(Votes::ZERO);
                voter.is_witness &= voter.device > Votes::ZERO;
            }
        }
    }

    fn present(&self) -> impl Iterator<Item = (&NodeId, &Voter)> {
        self.voters.iter().filter(|(_, voter)| voter.present)
    }

    fn unknown_voter(&self) -> Voter {
        Voter {
            votes: Votes::ZERO,
            expected: self.expected,
            present: false,
            configured: false,
            device: Votes::ZERO,
            is_witness: false,
            losses: 0,
        }
    }
}

#[cfg(test)]
mod tests;
