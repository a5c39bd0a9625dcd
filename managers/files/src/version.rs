//! The number and the digest that identify a version of a group.

use serde::{Deserialize, Serialize};

/// A version of a group. The default is the empty state before the first one.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Version {
    /// Incremented with every change.
    pub(crate) number: u64,
    /// Digest of the list of files.
    pub(crate) digest: String,
}
