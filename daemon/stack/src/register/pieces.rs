//! Sends the messages of the register in pieces, since a record can exceed the size of a message.
//!
//! | bytes | content of a piece |
//! |---|---|
//! | 8 + 4 | sequence and representative of the ring. A piece of another ring is ignored |
//! | 1 | 1 if another piece follows, otherwise 0 |
//! | … | a part of the encoded [`Message`] |

use std::collections::BTreeMap;

use bytes::Bytes;
use quorum::register::{MAX_ENCODED, Message};
use totem::{NodeId, RingId};

use crate::outbox::Outbox;
use crate::wire::{HEADER, LARGEST, MessageError, Reader, ServiceId};

const WHAT: &str = "message of the register";

/// Length of the fields before the content, bytes.
const FIELDS: usize = 13;

/// The incomplete message of each node.
#[derive(Debug, Default)]
pub(super) struct Assembler(BTreeMap<NodeId, Vec<u8>>);

pub(super) fn send(ring: RingId, message: &Message, outbox: &mut Outbox) {
    let encoded = message.encode();
    let mut parts = encoded.chunks(LARGEST - HEADER - FIELDS).peekable();
    while let Some(part) = parts.next() {
        let mut piece = ServiceId::Register.message(FIELDS + part.len());
        piece.extend(ring.seq.get().to_be_bytes());
        piece.extend(ring.representative.get().to_be_bytes());
        piece.push(parts.peek().is_some().into());
        piece.extend_from_slice(part);
        outbox.send_on_ring(ring, piece);
    }
}

impl Assembler {
    /// Returns the message that this piece completes.
    pub(super) fn add(
        &mut self,
        ring: RingId,
        from: NodeId,
        piece: Bytes,
    ) -> Result<Option<Message>, MessageError> {
        let mut reader = Reader::new(WHAT, piece);
        if (reader.u64()?, reader.u32()?) != (ring.seq.get(), ring.representative.get()) {
            return Ok(None);
        }
        let continues = reader.u8()? != 0;
        let mut whole = self.0.remove(&from).unwrap_or_default();
        whole.extend_from_slice(&reader.rest());
        let size = whole.len();
        if size > MAX_ENCODED {
            return Err(MessageError::TooLarge { what: WHAT, size, most: MAX_ENCODED });
        } else if continues {
            self.0.insert(from, whole);
            return Ok(None);
        }
        Message::decode(&whole).map(Some).ok_or(MessageError::Invalid { what: WHAT })
    }
}
