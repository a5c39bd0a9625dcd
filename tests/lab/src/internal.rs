//! Items for the tests of this workspace. They may change in any release.

pub mod keys;

use std::path::Path;

use crate::file_watch::FileWatch;
pub use crate::systemd::power::{Hardware, Plug, Template};
pub use crate::witness::Witnessed;

/// Waits until a file in this directory is written, but at most half a second.
///
/// # Panics
/// If inotify fails.
pub fn await_write(directory: &Path) {
    FileWatch::new([directory].into_iter()).and_then(|it| it.wait()).expect("inotify works");
}
