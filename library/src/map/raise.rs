//! The jump of the revisions and the tokens in a recovery.

use serde::{Deserialize, Serialize};

/// Lifts a token or a revision above all that the old cluster can have used.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Raise {
    pub(crate) skipped: u64,
    pub(crate) floor: u64,
}

impl Raise {
    pub(crate) fn apply(self, number: u64) -> u64 {
        number.saturating_add(self.skipped).max(self.floor)
    }
}
