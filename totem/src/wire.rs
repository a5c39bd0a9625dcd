//! Packet format: encoding and decoding of all plain packets.
//!
//! Integers are big endian. Lists are preceded by their length, which is checked before memory is
//! allocated. [`Packet::decode`] accepts any input without panicking, and returns only values that
//! need no further range checks. Magic number, version and cluster id are in the clear header of
//! [`crate::seal`], so packets of other clusters are dropped before decryption.

mod bypass;
mod commit;
mod join;
mod multicast;
mod signal;
mod token;

use alloc::vec::Vec;

use bytes::{BufMut, Bytes, BytesMut};

pub use bypass::{Absence, Bypass, Stage};
pub use commit::{CommitToken, Entry, Origin};
pub use join::{Departure, Join};
pub(crate) use multicast::DraftFrame;
pub use multicast::{Body, Frame, Guard};
pub use signal::{Beacon, Signal};
pub use token::Token;

use crate::error::PacketError;
use crate::ids::{NodeId, RingId, RingSeq, Seq};
use crate::node_set::NodeSet;

/// Version of the packet format, sent in the clear header.
pub const VERSION: u8 = 1;
/// Minimum of the configured packet size.
pub const MIN_PACKET_LIMIT: usize = 256;
/// Largest plain packet in bytes. With header, tag and IP headers it fits into one UDP datagram.
pub const MAX_PACKET: usize = 65_000;
/// Maximum length of a node list in a packet.
pub const MAX_MEMBERS: usize = 128;
/// Largest message in bytes, before fragmentation.
pub const MAX_MESSAGE: usize = 16 << 20;
/// Maximum number of requested ranges on a token.
pub const MAX_HOLES: usize = 64;
/// Maximum number of ranges in the list of frames that a member has of its old ring after the first
/// gap.
pub const MAX_RANGES: usize = 16;
/// Size of a frame without its payload, in bytes.
pub const FRAME_HEADER: usize = 1 + RING + 4 + 4 + 8 + 1;

const RING: usize = 8 + 4;
/// Upper limit for the hop of a token. Higher values are rejected.
const MAX_HOP: u64 = 1 << 62;

/// Range of sequence numbers, including both ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Range {
    /// First sequence number.
    pub first: Seq,
    /// Last sequence number. Not before `first`.
    pub last: Seq,
}

impl Range {
    /// Whether the range contains `seq`.
    #[must_use]
    pub const fn contains(&self, seq: Seq) -> bool {
        seq.at_or_after(self.first) && self.last.at_or_after(seq)
    }

    /// Iterates over the sequence numbers.
    pub fn iter(&self) -> impl Iterator<Item = Seq> + use<> {
        let first = self.first;
        (0..=self.last.distance_from(first)).map(move |offset| first.add(offset))
    }
}

/// A plain packet.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Packet {
    /// Regular token.
    Token(Token),
    /// Data frame with a sequence number.
    Frame(Frame),
    /// Join of a gathering node, or goodbye of a leaving one.
    Join(Join),
    /// Commit token.
    Commit(CommitToken),
    /// Announcement of an operational ring to other nodes.
    Beacon(Beacon),
    /// Short message between two nodes.
    Signal(Signal),
}

pub(crate) const KIND_TOKEN: u8 = 1;
pub(crate) const KIND_FRAME: u8 = 2;
pub(crate) const KIND_JOIN: u8 = 3;
pub(crate) const KIND_COMMIT: u8 = 4;
pub(crate) const KIND_BEACON: u8 = 5;
pub(crate) const KIND_SIGNAL: u8 = 6;
/// Padded probes and fragments, see [`crate::paths`]. Rings do not decode them.
pub(crate) const KIND_PATH: u8 = 7;
/// Relayed packets, see [`crate::links`]. Sent only to nodes that support them.
pub(crate) const KIND_RELAY: u8 = 8;

impl Packet {
    /// Decodes a packet. The payload of a frame is a slice of `bytes`.
    ///
    /// # Errors
    /// The packet is invalid. Names the field and its value.
    pub fn decode(bytes: &Bytes) -> Result<Self, PacketError> {
        let mut reader = Reader::new(bytes, "packet");
        match reader.u8()? {
            KIND_TOKEN => reader.whole("token", Token::read).map(Self::Token),
            KIND_FRAME => reader.whole("frame", Frame::read).map(Self::Frame),
            KIND_JOIN => reader.whole("join", Join::read).map(Self::Join),
            KIND_COMMIT => reader.whole("commit token", CommitToken::read).map(Self::Commit),
            KIND_BEACON => reader.whole("beacon", Beacon::read).map(Self::Beacon),
            KIND_SIGNAL => reader.whole("signal", Signal::read).map(Self::Signal),
            unknown => Err(PacketError::UnknownKind(unknown)),
        }
    }

    /// Encodes the packet.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut writer = Writer(BytesMut::with_capacity(128));
        match self {
            Self::Token(token) => writer.kind(KIND_TOKEN, |writer| token.write(writer)),
            Self::Frame(frame) => return frame.encode(),
            Self::Join(join) => writer.kind(KIND_JOIN, |writer| join.write(writer)),
            Self::Commit(commit) => writer.kind(KIND_COMMIT, |writer| commit.write(writer)),
            Self::Beacon(beacon) => writer.kind(KIND_BEACON, |writer| beacon.write(writer)),
            Self::Signal(signal) => writer.kind(KIND_SIGNAL, |writer| signal.write(writer)),
        }
        writer.0.freeze()
    }
}

/// Reads fields from the front of a packet.
pub(crate) struct Reader<'a> {
    whole: &'a Bytes,
    at: usize,
    kind: &'static str,
}

impl<'a> Reader<'a> {
    fn new(whole: &'a Bytes, kind: &'static str) -> Self {
        Self { whole, at: 0, kind }
    }

    /// Reads all remaining bytes as one structure.
    fn whole<T>(
        mut self,
        kind: &'static str,
        read: impl FnOnce(&mut Self) -> Result<T, PacketError>,
    ) -> Result<T, PacketError> {
        self.kind = kind;
        let value = read(&mut self)?;
        match self.left() {
            0 => Ok(value),
            extra => Err(PacketError::Trailing { kind, extra }),
        }
    }

    fn left(&self) -> usize {
        self.whole.len() - self.at
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], PacketError> {
        let rest = self.whole.get(self.at..).unwrap_or_default();
        let Some(bytes) = rest.first_chunk::<N>() else {
            return Err(PacketError::Truncated { kind: self.kind, missing: N - rest.len() });
        };
        self.at += N;
        Ok(*bytes)
    }

    fn u8(&mut self) -> Result<u8, PacketError> {
        self.array().map(u8::from_be_bytes)
    }

    fn u16(&mut self) -> Result<u16, PacketError> {
        self.array().map(u16::from_be_bytes)
    }

    fn u32(&mut self) -> Result<u32, PacketError> {
        self.array().map(u32::from_be_bytes)
    }

    fn u64(&mut self) -> Result<u64, PacketError> {
        self.array().map(u64::from_be_bytes)
    }

    fn rest(&mut self) -> Bytes {
        let rest = self.whole.slice(self.at..);
        self.at = self.whole.len();
        rest
    }

    fn bad(&self, field: &'static str, value: impl Into<u64>) -> PacketError {
        PacketError::BadField { kind: self.kind, field, value: value.into() }
    }

    fn flag(&mut self, field: &'static str) -> Result<bool, PacketError> {
        match self.u8()? {
            0 => Ok(false),
            1 => Ok(true),
            other => Err(self.bad(field, other)),
        }
    }

    fn node(&mut self) -> Result<NodeId, PacketError> {
        NodeId::new(self.u32()?).ok_or(self.bad("node id", 0_u8))
    }

    fn maybe_node(&mut self) -> Result<Option<NodeId>, PacketError> {
        self.u32().map(NodeId::new)
    }

    fn seq(&mut self) -> Result<Seq, PacketError> {
        self.u32().map(Seq::new)
    }

    fn ring_seq(&mut self) -> Result<RingSeq, PacketError> {
        let seq = self.u64()?;
        if RingSeq::new(seq) > RingSeq::MAX {
            return Err(self.bad("ring sequence", seq));
        }
        Ok(RingSeq::new(seq))
    }

    fn ring(&mut self) -> Result<RingId, PacketError> {
        Ok(RingId { seq: self.ring_seq()?, representative: self.node()? })
    }

    /// Reads an optional ring id. `None` is encoded as 12 zero bytes.
    fn maybe_ring(&mut self) -> Result<Option<RingId>, PacketError> {
        let seq = self.ring_seq()?;
        match self.maybe_node()? {
            Some(representative) => Ok(Some(RingId { seq, representative })),
            None if seq == RingSeq::new(0) => Ok(None),
            None => Err(self.bad("representative", 0_u8)),
        }
    }

    fn count(&mut self, field: &'static str, max: usize) -> Result<usize, PacketError> {
        let count = self.u16()?;
        if usize::from(count) > max {
            return Err(self.bad(field, count));
        }
        Ok(usize::from(count))
    }

    /// Reads node ids in strictly ascending order.
    fn nodes(&mut self, field: &'static str) -> Result<NodeSet, PacketError> {
        let count = self.count(field, MAX_MEMBERS)?;
        let mut nodes: Vec<NodeId> = Vec::with_capacity(count);
        for _ in 0..count {
            let node = self.node()?;
            if nodes.last().is_some_and(|&last| last >= node) {
                return Err(self.bad(field, node.get()));
            }
            nodes.push(node);
        }
        Ok(nodes.into())
    }

    /// Reads ranges in ascending order with gaps between them.
    fn ranges(&mut self, field: &'static str, max: usize) -> Result<Vec<Range>, PacketError> {
        let mut ranges: Vec<Range> = Vec::new();
        for _ in 0..self.count(field, max)? {
            let range = Range { first: self.seq()?, last: self.seq()? };
            let apart = ranges.last().is_none_or(|before| range.first.after(before.last));
            if !apart || !range.last.at_or_after(range.first) {
                return Err(self.bad(field, range.first.get()));
            }
            ranges.push(range);
        }
        Ok(ranges)
    }
}

/// Appends fields to a packet.
pub(crate) struct Writer(BytesMut);

impl Writer {
    fn kind(&mut self, kind: u8, write: impl FnOnce(&mut Self)) {
        self.0.put_u8(kind);
        write(self);
    }

    fn flag(&mut self, flag: bool) {
        self.0.put_u8(u8::from(flag));
    }

    fn node(&mut self, node: NodeId) {
        self.0.put_u32(node.get());
    }

    fn maybe_node(&mut self, node: Option<NodeId>) {
        self.0.put_u32(node.map_or(0, NodeId::get));
    }

    fn seq(&mut self, seq: Seq) {
        self.0.put_u32(seq.get());
    }

    fn ring(&mut self, ring: RingId) {
        self.0.put_u64(ring.seq.get());
        self.node(ring.representative);
    }

    fn maybe_ring(&mut self, ring: Option<RingId>) {
        match ring {
            Some(ring) => self.ring(ring),
            None => self.0.put_bytes(0, RING),
        }
    }

    fn count(&mut self, count: usize) {
        self.0.put_u16(u16::try_from(count).expect("lists are bounded far below 2^16"));
    }

    fn nodes(&mut self, nodes: &NodeSet) {
        self.count(nodes.len());
        for &node in nodes {
            self.node(node);
        }
    }

    fn ranges(&mut self, ranges: &[Range]) {
        self.count(ranges.len());
        for range in ranges {
            self.seq(range.first);
            self.seq(range.last);
        }
    }
}

#[cfg(test)]
mod tests;
