//! One log file, which `logrotate` may move and whose disk may be full or missing.
//!
//! Writing never blocks on the reader of a pipe: a full pipe is an error like a full disk. An error
//! is reported once, not for each line, and the number of lost lines is counted.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::fcntl::OFlag;

/// Interval for checking that the path still leads to the open file, and delay before another
/// attempt after a failed write.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A log file in append mode.
#[derive(Debug)]
pub(super) struct LogFile {
    path: PathBuf,
    open: Option<Open>,
    /// Time of the last write if that failed.
    failed: Option<Duration>,
    /// Number of lines lost.
    lost: u64,
    /// File whose last line was written only in part.
    torn: Option<Identity>,
}

/// Device and inode of a file.
type Identity = (u64, u64);

#[derive(Debug)]
struct Open {
    file: File,
    identity: Identity,
    /// Time of the last check that the path leads to this file.
    seen: Duration,
}

/// A line could not be appended to a log file.
#[derive(Debug, thiserror::Error)]
#[error("cannot write the log {}: {source}", path.display())]
pub(super) struct WriteError {
    path: PathBuf,
    source: io::Error,
}

impl LogFile {
    pub(super) const fn new(path: PathBuf) -> Self {
        Self { path, open: None, failed: None, lost: 0, torn: None }
    }

    /// Closes the file. The next line opens the path again, where a new file may be.
    pub(super) fn reopen(&mut self) {
        self.open = None;
        self.failed = None;
    }

    /// Appends a line. An error is returned once, until a write has succeeded again.
    pub(super) fn write(&mut self, line: &str, now: Duration) -> Result<(), WriteError> {
        if self.failed.is_some_and(|at| now.abs_diff(at) < CHECK_INTERVAL) {
            self.lost = self.lost.saturating_add(1);
            return Ok(());
        }
        let Err(source) = self.append(line, now) else {
            self.failed = None;
            return Ok(());
        };
        let first = self.failed.is_none();
        self.failed = Some(now);
        self.lost = self.lost.saturating_add(1);
        self.open = None;
        if first { Err(WriteError { path: self.path.clone(), source }) } else { Ok(()) }
    }

    /// Name of the log in messages.
    pub(super) fn name(&self) -> String {
        format!("the log {}", self.path.display())
    }

    /// Adds lines that were dropped before they reached this file.
    pub(super) const fn lose(&mut self, lines: u64) {
        self.lost = self.lost.saturating_add(lines);
    }

    /// Whether the last write failed.
    pub(super) const fn has_failed(&self) -> bool {
        self.failed.is_some()
    }

    /// Number of lines lost, which is reset. Zero as long as writes fail.
    pub(super) fn take_lost(&mut self) -> u64 {
        if self.failed.is_some() { 0 } else { std::mem::take(&mut self.lost) }
    }

    fn append(&mut self, line: &str, now: Duration) -> io::Result<()> {
        if self.open.as_ref().is_some_and(|open| open.is_lost(&self.path, now)) {
            self.open = None;
        }
        let open = match &mut self.open {
            Some(open) => open,
            none => none.insert(Open::new(&self.path, now)?),
        };
        if now.abs_diff(open.seen) >= CHECK_INTERVAL {
            open.seen = now;
        }
        if self.torn == Some(open.identity) {
            open.file.write_all(b"\n")?;
        }
        self.torn = None;
        let written = open.file.write(line.as_bytes())?;
        let rest = line.as_bytes().get(written..).unwrap_or_default();
        open.file.write_all(rest).inspect_err(|_| self.torn = Some(open.identity))
    }
}

impl Open {
    fn new(path: &Path, now: Duration) -> io::Result<Self> {
        let file = match append(path) {
            // The directory may be on a disk that was not mounted before.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                path.parent().map_or(Ok(()), fs::create_dir_all)?;
                append(path)?
            }
            result => result?,
        };
        let found = file.metadata()?;
        Ok(Self { file, identity: (found.dev(), found.ino()), seen: now })
    }

    /// Whether the path leads to another file, or to none.
    fn is_lost(&self, path: &Path, now: Duration) -> bool {
        let identity = |found: fs::Metadata| (found.dev(), found.ino());
        now.abs_diff(self.seen) >= CHECK_INTERVAL
            && path.metadata().map(identity).ok() != Some(self.identity)
    }
}

/// Opens a file for appending, without blocking if it is a pipe or a device.
fn append(path: &Path) -> io::Result<File> {
    let flags = OFlag::O_NONBLOCK | OFlag::O_NOCTTY;
    OpenOptions::new().create(true).append(true).custom_flags(flags.bits()).open(path)
}

#[cfg(test)]
mod tests;
