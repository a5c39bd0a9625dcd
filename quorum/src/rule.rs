//! The quorum rules as pure functions.
//!
//! Each rule is one function, small enough for a test against a naive definition over every
//! electorate of up to six nodes. A new rule needs a function, a variant of [`DecidingRule`] and a
//! position in [`decide`].

pub(crate) mod tie;

use core::fmt;

/// The rule that determined the quorum.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum DecidingRule {
    /// More than half of the expected votes, and of the votes present.
    Majority,
    /// More than half of the votes at an earlier time. Losses do not lower the quorum.
    EarlierMajority,
    /// Two-node mode: each of two nodes stays quorate alone, and fencing decides which one
    /// survives.
    TwoNode,
    /// Exactly half of the votes, with the tie-breaker node on this side.
    TieBreaker,
    /// `wait_for_all`: not all nodes have been present together since this node started or lost
    /// quorum.
    WaitingForAll,
    /// The votes suffice, but absent nodes may be quorate by the record of an earlier quorum.
    WaitingForLastQuorum,
}

impl DecidingRule {
    /// Whether the rule withholds the quorum, however many votes are present.
    pub(crate) const fn is_waiting(self) -> bool {
        matches!(self, Self::WaitingForAll | Self::WaitingForLastQuorum)
    }
}

impl fmt::Display for DecidingRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Majority => "majority",
            Self::EarlierMajority => "earlier majority",
            Self::TwoNode => "two-node",
            Self::TieBreaker => "tie-breaker",
            Self::WaitingForAll => "waiting for all nodes",
            Self::WaitingForLastQuorum => "waiting for the last quorum",
        })
    }
}

/// Totals over the present members.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Count {
    /// Number of members with a vote.
    pub(crate) members: usize,
    /// Votes of the members and the quorum device.
    pub(crate) total: u64,
    /// The highest number of expected votes among the members.
    pub(crate) highest_expected: u64,
}

/// Everything else that determines the quorum.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Conditions {
    /// Two-node mode is in force.
    pub(crate) two_node: bool,
    /// The tie-breaker node is a member, and ties may be broken.
    pub(crate) has_tie_breaker: bool,
    /// Half of an odd number of votes is rounded down, so that it is a tie as well.
    pub(crate) rounds_tie_down: bool,
    /// `wait_for_all` applies, and not all nodes have been present together yet.
    pub(crate) waiting: bool,
    /// The earlier quorum, which losses must not lower; zero if this change may lower it.
    pub(crate) floor: u64,
}

/// The quorum, which is never zero, and the rule that determined it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Decision {
    pub(crate) needed: u64,
    /// The quorum that later losses must not lower. After a tie it is higher than `needed`.
    pub(crate) floor: u64,
    pub(crate) why: DecidingRule,
}

impl Decision {
    /// Whether this many votes are a quorum.
    pub(crate) fn is_met_by(&self, total: u64) -> bool {
        total >= self.needed && !self.why.is_waiting()
    }
}

/// Applies the rules in order of precedence.
pub(crate) fn decide(count: &Count, conditions: &Conditions) -> Decision {
    let decision = without_waiting(count, conditions);
    if conditions.waiting {
        Decision { why: DecidingRule::WaitingForAll, ..decision }
    } else {
        decision
    }
}

fn without_waiting(count: &Count, conditions: &Conditions) -> Decision {
    if let Some(needed) = two_node(conditions.two_node, count.members) {
        return Decision { needed, floor: needed, why: DecidingRule::TwoNode };
    }
    let majority = majority(count.highest_expected, count.total);
    let floor = majority.max(conditions.floor);
    if let Some(needed) = tie_breaker(conditions, count, floor) {
        return Decision { needed, floor, why: DecidingRule::TieBreaker };
    }
    let why = if floor > majority { DecidingRule::EarlierMajority } else { DecidingRule::Majority };
    Decision { needed: floor, floor, why }
}

/// More than half of the expected votes, and more than half of those present. The latter may exceed
/// the expected ones.
pub(crate) fn majority(highest_expected: u64, total: u64) -> u64 {
    more_than_half(highest_expected).max(more_than_half(total))
}

/// In two-node mode, one vote is enough for up to two members. With a third voting member the
/// majority rule applies again.
pub(crate) fn two_node(mode: bool, members: usize) -> Option<u64> {
    (mode && members <= 2).then_some(1)
}

/// Half of the votes are enough for the side of the tie-breaker node. This does not apply if the
/// earlier quorum was higher than the one for the present expected votes, because then half of
/// those is less than half of all votes.
pub(crate) fn tie_breaker(conditions: &Conditions, count: &Count, floor: u64) -> Option<u64> {
    let here = conditions.has_tie_breaker
        && (count.highest_expected.is_multiple_of(2) || conditions.rounds_tie_down);
    let half = count.total > 0 && count.total == count.highest_expected / 2;
    (here && half && floor == more_than_half(count.highest_expected)).then_some(count.total)
}

fn more_than_half(votes: u64) -> u64 {
    votes / 2 + 1
}

#[cfg(test)]
mod tests;
