//! Finds an unfinished `cluster adopt` on this host.

use std::path::Path;

use health::Problem;

/// The file that exists on all hosts from the first step of a switch to the last one.
pub const ADOPTION_JOURNAL: &str = "/var/lib/cluster/adoption.json";

/// The problem if this host, which has the name `host`, has the journal.
#[must_use]
pub fn unfinished_adoption(host: &str) -> Option<Problem> {
    Path::new(ADOPTION_JOURNAL).exists().then(|| health::adopt::unfinished(host))
}
