//! The start of an epoch: `Prepare`, `Promise`, and `Force` when no majority has a state.

use std::time::Duration;

use super::catch_up::{CatchUp, Download};
use super::epoch::{Epoch, Promises, is_majority};
use super::wire::{Ballot, Body, Entry, Force, Promise};
use super::{Core, Role, State};
use crate::Wait;
use crate::planted::{Bug, planted};

/// The member with the lowest id prepares at once. The others wait this long, in case it hangs.
const PREPARE_DELAY: Duration = Duration::from_millis(100);

/// Interval between attempts to start an epoch.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Time that a forced start waits for the promises of all members. A late one may have a newer log.
const PROMISE_TIMEOUT: Duration = Duration::from_secs(1);

/// Lineage in the promises of a replica that was disconnected. Another process may have voted for
/// its node in the meantime.
const UNKNOWN_LINEAGE: u64 = 1;

/// Promises for the ballot that this replica has promised.
#[derive(Debug, Default)]
pub(super) struct Election {
    promises: Promises,
    since: Duration,
    has_promised: bool,
    has_forced: bool,
}

impl<S: State> Core<S> {
    /// Leaves the epoch. Messages after this point may not have reached all of its replicas.
    pub(crate) fn interrupt(&mut self) {
        if planted(Bug::TransferRestarts) {
            self.download = Download::new(self.limits);
        } else if matches!(self.role, Role::Behind(_)) {
            self.download.on_interruption();
        }
        (self.role, self.epoch) = (Role::Idle, None);
        let is_first = self.members.first() == Some(&self.node);
        self.prepare_at = self.now + if is_first { Duration::ZERO } else { PREPARE_DELAY };
    }

    pub(super) fn has_majority(&self) -> bool {
        is_majority(&self.nodes, |node| self.members.contains(node))
    }

    /// Proposes a new epoch.
    pub(super) fn prepare(&mut self) {
        let highest = self.meta.promised.number.max(self.last_prepared);
        let wall = u64::try_from(self.wall.as_micros()).unwrap_or(0);
        self.last_prepared = highest.saturating_add(1).max(wall);
        self.prepare_at = self.now + RETRY_INTERVAL;
        let ballot = Ballot { number: self.last_prepared, nonce: self.nonce() };
        self.send_in(ballot, Body::Prepare(()));
    }

    pub(super) fn on_prepare(&mut self, ballot: Ballot) {
        if ballot <= self.meta.promised {
            // The other replicas may accept this ballot, so this one needs a higher one.
            if matches!(self.role, Role::Idle) {
                self.prepare_at = self.now;
            }
            return;
        }
        self.meta.promised = ballot;
        self.interrupt();
        if self.has_majority() {
            self.role = Role::Electing(Election { since: self.now, ..Election::default() });
            self.prepare_at = self.now + RETRY_INTERVAL;
        }
    }

    pub(super) fn on_promise(&mut self, from: u32, promise: Promise) {
        let Role::Electing(election) = &mut self.role else { return };
        election.promises.insert(from, promise);
        if let Some((epoch, first)) = Epoch::start(self.meta.promised, &election.promises) {
            self.enter(epoch, first);
        }
    }

    pub(super) fn on_force(&mut self, force: &Force) {
        let Role::Electing(election) = &self.role else { return };
        if let Some((epoch, first)) = Epoch::force(self.meta.promised, &election.promises, force) {
            self.enter(epoch, first);
        }
    }

    /// Sends the messages that are due before an epoch has started.
    pub(super) fn elect(&mut self) {
        if self.has_majority() && self.prepare_at <= self.now {
            self.prepare();
        }
        let is_stored = self.durable().promised == self.meta.promised;
        let force = self.force();
        let Role::Electing(election) = &mut self.role else { return };
        if is_stored && !std::mem::replace(&mut election.has_promised, true) {
            let last = self.log.last();
            let voters = self.log.voters_at(last.index).clone();
            let lineage = if self.was_disconnected { UNKNOWN_LINEAGE } else { self.meta.lineage };
            self.send(Body::Promise(Promise { id: self.meta.id, last, voters, lineage }));
        } else if let Some(force) = force
            && !std::mem::replace(&mut election.has_forced, true)
        {
            self.send(Body::Force(force));
        }
    }

    /// Returns the message that starts the epoch without the previous voters, if that is allowed.
    fn force(&self) -> Option<Force> {
        let Role::Electing(election) = &self.role else { return None };
        let has_promised = |node: &u32| election.promises.contains_key(node);
        let consented = self.accepts_loss || planted(Bug::StartsWithoutConsent);
        let obstacle = self.obstacle(election);
        let is_first_start = obstacle == Wait::FirstStart
            && self.nodes.iter().chain(&self.members).all(has_promised);
        let is_allowed = is_first_start || (consented && obstacle != Wait::Majority);
        is_allowed.then(|| Force { nodes: self.nodes.clone(), consented })
    }

    /// Why the promises so far do not start an epoch.
    pub(super) fn obstacle(&self, election: &Election) -> Wait {
        let has_promised = |node: &u32| election.promises.contains_key(node);
        let is_complete =
            self.members.iter().all(has_promised) || self.now >= election.since + PROMISE_TIMEOUT;
        if !is_complete || !is_majority(&self.nodes, has_promised) {
            Wait::Majority
        } else if election.promises.values().all(|promise| promise.last.index == 0) {
            Wait::FirstStart
        } else {
            Wait::StateLost
        }
    }

    fn enter(&mut self, epoch: Epoch, first: Entry) {
        let (base, origin) = (epoch.base, epoch.voters.origin);
        self.watchdog.restart(self.now, epoch.head);
        (self.epoch, self.acknowledged, self.requested_seat) = (Some(epoch), 0, false);
        let own = self.log.voters_at(self.applied.index).origin;
        if self.applied.index > 0 && ![0, own].contains(&origin) && !self.accepts_loss {
            self.role = Role::Excluded;
        } else if base.index >= self.applied.index && self.log.contains(base) {
            self.log.truncate(base.index);
            self.log.push(first);
            self.follow();
        } else {
            let mut progress = CatchUp::at(self.applied);
            progress.keep(first);
            self.role = Role::Behind(progress);
            self.fetch();
        }
    }

    /// The log of this replica is now that of the epoch.
    pub(super) fn follow(&mut self) {
        self.role = Role::Following;
        self.meta.lineage = self.epoch.as_ref().map_or(0, |epoch| epoch.voters.lineage);
        self.download = Download::new(self.limits);
        self.was_disconnected = false;
    }
}
