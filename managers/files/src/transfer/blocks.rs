//! Cuts files into blocks, and finds blocks that this host already has.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};

use fastcdc::v2020::StreamCDC;
use sha2::{Digest, Sha256};

use super::Block;
use crate::disk::Sparse;

/// Sizes of blocks in bytes. Both sides must use the same.
const MIN: usize = 4 << 10;
const AVERAGE: usize = 16 << 10;
const MAX: usize = 64 << 10;

/// The blocks of everything that `file` has left to read.
pub(super) fn blocks(file: impl Read) -> impl Iterator<Item = io::Result<Block>> {
    StreamCDC::new(file, MIN, AVERAGE, MAX).map(|chunk| {
        let data = chunk.map_err(io::Error::other)?.data;
        let len = u64::try_from(data.len()).map_err(io::Error::other)?;
        Ok(Block { len, digest: Sha256::digest(&data).to_vec() })
    })
}

/// Positions of the blocks in an old version of a file.
pub(super) fn known(old: &File) -> io::Result<BTreeMap<Vec<u8>, u64>> {
    let (mut known, mut offset) = (BTreeMap::new(), 0);
    for block in blocks(old) {
        let block = block?;
        known.insert(block.digest, offset);
        offset += block.len;
    }
    Ok(known)
}

/// Copies a block of an old file. Its content may have changed in the meantime, which the digest of
/// the whole file shows.
pub(super) fn copy(
    old: &mut File,
    offset: u64,
    len: u64,
    target: &mut Sparse<'_>,
) -> io::Result<()> {
    old.seek(SeekFrom::Start(offset))?;
    let mut data = Vec::new();
    old.take(len).read_to_end(&mut data)?;
    target.write_all(&data)
}
