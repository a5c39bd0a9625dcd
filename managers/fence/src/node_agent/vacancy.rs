//! Late fencing of a vacant node: reports whether this node is one, and delays the fencing of
//! others.
//!
//! A short token timeout makes a failover fast, but a node without services has nothing to fail
//! over. It gets the default token timeout of CMAN to return.

use std::collections::BTreeSet;
use std::time::Duration;

use runtime::planted;

use super::NodeAgent;
use crate::domain::{Command, Domain, Wait};

/// Time from the last sign of life of a vacant node until it is fenced.
const VACANT_TIMEOUT: Duration = Duration::from_secs(10);

/// The facts from the shell. Without them, no node counts as vacant.
#[derive(Debug, Default)]
pub(super) struct Vacancy {
    has_only_managers: bool,
    without_locks: BTreeSet<u32>,
}

impl NodeAgent {
    /// Sets whether `rgmanager` runs here, and no other program that may rely on fencing.
    pub const fn set_only_managers(&mut self, has_only_managers: bool) {
        self.vacancy.has_only_managers = has_only_managers;
    }

    /// Sets the nodes that hold no lock, and whose loss delays no request for one.
    pub fn set_without_locks(&mut self, nodes: BTreeSet<u32>) {
        self.vacancy.without_locks = nodes;
    }

    /// Whether this node is vacant if it has only managers.
    #[must_use]
    pub fn may_be_vacant(&self) -> bool {
        let is_race = self.seen.as_ref().is_some_and(|it| it.contest) && !planted!(VacantInRace);
        self.weight == Some(0) && !is_race && self.vacant_delay() > self.delays.post_fail
    }

    /// Time from the loss of a vacant node until it is fenced.
    pub(super) const fn vacant_delay(&self) -> Duration {
        VACANT_TIMEOUT.saturating_sub(self.delays.silence)
    }

    /// Replaces the wait after a failure, if nothing needs the proof soon. The failover from
    /// another victim may wait for all of them.
    pub(super) fn spare(&self, now: Duration, domain: &Domain, wait: Wait) -> Wait {
        let is_spared = |id: u32| {
            domain.is_vacant_victim(id)
                && self.vacancy.without_locks.contains(&id)
                && !self.is_off(id, now)
        };
        let is_late = wait == Wait::Failure && domain.victims().all(|(id, _)| is_spared(id));
        if is_late { Wait::Vacant } else { wait }
    }

    /// The commands that correct the domain's record of vacant nodes. `is_in` is whether this node
    /// has joined.
    pub(super) fn vacancies(&self, domain: &Domain, is_in: bool) -> Vec<Command> {
        let is_vacant = self.vacancy.has_only_managers && self.may_be_vacant();
        let own = domain.nodes().get(&self.me).filter(|_| is_in && domain.records_vacancy());
        let own = own.filter(|it| it.vacant != is_vacant);
        let own = own.map(|_| Command::Vacant { node: self.me, is_vacant });
        // A member whose daemon has ended or hangs does not report what starts there.
        let is_unwatched = |id: &u32| {
            let has_daemon = domain.present().any(|it| it == *id);
            (!has_daemon || domain.unresponsive().contains(id)) && !planted!(StaleVacancy)
        };
        let members = domain.nodes().iter().filter(|(_, it)| it.vacant && it.member);
        let stale = members.map(|(id, _)| *id).filter(|id| self.is_certain() && is_unwatched(id));
        own.into_iter()
            .chain(stale.map(|node| Command::Vacant { node, is_vacant: false }))
            .collect()
    }
}
