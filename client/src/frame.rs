//! Length-prefixed framing of protobuf messages on a stream socket.
//!
//! A frame consists of the length (four bytes, big-endian) and one protobuf message of that length.
//! The length is checked against a maximum before any memory is allocated, so that invalid input is
//! never worse than an error. Framing does not depend on the message types, except that
//! [`unknown_field`] finds the number of a request that the daemon does not support.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;
use prost::encoding::{
    DecodeContext, WireType, decode_key, encode_key, encode_varint, encoded_len_varint, key_len,
    skip_field,
};
use thiserror::Error;

/// Size in bytes of the length before each frame.
pub const PREFIX: usize = 4;

/// Default limit of the frame size, without the length prefix: a raw message of 1 MiB and its
/// header fields.
pub const MAX_FRAME: usize = (1 << 20) + (64 << 10);

/// An invalid frame, or a message that is too large for one. After an invalid frame the position in
/// the stream is lost, so the connection must be closed.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum FrameError {
    /// The length exceeds the maximum.
    #[error("frame of {size} bytes, at most {most} are allowed")]
    TooLong {
        /// Length in bytes.
        size: usize,
        /// Maximum in bytes.
        most: usize,
    },
    /// The content is not a valid message of the expected type.
    #[error("frame of {size} bytes holds no such message: {why}")]
    Undecodable {
        /// Size of the content in bytes.
        size: usize,
        /// Error of the protobuf decoder.
        why: prost::DecodeError,
    },
}

/// Encodes a message as one frame.
///
/// # Errors
/// [`FrameError::TooLong`] when the message takes more than `limit` bytes.
pub fn encode(message: &impl Message, limit: usize) -> Result<Bytes, FrameError> {
    let mut frame = BytesMut::with_capacity(size(message, limit)?);
    append(message, limit, &mut frame)?;
    Ok(frame.freeze())
}

/// Size of the frame of a message in bytes, including the length prefix.
///
/// # Errors
/// As [`encode`].
pub fn size(message: &impl Message, limit: usize) -> Result<usize, FrameError> {
    checked(message.encoded_len(), limit)
}

/// Appends a message as one frame.
///
/// # Errors
/// As [`encode`]. Nothing is appended then.
pub fn append(message: &impl Message, limit: usize, to: &mut BytesMut) -> Result<(), FrameError> {
    to.put_u32(length(message.encoded_len(), limit)?);
    message.encode_raw(to);
    Ok(())
}

/// A message whose last field is stored elsewhere, to avoid copying a large payload.
#[derive(Clone, Copy, Debug)]
pub struct Tailed<'a, M> {
    /// Field numbers that lead from the outermost message to this one.
    pub path: &'a [u32],
    /// The message without its last field.
    pub what: &'a M,
    /// Number of the last field, which has type `bytes`.
    pub last: u32,
    /// Size of the last field in bytes.
    pub tail: usize,
}

impl<M: Message> Tailed<'_, M> {
    /// Size in bytes of the message at this depth of the path.
    fn content(&self, depth: usize) -> usize {
        let inner = |key: u32, size: usize| key_len(key) + encoded_len_varint(wide(size)) + size;
        let innermost = self.what.encoded_len() + inner(self.last, self.tail);
        let path = self.path.get(depth..).unwrap_or_default();
        path.iter().rev().fold(innermost, |size, &key| inner(key, size))
    }

    /// Size of the whole frame in bytes.
    ///
    /// # Errors
    /// As [`encode`].
    pub fn size(&self, limit: usize) -> Result<usize, FrameError> {
        checked(self.content(0), limit)
    }

    /// Appends the frame up to the content of its last field, which the caller must append.
    ///
    /// # Errors
    /// As [`encode`]. Nothing is appended then.
    pub fn append_head(&self, limit: usize, to: &mut BytesMut) -> Result<(), FrameError> {
        to.put_u32(length(self.content(0), limit)?);
        for (depth, &key) in self.path.iter().enumerate() {
            encode_key(key, WireType::LengthDelimited, to);
            encode_varint(wide(self.content(depth + 1)), to);
        }
        self.what.encode_raw(to);
        encode_key(self.last, WireType::LengthDelimited, to);
        encode_varint(wide(self.tail), to);
        Ok(())
    }
}

fn wide(number: usize) -> u64 {
    u64::try_from(number).unwrap_or(u64::MAX)
}

/// Checks the size of a message against `limit`, and converts it to a length prefix.
fn length(size: usize, limit: usize) -> Result<u32, FrameError> {
    u32::try_from(size)
        .ok()
        .filter(|_| size <= limit)
        .ok_or(FrameError::TooLong { size, most: limit })
}

fn checked(size: usize, limit: usize) -> Result<usize, FrameError> {
    length(size, limit).map(|_| PREFIX + size)
}

/// Decodes the content of one frame.
///
/// # Errors
/// [`FrameError::Undecodable`] when the bytes are not a valid message of this type.
pub fn decode<M: Message + Default>(content: Bytes) -> Result<M, FrameError> {
    let size = content.len();
    M::decode(content).map_err(|why| FrameError::Undecodable { size, why })
}

/// Number of the last field that is not in `known`: a request of a newer client. `None` if there is
/// none, or if the content is not protobuf.
#[must_use]
pub fn unknown_field(mut content: Bytes, known: &[u32]) -> Option<u32> {
    let mut found = None;
    while content.has_remaining() {
        let (tag, kind) = decode_key(&mut content).ok()?;
        if !known.contains(&tag) {
            found = Some(tag);
        }
        skip_field(kind, tag, &mut content, DecodeContext::default()).ok()?;
    }
    found
}

/// Splits a stream of bytes into the contents of frames, however the bytes arrive.
///
/// Buffers at most one incomplete frame if the caller reads at most [`Decoder::wants`] bytes at
/// a time and then calls [`Decoder::take`].
#[derive(Debug)]
pub struct Decoder {
    buffer: BytesMut,
    limit: usize,
}

impl Decoder {
    /// Creates a decoder for frames of at most `limit` bytes.
    #[must_use]
    pub fn new(limit: usize) -> Self {
        Self { buffer: BytesMut::new(), limit }
    }

    /// Changes the limit of the frame size.
    pub fn set_limit(&mut self, limit: usize) {
        self.limit = limit;
    }

    /// Adds received bytes.
    pub fn push(&mut self, bytes: &[u8]) {
        let front = if self.buffer.is_empty() { bytes } else { &self.buffer };
        // Allocate the whole frame at once, to avoid copying it when the buffer grows.
        let whole = begun(front).filter(|&size| size <= self.limit).map_or(0, |size| PREFIX + size);
        self.buffer.reserve(bytes.len().max(whole.saturating_sub(self.buffer.len())));
        self.buffer.extend_from_slice(bytes);
    }

    /// A buffer with room for at least `room` bytes, for reading without a copy.
    pub fn space(&mut self, room: usize) -> &mut BytesMut {
        self.buffer.reserve(room);
        &mut self.buffer
    }

    /// Number of bytes that complete the current frame; zero when [`Decoder::take`] can return a
    /// frame or an error.
    #[must_use]
    pub fn wants(&self) -> usize {
        match self.length() {
            None => PREFIX - self.buffer.len(),
            Some(size) if size > self.limit => 0,
            Some(size) => (PREFIX + size).saturating_sub(self.buffer.len()),
        }
    }

    /// Takes the content of the next complete frame, if there is one.
    ///
    /// # Errors
    /// [`FrameError::TooLong`], also on every later call.
    pub fn take(&mut self) -> Result<Option<Bytes>, FrameError> {
        let Some(size) = self.length() else { return Ok(None) };
        if size > self.limit {
            return Err(FrameError::TooLong { size, most: self.limit });
        }
        if self.buffer.len() < PREFIX + size {
            return Ok(None);
        }
        self.buffer.advance(PREFIX);
        Ok(Some(self.buffer.split_to(size).freeze()))
    }

    /// Whether no incomplete frame is buffered, so that the stream may end here.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    fn length(&self) -> Option<usize> {
        begun(&self.buffer)
    }
}

/// Length of the frame at the start of `frame`, once its prefix has arrived.
fn begun(frame: &[u8]) -> Option<usize> {
    let prefix = frame.first_chunk::<PREFIX>()?;
    Some(usize::try_from(u32::from_be_bytes(*prefix)).unwrap_or(usize::MAX))
}

#[cfg(test)]
mod tests;
