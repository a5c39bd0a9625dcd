//! Runtime reconfiguration: the settings that a running node takes over from a new configuration
//! version.
//!
//! A change is applied completely or not at all. Invalid settings are rejected before any part of
//! the stack applies them.

use std::time::Duration;

use confdb::{Tree, Value};
use totem::{NodeSet, Tuning};

use super::command::NodeEntry;

/// The parts of a configuration that a running node can take over.
#[derive(Clone, PartialEq, Debug)]
pub struct Reconfiguration {
    /// Configuration version.
    pub version: u64,
    /// The configured nodes.
    pub nodes: Vec<NodeEntry>,
    /// Settings of the vote counter; `None` keeps the current ones.
    pub voting: Option<quorum::Config>,
    /// Whether the vote settings are unchanged, so that votes set by operators at runtime stay in
    /// force. Decided by the node that proposed the version.
    pub keeps_votes: bool,
    /// Timers and limits of the ring.
    pub tuning: Tuning,
    /// Whether nodes that rejoin with state are kept out, from the next membership change on.
    pub disallowed: bool,
    /// Time limit for clients to reply whether this node may leave. Applies from the next request
    /// on.
    pub shutdown_timeout: Duration,
    /// Configuration data that clients can read.
    pub shown: Shown,
    /// Why this node refuses the version unless it is forced, such as a lost connection to members.
    pub separates: Option<String>,
    /// Fingerprint of the keys that this node would use. Nodes with different keys do not switch.
    pub keys: u64,
}

/// Configuration data that clients can read.
#[derive(Clone, PartialEq, Debug)]
pub struct Shown {
    /// Map keys derived from the configuration.
    pub keys: Vec<(String, Value)>,
    /// Objects derived from the configuration.
    pub objects: Tree,
}

impl Default for Shown {
    fn default() -> Self {
        Self { keys: Vec::new(), objects: Tree::new("") }
    }
}

/// Changes to the node table by a new configuration version.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Reconfigured {
    /// New entries. Their nodes are dead until they join.
    pub added: NodeSet,
    /// Removed entries.
    pub removed: NodeSet,
    /// Nodes that are no longer configured. Their entries are removed when they leave.
    pub staying: NodeSet,
}
