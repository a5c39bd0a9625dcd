//! Finds an unfinished `cluster adopt` on this host, or a `cluster upgrade` under Pacemaker.

use std::path::PathBuf;

use health::Problem;

/// The file that exists on all hosts from the first step of a switch to the last one.
#[must_use]
pub fn adoption_journal() -> PathBuf {
    os::paths::lib_dir().join("adoption.json")
}

/// The same for the restart of one daemon under Pacemaker.
#[must_use]
pub fn upgrade_journal() -> PathBuf {
    os::paths::lib_dir().join("upgrade.json")
}

/// The problem if this host, which has the name `host`, has one of the journals.
#[must_use]
pub fn unfinished_adoption(host: &str) -> Option<Problem> {
    let switch = adoption_journal().exists().then(|| health::adopt::unfinished(host));
    switch.or_else(|| upgrade_journal().exists().then(|| health::adopt::unfinished_upgrade(host)))
}
