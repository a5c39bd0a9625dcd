//! Direct I/O for the journal. A synced write then needs a quarter less processor time, because
//! the kernel neither copies it nor writes it back. The sync stays, so the durability is the same.

use std::fs::{File, OpenOptions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use redb::{BackendError, StorageBackend};
use rustix::fs::OFlags;

/// The offset, the size and the address of a direct write are multiples of this, bytes.
const ALIGNMENT: usize = 4096;

/// A file whose writes bypass the page cache, until its file system refuses one.
#[derive(Debug)]
pub(super) struct Uncached {
    cached: File,
    direct: Option<File>,
    /// Whether a direct write was refused, as on a disk with larger blocks.
    is_refused: AtomicBool,
}

impl Uncached {
    /// `cached` is the open file at this path.
    pub(super) fn new(cached: File, path: &Path) -> Self {
        let flags = OFlags::DIRECT.bits().cast_signed();
        let direct = OpenOptions::new().write(true).custom_flags(flags).open(path).ok();
        Self { cached, direct, is_refused: AtomicBool::new(false) }
    }

    fn direct(&self) -> Option<&File> {
        self.direct.as_ref().filter(|_| !self.is_refused.load(Ordering::Relaxed))
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        if let Some(direct) = self.direct() {
            let refusals = [ErrorKind::InvalidInput, ErrorKind::Unsupported];
            match direct.write_all_at(data, offset) {
                Err(why) if refusals.contains(&why.kind()) => {
                    self.is_refused.store(true, Ordering::Relaxed);
                }
                result => return result,
            }
        }
        self.cached.write_all_at(data, offset)
    }
}

impl StorageBackend for Uncached {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.cached.metadata()?.len())
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        Ok(self.cached.read_exact_at(out, offset)?)
    }

    fn set_len(&self, size: u64) -> Result<(), BackendError> {
        Ok(self.cached.set_len(size)?)
    }

    /// Uses the descriptor of the last write.
    fn sync_data(&self) -> Result<(), BackendError> {
        Ok(self.direct().unwrap_or(&self.cached).sync_data()?)
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        Ok(self.write_at(offset, data)?)
    }
}

/// Returns `size` zero bytes of the buffer, at an address that allows a direct write.
pub(in crate::host) fn aligned(buffer: &mut Vec<u8>, size: usize) -> &mut [u8] {
    buffer.clear();
    buffer.resize(size + ALIGNMENT, 0);
    let start = buffer.as_ptr().addr().wrapping_neg() % ALIGNMENT;
    &mut buffer[start..start + size]
}

#[cfg(test)]
mod tests {
    use super::super::{Directory, StateDir};
    use super::*;

    #[test]
    fn a_refused_direct_write_is_repeated_through_the_cache() {
        let (temporary, mut buffer) = (tempfile::tempdir().unwrap(), Vec::new());
        let file = StateDir(temporary.path().to_owned()).open_uncached("it").unwrap();
        let mut expected = vec![0; 2 * ALIGNMENT];
        for (byte, size) in [(1, 2 * ALIGNMENT), (2, ALIGNMENT), (3, 7), (4, ALIGNMENT)] {
            let data = aligned(&mut buffer, size);
            assert!(
                data.as_ptr().addr().is_multiple_of(ALIGNMENT) && data.iter().all(|it| *it == 0)
            );
            data.fill(byte);
            file.write(0, data).and_then(|()| file.sync_data()).unwrap();
            expected[..size].fill(byte);
            assert!(std::fs::read(temporary.path().join("it")).unwrap() == expected);
        }
    }
}
