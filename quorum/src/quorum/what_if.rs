//! What-if simulation: applies failures, joins and vote changes to a copy of the vote counter.
//!
//! The copy uses the same rules as the running counter, which stays unchanged. Timers such as the
//! `last_man_standing` window do not expire in a simulation.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use totem::{Instant, NodeId, NodeSet};

use super::{Departure, Quorum, Tally};
use crate::config::Config;
use crate::error::Refused;
use crate::message::{Message, State};
use crate::votes::Votes;

/// A simulated event.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum WhatIfStep {
    /// These nodes fail at the same moment.
    Fail(NodeSet),
    /// These nodes leave cleanly.
    Leave(NodeSet),
    /// These nodes join, with the configuration of this node.
    Join(NodeSet),
    /// An operator sets the votes of a node.
    Votes {
        /// The node whose votes change.
        node: NodeId,
        /// New number of votes of that node.
        votes: Votes,
    },
    /// An operator sets the expected votes.
    Expected(Votes),
}

/// Failures that the cluster tolerates without losing quorum.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FaultTolerance {
    /// The present verdict.
    pub now: Tally,
    /// The verdict of the remaining members after the failure of one member, for each member.
    pub single_failures: Vec<(NodeId, Tally)>,
    /// Number of members that may fail one after the other, in the worst case, while the remaining
    /// ones stay quorate.
    pub max_failures: usize,
}

impl Quorum {
    /// Applies the steps one after the other to a copy. Returns the verdict after each of them.
    ///
    /// # Errors
    /// The index of the first impossible step, and why it is impossible: it names an unknown node,
    /// or a number that would be refused.
    pub fn what_if(&self, steps: &[WhatIfStep]) -> Result<Vec<Tally>, (usize, Refused)> {
        let mut copy = self.for_prediction();
        let mut after = |(index, step)| {
            copy.apply_step(step).map_err(|refused| (index, refused))?;
            Ok(copy.verdict)
        };
        steps.iter().enumerate().map(&mut after).collect()
    }

    /// Predicts the verdict after [`Quorum::reconfigure`] on all members. `wait_for_all` is
    /// ignored, because it ends as soon as the votes suffice.
    ///
    /// # Panics
    /// As [`Quorum::reconfigure`].
    #[must_use]
    pub fn what_if_configured(&self, config: &Config) -> Tally {
        let mut copy = self.clone();
        copy.mode.waiting = false;
        copy.reconfigure(config);
        copy.verdict
    }

    /// Determines which failures the cluster tolerates now.
    #[must_use]
    pub fn fault_tolerance(&self) -> FaultTolerance {
        let members = self.electorate.members();
        let each = members.iter().map(|&node| (node, self.after_failure(&[node].into()).verdict));
        FaultTolerance {
            now: self.verdict,
            single_failures: each.collect(),
            max_failures: self.max_failures(),
        }
    }

    /// Number of members that may fail one after the other in the worst case. That case removes the
    /// member with the most votes; among equals, the one whose loss costs the quorum.
    fn max_failures(&self) -> usize {
        let mut left = self.clone();
        let mut count = 0;
        while left.verdict.quorate {
            let members = left.electorate.members().into_iter();
            let rest = members.map(|node| left.after_failure(&[node].into()));
            let worst = rest.min_by_key(|rest| (rest.verdict.present, rest.verdict.quorate));
            let Some(worst) = worst else { break };
            count += usize::from(worst.verdict.quorate);
            left = worst;
        }
        count
    }

    /// The vote counter of the remaining members after these nodes failed.
    fn after_failure(&self, failed: &NodeSet) -> Self {
        let mut copy = self.for_prediction();
        copy.remove_members(failed, NodeSet::new());
        copy
    }

    /// Removes members, assuming that there is no other partition. A witness therefore votes for
    /// the remaining members.
    fn remove_members(&mut self, gone: &NodeSet, left: NodeSet) {
        let witnesses = self.electorate.witnesses();
        let witnesses = witnesses.difference(gone);
        let witness_votes =
            witnesses.map(|&node| (node, self.electorate.voter(node).device)).collect();
        let gone = Departure { all: gone.clone(), left, witness_votes, ..Departure::default() };
        self.on_departure(Instant::ORIGIN, &gone);
    }

    fn apply_step(&mut self, step: &WhatIfStep) -> Result<(), Refused> {
        match step {
            WhatIfStep::Fail(nodes) => {
                self.check_present(nodes)?;
                self.remove_members(nodes, NodeSet::new());
            }
            WhatIfStep::Leave(nodes) => {
                self.check_present(nodes)?;
                self.remove_members(nodes, nodes.clone());
            }
            WhatIfStep::Join(nodes) => self.try_join(nodes)?,
            WhatIfStep::Votes { votes: Votes::ZERO, .. } | WhatIfStep::Expected(Votes::ZERO) => {
                return Err(Refused::Zero);
            }
            // This node may have failed in an earlier step. Then another member sends the request.
            WhatIfStep::Votes { node, votes } => {
                self.on_message(self.config.me, &Message::SetVotes { node: *node, votes: *votes })?;
            }
            WhatIfStep::Expected(votes) => {
                self.on_message(self.config.me, &Message::SetExpected(*votes))?;
            }
        }
        Ok(())
    }

    fn try_join(&mut self, nodes: &NodeSet) -> Result<(), Refused> {
        let mut states: BTreeMap<NodeId, State> = BTreeMap::new();
        for &node in nodes {
            let known = self.electorate.known(node).ok_or(Refused::Unknown(node))?;
            if known.present {
                return Err(Refused::Present(node));
            }
            states.insert(node, self.joining_state(node));
        }
        for node in self.electorate.members() {
            states.insert(node, self.member_state(node));
        }
        self.on_states(Instant::ORIGIN, &states);
        Ok(())
    }

    fn check_present(&self, nodes: &NodeSet) -> Result<(), Refused> {
        for &node in nodes {
            let known = self.electorate.known(node).ok_or(Refused::Unknown(node))?;
            if !known.present {
                return Err(Refused::Absent(node));
            }
        }
        Ok(())
    }

    /// The state that a member would announce: that of this node, except for its own votes.
    fn member_state(&self, node: NodeId) -> State {
        let voter = self.electorate.voter(node);
        State { votes: voter.votes, expected: voter.expected, device: voter.device, ..self.state() }
    }

    /// The state that a node would announce after a start with the configuration of this node.
    fn joining_state(&self, node: NodeId) -> State {
        State {
            votes: self.config.votes.get(&node).copied().unwrap_or(Votes::ZERO),
            expected: self.config.expected,
            two_node: self.config.two_node,
            wait_for_all: self.config.rules.wait_for_all,
            lowers_expected: self.config.rules.lowers_expected(),
            highest_expected: self.config.expected,
            configured_expected: self.config.expected,
            rules_digest: self.config.rules_digest(),
            ..State::default()
        }
    }
}
