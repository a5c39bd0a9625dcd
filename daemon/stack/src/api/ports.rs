//! CMAN's ports (datagrams between the processes of a cluster) and barriers: requests, replies and
//! errors. `ports.rs` implements them.

use std::time::Duration;

use bytes::Bytes;
use thiserror::Error;
use totem::NodeId;

/// Maximum length of a barrier name, bytes. The same as in CMAN.
pub(crate) const MAX_NAME: usize = 32;

/// Maximum number of barriers of one node, including those whose registration is pending.
pub(crate) const MAX_BARRIERS: usize = 64;

/// Requests about ports and barriers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PortCommand {
    /// Bind this session to a port of this node: it receives the messages for that port, and
    /// notifications about processes that bind the same port on other nodes.
    Listen(u8),
    /// Unbind the port.
    StopListening,
    /// Send a message to the process that is bound to a port.
    Send {
        /// Destination; `None` for all nodes, including this one.
        to: Option<NodeId>,
        /// Destination port; 0 for the port of the sender.
        port: u8,
        payload: Bytes,
    },
    /// Query whether a process is bound to a port.
    IsListening {
        /// The node to query; `None` for this one.
        node: Option<NodeId>,
        port: u8,
    },
    /// A request about a barrier.
    Barrier { name: Bytes, command: BarrierCommand },
}

impl PortCommand {
    /// Whether the request does more than read.
    pub(in super::super) const fn changes(&self) -> bool {
        match self {
            Self::IsListening { .. } => false,
            Self::Listen(_) | Self::StopListening | Self::Send { .. } | Self::Barrier { .. } => {
                true
            }
        }
    }
}

/// Requests about a barrier.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BarrierCommand {
    /// Register this session for the barrier.
    Register {
        /// Number of nodes that must arrive; 0 for all members.
        nodes: u32,
        /// Delete the barrier after it was passed.
        once: bool,
    },
    /// Change a setting.
    Change(BarrierChange),
    /// Arrive and wait. The reply is sent when the barrier is passed.
    Wait,
    /// Delete the registration of this node.
    Delete,
}

/// A barrier setting that can change until this node arrives.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BarrierChange {
    /// Whether the barrier is deleted after it was passed.
    Once(bool),
    /// Number of nodes that must arrive; 0 for all members.
    Nodes(u32),
    /// Timeout of this node; `None` for no timeout.
    Patience(Option<Duration>),
    /// This node arrives, before any client waits.
    Arrive,
}

/// Why a request about ports or barriers was refused or failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum PortRefused {
    #[error("this node is not a member of the cluster")]
    NotMember,
    /// Another client is bound to the port.
    #[error("a program listens on port {0} already")]
    InUse(u8),
    /// The client is already bound to a port. Only one per session is allowed.
    #[error("this program listens on port {0} already")]
    Listening(u8),
    /// Port 0 stands for the port of the sender, and the sender is not bound to any.
    #[error("no program listens on port 0")]
    NoPort,
    /// The client has not registered this barrier.
    #[error("no such barrier is registered on this node")]
    NoBarrier,
    /// The name has this many bytes, which is not allowed.
    #[error("a barrier's name has 1 to {most} bytes, not {0}", most = MAX_NAME)]
    Name(usize),
    /// The barrier exists with another number of nodes.
    #[error("the barrier is for {0} nodes")]
    OtherNodes(u32),
    /// The setting cannot change after this node has arrived.
    #[error("this node has arrived at the barrier")]
    Arrived,
    /// The client is already waiting at the barrier.
    #[error("this program waits at the barrier already")]
    Waiting,
    #[error("this node has {most} barriers, no room for more", most = MAX_BARRIERS)]
    TooManyBarriers,
    /// A member left the cluster while this node was waiting.
    #[error("a member was lost")]
    NodeLost,
    /// Some nodes were admitted later than others, so waiting nodes must arrive again.
    #[error("the members changed")]
    MembersChanged,
    #[error("the barrier was not passed in time")]
    TimedOut,
}
