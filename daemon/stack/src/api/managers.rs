//! Requests and notifications for cluster managers, which receive membership, quorum and node
//! states as one consistent view. `managers.rs` implements them.

use totem::{Instant, NodeId, NodeSet, RingId};

use super::nodes::NodeState;

/// Requests of cluster managers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ManageCommand {
    /// Start or stop notifications about the cluster view.
    Track {
        /// Start or stop.
        on: bool,
        /// Send the current view first.
        current: bool,
        /// How each view is divided into notifications.
        parts: ViewParts,
    },
    /// Whether to ask this session for permission before the node leaves. It does not affect other
    /// notifications.
    Question(bool),
    /// Query how votes are counted on this node.
    Counting,
    /// Leave without asking any client. The reply is sent after the ring has noticed the departure.
    Stop,
    /// Heartbeat of the quorum device program.
    Poll {
        /// Whether the device is alive.
        alive: bool,
        /// Sequence and representative of the ring that the heartbeat refers to.
        ring: (u64, u32),
        /// Latest end of the vote, even if the heartbeat was delayed.
        until: Option<Instant>,
    },
}

impl ManageCommand {
    /// Whether the request does more than read.
    pub(in super::super) const fn changes(&self) -> bool {
        match self {
            Self::Track { .. } | Self::Counting => false,
            Self::Question(_) | Self::Stop | Self::Poll { .. } => true,
        }
    }
}

/// Consistent view of the cluster for a manager.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ClusterView {
    pub ring: RingId,
    /// Whether this node is quorate.
    pub quorate: bool,
    /// Expected votes.
    pub expected: u32,
    /// Members of the cluster.
    pub members: NodeSet,
    /// Nodes that joined with this ring; empty if the ring is not new.
    pub joined: NodeSet,
    /// Nodes that left with the previous ring; empty if this ring is not new.
    pub left: NodeSet,
    /// All known nodes by ascending id.
    pub nodes: Vec<(NodeId, NodeState)>,
    /// The part of the view that changed.
    pub part: ViewPart,
}

/// How views are divided into notifications, for client libraries with one callback per part.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ViewParts {
    /// One notification when the members or the quorum state change.
    One,
    /// First the members if the ring is new, then the quorum state.
    Ring,
    /// The members if the ring is new, then the quorum state if it or the state of a node has
    /// changed, then the expected votes if they have changed.
    Votes,
}

/// The part of a view that a notification is about. The notification contains the whole view
/// anyway.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ViewPart {
    /// The whole view.
    Whole,
    Members,
    /// The quorum state, and the states of nodes.
    Verdict,
    /// The expected votes.
    Expected,
}

/// How votes are counted on this node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Counting {
    /// The last announced ring; `None` before the first one.
    pub ring: Option<RingId>,
    /// Rules that CMAN does not have.
    pub rules: quorum::Rules,
    /// Nodes whose quorum device is alive, with its votes.
    pub devices: Vec<(NodeId, u32)>,
    /// This node.
    pub me: NodeId,
}
