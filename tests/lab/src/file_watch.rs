//! File notifications (inotify) that replace polling: most events on a host are followed by a write
//! to a log or another file.
//!
//! A notification only reports that a file was written. The caller must check its condition again.

use std::os::fd::OwnedFd;
use std::path::Path;
use std::time::Duration;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::inotify;

/// Maximum time between two checks, for events that change no file.
const RECHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Size of the buffer for notifications.
const BUFFER_SIZE: usize = 16 << 10;

/// Watches directories for changes.
#[derive(Debug)]
pub(crate) struct FileWatch {
    notices: OwnedFd,
}

impl FileWatch {
    pub(crate) fn new<'a>(places: impl Iterator<Item = &'a Path>) -> Result<Self, String> {
        let failed = |errno: rustix::io::Errno| format!("cannot watch logs: {errno}");
        let notices = inotify::init(inotify::CreateFlags::CLOEXEC | inotify::CreateFlags::NONBLOCK);
        let notices = notices.map_err(failed)?;
        let kinds = inotify::WatchFlags::MODIFY
            | inotify::WatchFlags::CREATE
            | inotify::WatchFlags::MOVED_TO;
        for place in places.filter(|place| place.is_dir()) {
            inotify::add_watch(&notices, place, kinds).map_err(failed)?;
        }
        Ok(Self { notices })
    }

    /// Waits for a change, but not longer than `RECHECK_INTERVAL`.
    pub(crate) fn wait(&self) -> Result<(), String> {
        let timeout = Timespec::try_from(RECHECK_INTERVAL).map_err(|error| error.to_string())?;
        match poll(&mut [PollFd::new(&self.notices, PollFlags::IN)], Some(&timeout)) {
            Ok(_) | Err(rustix::io::Errno::INTR) => {}
            Err(errno) => return Err(format!("cannot watch logs: {errno}")),
        }
        // The content of the notifications does not matter.
        while matches!(rustix::io::read(&self.notices, &mut [0_u8; BUFFER_SIZE]), Ok(n) if n > 0) {}
        Ok(())
    }
}

/// Waits until a file in this directory is written, but at most half a second.
///
/// # Panics
/// If inotify fails.
pub fn await_write(directory: &Path) {
    FileWatch::new([directory].into_iter()).and_then(|it| it.wait()).expect("inotify works");
}
