//! Reasons to reject a packet, and their counters.
//!
//! Most rejected packets come from hosts without the key, so only the reason is stored.

use thiserror::Error;

use super::MAX_SENDERS;
use super::keys::KeyId;
use crate::ids::NodeId;

/// Reason to reject a packet. The ring does not see the packet.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
pub enum SealError {
    /// The packet is shorter than header and tag.
    #[error("truncated packet: {missing} bytes missing")]
    Truncated {
        /// Minimum number of missing bytes.
        missing: usize,
    },
    /// The packet belongs to another protocol or an unsupported version.
    #[error("packet of another protocol: magic {magic:#06x}, version {version}")]
    NotOurs {
        /// The first two bytes.
        magic: u16,
        /// Version of the layout.
        version: u8,
    },
    /// The packet belongs to another cluster.
    #[error("packet of cluster {0}")]
    ForeignCluster(u32),
    /// The packet uses an unknown key. Detected before authentication, so the sender may be forged.
    #[error("packet with unknown key {key}, claims to be from node {sender}")]
    UnknownKey {
        /// The claimed sender.
        sender: u32,
        /// Number of the key.
        key: KeyId,
    },
    /// Authentication failed: wrong key, wrong sender or epoch, or changed content.
    #[error("packet failed authentication, claims to be from node {sender}")]
    Forged {
        /// The claimed sender.
        sender: u32,
    },
    /// The counter was already received, or is older than the replay window. Detected before
    /// authentication, so the sender may be forged.
    #[error("packet {counter} of node {sender} is repeated or too old")]
    Replayed {
        /// The claimed sender.
        sender: NodeId,
        /// Counter of the packet.
        counter: u64,
    },
    /// A copy of the packet arrived over another link. Detected before authentication, so the
    /// sender may be forged.
    #[error("second copy of a packet of node {sender}")]
    RedundantCopy {
        /// The claimed sender.
        sender: NodeId,
    },
    /// The epoch of the packet is older than the newest one of the sender. Detected before
    /// authentication, so the sender may be forged.
    #[error("packet of node {sender} has epoch {boot}, older than {newest}")]
    OldBoot {
        /// The claimed sender.
        sender: NodeId,
        /// The claimed epoch.
        boot: u64,
        /// The newest epoch of that node so far.
        newest: u64,
    },
    /// The sender is stale: it answered a challenge with an outdated epoch or counter, and must
    /// restart.
    #[error(
        "node {sender} is stale: its virtual machine returned to a snapshot, or its clock was \
         ahead once"
    )]
    StaleSender {
        /// The stale node.
        sender: NodeId,
        /// Its current epoch.
        boot: u64,
        /// Its newest epoch so far.
        newest: u64,
    },
    /// A challenge in an outdated packet. Its sender rejects the packets of this node, and tests
    /// whether this node is stale.
    #[error("node {sender} sent a challenge in an outdated packet")]
    Challenge {
        /// The node that sent the challenge.
        sender: NodeId,
        /// Number for the answer.
        number: u64,
    },
    /// The packet is valid, but it requests a restart: its sender has seen newer packets of this
    /// node.
    #[error("node {sender} requests a restart, since it has seen newer packets of this node")]
    RestartRequested {
        /// The node that sent the request.
        sender: NodeId,
        /// The new epoch must be above this one.
        above: u64,
    },
    /// An authentic packet with a node id that another host uses.
    #[error("another host also claims to be node {sender}")]
    IdTaken {
        /// The disputed node id.
        sender: NodeId,
    },
    /// An authentic first packet of a node from an unexpected address. The node may still be at its
    /// expected one.
    #[error("node {sender} sends from an unexpected address")]
    UnexpectedAddress {
        /// The claimed node id.
        sender: NodeId,
    },
    /// A packet of this node, looped back by multicast.
    #[error("packet of this node")]
    Loopback,
    /// An authentic packet with the id of this node, but with an unknown epoch and from another
    /// address: the id is configured twice.
    #[error("another host uses the id of this node, in epoch {boot}")]
    DuplicateId {
        /// Epoch of the other host.
        boot: u64,
    },
    /// An authentic packet of a new sender, but the table of senders is full.
    #[error("no room for node {sender}, {MAX_SENDERS} senders are stored")]
    TooManySenders {
        /// The new sender.
        sender: NodeId,
    },
}

/// Number of rejected packets by reason. Counters only grow.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Refusals {
    /// [`SealError::Truncated`].
    pub truncated: u64,
    /// [`SealError::NotOurs`].
    pub not_ours: u64,
    /// [`SealError::ForeignCluster`].
    pub foreign_cluster: u64,
    /// [`SealError::UnknownKey`].
    pub unknown_key: u64,
    /// [`SealError::Forged`].
    pub forged: u64,
    /// [`SealError::Replayed`].
    pub replayed: u64,
    /// Number of [`SealError::RedundantCopy`], which is normal with several links.
    pub redundant: u64,
    /// [`SealError::OldBoot`].
    pub old_boot: u64,
    /// [`SealError::StaleSender`], [`SealError::Challenge`], and unknown keys of members.
    pub stale: u64,
    /// [`SealError::IdTaken`].
    pub id_taken: u64,
    /// [`SealError::UnexpectedAddress`].
    pub unexpected_address: u64,
    /// [`SealError::Loopback`].
    pub loopback: u64,
    /// [`SealError::DuplicateId`].
    pub duplicate_id: u64,
    /// [`SealError::TooManySenders`].
    pub too_many_senders: u64,
}

impl Refusals {
    /// Packets of other clusters, of hosts without the cluster key, and of hosts with a duplicate
    /// node id.
    #[must_use]
    pub const fn foreign(&self) -> u64 {
        let others = self.foreign_cluster.saturating_add(self.unknown_key);
        let claims = self.id_taken.saturating_add(self.duplicate_id);
        others.saturating_add(self.forged).saturating_add(claims)
    }

    pub(super) const fn count(&mut self, error: &SealError) {
        let counter = match error {
            SealError::Truncated { .. } => &mut self.truncated,
            SealError::NotOurs { .. } => &mut self.not_ours,
            SealError::ForeignCluster(_) => &mut self.foreign_cluster,
            SealError::UnknownKey { .. } => &mut self.unknown_key,
            SealError::Forged { .. } => &mut self.forged,
            SealError::Replayed { .. } => &mut self.replayed,
            SealError::RedundantCopy { .. } => &mut self.redundant,
            SealError::OldBoot { .. } => &mut self.old_boot,
            SealError::StaleSender { .. } | SealError::Challenge { .. } => &mut self.stale,
            SealError::RestartRequested { .. } => return,
            SealError::IdTaken { .. } => &mut self.id_taken,
            SealError::UnexpectedAddress { .. } => &mut self.unexpected_address,
            SealError::Loopback => &mut self.loopback,
            SealError::DuplicateId { .. } => &mut self.duplicate_id,
            SealError::TooManySenders { .. } => &mut self.too_many_senders,
        };
        *counter = counter.saturating_add(1);
    }
}
