//! The conditions for a first start (bootstrap), as the node passes them to a replica.

use std::time::Duration;

/// The permission of an empty replica to begin a history.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct FirstStart {
    /// The earliest time.
    pub(crate) at: Duration,
    pub(crate) rule: Rule,
}

/// Which replicas a first start needs. All that take part are empty.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Rule {
    /// All voters, and the permission of this one covers the others.
    Founder,
    /// All voters, each with its own permission.
    Unanimous,
    /// A majority, each with its own permission. The cluster has no record of the name.
    Majority,
}

/// The first start that a founder has forced with its present permission.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(super) enum Attempt {
    /// There was none, or this replica has seen its result, which is that of all.
    #[default]
    None,
    Sent,
    /// The members have changed before its delivery. The others may have begun a cluster with it,
    /// so the permission is used up.
    Unknown,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Bootstrap {
    pub(super) first_start: Option<FirstStart>,
    pub(super) attempt: Attempt,
    /// Until this time, a founder waits for a running cluster.
    pub(super) listens_until: Duration,
    /// Among daemons, no program has its own list of voters, and a host may never run the program.
    /// So volatile replicas start again with a majority, and do not wait for all voters.
    pub(super) has_daemons: bool,
    /// Whether the lease table may lack the record of this group.
    pub(super) is_unrecorded: bool,
    /// Whether the state machine can continue after a loss, if it has no disk.
    pub(super) tolerates_loss: bool,
}
