//! Access to the device of a quorum disk, and search by label.
//!
//! Accesses bypass the page cache (`O_DIRECT`), because other hosts write to the device. Files on
//! file systems without `O_DIRECT` work too, as long as all hosts share the cache. Any access can
//! hang for minutes, so `qdiskd` uses a thread of its own.

mod identity;
mod search;
mod source;

use std::fs::{self, File};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::{FileExt, FileTypeExt};
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags, ioctl_blksszget, open};
use rustix::io::Errno;

pub(crate) use self::source::Source;
use crate::format::{Header, MAX_NODES, MIN_SECTOR, block_size};

/// Alignment of buffers, enough for every device.
const ALIGNMENT: usize = 4096;

/// An open quorum disk.
#[derive(Debug)]
pub(crate) struct Disk {
    file: File,
    pub path: PathBuf,
    /// Sector size in bytes.
    pub sector: usize,
}

/// A quorum disk of this host.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Found {
    pub path: PathBuf,
    pub header: Header,
    /// Sector size that the kernel reports.
    pub sector: usize,
}

/// Memory that starts at a multiple of [`ALIGNMENT`].
struct Buffer {
    bytes: Vec<u8>,
    start: usize,
    size: usize,
}

impl Buffer {
    fn new(size: usize) -> Self {
        let bytes = vec![0; size + ALIGNMENT];
        let start = bytes.as_ptr().align_offset(ALIGNMENT).min(ALIGNMENT);
        Self { bytes, start, size }
    }

    fn get(&mut self) -> &mut [u8] {
        &mut self.bytes[self.start..self.start + self.size]
    }
}

impl Disk {
    /// Opens a device for reading, or also for writing.
    ///
    /// # Errors
    /// The device cannot be opened.
    pub(crate) fn open(path: &Path, write: bool) -> io::Result<Self> {
        let access = if write { OFlags::RDWR | OFlags::DSYNC } else { OFlags::RDONLY };
        let access = access | OFlags::CLOEXEC;
        let direct = open(path, access | OFlags::DIRECT, Mode::empty());
        let is_direct = direct.is_ok();
        let file = match direct {
            Err(Errno::INVAL) => open(path, access, Mode::empty())?,
            other => other?,
        };
        // Fails for a file.
        let sector = ioctl_blksszget(file.as_fd()).ok().and_then(|size| usize::try_from(size).ok());
        let sector = sector.unwrap_or(MIN_SECTOR).max(MIN_SECTOR);
        let disk = Self { file: file.into(), path: path.to_owned(), sector };
        let refused = Some(Errno::INVAL.raw_os_error());
        if is_direct && disk.read(0, sector).is_err_and(|why| why.raw_os_error() == refused) {
            // The file system needs larger sectors than a file has.
            let file = open(path, access, Mode::empty())?;
            return Ok(Self { file: file.into(), ..disk });
        }
        Ok(disk)
    }

    /// Reads the header.
    ///
    /// # Errors
    /// The device cannot be read, or is no quorum disk ([`io::ErrorKind::InvalidData`]).
    pub(crate) fn header(&self) -> io::Result<Header> {
        Header::decode(&self.read(0, self.sector)?).ok_or_else(|| {
            let what = format!("{} is no quorum disk (see mkqdisk)", self.path.display());
            io::Error::new(io::ErrorKind::InvalidData, what)
        })
    }

    /// Writes one sector to the block of a node, or to the header (0).
    ///
    /// # Errors
    /// The device cannot be written. The content of the sector is undefined then.
    pub(crate) fn write_block(&self, node: usize, sector: &[u8]) -> io::Result<()> {
        let mut buffer = Buffer::new(sector.len());
        buffer.get().copy_from_slice(sector);
        let written = self.file.write_at(buffer.get(), self.offset(node))?;
        if written == sector.len() { Ok(()) } else { Err(io::ErrorKind::WriteZero.into()) }
    }

    /// Reads the sectors of all nodes.
    ///
    /// # Errors
    /// The device cannot be read.
    pub(crate) fn read_blocks(&self) -> io::Result<Vec<Vec<u8>>> {
        let block = block_size(self.sector);
        let bytes = self.read(self.offset(1), MAX_NODES * block)?;
        Ok(bytes.chunks(block).map(|block| block[..self.sector].to_vec()).collect())
    }

    fn offset(&self, node: usize) -> u64 {
        u64::try_from(node * block_size(self.sector)).unwrap_or(u64::MAX)
    }

    fn read(&self, offset: u64, size: usize) -> io::Result<Vec<u8>> {
        let mut buffer = Buffer::new(size);
        let read = self.file.read_at(buffer.get(), offset)?;
        if read != size {
            let what = format!("{} is too small for a quorum disk", self.path.display());
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, what));
        }
        Ok(buffer.get().to_vec())
    }
}

/// All quorum disks among the block devices of this host. Devices that cannot be read, or do not
/// respond within seconds, are omitted.
#[must_use]
pub(crate) fn list() -> Vec<Found> {
    search::examine_all(&search::devices())
}

/// Reads the header of a device; `None` if it is no quorum disk.
#[must_use]
pub(crate) fn examine(path: &Path) -> Option<Found> {
    let disk = Disk::open(path, false).ok()?;
    Some(Found { header: disk.header().ok()?, sector: disk.sector, path: disk.path })
}

/// Whether the kernel uses a block device, for example because it is mounted.
///
/// # Errors
/// The device does not exist, or cannot be opened.
pub(crate) fn is_in_use(path: &Path) -> io::Result<bool> {
    if !fs::metadata(path)?.file_type().is_block_device() {
        return Ok(false);
    }
    match open(path, OFlags::RDONLY | OFlags::EXCL | OFlags::CLOEXEC, Mode::empty()) {
        Ok(_) => Ok(false),
        Err(Errno::BUSY) => Ok(true),
        Err(why) => Err(why.into()),
    }
}
