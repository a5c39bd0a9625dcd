//! Regular token: only its holder may send frames, and it assigns their sequence numbers.
//!
//! | bytes | field |
//! |---|---|
//! | 12 | ring id |
//! | 8 | hop: incremented with every pass |
//! | 4 | seq: last assigned sequence number |
//! | 4 | aru: all members have received the frames up to this one |
//! | 4 | node that lowered the aru, or 0 |
//! | 4 | flow control: frames sent by all members in the last rotation |
//! | 4 | flow control: frames waiting at all members |
//! | 4 | recovery: node that still has old frames to send, or 0 |
//! | 2 + 8n | missing frames to retransmit, as ranges |
//! | 0, 1 or 13 | [`Bypass`] |

use alloc::vec::Vec;

use bytes::BufMut;

use super::{Bypass, MAX_HOLES, MAX_HOP, Range, Reader, Writer};
use crate::error::PacketError;
use crate::ids::{NodeId, RingId, Seq};

/// Regular token, see Totem §4.1.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Token {
    /// Ring of the token.
    pub ring: RingId,
    /// Incremented with every pass, to detect repeated tokens.
    pub hop: u64,
    /// Last assigned sequence number. On the accelerated ring, the frame may not have been sent
    /// yet.
    pub seq: Seq,
    /// All members have received the frames up to this one, as far as the last rotation shows.
    pub aru: Seq,
    /// The member that lowered `aru`. Only this member may raise it.
    pub aru_setter: Option<NodeId>,
    /// Frames sent by all members in the last rotation.
    pub sent: u32,
    /// Frames waiting at all members.
    pub backlog: u32,
    /// A member that still has old frames to send during recovery.
    pub owing: Option<NodeId>,
    /// Missing frames: sorted ranges with gaps between them, at most [`MAX_HOLES`].
    pub holes: Vec<Range>,
    /// State of the bypass of a silent member.
    pub bypass: Bypass,
}

impl Token {
    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, PacketError> {
        let (ring, hop, seq) = (reader.ring()?, read_hop(reader)?, reader.seq()?);
        Ok(Self {
            ring,
            hop,
            seq,
            aru: reader.seq()?,
            aru_setter: reader.maybe_node()?,
            sent: reader.u32()?,
            backlog: reader.u32()?,
            owing: reader.maybe_node()?,
            holes: reader.ranges("holes", MAX_HOLES)?,
            bypass: Bypass::read(reader, seq)?,
        })
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        writer.ring(self.ring);
        writer.0.put_u64(self.hop);
        writer.seq(self.seq);
        writer.seq(self.aru);
        writer.maybe_node(self.aru_setter);
        writer.0.put_u32(self.sent);
        writer.0.put_u32(self.backlog);
        writer.maybe_node(self.owing);
        writer.ranges(&self.holes);
        self.bypass.write(writer);
    }
}

/// Rejects values that are too high to be incremented.
fn read_hop(reader: &mut Reader<'_>) -> Result<u64, PacketError> {
    match reader.u64()? {
        hop if hop > MAX_HOP => Err(reader.bad("hop", hop)),
        hop => Ok(hop),
    }
}
