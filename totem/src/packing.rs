//! Packs messages into frames: small messages share a frame, large ones are fragmented.
//!
//! Messages are sent in the order of the backlog. The fragments of a message follow each other
//! without other messages of the same sender between them.
//!
//! The payload of a frame consists of chunks. Integers are big endian:
//!
//! | bytes | field                                                                  |
//! |------:|------------------------------------------------------------------------|
//! |     1 | flags: 1 first chunk, 2 last chunk, 4 safe delivery; others are 0      |
//! |     2 | length of the content; 0 only if the chunk contains an empty message   |
//! |   0/4 | length of the message; only in a first chunk that is not the last one  |
//! |     … | content                                                                |

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::backlog::{Backlog, Front};
use crate::error::PacketError;
use crate::output::Guarantee;
use crate::wire::{DraftFrame, FRAME_HEADER, Guard};

const START: u8 = 1;
const END: u8 = 2;
const SAFE: u8 = 4;

/// Bytes of flags and length.
const HEADER: usize = 3;
/// Bytes of flags, length and message length.
const FIRST_HEADER: usize = 7;

/// Size of the memory that frames share, in bytes.
const SHARED: usize = 64 << 10;

/// Packs messages of the backlog into one frame with a payload of at most `room` bytes. `space` is
/// shared memory that is empty before and after. Returns `None` if nothing can be sent or nothing
/// fits.
pub(crate) fn fill(backlog: &mut Backlog, space: &mut BytesMut, room: usize) -> Option<DraftFrame> {
    let room = usable(room);
    let need = FRAME_HEADER + room.min(wire_size(backlog));
    if space.capacity() < need {
        space.reserve(need.max(SHARED));
    }
    space.put_bytes(0, FRAME_HEADER);
    let mut safe = false;
    while let Some(front) = backlog.front() {
        let Some((part, count)) = next_chunk(&front, FRAME_HEADER + room - space.len()) else {
            break;
        };
        safe |= front.guarantee == Guarantee::Safe;
        put_chunk(space, &front, part, count);
        backlog.advance(count);
    }
    if space.len() == FRAME_HEADER {
        space.clear();
        return None;
    }
    Some(DraftFrame { packet: space.split(), safe, recovered: false, guard: Guard::Off })
}

/// Estimates the number of frames with `room` bytes of payload that the backlog needs now. Never
/// too low, and zero only if nothing can be sent.
pub(crate) fn frames_pending(backlog: &Backlog, room: usize) -> u32 {
    // The end of a frame may be too small for a header and one byte. A frame may also begin with a
    // continuation, whose header `wire_size` does not include.
    let used = usable(room).saturating_sub(FIRST_HEADER + HEADER).max(1);
    u32::try_from(wire_size(backlog).div_ceil(used)).unwrap_or(u32::MAX)
}

/// The length field of a chunk limits the payload.
fn usable(room: usize) -> usize {
    room.min(usize::from(u16::MAX))
}

/// Size of all messages that can be sent now, with the headers of first chunks.
fn wire_size(backlog: &Backlog) -> usize {
    let pending = backlog.pending();
    pending.bytes + pending.messages * FIRST_HEADER
}

/// Selects the part of the front message that fits into `left` bytes, and its length. Frames are
/// filled completely, because the kernel can send and receive frames of equal size in one system
/// call.
fn next_chunk(front: &Front<'_>, left: usize) -> Option<(Part, usize)> {
    let rest = front.message.len() - front.sent;
    let begun = front.sent > 0;
    if rest <= left.checked_sub(HEADER)? {
        return Some((if begun { Part::Last } else { Part::Whole }, rest));
    }
    let total = u32::try_from(front.message.len()).expect("a message is at most 16 MiB");
    let (part, header) =
        if begun { (Part::Middle, HEADER) } else { (Part::First { total }, FIRST_HEADER) };
    let count = left.checked_sub(header)?;
    (count > 0).then_some((part, count))
}

fn put_chunk(payload: &mut BytesMut, front: &Front<'_>, part: Part, count: usize) {
    let safe = match front.guarantee {
        Guarantee::Agreed => 0,
        Guarantee::Safe => SAFE,
    };
    payload.put_u8(part.flags() | safe);
    payload.put_u16(u16::try_from(count).expect("a chunk is smaller than a frame"));
    if let Part::First { total } = part {
        payload.put_u32(total);
    }
    payload.put_slice(&front.message[front.sent..front.sent + count]);
}

/// Position of a chunk in its message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Part {
    /// The complete message.
    Whole,
    /// The beginning of a message of `total` bytes, which does not fit into one chunk.
    First { total: u32 },
    /// Neither the beginning nor the end.
    Middle,
    /// The end of the message.
    Last,
}

impl Part {
    const fn flags(self) -> u8 {
        match self {
            Self::Whole => START | END,
            Self::First { .. } => START,
            Self::Middle => 0,
            Self::Last => END,
        }
    }
}

/// A fragment, or a complete message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Chunk {
    pub(crate) part: Part,
    pub(crate) guarantee: Guarantee,
    /// The content, as a slice of the frame.
    pub(crate) bytes: Bytes,
}

/// Iterator over the chunks of a payload. It ends after the first error.
#[derive(Clone, Debug)]
pub(crate) struct Chunks {
    rest: Bytes,
}

impl Chunks {
    /// The chunks in the payload of a frame.
    pub(crate) const fn new(payload: Bytes) -> Self {
        Self { rest: payload }
    }

    fn read(&mut self) -> Result<Chunk, PacketError> {
        self.need(HEADER)?;
        let (flags, length) = (self.rest.get_u8(), self.rest.get_u16());
        if flags & !(START | END | SAFE) != 0 {
            return Err(bad("flags", flags));
        }
        let part = match (flags & START != 0, flags & END != 0) {
            (true, true) => Part::Whole,
            (true, false) => self.first(length)?,
            (false, false) => Part::Middle,
            (false, true) => Part::Last,
        };
        if length == 0 && part != Part::Whole {
            return Err(bad("length", length));
        }
        let guarantee = if flags & SAFE == 0 { Guarantee::Agreed } else { Guarantee::Safe };
        self.need(usize::from(length))?;
        let bytes = self.rest.split_to(usize::from(length));
        Ok(Chunk { part, guarantee, bytes })
    }

    /// Rejects a first fragment that contains the complete message, since a last fragment would
    /// never follow.
    fn first(&mut self, length: u16) -> Result<Part, PacketError> {
        self.need(FIRST_HEADER - HEADER)?;
        let total = self.rest.get_u32();
        if total <= u32::from(length) {
            Err(bad("total", total))
        } else {
            Ok(Part::First { total })
        }
    }

    fn need(&self, count: usize) -> Result<(), PacketError> {
        match count.checked_sub(self.rest.len()) {
            None | Some(0) => Ok(()),
            Some(missing) => Err(PacketError::Truncated { kind: "chunk", missing }),
        }
    }
}

fn bad(field: &'static str, value: impl Into<u64>) -> PacketError {
    PacketError::BadField { kind: "chunk", field, value: value.into() }
}

impl Iterator for Chunks {
    type Item = Result<Chunk, PacketError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.rest.is_empty() {
            return None;
        }
        let chunk = self.read();
        if chunk.is_err() {
            self.rest.clear();
        }
        Some(chunk)
    }
}

#[cfg(test)]
mod tests;
