//! Start parameters of the protocol stack of a node.
//!
//! The stack reads them only once. Settings that can change at run time arrive later as a
//! [`Reconfiguration`](super::reconfigure::Reconfiguration).

use std::sync::Arc;
use std::time::Duration;

use confdb::replica::Edition;
use totem::RingSeq;

use super::command::NodeEntry;
use super::reconfigure::Shown;

/// Start parameters of the stack.
#[derive(Clone, Debug)]
pub struct Config {
    /// Parameters of the ring protocol.
    pub ring: totem::Config,
    /// Ring sequence read from stable storage.
    pub last: RingSeq,
    /// Name of the cluster, at most 15 bytes.
    pub cluster: String,
    /// Id of the cluster.
    pub cluster_id: u16,
    /// Version of the configuration.
    pub config_version: u64,
    /// The configured nodes.
    pub nodes: Vec<NodeEntry>,
    /// Parameters of the vote counter.
    pub voting: quorum::Config,
    /// Whether to keep out nodes that rejoin with state from an earlier membership.
    pub disallowed: bool,
    /// How long clients can take to allow or refuse the shutdown of this node.
    pub shutdown_timeout: Duration,
    /// The configuration as stored on disk.
    pub held: StoredConfiguration,
    /// Parts of the configuration that clients can look up.
    pub shown: Shown,
}

/// The configuration as stored on the disk of a node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct StoredConfiguration {
    pub text: Arc<[u8]>,
    /// Versions that this node accepted before its restart and has stored next to the text, in
    /// ascending order.
    pub accepted: Vec<Edition>,
    /// Fingerprint of the keys in the configuration. Nodes compare it instead of the keys.
    pub mark: u64,
    /// Whether the text is a copy from an LDAP directory, where all changes must be made.
    pub copied: bool,
    /// Version with a revision (`confdb::replica::version`); only for a `corosync.conf`.
    pub revised: Option<u64>,
}
