//! Commit token: passes the members of a new ring twice, first to collect their states, then to
//! distribute them.
//!
//! | bytes | field |
//! |---|---|
//! | 12 | id of the new ring |
//! | 4 | hop: 1 from the representative to the second member, and so on |
//! | 4 | sequence number before the first frame of the ring |
//! | 2 | number of members; then for each, by ascending id: |
//! | 4 | node id |
//! | 1 | 1 if the following fields are present |
//! | 8 | boot epoch |
//! | 12 | old ring, or zeros |
//! | 4 + 4 + 4 | old ring: aru, highest assigned and last delivered sequence number |
//! | 2 + 8n | old ring: received frames after the aru, as ranges |
//! | 16 | old ring: obligation set, one bit per member, the lowest id first |

use alloc::vec::Vec;

use bytes::BufMut;

use super::{MAX_MEMBERS, MAX_RANGES, Range, Reader, Writer};
use crate::error::PacketError;
use crate::ids::{NodeId, RingId, Seq};
use crate::node_set::NodeSet;

/// See Totem §4.3. The ranges of received frames are an addition: they allow the recovery of each
/// message with a single copy.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct CommitToken {
    /// Id of the new ring.
    pub ring: RingId,
    /// Number of passes so far. With `n` members, the token returns to the representative at hop
    /// `n` and `2n`.
    pub hop: u32,
    /// Sequence number before the first frame of the ring.
    pub first: Seq,
    /// Members in ascending order.
    pub entries: Vec<Entry>,
}

/// Entry of one member.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    /// Node id of the member.
    pub node: NodeId,
    /// State of the member; `None` before the first visit.
    pub origin: Option<Origin>,
}

/// The old ring of a member, and the frames that it has received there.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Origin {
    /// Boot epoch of the member.
    pub boot: u64,
    /// Last ring of the member; `None` if this is its first.
    pub old: Option<RingId>,
    /// All frames up to this one have been received.
    pub aru: Seq,
    /// Highest assigned sequence number that the member has seen.
    pub high: Seq,
    /// Last delivered sequence number.
    pub delivered: Seq,
    /// Frames received after `aru`, in at most [`MAX_RANGES`] ranges.
    pub have: Vec<Range>,
    /// Members of the old ring whose messages this member must deliver on any later ring
    /// (obligation set of Moser et al., ICDCS 1994). Bit `i` stands for the `i`-th member by
    /// ascending id. A ring has at most [`MAX_MEMBERS`] members, so the bits suffice.
    pub obliged: u128,
}

const _: () = assert!(MAX_MEMBERS <= 128, "one bit of the obligations for each member");

impl Origin {
    /// Whether the member certainly has the frame `seq` of its old ring.
    #[must_use]
    pub fn has(&self, seq: Seq) -> bool {
        self.aru.at_or_after(seq) || self.have.iter().any(|range| range.contains(seq))
    }
}

impl CommitToken {
    /// Members of the new ring.
    #[must_use]
    pub fn members(&self) -> NodeSet {
        self.entries.iter().map(|entry| entry.node).collect()
    }

    /// Whether all members have added their state.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.entries.iter().all(|entry| entry.origin.is_some())
    }

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, PacketError> {
        let (ring, hop, first) = (reader.ring()?, reader.u32()?, reader.seq()?);
        let mut entries: Vec<Entry> = Vec::new();
        for _ in 0..reader.count("members", MAX_MEMBERS)? {
            let node = reader.node()?;
            if entries.last().is_some_and(|last| last.node >= node) {
                return Err(reader.bad("members", node.get()));
            }
            let origin = if reader.flag("filled")? { Some(Origin::read(reader)?) } else { None };
            entries.push(Entry { node, origin });
        }
        if entries.first().map(|entry| entry.node) != Some(ring.representative) {
            return Err(reader.bad("representative", ring.representative.get()));
        }
        Ok(Self { ring, hop, first, entries })
    }

    pub(super) fn write(&self, writer: &mut Writer) {
        writer.ring(self.ring);
        writer.0.put_u32(self.hop);
        writer.seq(self.first);
        writer.count(self.entries.len());
        for entry in &self.entries {
            writer.node(entry.node);
            writer.flag(entry.origin.is_some());
            if let Some(origin) = &entry.origin {
                origin.write(writer);
            }
        }
    }
}

impl Origin {
    fn read(reader: &mut Reader<'_>) -> Result<Self, PacketError> {
        Ok(Self {
            boot: reader.u64()?,
            old: reader.maybe_ring()?,
            aru: reader.seq()?,
            high: reader.seq()?,
            delivered: reader.seq()?,
            have: reader.ranges("ranges", MAX_RANGES)?,
            obliged: u128::from(reader.u64()?) << 64 | u128::from(reader.u64()?),
        })
    }

    fn write(&self, writer: &mut Writer) {
        writer.0.put_u64(self.boot);
        writer.maybe_ring(self.old);
        writer.seq(self.aru);
        writer.seq(self.high);
        writer.seq(self.delivered);
        writer.ranges(&self.have);
        writer.0.put_u128(self.obliged);
    }
}
