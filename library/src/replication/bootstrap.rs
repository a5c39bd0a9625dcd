//! The conditions for a first start (bootstrap), as the node passes them to a replica.

use std::time::Duration;

use super::wire::Voters;
use super::{Core, State};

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

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Bootstrap {
    pub(super) first_start: Option<FirstStart>,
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

impl<S: State> Core<S> {
    /// Allows a first start, or forbids it.
    pub(super) fn set_first_start(&mut self, first_start: Option<FirstStart>) {
        let was_founder = self.is_founder();
        self.bootstrap.first_start = first_start;
        self.ballots.must_report |= was_founder != self.is_founder();
    }

    pub(super) const fn set_daemons(&mut self, has_daemons: bool) {
        self.bootstrap.has_daemons = has_daemons;
    }

    pub(super) const fn set_recorded(&mut self, is_recorded: bool) {
        self.bootstrap.is_unrecorded = !is_recorded;
    }

    pub(crate) const fn is_recorded(&self) -> bool {
        !self.bootstrap.is_unrecorded
    }

    /// The permission of this replica, while it is empty.
    pub(crate) fn first_start(&self) -> Option<FirstStart> {
        self.bootstrap.first_start.filter(|_| self.is_empty())
    }

    pub(super) fn is_founder(&self) -> bool {
        self.first_start().is_some_and(|it| it.rule == Rule::Founder)
    }

    /// Whether commands must wait for the record. A history that began without all voters could
    /// otherwise begin again after the loss of one disk, with the voter that it has left out.
    pub(super) fn awaits_record(&self, voters: &Voters) -> bool {
        !self.is_recorded() && voters.origin != 0 && voters.current.values().any(|id| *id == 0)
    }
}
