//! Data frame: carries packed messages at one position of the total order.
//!
//! | bytes | field |
//! |---|---|
//! | 1 | kind (2) |
//! | 12 | ring id |
//! | 4 | sequence number |
//! | 4 | original sender (any member may retransmit the frame) |
//! | 8 | hop of the token when the frame was first sent |
//! | 1 | flags: 1 safe, 2 recovered, 4 guarded, 8 receipt requested, 16 skip |
//! | rest | packed messages, a complete frame of an older ring if recovered, or `keep` if skip |

use bytes::{BufMut, Bytes, BytesMut};

use super::{FRAME_HEADER, KIND_FRAME, Packet, Reader};
use crate::error::PacketError;
use crate::ids::{NodeId, RingId, Seq};

const SAFE: u8 = 1;
const RECOVERED: u8 = 2;
const GUARDED: u8 = 4;
const RECEIPT: u8 = 8;
const SKIP: u8 = 16;

/// A frame of one ring.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Frame {
    /// Ring that orders the frame.
    pub ring: RingId,
    /// Sequence number.
    pub seq: Seq,
    /// Original sender.
    pub from: NodeId,
    /// Hop of the token when the frame was first sent.
    pub turn: u64,
    /// Deliver only after all members have received the frame.
    pub safe: bool,
    /// Whether a bypass may pass the frame over.
    pub guard: Guard,
    /// Payload.
    pub body: Body,
}

/// Whether a frame was assigned on a ring that may bypass its sender.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Guard {
    /// The sequence number is final.
    Off,
    /// The sender delivers the frame only when it is certain that no bypass passes it over.
    On,
    /// The same, and the sender requests a receipt from its successor.
    WantsReceipt,
}

/// Payload of a frame.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Body {
    /// Packed messages.
    Data(Bytes),
    /// An encoded frame of an older ring, sent again during recovery.
    Recovered(Bytes),
    /// The sequence numbers between this one and that of the frame are passed over.
    Skip(Seq),
}

impl Frame {
    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, PacketError> {
        let (ring, seq, from, turn) =
            (reader.ring()?, reader.seq()?, reader.node()?, reader.u64()?);
        let flags = reader.u8()?;
        let guard = match (flags & GUARDED != 0, flags & RECEIPT != 0) {
            (false, false) => Guard::Off,
            (true, false) => Guard::On,
            (true, true) => Guard::WantsReceipt,
            (false, true) => return Err(reader.bad("flags", flags)),
        };
        let body = match flags & !(SAFE | GUARDED | RECEIPT) {
            0 => Body::Data(reader.rest()),
            RECOVERED => Body::Recovered(reader.rest()),
            SKIP => match reader.seq()? {
                keep if seq.after(keep) => Body::Skip(keep),
                keep => return Err(reader.bad("keep", keep.get())),
            },
            _ => return Err(reader.bad("flags", flags)),
        };
        Ok(Self { ring, seq, from, turn, safe: flags & SAFE != 0, guard, body })
    }

    /// Encodes the frame, including the packet kind. Retransmissions use the same bytes.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let payload: &[u8] = match &self.body {
            Body::Data(payload) | Body::Recovered(payload) => payload,
            Body::Skip(keep) => &keep.get().to_be_bytes(),
        };
        let mut packet = BytesMut::with_capacity(FRAME_HEADER + payload.len());
        self.put_header(&mut packet);
        packet.put_slice(payload);
        packet.freeze()
    }

    fn put_header(&self, mut to: impl BufMut) {
        to.put_u8(KIND_FRAME);
        to.put_u64(self.ring.seq.get());
        to.put_u32(self.ring.representative.get());
        to.put_u32(self.seq.get());
        to.put_u32(self.from.get());
        to.put_u64(self.turn);
        let body = match self.body {
            Body::Data(_) => 0,
            Body::Recovered(_) => RECOVERED,
            Body::Skip(_) => SKIP,
        };
        let guard = match self.guard {
            Guard::Off => 0,
            Guard::On => GUARDED,
            Guard::WantsReceipt => GUARDED | RECEIPT,
        };
        to.put_u8(if self.safe { SAFE | body | guard } else { body | guard });
    }

    /// Decodes the payload of a recovered frame.
    ///
    /// # Errors
    /// The payload is neither a data frame nor a skip frame.
    pub fn decode_recovered(payload: &Bytes) -> Result<Self, PacketError> {
        match Packet::decode(payload)? {
            Packet::Frame(frame) if !matches!(frame.body, Body::Recovered(_)) => Ok(frame),
            Packet::Frame(_)
            | Packet::Token(_)
            | Packet::Join(_)
            | Packet::Commit(_)
            | Packet::Beacon(_)
            | Packet::Signal(_) => Err(PacketError::BadField {
                kind: "recovered frame",
                field: "kind",
                value: u64::from(payload.first().copied().unwrap_or_default()),
            }),
        }
    }
}

/// A frame without a sequence number. Its packet has space for the header.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct DraftFrame {
    /// Space for [`FRAME_HEADER`] bytes, followed by the payload.
    pub(crate) packet: BytesMut,
    /// See [`Frame::safe`].
    pub(crate) safe: bool,
    /// The payload is a frame of an older ring.
    pub(crate) recovered: bool,
    /// See [`Frame::guard`].
    pub(crate) guard: Guard,
}

impl DraftFrame {
    /// Creates a frame that contains an encoded frame of an older ring.
    pub(crate) fn recovered(frame: &Bytes) -> Self {
        Self { recovered: true, ..Self::with_payload(frame) }
    }

    /// Creates a frame with a copy of this payload.
    pub(crate) fn with_payload(payload: &Bytes) -> Self {
        let mut packet = BytesMut::with_capacity(FRAME_HEADER + payload.len());
        packet.put_bytes(0, FRAME_HEADER);
        packet.put_slice(payload);
        Self { packet, safe: false, recovered: false, guard: Guard::Off }
    }

    /// Assigns the sequence number. Returns the frame and its encoded packet, which share the
    /// payload.
    pub(crate) fn place(self, ring: RingId, seq: Seq, from: NodeId, turn: u64) -> (Frame, Bytes) {
        let Self { mut packet, safe, recovered, guard } = self;
        let body = if recovered { Body::Recovered } else { Body::Data };
        let mut frame = Frame { ring, seq, from, turn, safe, guard, body: body(Bytes::new()) };
        let (header, _) = packet.split_at_mut(FRAME_HEADER);
        frame.put_header(header);
        let packet = packet.freeze();
        frame.body = body(packet.slice(FRAME_HEADER..));
        (frame, packet)
    }
}
