//! Membership changes as the application receives them: members, reasons and durations.
//!
//! Configurations are created only when a ring is installed. Their order relative to messages is
//! defined by Extended Virtual Synchrony.

use alloc::collections::BTreeMap;
use core::fmt;
use core::time::Duration;

use crate::ids::{NodeId, RingId};
use crate::node_set::NodeSet;

/// Kind of a configuration. Each membership change delivers both (Moser et al., ICDCS 1994).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// The members that move together from the same old ring to the new one. The messages that
    /// follow belong to the old ring, and are guaranteed to these members only.
    Transitional,
    /// All members of the new ring. The messages that follow belong to the new ring.
    Regular,
}

/// A configuration, delivered in order with the messages.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Configuration {
    /// Transitional or regular.
    pub kind: Kind,
    /// The new ring. Together with `previous` it identifies a transitional configuration.
    pub ring: RingId,
    /// The old ring of this node; `None` for its first ring.
    pub previous: Option<RingId>,
    /// Members of this configuration.
    pub members: NodeSet,
    /// Members that were not in the previous configuration.
    pub joined: NodeSet,
    /// Members of the previous configuration that are not in this one.
    pub left: NodeSet,
    /// Reason and duration of the change.
    pub change: Change,
}

/// Reason and duration of a membership change.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Change {
    /// Why this node left its old ring.
    pub cause: Cause,
    /// Why nodes were left out.
    pub evidence: BTreeMap<NodeId, Evidence>,
    /// Time from the end of the old ring to agreement on the members.
    pub gather: Duration,
    /// Time from agreement until the commit token has passed all members twice.
    pub commit: Duration,
    /// Time from the second pass of the commit token until the ring was installed.
    pub recovery: Duration,
}

/// Reason to enter the gather phase.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Cause {
    /// The node started.
    Started,
    /// The token did not arrive within the token timeout.
    TokenLost,
    /// This member left, or is proven dead.
    Departed(NodeId),
    /// This node outside of the ring asks to join, and can exchange packets with all members.
    Joining(NodeId),
    /// This member started to gather for a reason of its own.
    Gathering(NodeId),
    /// This member does not receive data, despite repeated retransmissions.
    Deaf(NodeId),
    /// Data from an unknown member does not arrive, despite repeated requests.
    Unheard,
    /// The commit token did not return.
    CommitLost,
    /// The token was lost during recovery.
    RecoveryLost,
    /// The local disk does not store the ring sequence in time.
    Disk,
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Started => f.write_str("started"),
            Self::TokenLost => f.write_str("token lost"),
            Self::Departed(node) => write!(f, "node {node} gone"),
            Self::Joining(node) => write!(f, "node {node} joins"),
            Self::Gathering(node) => write!(f, "node {node} gathers"),
            Self::Deaf(node) => write!(f, "node {node} does not receive"),
            Self::Unheard => f.write_str("messages of a member do not arrive"),
            Self::CommitLost => f.write_str("commit token lost"),
            Self::RecoveryLost => f.write_str("token lost in recovery"),
            Self::Disk => f.write_str("our disk does not answer"),
        }
    }
}

/// Reason to leave a node out of the ring.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Evidence {
    /// The node sent a goodbye.
    Left,
    /// The port of the node refused a packet, and the probes that followed were not answered.
    Refused,
    /// The node returned with a new boot epoch, so its previous start is dead.
    Restarted,
    /// The node does not receive data.
    Deaf,
    /// The node was silent for longer than allowed, or was silent and reported to be off.
    Silent,
    /// Not all members can exchange packets with the node, and the other members were preferred.
    Unreachable,
}

impl Evidence {
    /// Whether the evidence holds for all members. Silence and unreachability are observations of a
    /// single node.
    #[must_use]
    pub const fn is_proof(self) -> bool {
        match self {
            Self::Left | Self::Refused | Self::Restarted | Self::Deaf => true,
            Self::Silent | Self::Unreachable => false,
        }
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Left => "left",
            Self::Refused => "port refused, probes unanswered",
            Self::Restarted => "restarted",
            Self::Deaf => "does not receive",
            Self::Silent => "silent",
            Self::Unreachable => "not reachable for everyone",
        })
    }
}
