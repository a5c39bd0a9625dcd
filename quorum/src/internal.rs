//! Internal: parts of this crate that other crates of the workspace use. They are not offered to
//! other projects.

pub mod witness;

use crate::{Config, Votes};

/// Adds the `expected_votes` of a `corosync.conf`. An option may have replaced them on this node.
#[must_use]
pub const fn with_expected_in_file(mut config: Config, votes: Option<Votes>) -> Config {
    config.expected_in_file = votes;
    config
}

/// Confirmations of a new tie-breaker node, which keep it from deciding beside the old one.
pub mod handover {
    pub use crate::quorum::handover::{begin, on_selection, selection};
}

/// Nodes that are lost while they join.
pub mod losses {
    pub use crate::quorum::losses::{forbid_revert, on_uncounted};
}

/// Expected votes for a `corosync.conf` that a member was restarted with.
pub mod restart {
    pub use crate::quorum::restart::{expected, majorities_overlap, reconfigure, replay};
}
