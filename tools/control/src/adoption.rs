//! Finds an unfinished `cluster adopt` on this host.

use std::path::PathBuf;

use health::Problem;

/// The file that exists on all hosts from the first step of a switch to the last one.
#[must_use]
pub fn adoption_journal() -> PathBuf {
    os::paths::lib_dir().join("adoption.json")
}

/// The problem if this host, which has the name `host`, has the journal.
#[must_use]
pub fn unfinished_adoption(host: &str) -> Option<Problem> {
    adoption_journal().exists().then(|| health::adopt::unfinished(host))
}
