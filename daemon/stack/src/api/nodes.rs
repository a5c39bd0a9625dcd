//! The node table that clients see. `nodes.rs` determines the state of each node.

use core::net::IpAddr;

use totem::{Evidence, Instant, NodeId};

/// One node of the table.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Node {
    pub id: NodeId,
    pub name: String,
    /// State of the node as seen by this one.
    pub state: NodeState,
    /// Sequence of the ring where this node saw it become a member; 0 if that never happened.
    pub incarnation: u64,
    /// When it became a member; `None` for other nodes.
    pub joined: Option<Instant>,
    pub votes: u32,
    /// Expected votes that the node uses.
    pub expected: u32,
    /// Known addresses.
    pub addresses: Vec<IpAddr>,
    /// Why the node left, if it did.
    pub departure: Option<Departure>,
}

/// State of a node within the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NodeState {
    /// On the ring, not yet admitted.
    Joining,
    Member,
    /// Announced that it is leaving.
    Leaving,
    /// Not on the ring.
    Dead,
    /// On the ring, and refused as a member.
    Disallowed,
}

impl NodeState {
    /// Whether the node has identified itself as a node of this cluster and is still on the ring.
    pub(in super::super) const fn is_of_this_cluster(self) -> bool {
        match self {
            Self::Member | Self::Leaving | Self::Disallowed => true,
            Self::Joining | Self::Dead => false,
        }
    }
}

/// How a node left.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Departure {
    /// Detected by the ring.
    Found(Evidence),
    /// Killed by another node.
    Killed(KillReason),
}

/// Why a node was killed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KillReason {
    /// Its membership was rejected.
    Rejected,
    /// An operator or a client requested it.
    Operator,
    /// The node rejoined with state from before a partition.
    Rejoined,
    /// A reason that this release does not define.
    Other(u8),
}

impl KillReason {
    /// The reason with this numeric code.
    #[must_use]
    pub const fn from_number(number: u8) -> Self {
        match number {
            1 => Self::Rejected,
            2 => Self::Operator,
            3 => Self::Rejoined,
            other => Self::Other(other),
        }
    }

    /// Numeric code, the same as in CMAN.
    #[must_use]
    pub const fn number(self) -> u8 {
        match self {
            Self::Rejected => 1,
            Self::Operator => 2,
            Self::Rejoined => 3,
            Self::Other(number) => number,
        }
    }
}
