//! Results of the vote counter: the verdict, and requests to the caller.
//!
//! A verdict names the rule that decided. A reported difference names both values and the setting
//! to correct.

use core::fmt;

use totem::NodeId;

use crate::message::Message;
use crate::rule::DecidingRule;
use crate::votes::Votes;

/// Whether this node is quorate, and the numbers behind it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Tally {
    /// This node is quorate.
    pub quorate: bool,
    /// Votes of the members and the quorum device ("total votes").
    pub present: Votes,
    /// Votes needed for a quorum.
    pub needed: Votes,
    /// The highest number of expected votes among the members.
    pub expected: Votes,
    /// Votes of the quorum device, included in `present`.
    pub device: Votes,
    /// The rule that decided.
    pub why: DecidingRule,
}

impl Tally {
    /// The verdict before the first member joins.
    pub(crate) const fn none(expected: Votes) -> Self {
        Self {
            quorate: false,
            present: Votes::ZERO,
            needed: Votes::ZERO,
            expected,
            device: Votes::ZERO,
            why: DecidingRule::Majority,
        }
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { quorate, present, needed, expected, device, why } = self;
        let word = if *quorate { "quorate" } else { "not quorate" };
        write!(f, "{word}: {present} of {expected} votes, {needed} needed ({why})")?;
        if *device > Votes::ZERO { write!(f, ", {device} of the quorum device") } else { Ok(()) }
    }
}

/// A request or event for the caller.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Output {
    /// Multicast this message to all members, including this one.
    Multicast(Message),
    /// The verdict changed.
    VerdictChanged(Tally),
    /// The configuration of a node differs from the one in force. The difference has no effect on
    /// how the node is counted.
    ConfigDiffers {
        /// The node with the difference, possibly this one.
        node: NodeId,
        /// The setting that differs.
        difference: Difference,
    },
    /// The quorum device was lost.
    DeviceLost,
}

/// A setting that differs between a node and the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Difference {
    /// The votes of the node.
    Votes {
        /// Votes in the configuration of the node.
        theirs: Votes,
        /// Votes that the cluster counts for it.
        ours: Votes,
    },
    /// The expected votes.
    Expected {
        /// Expected votes in the configuration of the node.
        theirs: Votes,
        /// Expected votes in the configuration in force.
        ours: Votes,
    },
    /// Two-node mode.
    TwoNode {
        /// The node has two-node mode and the cluster does not, or the reverse.
        theirs: bool,
    },
    /// The rules that CMAN does not have.
    Rules,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Votes { theirs, ours } => write!(
                f,
                "it gives itself {theirs} votes, the cluster gives it {ours}: correct votes in \
                 its cluster.conf"
            ),
            Self::Expected { theirs, ours } => write!(
                f,
                "it expects {theirs} votes, the cluster {ours}: correct expected_votes in its \
                 cluster.conf"
            ),
            Self::TwoNode { theirs: true } => f.write_str(
                "it is in two-node mode, the cluster is not: remove two_node from its \
                 cluster.conf",
            ),
            Self::TwoNode { theirs: false } => f.write_str(
                "it is not in two-node mode, the cluster is: set two_node in its cluster.conf",
            ),
            Self::Rules => f.write_str(
                "wait_for_all, auto_tie_breaker, last_man_standing or allow_downscale of its \
                 cluster.conf differ: correct them",
            ),
        }
    }
}
