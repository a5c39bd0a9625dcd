//! Reads the journal of release 0.4, for the migration of a state directory.
//!
//! | bytes | content of a record, little-endian |
//! |---|---|
//! | 8 | generation |
//! | 4 | size of the payload |
//! | 4 | CRC-32 of the other fields |
//! | … | payload, and zeros up to a multiple of [`BLOCK`] |
//!
//! A torn last record looks like a damaged one in this format, so both count as damage.

use bytes::{Buf, Bytes};

use super::{BLOCK, Damage, Recovered, sector_at};

const HEADER: usize = 16;

/// The file grew by this many bytes at a time.
const GROWTH: usize = 256 << 10;

/// The payload of the record at `offset`, if its checksum is right for `generation`.
fn payload_at(content: &[u8], offset: usize, generation: u64) -> Option<&[u8]> {
    let header = content.get(offset..offset + HEADER)?;
    let mut fields = &header[8..];
    let (size, sum) = (fields.get_u32_le(), fields.get_u32_le());
    let payload = content[offset + HEADER..].get(..usize::try_from(size).ok()?)?;
    let mut hasher = crc32fast::Hasher::new();
    [&generation.to_le_bytes(), &header[8..12], payload].iter().for_each(|it| hasher.update(it));
    (hasher.finalize() == sum).then_some(payload)
}

/// Reads the records of `generation`. The file was empty only before the first write of a replica.
pub(in crate::host) fn recover(content: &[u8], generation: u64, has_replicas: bool) -> Recovered {
    let (mut payloads, mut end) = (Vec::new(), 0);
    while let Some(payload) = payload_at(content, end, generation) {
        end += (HEADER + payload.len()).next_multiple_of(BLOCK);
        payloads.push(Bytes::copy_from_slice(payload));
    }
    let mut later = content.chunks(BLOCK).skip(end / BLOCK);
    let damage = if !content.len().is_multiple_of(GROWTH) || (content.is_empty() && has_replicas) {
        Some(Damage::Size(content.len()))
    } else if sector_at(content, 0).is_some() {
        Some(Damage::OtherGeneration)
    } else {
        let has_later = later.any(|block| block.starts_with(&generation.to_le_bytes()));
        has_later.then_some(Damage::Record(end))
    };
    (payloads, damage)
}
