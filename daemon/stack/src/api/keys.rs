//! Interface of the key agreement to the shell, which supplies random numbers, public-key
//! encryption and the disk. `key_agreement.rs` has the protocol.

use std::fmt::Debug;

use confdb::agreed_key::{Ids, KeyRecord, Secret};
use totem::NodeId;
use totem::seal::ClusterKey;

/// Start parameters of the key agreement.
#[derive(Debug)]
pub struct KeySetup {
    /// The record on this node's disk.
    pub record: KeyRecord,
    /// The secret that is derived from the name of the cluster.
    pub name_key: Secret,
    /// The `authkey` beside a `corosync.conf` that does not use it.
    pub authkey: Option<Secret>,
    /// The key that the configuration changes to.
    pub configured_next: Option<ClusterKey>,
    /// Whether a reboot loses the record.
    pub is_in_memory: bool,
    pub crypto: Box<dyn Crypto>,
}

/// Random numbers and public-key cryptography. `None` is a failure of the system.
pub trait Crypto: Debug + Send + Sync {
    fn new_secret(&mut self) -> Option<Secret>;

    fn new_recipient(&mut self) -> Option<Box<dyn Recipient>>;

    /// Encrypts a message for one recipient. The `shared` secret authenticates the sender, and does
    /// not suffice to decrypt the message.
    fn seal(&mut self, public_key: &[u8], shared: &Secret, message: &[u8]) -> Option<Vec<u8>>;

    /// The public key that verifies the signatures of an `identity`, which is a new secret.
    fn public_key(&self, identity: &Secret) -> Option<Vec<u8>>;

    fn sign(&self, identity: &Secret, message: &[u8]) -> Option<Vec<u8>>;

    fn verify(&self, public_key: &[u8], message: &[u8], signature: &[u8]) -> bool;
}

/// The key pair for one message of [`Crypto::seal`].
pub trait Recipient: Debug + Send + Sync {
    fn public_key(&self) -> &[u8];

    fn open(self: Box<Self>, shared: &Secret, sealed: &[u8]) -> Option<Vec<u8>>;
}

/// The sender of a datagram that nothing has authenticated.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct KeyPeer {
    /// The id that it claims, which may be outdated.
    pub claimed: NodeId,
    /// The node that has its address, according to this one.
    pub listed: Option<NodeId>,
}

/// An action of the shell for the key agreement.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum KeyJob {
    /// Write the record to stable storage, then call `Stack::key_stored`.
    Store(Box<KeyRecord>),
    /// Send a datagram, without further encryption, to the source of the last one of this peer.
    Reply { to: KeyPeer, datagram: Vec<u8> },
}

/// An event of the key agreement, for the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum KeyEvent {
    /// This node uses a new key.
    Agreed { is_authkey: bool },
    /// This node has sent the key to another one.
    Granted(NodeId),
    /// Another node has an outdated key, and may not get the current one.
    Refused(NodeId),
    /// The key of this node is outdated, and it may not get the current one.
    RefusedBy(NodeId),
    /// The others change the key without this node, which is not in their configuration.
    Dropped,
    /// Another node has a key that is unrelated to that of this one.
    Unrelated(NodeId),
    /// This node has given up a key that it shared with nobody, to get that of the others.
    GaveUp,
}

/// State of the key agreement.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct KeyStatus {
    /// This node uses an agreed key, and has stored that.
    pub is_agreed: bool,
    /// A former host may have the key, which changes when the members have quorum.
    pub is_changing: bool,
    /// Former nodes that have the `authkey` in use.
    pub former: Ids,
    /// Nodes that would lose the key at a reboot.
    pub in_memory: Ids,
    /// Running nodes with an outdated key, which may not get the current one.
    pub refused: Ids,
    /// The node that refuses this one.
    pub refused_by: Option<NodeId>,
    /// Running nodes with a key that is unrelated to that of this one.
    pub unrelated: Ids,
    /// The highest `config_version` under this key, if this node uses an earlier version.
    pub later_version: Option<u64>,
}
