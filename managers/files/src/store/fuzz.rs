//! Entry points for the fuzz targets of the files `installed` and `prepared`.

use std::io;
use std::path::Path;
use std::sync::Arc;

use super::journal::{Head, Journal, PREPARED};
use super::state::{Exceptions, State};
use crate::entry::Entry;

/// Writes both files for a version with one entry.
pub fn write_version(directory: &Path, entry: Entry) -> io::Result<()> {
    let head = Head { number: 1, ..Head::default() };
    let journal = Journal { head, entries: vec![Arc::new(entry)], ..Journal::default() };
    journal.write(&directory.join(PREPARED))?;
    State::load(directory)?.install(&journal, Exceptions::default())
}

/// Number of entries in the installed version.
#[must_use]
pub fn installed_entries(directory: &Path) -> Option<usize> {
    Some(State::load(directory).ok()?.base.manifest.len())
}

/// Number of entries in the prepared version.
#[must_use]
pub fn prepared_entries(directory: &Path) -> Option<usize> {
    Some(Journal::read(&directory.join(PREPARED)).ok()??.entries.len())
}
