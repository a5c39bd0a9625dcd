//! Beacons, which announce a ring to other nodes, and signals, which are short messages between two
//! nodes.
//!
//! | beacon | bytes | signal | bytes |
//! |---|---|---|---|
//! | boot epoch | 8 | type: 1 hold cancel, 2 probe, 3 answer, 4 commit received, 5 receipt | 1 |
//! | weight | 4 | hold cancel, commit received, receipt: ring id | 12 |
//! | ring id | 12 | probe, answer: nonce | 8 |
//! | members | 2 + 4n | commit received: hop | 4 |
//! | heard | 2 + 4n | receipt: sequence number | 4 |

use bytes::BufMut;

use super::{Reader, Writer};
use crate::error::PacketError;
use crate::ids::{RingId, Seq};
use crate::node_set::NodeSet;

/// Announcement of an operational ring (merge detect in Totem). It contains the sender's row of the
/// reachability matrix, so that only fully connected nodes join.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Beacon {
    /// Boot epoch of the sender.
    pub boot: u64,
    /// Votes of the sender.
    pub weight: u32,
    /// Ring of the sender.
    pub ring: RingId,
    /// Members of that ring.
    pub members: NodeSet,
    /// Nodes whose packets the sender receives.
    pub heard: NodeSet,
}

/// A short message between two nodes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Signal {
    /// Requests the held token of an idle ring, because there is work. Sent to all members.
    HoldCancel(RingId),
    /// Requests an answer with the same nonce.
    Probe(u64),
    /// Answers a probe with its nonce.
    Answer(u64),
    /// Confirms a commit token with this ring id and hop.
    CommitReceived(RingId, u32),
    /// The successor stores this guarded frame and all earlier ones, so no bypass passes them over.
    Receipt(RingId, Seq),
}

impl Beacon {
    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, PacketError> {
        Ok(Self {
            boot: reader.u64()?,
            weight: reader.u32()?,
            ring: reader.ring()?,
            members: reader.nodes("members")?,
            heard: reader.nodes("heard")?,
        })
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        writer.0.put_u64(self.boot);
        writer.0.put_u32(self.weight);
        writer.ring(self.ring);
        writer.nodes(&self.members);
        writer.nodes(&self.heard);
    }
}

impl Signal {
    /// Type number of a request for the held token.
    pub(crate) const HOLD_CANCEL: u8 = 1;
    /// Type number of a probe.
    pub(crate) const PROBE: u8 = 2;
    /// Type number of an answer.
    pub(crate) const ANSWER: u8 = 3;

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, PacketError> {
        match reader.u8()? {
            Self::HOLD_CANCEL => reader.ring().map(Self::HoldCancel),
            Self::PROBE => reader.u64().map(Self::Probe),
            Self::ANSWER => reader.u64().map(Self::Answer),
            4 => Ok(Self::CommitReceived(reader.ring()?, reader.u32()?)),
            5 => Ok(Self::Receipt(reader.ring()?, reader.seq()?)),
            other => Err(reader.bad("word", other)),
        }
    }

    pub(super) fn write(self, writer: &mut Writer) {
        match self {
            Self::HoldCancel(ring) => writer.kind(Self::HOLD_CANCEL, |writer| writer.ring(ring)),
            Self::Probe(nonce) => writer.kind(Self::PROBE, |writer| writer.0.put_u64(nonce)),
            Self::Answer(nonce) => writer.kind(Self::ANSWER, |writer| writer.0.put_u64(nonce)),
            Self::CommitReceived(ring, hop) => writer.kind(4, |writer| {
                writer.ring(ring);
                writer.0.put_u32(hop);
            }),
            Self::Receipt(ring, seq) => writer.kind(5, |writer| {
                writer.ring(ring);
                writer.seq(seq);
            }),
        }
    }
}
