//! The nodes that take part: those that the configuration lists, and those with a replica.

use std::collections::BTreeSet;

use super::epoch::is_majority;
use super::wire::{Body, Voters};

/// The nodes of the cluster, as this node sees them. Both lists ascend.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Roster {
    /// The configured nodes with a vote.
    pub(crate) voters: Vec<u32>,
    /// Members without a vote.
    pub(crate) observers: Vec<u32>,
    /// Whether this node is a member.
    pub(crate) is_admitted: bool,
}

impl Roster {
    pub(super) fn lists(&self, node: u32) -> bool {
        self.voters.contains(&node) || self.observers.contains(&node)
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Group {
    pub(super) roster: Roster,
    /// Nodes with a replica in the group, ascending.
    pub(super) members: Vec<u32>,
    /// The members that have sent a message without a checksum, as releases before 0.5 did.
    pub(super) too_old: BTreeSet<u32>,
    /// The members whose last report on the ring says that the cluster refuses them.
    pub(super) refused: BTreeSet<u32>,
    /// Whether this replica is volatile, and has been outside since it last followed an epoch.
    pub(super) was_disconnected: bool,
}

impl Group {
    pub(super) fn set_members(&mut self, members: Vec<u32>) {
        self.too_old.retain(|node| members.contains(node));
        self.refused.retain(|node| members.contains(node) && self.members.contains(node));
        self.members = members;
    }

    /// Whether a member has reported its refusal, in any ballot. It takes no part until it sends
    /// another report.
    pub(super) fn is_refused(&self, node: u32) -> bool {
        self.refused.contains(&node)
    }

    /// Notes whether a message on the ring shows that the cluster refuses its sender.
    pub(super) fn note_refusal(&mut self, from: u32, body: &Body) {
        if matches!(body, Body::Report(report) if !report.lists(from)) {
            self.refused.insert(from);
        } else if matches!(body, Body::Report(_) | Body::Prepare(_) | Body::Promise(_)) {
            self.refused.remove(&from);
        }
    }

    /// Whether the cluster admits this node, and all members have a release that it works with.
    pub(super) fn is_usable(&self) -> bool {
        self.roster.is_admitted && self.too_old.is_empty()
    }

    /// The members that the configuration lists.
    pub(super) fn listed(&self) -> Vec<u32> {
        self.members.iter().copied().filter(|node| self.roster.lists(*node)).collect()
    }

    pub(super) fn listed_count(&self) -> usize {
        self.members.iter().filter(|node| self.roster.lists(**node)).count()
    }

    /// Whether `counts` holds for a majority of the voters. A voter that was just added is left out
    /// while it is absent and has no seat, like a learner of Raft.
    pub(super) fn is_majority<'a>(
        &self,
        seats: impl FnOnce() -> &'a Voters,
        counts: impl Fn(&u32) -> bool,
    ) -> bool {
        let voters = &self.roster.voters;
        if is_majority(voters, &counts) {
            return true;
        }
        let Voters { current, next, .. } = seats();
        let (seated, learners): (Vec<u32>, Vec<u32>) =
            voters.iter().partition(|node| current.contains_key(node));
        matches!(learners[..], [node] if !self.members.contains(&node))
            && (seated.len(), next.len()) == (current.len(), 0)
            && is_majority(&seated, counts)
    }
}
