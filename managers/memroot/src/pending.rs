//! A refresh of the root after a change of the configuration. The unit waits until no further
//! changes follow, so the root is older than the configuration for some seconds.
//!
//! A file in the run directory exists from the first change until the root has its files. It has
//! the time of that change, so that a refresh that does not end is reported.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

const FILE: &str = "memory-root.refresh";

/// Maximum time from a change to the end of the refresh. Devices that do not answer can delay it by
/// a minute for each fence agent.
const LIMIT: Duration = Duration::from_secs(300);

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct PendingRefresh(PathBuf);

impl PendingRefresh {
    #[must_use]
    pub(crate) fn new(run_dir: &Path) -> Self {
        Self(run_dir.join(FILE))
    }

    /// Records the time of a change, unless a refresh is pending already.
    pub(crate) fn begin(&self) {
        self.begin_at(now());
    }

    fn begin_at(&self, time: Duration) {
        if !self.0.exists() {
            // Without the file, the root is reported as outdated during the refresh.
            let _ = fs::write(&self.0, time.as_secs().to_string());
        }
    }

    /// Records that the refresh has ended, or has failed.
    pub(crate) fn end(&self) {
        let _ = fs::remove_file(&self.0);
    }

    /// Whether a refresh is pending, and not late.
    #[must_use]
    pub(crate) fn is_in_time(&self) -> bool {
        let since = fs::read_to_string(&self.0).ok().and_then(|text| text.parse().ok());
        since.is_some_and(|since| now().saturating_sub(Duration::from_secs(since)) < LIMIT)
    }
}

/// Time since the start of the host.
fn now() -> Duration {
    Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refresh_is_late_after_the_limit() {
        let dir = std::env::temp_dir().join(format!("memroot-pending-{}", std::process::id()));
        fs::create_dir_all(&dir).unwrap();
        let refresh = PendingRefresh::new(&dir);
        assert!(!refresh.is_in_time(), "no change");
        refresh.begin();
        assert!(refresh.is_in_time());
        refresh.end();
        assert!(!refresh.is_in_time());
        // Further changes do not extend the time.
        refresh.begin_at(now().saturating_sub(LIMIT));
        refresh.begin();
        assert!(!refresh.is_in_time());
        fs::remove_dir_all(&dir).unwrap();
    }
}
