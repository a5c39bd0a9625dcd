//! All requests that a client can send to the stack, and which of them need permission. Subjects
//! with several requests define them in `api/`.
//!
//! The types do not depend on the IPC protocol. `ipc/translate.rs` converts between the two.

use bytes::Bytes;
use totem::{Guarantee, NodeId};

pub use super::api::groups::{GroupCommand, MAX_GROUP_NAME};
pub use super::api::managers::{ManageCommand, ViewParts};
pub use super::api::map::MapCommand;
pub use super::api::objects::TreeCommand;
pub use super::api::ports::{BarrierChange, BarrierCommand, PortCommand};
pub use super::api::register::RegisterCommand;
pub use super::api::versions::Wanted;
pub use super::api::votes::{DeviceCommand, VoteCommand};

/// Id of a client session, assigned by the shell. Ids are not reused while the daemon runs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct SessionId(pub u64);

/// Id of a client request, which its reply carries as well.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct RequestId {
    pub session: SessionId,
    /// Number of the request within its session.
    pub number: u64,
}

/// A request of a client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Command {
    /// Status of this node and of the cluster.
    Status,
    /// All known nodes, whether present or not.
    Nodes,
    /// Recent membership and quorum events.
    History,
    /// Link status as seen by each node.
    Links,
    /// Local faults of each node.
    Faults,
    /// Replace the faults of a program of this node, until its session ends.
    ReportFaults {
        /// Not empty, and at most [`MAX_PROGRAM`](super::api::faults::MAX_PROGRAM) bytes.
        program: String,
        list: Bytes,
    },
    /// Start or stop notifications about membership and quorum changes.
    Watch {
        /// Start or stop.
        on: bool,
        /// Ask this session for permission before the node leaves.
        objects: bool,
    },
    /// Activate this node's configuration cluster-wide.
    Reload(Wanted),
    /// Read the configuration in use on this node.
    Configuration,
    /// Leave the cluster, unless a client objects. The reply is sent after the ring has noticed the
    /// departure.
    Leave(Leave),
    /// Leave the cluster without asking clients, because the service manager stops this node.
    Stop,
    /// Reply to `Notice::TryShutdown`: whether this node may leave.
    Agree(bool),
    /// Kill a node. The reply is sent when the kill message is delivered.
    Kill(NodeId),
    /// Let the host at the address of this absent node get the agreed key.
    AdmitHost(NodeId),
    /// Mark this node as having state that forbids merging it after a partition (CMAN's dirty
    /// flag).
    SetDirty,
    /// Turn debug logging on or off.
    Debug(bool),
    /// Subscribe this session to all ring configurations and raw messages in their total order
    /// (EVS).
    Attach,
    /// Send a raw message to the attached sessions of all members.
    Multicast {
        /// Delivery guarantee.
        guarantee: Guarantee,
        payload: Bytes,
    },
    /// Requests about votes and the quorum device.
    Vote(VoteCommand),
    /// Requests about process groups.
    Group(GroupCommand),
    /// Requests about a key-value map of this node.
    Map(MapCommand),
    /// Requests about the object database of this node.
    Tree(TreeCommand),
    /// Requests about ports and barriers.
    Port(PortCommand),
    /// Requests of cluster managers.
    Manage(ManageCommand),
    /// Requests to the register.
    Register(RegisterCommand),
}

impl Command {
    /// Whether the client needs permission: for every request that does more than read. Some read
    /// requests need it too: attaching, because raw messages contain application data, and reading
    /// the configuration, because it may contain passwords.
    #[must_use]
    pub fn needs_permission(&self) -> bool {
        match self {
            Self::Status | Self::Nodes | Self::History | Self::Links | Self::Faults => false,
            Self::Watch { on: _, objects } => *objects,
            Self::Vote(command) => command.changes(),
            Self::Group(command) => command.changes(),
            Self::Map(command) => command.needs_permission(),
            Self::Port(command) => command.changes(),
            Self::Manage(command) => command.changes(),
            Self::Register(command) => command.needs_permission(),
            Self::Configuration
            | Self::Tree(_)
            | Self::Reload(_)
            | Self::Leave(_)
            | Self::Stop
            | Self::Agree(_)
            | Self::Kill(_)
            | Self::AdmitHost(_)
            | Self::SetDirty
            | Self::ReportFaults { .. }
            | Self::Debug(_)
            | Self::Attach
            | Self::Multicast { .. } => true,
        }
    }

    /// Whether the client may send this request without waiting for a reply. That is possible for
    /// messages to the ring.
    #[must_use]
    pub const fn may_go_unanswered(&self) -> bool {
        matches!(self, Self::Multicast { .. } | Self::Group(GroupCommand::Multicast { .. }))
    }

    /// Whether the reply shows the connected clients, so that their statistics must be up to date.
    #[must_use]
    pub const fn shows_connections(&self) -> bool {
        if let Self::Map(command) = self {
            return command.is_about_statistics();
        }
        matches!(self, Self::Tree(_))
    }
}

/// Options for leaving the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Leave {
    /// The remaining nodes lower their expected votes (`cman_tool leave remove`).
    pub remove: bool,
    /// Leave even if a client objects.
    pub force: bool,
}

/// A configured node, as passed to the node table at startup and on reload.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodeEntry {
    pub id: NodeId,
    pub name: String,
    pub votes: u32,
    /// Known addresses, one per link.
    pub addresses: Vec<core::net::IpAddr>,
}

#[cfg(test)]
mod tests;
