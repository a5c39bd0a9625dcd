//! The write-ahead log of a node: a file of records, each durable after one write and one
//! `fdatasync`.
//!
//! The file has a fixed size, and each of its sectors is valid from the start:
//!
//! | bytes | content of a sector, little-endian |
//! |---|---|
//! | 4 | CRC-32 of the offset of the sector, the other fields and the data |
//! | 8 | generation |
//! | 4 | offset of the record |
//! | 4 | size of the payload of the record |
//! | up to 492 | data: the next part of that payload |
//!
//! A disk writes a sector completely or not at all. So a torn write leaves valid sectors of an
//! earlier generation, and an invalid sector is damage, also in the last record. That distinction
//! decides whether a replica may keep its vote (Alagappan et al., "Protocol-Aware Recovery for
//! Consensus-Based Storage", FAST 2018).
//!
//! A record overwrites whole blocks that are already allocated, so the file system has no metadata
//! to commit. After a checkpoint the log starts again with another random generation. The first
//! record names the generation of the database, and during a checkpoint the next one, too. So
//! neither file can return to an earlier state unnoticed.

pub(super) mod release_0_4;

use std::io;

use bytes::{Buf, BufMut, Bytes};
use redb::StorageBackend;

use super::files::uncached::aligned;

const BLOCK: usize = 4096;
const SECTOR: usize = 512;
const HEADER: usize = 20;
const DATA: usize = SECTOR - HEADER;

/// Size of the file, bytes: twice the growth of a replicated log between two snapshots. So most
/// entries of a small state are obsolete before a checkpoint would copy them.
pub(super) const CAPACITY: usize = 8 << 20;

/// The generation of unused sectors, and of a database that has no journal yet.
pub(super) const NO_GENERATION: u64 = 0;

/// The payloads that could be read, and the reason if later ones may be missing.
pub(super) type Recovered = (Vec<Bytes>, Option<Damage>);

/// Why a journal may have lost records. The numbers are offsets and sizes in bytes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub(super) enum Damage {
    #[error("it is missing")]
    Missing,
    #[error("it is older or newer than the database")]
    OtherGeneration,
    #[error("it has the wrong size, {0} bytes")]
    Size(usize),
    #[error("the sector at byte {0} is damaged")]
    Sector(usize),
    #[error("the record at byte {0} is lost")]
    Record(usize),
}

#[derive(Debug)]
pub(super) struct Journal {
    file: Box<dyn StorageBackend>,
    capacity: usize,
    generation: u64,
    /// The generation of the last checkpoint that has begun.
    announced: u64,
    /// Offset of the next record.
    end: usize,
}

impl Journal {
    /// Takes a file whose records are stored elsewhere, and formats it for [`NO_GENERATION`]. The
    /// journal has no room before [`Journal::restart`].
    pub(super) fn new(
        file: Box<dyn StorageBackend>,
        capacity: usize,
        generation: u64,
    ) -> io::Result<Self> {
        let journal = Self { file, capacity, generation, announced: generation, end: capacity };
        if generation == NO_GENERATION {
            journal.file.set_len(0)?;
            journal.write(0, &[], capacity)?;
        }
        Ok(journal)
    }

    /// Records that the database is about to change to `next`. Leaves no room until the restart.
    pub(super) fn announce(&mut self, next: u64) -> io::Result<()> {
        (self.announced, self.end) = (next, self.capacity);
        self.write(0, &next.to_le_bytes(), BLOCK)
    }

    /// Takes the generation of the database after a checkpoint that has failed, and may still have
    /// taken effect. Returns whether that checkpoint explains it.
    pub(super) fn resume(&mut self, generation: u64) -> bool {
        let is_known = [self.generation, self.announced].contains(&generation);
        if is_known {
            (self.generation, self.end) = (generation, self.capacity);
        }
        is_known
    }

    /// Forgets all records. The database has stored their content and the new generation.
    pub(super) fn restart(&mut self, generation: u64) -> io::Result<()> {
        self.generation = generation;
        self.announce(generation)?;
        self.end = BLOCK;
        Ok(())
    }

    pub(super) const fn has_room(&self, payload: usize) -> bool {
        self.end + record_size(payload) <= self.capacity
    }

    /// Returns when the record would survive a power failure.
    pub(super) fn append(&mut self, payload: &[u8]) -> io::Result<()> {
        // After an error, the content of the file is unknown.
        let start = std::mem::replace(&mut self.end, self.capacity);
        self.write(start, payload, record_size(payload.len()))?;
        self.end = start + record_size(payload.len());
        Ok(())
    }

    /// Writes a record that is padded to `size` bytes, and syncs it.
    fn write(&self, start: usize, payload: &[u8], size: usize) -> io::Result<()> {
        let number = |it: usize| u32::try_from(it).map_err(io::Error::other);
        let mut buffer = Vec::new();
        let (record, mut parts) = (aligned(&mut buffer, size), payload.chunks(DATA));
        for (sector, offset) in record.chunks_mut(SECTOR).zip((start..).step_by(SECTOR)) {
            let data = parts.next().unwrap_or_default();
            let mut fields = &mut sector[4..];
            fields.put_u64_le(self.generation);
            fields.put_u32_le(number(start)?);
            fields.put_u32_le(number(payload.len())?);
            fields.put_slice(data);
            let sum = checksum(number(offset)?, &sector[4..HEADER + data.len()]);
            sector[..4].copy_from_slice(&sum.to_le_bytes());
        }
        self.file.write(number(start)?.into(), record)?;
        Ok(self.file.sync_data()?)
    }
}

const fn record_size(payload: usize) -> usize {
    (payload.div_ceil(DATA) * SECTOR).next_multiple_of(BLOCK)
}

fn checksum(offset: u32, bytes: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new_with_initial(offset);
    hasher.update(bytes);
    hasher.finalize()
}

struct Sector<'a> {
    generation: u64,
    start: usize,
    size: usize,
    data: &'a [u8],
}

/// The sector at `offset`, if that is valid.
fn sector_at(content: &[u8], offset: usize) -> Option<Sector<'_>> {
    let sector = content.get(offset..offset + SECTOR)?;
    let mut fields = sector;
    let (sum, generation) = (fields.get_u32_le(), fields.get_u64_le());
    let start = usize::try_from(fields.get_u32_le()).ok()?;
    let size = usize::try_from(fields.get_u32_le()).ok()?;
    let before = offset.checked_sub(start)? / SECTOR * DATA;
    let data = &fields[..size.saturating_sub(before).min(DATA)];
    let is_valid = sum == checksum(offset.try_into().ok()?, &sector[4..HEADER + data.len()]);
    is_valid.then_some(Sector { generation, start, size, data })
}

/// The payload of the record at `start`; `None` if its write has not begun or was torn.
fn record_at(content: &[u8], start: usize, generation: u64) -> Result<Option<Vec<u8>>, Damage> {
    let mut payload = Vec::new();
    for offset in (start..content.len()).step_by(SECTOR) {
        let sector = sector_at(content, offset).ok_or(Damage::Sector(offset))?;
        if sector.generation != generation {
            break;
        }
        payload.extend_from_slice(sector.data);
        if payload.len() == sector.size {
            return Ok(Some(payload));
        }
    }
    Ok(None)
}

/// Reads the records of `generation`, which is that of the database.
pub(super) fn recover(content: &[u8], capacity: usize, generation: u64) -> Recovered {
    let names_it = |first: Sector<'_>| {
        first.generation == generation || first.data == generation.to_le_bytes()
    };
    let first = sector_at(content, 0).map(names_it);
    if first == Some(false) {
        return (Vec::new(), Some(Damage::OtherGeneration));
    } else if generation == NO_GENERATION {
        return (Vec::new(), None);
    }
    let (mut payloads, mut end) = (Vec::new(), BLOCK);
    let damage = loop {
        match record_at(content, end, generation) {
            Ok(Some(payload)) => {
                end += record_size(payload.len().max(1));
                payloads.push(payload.into());
            }
            _ if content.len() != capacity => break Some(Damage::Size(content.len())),
            Err(why) => break Some(why),
            Ok(None) if first.is_none() => break Some(Damage::Sector(0)),
            Ok(None) => {
                let mut later =
                    (end..capacity).step_by(BLOCK).flat_map(|at| sector_at(content, at));
                let has_later = later.any(|it| it.generation == generation && it.start > end);
                break has_later.then_some(Damage::Record(end));
            }
        }
    };
    (payloads, damage)
}

#[cfg(test)]
mod tests;
