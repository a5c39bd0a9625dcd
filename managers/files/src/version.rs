//! The number and the digest that identify a version of a group.

use serde::{Deserialize, Serialize};

/// An agreed version of a group.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Version {
    /// Number of restarts of the whole cluster before this version was agreed on, or confirmed.
    #[serde(default)]
    pub(crate) term: u64,
    /// Incremented with every change; 0 before the first.
    pub(crate) number: u64,
    /// Digest of the list of files.
    pub(crate) digest: String,
}

impl Version {
    /// Whether two versions have the same files, whatever their terms.
    #[must_use]
    pub(crate) fn has_same_files(&self, other: &Self) -> bool {
        (self.number, &self.digest) == (other.number, &other.digest)
    }
}
