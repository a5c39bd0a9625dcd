//! Limit of open files (`RLIMIT_NOFILE`), and the reserve that clients cannot use.
//!
//! The kernel assigns the lowest free descriptor. A manager closes each new connection whose
//! descriptor is among the highest ones, so these stay free for agents and files.

use std::os::fd::{AsFd, AsRawFd};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Soft limit that managers request. Agents inherit it, and some programs close every possible
/// descriptor when they start, so it is not the hard limit of systemd.
const OPEN_FILES: u64 = 16_384;

/// Below this limit, all reserves shrink in proportion.
const SMALL_LIMIT: u64 = 512;

/// Raises the soft limit of this process to 16,384 open files, or to the hard limit if that is
/// lower.
pub fn raise_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = maximum.map_or(OPEN_FILES, |maximum| maximum.min(OPEN_FILES));
    if current.is_some_and(|current| current < wanted) {
        // The reserve also works with the old limit.
        let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(wanted), maximum });
    }
}

/// Whether `file` is one of the `reserve` highest descriptors that this process may open.
pub(crate) fn is_reserved(file: impl AsFd, reserve: u64) -> bool {
    let Some(limit) = getrlimit(Resource::Nofile).current else { return false };
    let reserve = reserve * limit.min(SMALL_LIMIT) / SMALL_LIMIT;
    u64::try_from(file.as_fd().as_raw_fd()).is_ok_and(|number| number + reserve >= limit)
}
