//! Data that the shell adds to replies for clients, because the stack does not have it: wall-clock
//! time, addresses, paths, and conditions that delay the start.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use totem::paths::PathStatus;
use totem::{Instant, NodeId, Release};

use super::Origin;
use crate::net::Row;
use crate::stack::effect::KeyStatus;

/// One of several links to a node has failed or works again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LinkEvent {
    pub at: Instant,
    /// Link number.
    pub link: usize,
    /// The other node.
    pub node: NodeId,
    /// Whether the link works.
    pub up: bool,
    /// The member that relays the packets, if no link reaches the node.
    pub via: Option<NodeId>,
}

/// Data for replies that the stack does not have.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ReplyContext {
    /// Multicast or broadcast addresses in use, one per network.
    pub multicast: Vec<IpAddr>,
    /// Values that do not come from the configuration that all nodes share.
    pub origins: Vec<Origin>,
    /// Failures and repairs of this node's links, oldest first.
    pub link_events: VecDeque<LinkEvent>,
    pub shell: ShellStatus,
}

/// The shell's part of the node status.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ShellStatus {
    /// Wall-clock time at `totem::Instant::ORIGIN`, as Unix time.
    pub at_origin: Duration,
    /// Why this node uses its copy of the directory's configuration, if it does.
    pub copy: Option<String>,
    /// Number of ignored packets from non-members.
    pub foreign: u64,
    /// Conditions that this node is waiting for, apart from missing peers, as text for people.
    pub waits: Vec<String>,
    /// Whether this node has no address in any of its networks.
    pub offline: bool,
    /// Only needed for the replies `Status` and `Links`.
    pub network: NetworkStatus,
    pub key: KeyState,
}

/// State of the key of the cluster.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct KeyState {
    /// `None` if the configuration has a key.
    pub agreement: Option<KeyStatus>,
    /// Former nodes that have the configured key.
    pub former: Vec<String>,
    pub has_corosync_conf: bool,
}

/// Paths and links to the other nodes, as the sockets see them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct NetworkStatus {
    /// Path status to the other nodes. Sizes are those of whole IP packets, bytes.
    pub paths: Vec<PathStatus>,
    /// Path status for each link.
    pub links: Vec<Row>,
    /// Warnings about links of this node that fail together.
    pub warnings: Vec<String>,
    /// Releases of the members that have announced theirs.
    pub releases: BTreeMap<NodeId, Release>,
}
