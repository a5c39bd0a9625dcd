//! A CRC-32 in front of a Protocol Buffers message, for the disk and for the network.
//!
//! The checksum is field 31 of the message. Old files have rows without one, which begin with one
//! of the fields 1 to 3. Only [`decode_stored`] accepts those.

use bytes::{Bytes, BytesMut};
use prost::Message;

use crate::large::freed_in_background;

/// The key of field 31 with the type `fixed32`.
const KEY: [u8; 2] = [0xfd, 0x01];
const PREFIX: usize = KEY.len() + 4;

/// The lowest key of field 4.
const FIELD_4: u8 = 4 << 3;

pub(crate) fn encode(message: &impl Message) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(PREFIX + message.encoded_len());
    bytes.extend(KEY.into_iter().chain([0; 4]));
    message.encode(&mut bytes).expect("a vector grows as needed");
    let sum = crc32fast::hash(&bytes[PREFIX..]);
    bytes[KEY.len()..PREFIX].copy_from_slice(&sum.to_le_bytes());
    bytes
}

/// Whether the bytes are as [`encode`] has returned them.
pub(crate) fn is_intact(bytes: &[u8]) -> bool {
    verify(bytes, crc32fast::hash)
}

fn verify(bytes: &[u8], hash: impl FnOnce(&[u8]) -> u32) -> bool {
    let parts = bytes.strip_prefix(&KEY).and_then(<[u8]>::split_first_chunk);
    parts.is_some_and(|(sum, rest)| hash(rest).to_le_bytes() == *sum)
}

/// Whether the bytes begin like a message without a checksum.
pub(crate) fn is_absent(bytes: &[u8]) -> bool {
    bytes.first().is_some_and(|key| (1..FIELD_4).contains(key))
}

/// Returns `None` for a damaged message.
pub(crate) fn decode<M: Message + Default>(bytes: Bytes) -> Option<M> {
    is_intact(&bytes).then(|| M::decode(bytes).ok())?
}

/// Like [`decode`], for a row of the database.
pub(crate) fn decode_stored<M: Message + Default>(bytes: Bytes) -> Option<M> {
    if is_absent(&bytes) { M::decode(bytes).ok() } else { decode(bytes) }
}

/// A large message that arrives in parts. Each one is hashed at once, so that no step takes long.
#[derive(Clone, Debug, Default)]
pub(crate) struct Parts {
    bytes: BytesMut,
    hasher: crc32fast::Hasher,
}

impl Parts {
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    pub(crate) fn push(&mut self, part: &[u8]) {
        let hashed = self.bytes.len().max(PREFIX);
        self.bytes.extend_from_slice(part);
        self.hasher.update(self.bytes.get(hashed..).unwrap_or_default());
    }

    /// Like [`decode`].
    pub(crate) fn decode<M: Message + Default>(self) -> Option<M> {
        let Self { bytes, hasher } = self;
        let bytes = freed_in_background(bytes.freeze());
        verify(&bytes, |_| hasher.finalize()).then(|| M::decode(bytes).ok())?
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replication::wire::Snapshot;

    #[test]
    fn each_changed_bit_and_each_cut_is_detected() {
        let snapshot = Snapshot { state: "the state".into(), ..Snapshot::default() };
        let bytes = encode(&snapshot);
        assert_eq!(decode(bytes.clone().into()), Some(snapshot));
        for bit in 0..8 * bytes.len() {
            let mut changed = bytes.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            for damaged in [changed, bytes[..bit / 8].to_vec()] {
                assert_eq!(decode_stored::<Snapshot>(damaged.into()), None, "bit {bit}");
            }
        }
    }

    #[test]
    fn a_message_in_parts_of_any_size_is_verified() {
        let snapshot = Snapshot { state: "the state".into(), ..Snapshot::default() };
        let mut bytes = encode(&snapshot);
        for expected in [Some(snapshot), None] {
            for size in 1..=bytes.len() {
                let mut parts = Parts::default();
                bytes.chunks(size).for_each(|part| parts.push(part));
                assert_eq!(parts.decode(), expected, "parts of {size} bytes");
            }
            *bytes.last_mut().unwrap() ^= 1;
        }
    }

    #[test]
    fn only_a_stored_message_may_lack_its_checksum() {
        let snapshot = Snapshot { state: "the state".into(), ..Snapshot::default() };
        assert_eq!(decode::<Snapshot>(snapshot.encode_to_vec().into()), None);
        assert_eq!(decode_stored(snapshot.encode_to_vec().into()), Some(snapshot));
    }
}
