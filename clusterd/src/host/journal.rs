//! The write-ahead log of a node: a file of records, each durable after one write and one
//! `fdatasync`.
//!
//! | bytes | content of a record, little-endian |
//! |---|---|
//! | 8 | generation |
//! | 4 | size of the payload |
//! | 4 | CRC-32 of the other fields |
//! | … | payload, and zeros up to a multiple of [`BLOCK`] |
//!
//! A record overwrites blocks that are already allocated, so the file system has no metadata to
//! commit. No block has two records, so a torn write damages only its own record. After a
//! checkpoint the log starts again at offset 0 with another random generation, which makes all
//! earlier records invalid.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileExt;
use std::path::Path;

use bytes::{Buf, BufMut, Bytes};

const BLOCK: usize = 4096;
const HEADER: usize = 16;

/// The file grows by this many bytes at a time, up to [`CAPACITY`].
const GROWTH: usize = 256 << 10;

/// Twice the growth of a replicated log between two snapshots. So most entries of a small state are
/// obsolete before a checkpoint would copy them.
pub(super) const CAPACITY: usize = 8 << 20;

#[derive(Debug)]
pub(super) struct Journal {
    file: File,
    generation: u64,
    /// Offset of the next record.
    end: usize,
    /// Bytes that this process has written or found in the file.
    allocated: usize,
}

impl Journal {
    /// Opens the file, and returns the payloads of `generation`. Without a generation, the file
    /// may be missing. The journal has no room before [`Journal::restart`].
    pub(super) fn open(path: &Path, generation: Option<u64>) -> io::Result<(Self, Vec<Bytes>)> {
        let mut options = File::options();
        let file = options.read(true).write(true).create(generation.is_none()).open(path)?;
        let mut content = Vec::new();
        (&file).take(u64::try_from(CAPACITY).unwrap_or(u64::MAX)).read_to_end(&mut content)?;
        let journal = Self { file, generation: 0, end: CAPACITY, allocated: content.len() };
        let payloads = generation.map(|generation| payloads(&content.into(), generation));
        Ok((journal, payloads.transpose()?.unwrap_or_default()))
    }

    /// Forgets all records. The caller has stored their content and the new generation.
    pub(super) const fn restart(&mut self, generation: u64) {
        (self.generation, self.end) = (generation, 0);
    }

    /// Leaves no room until the next restart.
    pub(super) const fn close(&mut self) {
        self.end = CAPACITY;
    }

    pub(super) const fn has_room(&self, payload: usize) -> bool {
        self.end + record_size(payload) <= CAPACITY
    }

    /// Returns when the record would survive a power failure.
    pub(super) fn append(&mut self, payload: &[u8]) -> io::Result<()> {
        let (start, end) = (self.end, self.end + record_size(payload.len()));
        let mut record = Vec::with_capacity(end - start);
        record.put_u64_le(self.generation);
        record.put_u32_le(payload.len().try_into().map_err(io::Error::other)?);
        record.put_u32_le(checksum(&record, payload));
        record.put_slice(payload);
        let padded = if end > self.allocated { end.next_multiple_of(GROWTH) } else { end };
        record.resize(padded - start, 0);
        // After an error, the content of the file is unknown.
        self.close();
        self.file.write_all_at(&record, start.try_into().map_err(io::Error::other)?)?;
        self.file.sync_data()?;
        (self.end, self.allocated) = (end, self.allocated.max(padded));
        Ok(())
    }
}

const fn record_size(payload: usize) -> usize {
    (HEADER + payload).next_multiple_of(BLOCK)
}

fn checksum(fields: &[u8], payload: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(fields);
    hasher.update(payload);
    hasher.finalize()
}

/// The payload of the record at `offset`, if that is valid.
fn payload_at(content: &Bytes, offset: usize, generation: u64) -> Option<Bytes> {
    let header = content.get(offset..offset + HEADER)?;
    let mut fields = header;
    let (found, size, sum) = (fields.get_u64_le(), fields.get_u32_le(), fields.get_u32_le());
    let payload = content[offset + HEADER..].get(..usize::try_from(size).ok()?)?;
    let is_valid = found == generation && sum == checksum(&header[..HEADER - 4], payload);
    is_valid.then(|| content.slice_ref(payload))
}

/// A power failure can damage only the last record, which was never acknowledged.
fn payloads(content: &Bytes, generation: u64) -> io::Result<Vec<Bytes>> {
    let (mut payloads, mut end) = (Vec::new(), 0);
    while let Some(payload) = payload_at(content, end, generation) {
        end += record_size(payload.len());
        payloads.push(payload);
    }
    let mut later = (end..content.len()).step_by(BLOCK);
    if later.any(|offset| payload_at(content, offset, generation).is_some()) {
        return Err(io::Error::other(format!("the record at byte {end} is damaged")));
    }
    Ok(payloads)
}
