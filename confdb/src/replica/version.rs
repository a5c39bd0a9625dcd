//! Version numbers with a revision.
//!
//! The version of a `cluster.conf` is its `config_version`, which increases with every change. This
//! number is optional in a `corosync.conf`, and `pcs` never writes it. So the version of a
//! `corosync.conf` also has a revision, which counts the changes with an equal number. Nodes store
//! the revision in a file of its own. Versions never decrease: a text with a lower number than its
//! predecessor is the next revision of that one.
//!
//! | bits | content |
//! |---|---|
//! | 0 to 31 | the highest number of the texts so far |
//! | 32 to 62 | the revision |
//! | 63 | 1 if there is a revision |

/// Set in versions with a revision.
const REVISED: u64 = 1 << 63;

/// Maximum revision, reached after 68 years with one change per second.
const MAX_REVISION: u64 = (1 << 31) - 1;

/// Combines the `config_version` of a `corosync.conf`, 0 if it is missing, with a revision.
#[must_use]
pub fn revised(number: u32, revision: u64) -> u64 {
    REVISED | revision.min(MAX_REVISION) << 32 | u64::from(number)
}

/// The `config_version` without the revision.
#[must_use]
pub const fn number(version: u64) -> u64 {
    if has_revision(version) { version & 0xffff_ffff } else { version }
}

/// Whether the version belongs to a `corosync.conf`.
#[must_use]
pub const fn has_revision(version: u64) -> bool {
    version & REVISED != 0
}

/// The revision, or 0 for a `cluster.conf`.
#[must_use]
pub const fn revision(version: u64) -> u64 {
    if has_revision(version) { (version >> 32) & MAX_REVISION } else { 0 }
}

/// Sort key: the number, then the revision. Newer versions have greater keys.
#[must_use]
pub const fn rank(version: u64) -> (u64, u64) {
    (number(version), revision(version))
}

/// The version of a changed text with the number `new`, if `latest` is the version before.
#[must_use]
pub fn after(latest: u64, new: u32) -> u64 {
    let same = number(latest) == u64::from(new);
    revised(new, if same { revision(latest) + 1 } else { 0 })
}

/// Formats a version for file names: `7` for a `cluster.conf`, `7.0` or `7.2` with a revision.
#[must_use]
pub fn name(version: u64) -> String {
    let revision = has_revision(version).then(|| format!(".{}", revision(version)));
    format!("{}{}", number(version), revision.unwrap_or_default())
}

/// Parses the result of [`name`].
///
/// ```
/// use confdb::replica::version::{name, parse, revised};
/// assert_eq!([7, revised(7, 0)].map(name), ["7", "7.0"]);
/// assert_eq!(["7", "0.2", "7.x"].map(parse), [Some(7), Some(revised(0, 2)), None]);
/// ```
#[must_use]
pub fn parse(name: &str) -> Option<u64> {
    match name.split_once('.') {
        Some((number, revision)) => Some(revised(number.parse().ok()?, revision.parse().ok()?)),
        None => name.parse().ok().filter(|version| !has_revision(*version)),
    }
}

/// Formats a version for messages: `7`, or `7.2` after the second change with the number 7.
///
/// ```
/// use confdb::replica::version::{after, revised, shown};
/// let first = revised(0, 0);
/// assert_eq!([first, after(first, 0), after(first, 7)].map(shown), ["0", "0.1", "7"]);
/// ```
#[must_use]
pub fn shown(version: u64) -> String {
    match (number(version), revision(version)) {
        (number, 0) => number.to_string(),
        (number, revision) => format!("{number}.{revision}"),
    }
}
