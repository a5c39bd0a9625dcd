//! The start of an epoch: `Prepare`, `Report`, `Promise`, and `Force` when no majority has a state.

use std::time::Duration;

use super::catch_up::{CatchUp, Download};
use super::epoch::{Epoch, Promises, is_given_up, is_majority};
use super::reads::Barriers;
use super::reports::Reports;
use super::wire::{Alone, Ballot, Body, Entry, Force, Prepare, Promise, Report};
use super::{Core, Notice, Output, Role, Rule, State, Vote, encode};
use crate::Wait;
use crate::planted::{Bug, planted};

/// The member with the lowest id prepares at once. The others wait this long, in case it hangs.
const PREPARE_DELAY: Duration = Duration::from_millis(100);

/// Interval between attempts to start an epoch.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Time that an election waits for all members, unless a majority has the same lineage. A late
/// member may have a newer log.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// Lineage in the promises of a volatile replica that was disconnected. Another process may have
/// voted for its node in the meantime.
const UNKNOWN_LINEAGE: u64 = 1;

/// The part of the elections that outlasts one of them.
#[derive(Clone, Debug, Default)]
pub(super) struct Ballots {
    /// The reports for the promised ballot, and whether that of this replica is due.
    pub(super) reports: Reports,
    pub(super) must_report: bool,
    /// The time of the next `Prepare`, and the highest number that any has had.
    pub(super) prepare_at: Duration,
    pub(super) last_prepared: u64,
}

impl Ballots {
    /// Returns a number above all known ones, which is at least `floor`.
    fn next_number(&mut self, promised: Ballot, floor: u64, now: Duration) -> u64 {
        self.last_prepared = promised.number.max(self.last_prepared).saturating_add(1).max(floor);
        self.prepare_at = now + RETRY_INTERVAL;
        self.last_prepared
    }
}

/// Promises for the ballot that this replica has promised.
#[derive(Clone, Debug, Default)]
pub(super) struct Election {
    promises: Promises,
    since: Duration,
    has_promised: bool,
    has_forced: bool,
}

impl<S: State> Core<S> {
    /// Leaves the epoch. Messages after this point may not have reached all of its replicas.
    pub(super) fn interrupt(&mut self) {
        if matches!(self.role, Role::Behind(_)) {
            self.transfer.download.on_interruption();
        }
        if let Some(epoch) = self.epoch.take().filter(|_| self.disk.is_durable) {
            self.evidence.keep(&epoch);
        }
        self.role = Role::Idle;
        // After a direct ballot, the next one on the connections has precedence.
        let is_first = !self.leave_sequencer() && self.group.listed().first() == Some(&self.node);
        self.ballots.prepare_at = self.now + if is_first { Duration::ZERO } else { PREPARE_DELAY };
    }

    /// Whether the members may suffice for an epoch, perhaps with the witness.
    pub(super) fn has_majority(&self) -> bool {
        let is_present = |node: &u32| self.group.members.contains(node);
        self.group.is_usable()
            && (self.counts_as_majority(is_present) || (is_present(&self.node) && self.may_claim()))
    }

    pub(super) fn wall_micros(&self) -> u64 {
        u64::try_from(self.wall.as_micros()).unwrap_or(0)
    }

    /// Proposes a new epoch on the ring.
    pub(super) fn prepare(&mut self) {
        self.prepare_on_ring(self.is_tentative());
    }

    pub(super) fn prepare_on_ring(&mut self, is_tentative: bool) {
        let message = encode(self.next_ballot(), Body::Prepare(Prepare { is_tentative }));
        self.outputs.push_back(Output::Send(message));
    }

    pub(super) fn next_ballot(&mut self) -> Ballot {
        let floor = self.wall_micros();
        let number = self.ballots.next_number(self.meta.promised, floor, self.now);
        Ballot { number, nonce: self.nonce() }
    }

    pub(super) fn on_prepare(&mut self, ballot: Ballot) {
        if ballot <= self.meta.promised {
            // The other replicas may accept this ballot, so this one needs a higher one.
            if matches!(self.role, Role::Idle) {
                self.ballots.prepare_at = self.now;
            }
            return;
        }
        self.meta.promised = ballot;
        (self.ballots.reports, self.ballots.must_report) = (Reports::default(), true);
        self.interrupt();
        if self.has_majority() {
            self.role = Role::Electing(Election { since: self.now, ..Election::default() });
            self.ballots.prepare_at = self.now + RETRY_INTERVAL;
        }
    }

    /// Names the members that hang, if the loss of a sequencer has left no epoch that shows them.
    pub(super) fn name_silent_members(&mut self) {
        let Role::Electing(Election { since, .. }) = self.role else { return };
        if self.sequencer().is_none() && self.now >= since + REPORT_TIMEOUT {
            let mut silent = self.group.listed();
            silent.retain(|node| *node != self.node && !self.ballots.reports.has_replied(*node));
            self.watchdog.set_unresponsive(silent);
        }
    }

    /// Sends a report, if one is due.
    pub(super) fn report(&mut self) {
        if !std::mem::take(&mut self.ballots.must_report) || self.group.members.is_empty() {
            return;
        }
        let report = self.group.roster.is_admitted.then(|| Report {
            log: self.promise(),
            voters: self.group.roster.voters.clone(),
            observers: self.group.roster.observers.clone(),
            is_volatile: self.is_volatile(),
            is_founder: self.is_founder(),
            acknowledged: self.evidence.acks().clone(),
        });
        self.send(Body::Report(report.unwrap_or_default()));
    }

    pub(super) fn on_report(&mut self, from: u32, report: Report) {
        if self.has_forgotten(&report) && self.evidence.must_notify() {
            self.outputs.push_back(Output::Notice(Notice::Forgotten(from)));
        }
        if report.log.voters.succeeds(self.latest_voters()) {
            self.outputs.push_back(Output::Notice(Notice::Replaced));
        }
        let was_admitted = self.ballots.reports.get(from).is_some();
        self.ballots.reports.insert(from, report);
        // A node learns late that it is outside, and may have started this epoch before.
        let has_left = was_admitted && self.ballots.reports.get(from).is_none();
        let is_listed = || self.epoch.as_ref().is_some_and(|epoch| self.is_listed_in(epoch));
        if (matches!(self.role, Role::Unlisted) && is_listed())
            || (matches!(self.role, Role::Excluded) && has_left)
        {
            self.interrupt();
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
            if epoch.base.index == 0 {
                self.outputs.push_back(Output::Notice(Notice::BeganEmpty));
            }
            self.enter(epoch, first);
        }
    }

    pub(super) fn on_alone(&mut self, from: u32, message: Alone) {
        let Role::Electing(election) = &self.role else { return };
        let (epoch, first) =
            Epoch::start_alone(self.meta.promised, &election.promises, from, message);
        self.enter(epoch, first);
    }

    /// Sends the messages that are due before an epoch has started.
    pub(super) fn elect(&mut self) {
        if self.has_majority() && self.ballots.prepare_at <= self.now {
            self.prepare();
        }
        let Role::Electing(Election { since, .. }) = self.role else { return };
        let is_on_ring = self.sequencer().is_none();
        if is_on_ring && self.elect_alone(since) {
            return;
        }
        let Role::Electing(election) = &self.role else { return };
        let message = if election.has_promised {
            self.force(election).filter(|_| is_on_ring && !election.has_forced).map(Body::Force)
        } else {
            self.may_promise(election).then(|| Body::Promise(self.promise()))
        };
        if let (Some(message), Role::Electing(election)) = (message, &mut self.role) {
            election.has_forced = std::mem::replace(&mut election.has_promised, true);
            self.send(message);
        }
    }

    pub(super) fn promise(&self) -> Promise {
        let last = self.log.last();
        let voters = self.log.voters_at(last.index).clone();
        let lineage = if self.group.was_disconnected { UNKNOWN_LINEAGE } else { self.meta.lineage };
        Promise { id: self.meta.id, last, voters, lineage, opening: self.state.opening() }
    }

    fn may_promise(&self, election: &Election) -> bool {
        let is_stored = self.durable().promised == self.meta.promised;
        if !is_stored && !planted(Bug::PromisesBeforeWrite) {
            return false;
        }
        let Some(own) = self.ballots.reports.get(self.node) else { return false };
        let lineage = own.log.voters.lineage;
        let is_undisputed = self.have_strangers_replied()
            && self.ballots.reports.is_majority(&own.voters, |it| it.log.voters.lineage == lineage);
        // The ring decides all other cases, because it reaches every member.
        if self.sequencer().is_some() && (!is_undisputed || self.group.was_disconnected) {
            return false;
        }
        // A newer lineage promises first, and so does a replica with entries that this disk has
        // lost. Otherwise the epoch could start without them.
        let goes_first = |(node, other): (u32, &Report)| {
            (other.log.voters.lineage != lineage || self.has_forgotten(other))
                && other.log.last > own.log.last
                && self.awaits(election, node)
        };
        // This promise would mark a loss, so the others first try to start without it.
        let holds_back = self.group.was_disconnected
            && self.now < election.since + REPORT_TIMEOUT
            && self.ballots.reports.about(self.node).any(|(node, other)| {
                other.log.lineage != UNKNOWN_LINEAGE && self.awaits(election, node)
            });
        let is_in_turn = (is_undisputed || self.has_all_reports(election))
            && !self.ballots.reports.about(self.node).any(goes_first)
            && !holds_back;
        (is_in_turn || planted(Bug::SeatsIgnoreConfiguration))
            && !self.ballots.reports.must_abstain(self.node)
            && !self.lacks_cluster()
    }

    /// Whether a node has reported the lineage of this replica, and can promise in a direct ballot.
    pub(super) fn is_undisputed(&self, node: u32) -> bool {
        let lineage = self.latest_voters().lineage;
        self.ballots.reports.get(node).is_some_and(|it| {
            it.has_state() && it.log.voters.lineage == lineage && it.log.lineage != UNKNOWN_LINEAGE
        })
    }

    /// Whether the promise of a node that has reported is still to come.
    pub(super) fn awaits(&self, election: &Election, node: u32) -> bool {
        !election.promises.contains_key(&node) && !self.ballots.reports.must_abstain(node)
    }

    /// Whether the members that the configuration does not list have replied. They may be the
    /// cluster whose newer configuration this node is about to receive.
    fn have_strangers_replied(&self) -> bool {
        let has_replied =
            |node: u32| self.ballots.reports.has_replied(node) || self.is_refused(node);
        self.group.members.iter().all(|node| self.group.roster.lists(*node) || has_replied(*node))
    }

    /// Whether a majority has reported, and all other members have reported or timed out.
    fn has_all_reports(&self, election: &Election) -> bool {
        let has_reported = |node: &u32| self.ballots.reports.get(*node).is_some();
        let is_complete =
            self.group.listed().iter().all(has_reported) && self.have_strangers_replied();
        self.counts_as_majority(has_reported)
            && (is_complete || self.now >= election.since + REPORT_TIMEOUT)
    }

    pub(super) fn any_report(&self, matches: impl Fn(&Report) -> bool) -> bool {
        self.ballots.reports.about(self.node).any(|(_, report)| matches(report))
    }

    /// Whether only a first start is possible, in which this replica must not take part.
    fn lacks_cluster(&self) -> bool {
        let may_found = self.first_start().is_some() || planted(Bug::AlwaysFounds);
        !may_found && !self.any_report(|it| it.has_state() || it.is_founder)
    }

    /// Whether this replica may force a first start, without or with all voters.
    fn may_start(&self, election: &Election, is_complete: bool) -> bool {
        let is_restored = self.any_report(Report::has_state);
        if is_restored && !self.any_report(Report::has_whole_seed) {
            return false;
        }
        // The other voters may be about to open the name, and would then need no change of seats.
        let has_waited = self.now >= election.since + REPORT_TIMEOUT;
        // The host of a daemon may never run the program, and the operator has asked for this.
        let is_requested = self.bootstrap.has_daemons && (is_restored || self.is_founder());
        let is_enough = is_complete || (is_requested && has_waited);
        let Some(first_start) = self.first_start() else {
            return is_enough && (is_restored || planted(Bug::AlwaysFounds));
        };
        let is_new = first_start.rule == Rule::Majority && !is_restored && has_waited;
        first_start.at <= self.now && (is_enough || is_new)
    }

    /// Returns the message that starts the epoch without a majority of the seats, if that is
    /// allowed.
    fn force(&self, election: &Election) -> Option<Force> {
        let has_promised = |node: &u32| election.promises.contains_key(node);
        let nodes = &self.group.roster.voters;
        // A node with another list may be about to be refused, or this one may.
        let agrees =
            |node: &u32| self.ballots.reports.get(*node).is_some_and(|it| it.voters == *nodes);
        if !is_majority(nodes, has_promised)
            || !election.promises.keys().all(agrees)
            || self.ballots.reports.about(self.node).any(|(node, _)| self.awaits(election, node))
        {
            return None;
        }
        let is_volatile = self.is_volatile() && !self.any_report(|report| !report.is_volatile);
        // An absent voter may have another list, or a longer lease than the others know of.
        let is_complete = nodes.iter().chain(&self.group.listed()).all(has_promised)
            || (is_volatile && self.bootstrap.has_daemons);
        let obstacle = self.obstacle(election);
        let is_restart = obstacle != Wait::FirstStart;
        let is_allowed = if is_restart {
            // The absent nodes with a seat must be too few to continue by themselves.
            let is_alone =
                election.promises.values().max_by_key(|it| it.last).is_some_and(|best| {
                    !best.voters.has_majority_without(has_promised)
                        || planted(Bug::SeatsIgnoreConfiguration)
                });
            let may_lose = (is_volatile && is_alone) || is_given_up(&election.promises);
            obstacle == Wait::StateLost && may_lose && is_complete
        } else {
            self.may_start(election, is_complete)
        };
        is_allowed.then(|| Force { nodes: nodes.clone(), is_restart, wall: self.wall_micros() })
    }

    /// Why the election so far does not start an epoch.
    pub(super) fn obstacle(&self, election: &Election) -> Wait {
        let with_state = || self.ballots.reports.about(self.node).filter(|(_, it)| it.has_state());
        let abstains = |node: u32| self.ballots.reports.must_abstain(node);
        if !self.has_all_reports(election) {
            Wait::Majority
        } else if with_state().all(|(node, it)| it.log.voters.is_restored() && !abstains(node)) {
            if self.lacks_cluster() { Wait::NoCluster } else { Wait::FirstStart }
        } else if abstains(self.node) || with_state().all(|(node, _)| abstains(node)) {
            Wait::OtherHistory
        } else if self.ballots.reports.about(self.node).any(|(node, _)| self.awaits(election, node))
        {
            Wait::Majority
        } else {
            Wait::StateLost
        }
    }

    /// Whether the epoch would replace the state of another history. After a restart, the
    /// first commands may be committed and not yet applied.
    fn is_foreign(&self, epoch: &Epoch) -> bool {
        let is_call = |it: &Entry| it.request.is_some() && it.voters.is_none();
        let has_state = self.applied.index > 0 || self.log.entries_after(0).any(is_call);
        let own = self.log.voters_at(self.applied.index.max(1));
        has_state && !epoch.voters.has_same_history(own)
    }

    fn enter(&mut self, epoch: Epoch, first: Entry) {
        let (base, is_listed) = (epoch.base, self.is_listed_in(&epoch));
        let is_foreign = self.is_foreign(&epoch);
        self.watchdog.restart(self.now, epoch.head);
        self.reset_lag();
        self.on_epoch();
        self.barriers = Barriers::default();
        (self.epoch, self.vote) = (Some(epoch), Vote::default());
        if !is_listed {
            self.role = Role::Unlisted;
        } else if is_foreign && !self.is_volatile() {
            self.role = Role::Excluded;
        } else if base.index >= self.applied.index && self.log.contains(base) {
            self.erase_after(base.index);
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
        self.transfer.download = Download::new(self.limits);
        self.group.was_disconnected = false;
    }
}

#[cfg(test)]
#[cfg(feature = "testing")]
mod fingerprint;
#[cfg(test)]
mod tests;
