//! Programs of an older release, for tests of rolling upgrades.
//!
//! `tests/former` builds them from the history of the project.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Exit status of the script if the history does not contain the release.
const NO_HISTORY: i32 = 3;

/// The newest release that the ring refuses.
pub const UNSUPPORTED: &str = "0.4.0";

/// The last release before the current version.
pub const LAST: &str = "0.5.0";

#[derive(Clone, Debug)]
pub struct OldRelease {
    pub release: String,
    /// Directory with the daemon, tools and libraries.
    pub programs: PathBuf,
    pub source: PathBuf,
}

/// The programs of the last release. See [`built`].
#[must_use]
pub fn former() -> OldRelease {
    built(LAST)
}

/// The programs of a release, built if necessary.
///
/// # Panics
/// If they do not build, or the project's history is not available.
#[must_use]
pub fn built(release: &str) -> OldRelease {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../former");
    let mut command = Command::new(script);
    let ran = command.arg(release).stderr(Stdio::inherit()).output().expect("it is a script");
    kit::need(ran.status.code() != Some(NO_HISTORY), "git fetch --unshallow");
    assert!(ran.status.success(), "release {release} does not build");
    let place = PathBuf::from(String::from_utf8_lossy(&ran.stdout).trim());
    let (programs, source) = (place.join("programs/debug"), place.join("source"));
    OldRelease { release: release.to_owned(), programs, source }
}
