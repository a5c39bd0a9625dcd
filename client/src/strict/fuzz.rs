//! Entry point for the fuzz target of the messages in strict mode.

use bytes::Bytes;

use super::message::Message;

/// Decodes a message, and encodes it again.
#[must_use]
pub fn strict_message(bytes: &[u8]) -> Option<Vec<u8>> {
    Some(Message::decode(Bytes::copy_from_slice(bytes)).ok()?.encode())
}
