//! Persistent state of a node: the sequence number of its last ring, so that no ring id is used
//! twice, and its boot epoch, so that no packet is encrypted with the same key and nonce twice.
//!
//! A write returns only after `fsync` of the file and of its directory. Numbers never decrease: if
//! a file is lost or corrupt, for example after a power failure, the wall clock provides a higher
//! number. Files are replaced atomically by exchanging them with a second file, which then keeps
//! the old content. The next write therefore needs no free space, and a full disk does not stop the
//! node.

mod writer;

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use os::file::{DEFAULT, PRIVATE, exchange};
use thiserror::Error;
use totem::seal::epoch;
use totem::{NodeId, RingSeq};

pub(super) use self::writer::Disk;

/// The digits of `u64::MAX`.
const MAX_DIGITS: usize = 20;
/// Maximum length of a valid file: two numbers, a space and a newline.
const MAX_LENGTH: u64 = 42;

/// Why the persistent state cannot be read or written.
#[derive(Debug, Error)]
pub enum DiskError {
    /// The content of the file is not a number.
    #[error("{} holds {content:?} where a number is expected", path.display())]
    Garbage {
        path: PathBuf,
        /// Content of the file.
        content: String,
    },
    /// An I/O error of the operating system.
    #[error("cannot {what} {}: {source}", path.display())]
    Io {
        /// The operation that failed.
        what: &'static str,
        /// File or directory of the operation.
        path: PathBuf,
        source: io::Error,
    },
}

/// Directory with the persistent state of one node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Store {
    dir: PathBuf,
    ring: PathBuf,
    format: Format,
}

/// How a number is stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Format {
    /// Decimal, as all releases of the daemon read it.
    Plain,
    /// Followed by its complement, which reveals damage, in a private file.
    Checked,
}

impl Store {
    /// Paths for node `me` in `dir`. The directory is created by the first write.
    #[must_use]
    pub(super) fn new(dir: &Path, me: NodeId) -> Self {
        Self { dir: dir.to_owned(), ring: dir.join(format!("ringid_{me}")), format: Format::Plain }
    }

    /// Paths for an embedded node.
    pub(crate) fn checked(dir: &Path, me: NodeId) -> Self {
        Self { format: Format::Checked, ..Self::new(dir, me) }
    }

    /// The highest ring sequence that this node may have used, zero if it was never in a ring. If
    /// the file is unreadable, returns a higher number derived from the wall clock `wall`, and the
    /// error.
    #[must_use]
    pub(super) fn ring_seq(&self, wall: Duration) -> (RingSeq, Option<DiskError>) {
        match read(&self.ring, RingSeq::MAX.get()) {
            Ok(seq) => (RingSeq::new(seq.unwrap_or(0)), None),
            Err(why) => (RingSeq::from_clock(wall), Some(why)),
        }
    }

    /// Stores the sequence of a ring. Returns after it has reached stable storage.
    ///
    /// # Errors
    /// The operating system reported an error. The previous number is still stored.
    pub(super) fn store_ring_seq(&self, seq: RingSeq) -> Result<(), DiskError> {
        make_dir(&self.dir)?;
        replace(&self.ring, seq.get(), self.format)
    }

    /// A boot epoch greater than all previous ones. It is at least `wall`, the wall clock in
    /// nanoseconds, so that it grows even if the disk was replaced or the file is lost. In the
    /// second case the error is returned as well.
    #[must_use]
    pub(super) fn next_boot(&self, wall: Duration, random: u32) -> (u64, Option<DiskError>) {
        let nanos = u64::try_from(wall.as_nanos()).unwrap_or(0);
        let (last, lost) = match read(&self.boot(), u64::MAX - 1) {
            Ok(last) => (last.unwrap_or(0), None),
            Err(why) => (0, Some(why)),
        };
        (epoch::next(last.max(nanos), random).unwrap_or(nanos), lost)
    }

    /// Stores a boot epoch, rounded up so that it covers all renewals of this epoch.
    /// Returns after it has reached stable storage.
    ///
    /// # Errors
    /// The operating system reported an error. The previous number is still stored.
    pub(super) fn store_boot(&self, boot: u64) -> Result<(), DiskError> {
        make_dir(&self.dir)?;
        replace(&self.boot(), boot | u64::from(u32::MAX), self.format)
    }

    /// Whether this node has been in a ring on this host.
    #[must_use]
    pub(super) fn is_used(&self) -> bool {
        self.ring.exists()
    }

    fn boot(&self) -> PathBuf {
        self.dir.join("boot")
    }

    /// Directory of the persistent state.
    #[must_use]
    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }
}

/// Creates a directory and its missing parents.
///
/// # Errors
/// The directory cannot be created.
pub(super) fn make_dir(dir: &Path) -> Result<(), DiskError> {
    fs::create_dir_all(dir).map_err(fail("create directory", dir))
}

fn fail(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> DiskError {
    let path = path.to_owned();
    move |source| DiskError::Io { what, path, source }
}

/// Reads a number of at most `most`; `None` if there is no file.
fn read(path: &Path, max: u64) -> Result<Option<u64>, DiskError> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        result => result.map_err(fail("open", path))?,
    };
    let mut content = Vec::new();
    file.take(MAX_LENGTH + 1).read_to_end(&mut content).map_err(fail("read", path))?;
    let digits = content.strip_suffix(b"\n").unwrap_or_default();
    let number = std::str::from_utf8(digits)
        .ok()
        .and_then(|text| match text.split_once(' ') {
            Some((digits, check)) => {
                (digits.parse() == Ok(!check.parse::<u64>().ok()?)).then_some(digits)
            }
            None => Some(text),
        })
        .filter(|digits| digits.len() <= MAX_DIGITS && digits.bytes().all(|it| it.is_ascii_digit()))
        .and_then(|digits| digits.parse().ok())
        .filter(|number| *number <= max);
    number.map(Some).ok_or_else(|| DiskError::Garbage {
        path: path.to_owned(),
        content: String::from_utf8_lossy(&content).into_owned(),
    })
}

/// Replaces the number in a file atomically: after a crash the file contains the old number or the
/// new one.
fn replace(path: &Path, number: u64, format: Format) -> Result<(), DiskError> {
    let (text, mode) = match format {
        Format::Plain => (format!("{number}\n"), DEFAULT),
        Format::Checked => (format!("{number} {}\n", !number), PRIVATE),
    };
    exchange(path, &path.with_extension("new"), |spare| overwrite(spare, text.as_bytes(), mode))
        .map_err(fail("write", path))
}

/// Overwrites a file in place, so that its blocks on the disk are used again.
pub(super) fn overwrite(path: &Path, content: &[u8], mode: u32) -> io::Result<()> {
    let mut file =
        OpenOptions::new().write(true).create(true).truncate(false).mode(mode).open(path)?;
    file.write_all(content)?;
    file.set_len(u64::try_from(content.len()).map_err(io::Error::other)?)?;
    file.sync_all()
}

#[cfg(test)]
mod tests;
