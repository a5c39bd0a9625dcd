//! The reports of one ballot, and the rules for which replica may promise. There is no I/O.
//!
//! An epoch starts with the first majority of the seats, and ignores later promises. That is safe
//! within one history. But an operator can found or recover a second one, and daemons do not keep
//! [clusters](crate::identity) apart. So each replica first reports its log and its configuration
//! to all others, and abstains beside another history, unless its own has the majority.
//!
//! These rules only withhold messages, and change no conclusion from a message.

use std::collections::{BTreeMap, BTreeSet};

use super::epoch::is_majority;
use super::wire::{Report, Seats};
use crate::planted::{Bug, planted};

impl Report {
    pub(super) const fn has_state(&self) -> bool {
        self.log.last.index > 0
    }

    /// Whether the sender has the whole log of a recovery, and not only a part that it has fetched.
    pub(super) const fn has_whole_seed(&self) -> bool {
        self.has_state() && self.log.last.epoch.nonce == self.log.voters.origin
    }

    /// Whether the configuration of the sender has this node.
    pub(super) fn lists(&self, node: u32) -> bool {
        self.voters.contains(&node) || self.observers.contains(&node)
    }

    /// Volatile replicas begin again after each loss of all, which does not tell them apart.
    fn has_same_history(&self, other: &Self) -> bool {
        let (own, others) = (&self.log.voters, &other.log.voters);
        own.has_same_history(others)
            || (own.origin == others.origin && (self.is_volatile || other.is_volatile))
    }
}

/// The last report of each node.
#[derive(Clone, Debug, Default)]
pub(super) struct Reports {
    admitted: BTreeMap<u32, Report>,
    /// Nodes that the cluster refuses.
    refused: BTreeSet<u32>,
}

impl Reports {
    pub(super) fn insert(&mut self, node: u32, report: Report) {
        if report.lists(node) {
            self.admitted.insert(node, report);
        } else {
            self.admitted.remove(&node);
            self.refused.insert(node);
        }
    }

    /// Forgets the nodes that have left the group during the epoch.
    pub(super) fn retain(&mut self, members: &[u32]) {
        self.admitted.retain(|node, _| members.contains(node));
        self.refused.retain(|node| members.contains(node));
    }

    pub(super) fn get(&self, node: u32) -> Option<&Report> {
        self.admitted.get(&node)
    }

    pub(super) fn has_replied(&self, node: u32) -> bool {
        self.admitted.contains_key(&node) || self.refused.contains(&node)
    }

    /// The reports that concern a node: its own, and those of the nodes that list it.
    pub(super) fn about(&self, node: u32) -> impl Iterator<Item = (u32, &Report)> {
        self.admitted.iter().map(|(sender, it)| (*sender, it)).filter(move |(_, it)| it.lists(node))
    }

    /// Whether a majority of these voters has a state, and a report for which `matches` holds.
    pub(super) fn is_majority(&self, voters: &[u32], matches: impl Fn(&Report) -> bool) -> bool {
        let counts = |report: &Report| report.has_state() && matches(report);
        is_majority(voters, |node| self.admitted.get(node).is_some_and(counts))
    }

    /// Whether the replica on a node must not promise, because the voters have another history.
    /// The list of the other replica counts, because its own may be outdated.
    pub(super) fn must_abstain(&self, node: u32) -> bool {
        let Some(own) = self.admitted.get(&node).filter(|own| own.has_state()) else {
            return false;
        };
        let has_precedence = |other: &Report| {
            let prevails =
                |side: &Report| self.is_majority(&other.voters, |it| it.has_same_history(side));
            !prevails(own) && (prevails(other) || !other.is_volatile)
        };
        let is_rival = |other: &&Report| other.has_state() && !other.has_same_history(own);
        let mut rivals = self.about(node).map(|(_, report)| report).filter(is_rival);
        rivals.any(has_precedence) && !planted(Bug::NewestHistoryWins)
    }

    /// Whether a majority of some list of voters has a state, and no other member of the group has
    /// this node in its list or among its seats.
    pub(super) fn refuse(&self, node: u32, members: &[u32]) -> bool {
        let others = || members.iter().filter(|member| **member != node);
        let reports = || others().filter_map(|member| self.get(*member));
        let has_node = |it: &Report| it.lists(node) || it.log.voters.current.contains_key(&node);
        let has_state =
            |it: &u32| members.contains(it) && self.get(*it).is_some_and(Report::has_state);
        others().all(|member| self.has_replied(*member))
            && !reports().any(has_node)
            && reports().any(|report| is_majority(&report.voters, has_state))
    }

    /// Whether another replica with a seat lists this node, or none of them has reported.
    pub(super) fn admits(&self, node: u32, seats: &Seats) -> bool {
        let is_seated = |(sender, report): &(&u32, &Report)| {
            **sender != node && seats.get(sender) == Some(&report.log.id)
        };
        let mut seated = self.admitted.iter().filter(is_seated).peekable();
        seated.peek().is_none() || seated.any(|(_, report)| report.lists(node))
    }
}

#[cfg(test)]
mod tests;
