//! Encoding of the clear packet header.
//!
//! Until the packet is authenticated, the header may only be used to reject it.

use bytes::{Buf, BufMut};

use super::{KeyId, OVERHEAD, SealError};
use crate::ids::NodeId;

/// Size of the header in bytes.
pub(super) const LEN: usize = 28;

const MAGIC: u16 = 0x546d;
const VERSION: u8 = 1;

/// Variable fields of the header. An unauthenticated sender may be zero.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Header {
    pub(super) key: KeyId,
    pub(super) cluster: u32,
    pub(super) sender: u32,
    pub(super) boot: u64,
    pub(super) counter: u64,
}

impl Header {
    pub(super) fn encode(&self) -> [u8; LEN] {
        let mut bytes = [0; LEN];
        let mut rest = bytes.as_mut_slice();
        rest.put_u16(MAGIC);
        rest.put_u8(VERSION);
        rest.put_u8(self.key.number);
        rest.put_u32(self.cluster);
        rest.put_u32(self.sender);
        rest.put_u64(self.boot);
        rest.put_u64(self.counter);
        bytes
    }

    /// Decodes the header of a packet that is long enough for a tag.
    pub(super) fn decode(mut packet: &[u8]) -> Result<Self, SealError> {
        if packet.len() < OVERHEAD {
            return Err(SealError::Truncated { missing: OVERHEAD - packet.len() });
        }
        let (magic, version, key) = (packet.get_u16(), packet.get_u8(), packet.get_u8());
        if (magic, version) != (MAGIC, VERSION) {
            return Err(SealError::NotOurs { magic, version });
        }
        Ok(Self {
            key: KeyId::new(key),
            cluster: packet.get_u32(),
            sender: packet.get_u32(),
            boot: packet.get_u64(),
            counter: packet.get_u64(),
        })
    }

    /// Unique for each packet key: the key belongs to one epoch, and the counter only grows within
    /// it.
    pub(super) fn nonce(&self) -> [u8; 12] {
        let mut nonce = [0; 12];
        nonce.as_mut_slice()[4..].copy_from_slice(&self.counter.to_be_bytes());
        nonce
    }
}

/// Origin of an encrypted packet according to its clear header. It is not authenticated.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Claim {
    /// Id of the cluster.
    pub cluster: u32,
    /// Id of the sender.
    pub sender: NodeId,
    /// Number of the key.
    pub key: KeyId,
}

impl Claim {
    /// Reads the header of a packet. Returns `None` for a packet that no node accepts.
    #[must_use]
    pub fn of(sealed: &[u8]) -> Option<Self> {
        let Header { key, cluster, sender, .. } = Header::decode(sealed).ok()?;
        Some(Self { cluster, sender: NodeId::new(sender)?, key })
    }
}

/// The claimed sender of an encrypted packet, and bytes that differ for each packet: sender, epoch
/// and counter.
pub(crate) fn packet_id(sealed: &[u8]) -> Option<(NodeId, [u8; 20])> {
    let id: [u8; 20] = *sealed.get(8..)?.first_chunk()?;
    Some((NodeId::new(u32::from_be_bytes(*id.first_chunk()?))?, id))
}
