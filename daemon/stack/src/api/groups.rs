//! Process groups (CPG): requests, replies and notifications. `groups.rs` implements them.

use bytes::Bytes;
use totem::{Guarantee, NodeId, NodeSet, RingId};

/// Maximum length of a group name, bytes.
pub const MAX_GROUP_NAME: usize = 128;

/// Requests about process groups. A session can be a member of one group at a time.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GroupCommand {
    /// Join a group.
    Join {
        /// Name of the group, 1 to 128 bytes.
        group: Bytes,
        /// Process id as stated by the client.
        pid: u32,
        /// Also send the ring membership after the join.
        ring: bool,
    },
    Leave,
    /// Send a message, or a fragment of one, to the members of the group.
    Multicast {
        /// Delivery guarantee.
        guarantee: Guarantee,
        /// The prefix from the reply to the join, the fragment type, and the payload.
        message: Bytes,
    },
    /// List the members of a group.
    Members(Bytes),
    /// List all groups whose names come after this one, with their members.
    List {
        /// Name of the last group received, or empty.
        after: Bytes,
    },
    /// Start or stop notifications about the ring membership of the group service.
    WatchRing(bool),
}

impl GroupCommand {
    /// Whether the request does more than read.
    pub(in super::super) const fn changes(&self) -> bool {
        match self {
            Self::Members(_) | Self::List { .. } | Self::WatchRing(_) => false,
            Self::Join { .. } | Self::Leave | Self::Multicast { .. } => true,
        }
    }
}

/// A member of a group, identified by node and process.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Address {
    pub node: NodeId,
    /// Process id as stated by the client.
    pub pid: u32,
}

/// Why a member joined or left.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum GroupReason {
    /// The process joined.
    Join,
    /// The process left.
    Leave,
    /// The node of the process left the ring.
    NodeDown,
    /// The node of the process joined the ring.
    NodeUp,
    /// The process ended, or lost its connection, without leaving.
    ProcessDown,
}

impl GroupReason {
    /// Numeric code, the same as in Corosync.
    #[must_use]
    pub const fn number(self) -> u8 {
        match self {
            Self::Join => 1,
            Self::Leave => 2,
            Self::NodeDown => 3,
            Self::NodeUp => 4,
            Self::ProcessDown => 5,
        }
    }
}

/// Position of a fragment within its message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Part {
    /// The complete message.
    Whole,
    /// The first fragment.
    First,
    /// A fragment in the middle.
    Middle,
    /// The last fragment.
    Last,
}

/// One page of the list of groups.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct GroupList {
    /// Groups by ascending name, with their members.
    pub groups: Vec<(Bytes, Vec<Address>)>,
    /// Whether more groups follow.
    pub more: bool,
}

/// A notification for members of a group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum GroupNotice {
    /// The membership of the group from here on.
    View(GroupView),
    /// A message, or a fragment of one.
    Message {
        /// Sender.
        from: Address,
        /// Delivery guarantee.
        guarantee: Guarantee,
        /// Position of the fragment.
        part: Part,
        payload: Bytes,
        /// Delivered in the transitional configuration: only the nodes that continue together are
        /// guaranteed to receive it.
        transitional: bool,
    },
    /// The ring membership. Sent after all nodes have exchanged the lists of their members.
    Ring(RingView),
}

/// Membership of a group, with the changes since the last notification.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct GroupView {
    /// Name of the group.
    pub group: Bytes,
    /// Current members, ascending.
    pub members: Vec<Address>,
    /// Members that joined, ascending.
    pub joined: Vec<(Address, GroupReason)>,
    /// Members that left, ascending.
    pub left: Vec<(Address, GroupReason)>,
    /// The current ring.
    pub ring: Option<RingId>,
}

/// Nodes whose processes can share groups.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RingView {
    pub ring: RingId,
    /// Nodes of the ring that belong to this cluster.
    pub members: NodeSet,
}
