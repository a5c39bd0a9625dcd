//! The start of an epoch: `Prepare`, `Report`, `Promise`, and `Force` when no majority has a state.

use std::time::Duration;

use super::super::bootstrap::{Attempt, Rule};
use super::super::epoch::{Epoch, Promises, is_given_up, is_majority};
use super::super::reports::Reports;
use super::super::wire::{Alone, Ballot, Body, Entry, Force, Opening, Position, Promise, Report};
use super::behind::CatchUp;
use super::{Consensus, Role, Vote};
use crate::Wait;
use crate::planted::{Bug, planted};

/// The member with the lowest id prepares at once. The others wait this long, in case it hangs.
const PREPARE_DELAY: Duration = Duration::from_millis(100);

/// Interval between attempts to start an epoch.
pub(in crate::replication) const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Time that an election waits for all members, unless a majority has the same lineage. A late
/// member may have a newer log.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// Time that a replica waits for all reports after its start. A report needs no disk.
const START_TIMEOUT: Duration = Duration::from_millis(300);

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
    prepare_at: Duration,
    last_prepared: u64,
    /// The part of the next promise that comes from the state machine.
    opening: Option<Opening>,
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

impl Consensus {
    /// `seeks_sequencer` if the next ballot on the connections has precedence.
    pub(in crate::replication) fn leave_epoch(&mut self, seeks_sequencer: bool) {
        if let Some(epoch) = self.epoch.take() {
            self.store.keep_evidence(&epoch);
        }
        self.role = Role::Idle;
        let is_first = !seeks_sequencer && self.group.listed().first() == Some(&self.node());
        self.ballots.prepare_at =
            self.now() + if is_first { Duration::ZERO } else { PREPARE_DELAY };
    }

    pub(in crate::replication) fn must_prepare(&self) -> bool {
        self.has_majority() && self.ballots.prepare_at <= self.now()
    }

    /// Makes the next ballot of this replica higher than one that it ignores.
    pub(in crate::replication) fn note_ballot(&mut self, ballot: Ballot) {
        self.ballots.last_prepared = self.ballots.last_prepared.max(ballot.number);
    }

    pub(in crate::replication) const fn reports(&self) -> &Reports {
        &self.ballots.reports
    }

    pub(in crate::replication) const fn report_again(&mut self) {
        self.ballots.must_report = true;
    }

    /// Forgets the reports of the nodes that have left during a direct epoch.
    pub(in crate::replication) fn forget_absent(&mut self) {
        self.ballots.reports.retain(&self.group.members);
    }

    pub(in crate::replication) const fn electing_since(&self) -> Option<Duration> {
        if let Role::Electing(election) = &self.role { Some(election.since) } else { None }
    }

    /// Whether the members may suffice for an epoch, perhaps with the witness.
    fn has_majority(&self) -> bool {
        let is_present = |node: &u32| self.group.members.contains(node);
        self.group.is_usable()
            && (self.counts_as_majority(is_present)
                || (is_present(&self.node()) && self.may_claim()))
    }

    pub(in crate::replication) fn next_ballot(&mut self) -> Ballot {
        let floor = self.local.wall_micros();
        let number = self.ballots.next_number(self.store.promised(), floor, self.local.now);
        Ballot { number, nonce: self.local.nonce() }
    }

    /// Promises a ballot if it is new. The caller must then leave the epoch, and begin the
    /// election.
    pub(in crate::replication) fn accept(&mut self, ballot: Ballot) -> bool {
        if ballot <= self.promised() {
            // The other replicas may accept this ballot, so this one needs a higher one.
            if matches!(self.role, Role::Idle) {
                self.ballots.prepare_at = self.now();
            }
            return false;
        }
        self.store.promise(ballot);
        (self.ballots.reports, self.ballots.must_report) = (Reports::default(), true);
        true
    }

    pub(in crate::replication) fn begin_election(&mut self) {
        if self.has_majority() {
            self.role = Role::Electing(Election { since: self.now(), ..Election::default() });
            self.ballots.prepare_at = self.now() + RETRY_INTERVAL;
        }
    }

    /// The members that have not replied to an election in time.
    pub(in crate::replication) fn silent_members(&self) -> Option<Vec<u32>> {
        self.electing_since().filter(|since| self.now() >= *since + REPORT_TIMEOUT)?;
        let mut silent = self.group.listed();
        silent.retain(|node| *node != self.node() && !self.ballots.reports.has_replied(*node));
        Some(silent)
    }

    /// The report of this replica, if one is due.
    pub(in crate::replication) fn next_report(&mut self) -> Option<Body> {
        if !std::mem::take(&mut self.ballots.must_report) || self.group.members.is_empty() {
            return None;
        }
        let report = self.group.roster.is_admitted.then(|| Report {
            log: self.promise(),
            voters: self.group.roster.voters.clone(),
            observers: self.group.roster.observers.clone(),
            is_volatile: self.is_volatile(),
            is_founder: self.is_founder(),
            acknowledged: self.store.evidence().clone(),
        });
        Some(Body::Report(report.unwrap_or_default()))
    }

    /// Returns whether the replica must leave its epoch.
    pub(in crate::replication) fn on_report(&mut self, from: u32, report: Report) -> bool {
        self.store.check_report(self.local.node, from, &report);
        let was_admitted = self.ballots.reports.get(from).is_some();
        self.ballots.reports.insert(from, report);
        // A node learns late that it is outside, and may have started this epoch before.
        let has_left = was_admitted && self.ballots.reports.get(from).is_none();
        let is_listed = || self.epoch.as_ref().is_some_and(|epoch| self.is_listed_in(epoch));
        (matches!(self.role, Role::Unlisted) && is_listed())
            || (matches!(self.role, Role::Excluded) && has_left)
    }

    pub(in crate::replication) fn on_promise(
        &mut self,
        from: u32,
        promise: Promise,
    ) -> Option<(Epoch, Entry)> {
        let ballot = self.promised();
        let Role::Electing(election) = &mut self.role else { return None };
        election.promises.insert(from, promise);
        Epoch::start(ballot, &election.promises)
    }

    pub(in crate::replication) fn on_force(&mut self, force: &Force) -> Option<(Epoch, Entry)> {
        // This replica may have left the election alone, so its attempt stays open.
        let Role::Electing(election) = &self.role else { return None };
        if self.bootstrap.attempt == Attempt::Sent {
            self.bootstrap.attempt = Attempt::None;
        }
        Epoch::force(self.promised(), &election.promises, force)
    }

    pub(in crate::replication) fn on_alone(
        &self,
        from: u32,
        message: Alone,
    ) -> Option<(Epoch, Entry)> {
        let Role::Electing(election) = &self.role else { return None };
        Some(Epoch::start_alone(self.promised(), &election.promises, from, message))
    }

    /// The promise or the `Force` of this replica, when it is due.
    pub(in crate::replication) fn next_vote(&mut self, is_on_ring: bool) -> Option<Body> {
        let Role::Electing(election) = &self.role else { return None };
        let message = if election.has_promised {
            self.force(election).filter(|_| is_on_ring && !election.has_forced).map(Body::Force)
        } else {
            self.may_promise(election, is_on_ring).then(|| Body::Promise(self.promise()))
        }?;
        if matches!(message, Body::Force(_)) && self.is_founder() {
            self.bootstrap.attempt = Attempt::Sent;
        }
        if let Role::Electing(election) = &mut self.role {
            election.has_forced = std::mem::replace(&mut election.has_promised, true);
        }
        Some(message)
    }

    pub(in crate::replication) fn set_opening(&mut self, opening: Option<Opening>) {
        self.ballots.opening = opening;
    }

    pub(in crate::replication) fn promise(&self) -> Promise {
        let last = self.log().last();
        let voters = self.log().voters_at(last.index).clone();
        let lineage =
            if self.group.was_disconnected { UNKNOWN_LINEAGE } else { self.store.lineage() };
        Promise { id: self.id(), last, voters, lineage, opening: self.ballots.opening.clone() }
    }

    fn may_promise(&self, election: &Election, is_on_ring: bool) -> bool {
        if !self.has_stored_promise() && !planted(Bug::PromisesBeforeWrite) {
            return false;
        }
        let Some(own) = self.ballots.reports.get(self.node()) else { return false };
        let lineage = own.log.voters.lineage;
        let is_undisputed = self.have_strangers_replied()
            && self.ballots.reports.is_majority(&own.voters, |it| it.log.voters.lineage == lineage);
        // The ring decides all other cases, because it reaches every member.
        if !is_on_ring && (!is_undisputed || self.group.was_disconnected) {
            return false;
        }
        // Only the reports of all members can show that the disk has lost entries.
        let doubts_disk = self.store.may_be_old_copy()
            && self.now() < election.since + REPORT_TIMEOUT
            && !planted(Bug::TrustsOldDisk);
        let lacks_reports = doubts_disk && self.now() < election.since + START_TIMEOUT;
        // A newer lineage promises first, and so does a replica with entries that this disk may
        // have lost. Otherwise the epoch could start without them.
        let goes_first = |(node, other): (u32, &Report)| {
            let has_forgotten = doubts_disk || self.store.has_forgotten(self.node(), other);
            (other.log.voters.lineage != lineage || has_forgotten)
                && other.log.last > own.log.last
                && self.awaits(election, node)
        };
        // This promise would mark a loss, so the others first try to start without it.
        let holds_back = self.group.was_disconnected
            && self.now() < election.since + REPORT_TIMEOUT
            && self.ballots.reports.about(self.node()).any(|(node, other)| {
                other.log.lineage != UNKNOWN_LINEAGE && self.awaits(election, node)
            });
        let is_in_turn = ((is_undisputed && !lacks_reports) || self.has_all_reports(election))
            && !self.ballots.reports.about(self.node()).any(goes_first)
            && !holds_back;
        (is_in_turn || planted(Bug::SeatsIgnoreConfiguration))
            && !self.ballots.reports.must_abstain(self.node())
            && !self.lacks_cluster()
    }

    /// Whether a node has reported the lineage of this replica, and can promise in a direct ballot.
    pub(in crate::replication) fn is_undisputed(&self, node: u32) -> bool {
        let lineage = self.latest_voters().lineage;
        self.ballots.reports.get(node).is_some_and(|it| {
            it.has_state() && it.log.voters.lineage == lineage && it.log.lineage != UNKNOWN_LINEAGE
        })
    }

    /// Whether the promise of a node that has reported is still to come.
    pub(in crate::replication) fn awaits_promise(&self, node: u32) -> bool {
        matches!(&self.role, Role::Electing(election) if self.awaits(election, node))
    }

    fn awaits(&self, election: &Election, node: u32) -> bool {
        !election.promises.contains_key(&node) && !self.ballots.reports.must_abstain(node)
    }

    /// Whether the members that the configuration does not list have replied. They may be the
    /// cluster whose newer configuration this node is about to receive.
    fn have_strangers_replied(&self) -> bool {
        let has_replied =
            |node: u32| self.ballots.reports.has_replied(node) || self.group.is_refused(node);
        self.group.members.iter().all(|node| self.group.roster.lists(*node) || has_replied(*node))
    }

    /// Whether a majority has reported, and all other members have reported or timed out.
    fn has_all_reports(&self, election: &Election) -> bool {
        let has_reported = |node: &u32| self.ballots.reports.get(*node).is_some();
        let is_complete =
            self.group.listed().iter().all(has_reported) && self.have_strangers_replied();
        self.counts_as_majority(has_reported)
            && (is_complete || self.now() >= election.since + REPORT_TIMEOUT)
    }

    fn any_report(&self, matches: impl Fn(&Report) -> bool) -> bool {
        self.ballots.reports.about(self.node()).any(|(_, report)| matches(report))
    }

    /// Whether only a first start is possible, in which this replica must not take part.
    fn lacks_cluster(&self) -> bool {
        let may_found = self.first_start().is_some() || planted(Bug::AlwaysFounds);
        !may_found && !self.any_report(|it| it.has_state() || it.is_founder)
    }

    /// Whether this replica may force a first start, without or with all voters.
    fn may_start(&self, election: &Election, is_complete: bool) -> bool {
        let is_restored = self.any_report(Report::has_state);
        let may_exist = self.is_founder() && self.bootstrap.attempt != Attempt::None;
        if may_exist || (is_restored && !self.any_report(Report::has_whole_seed)) {
            return false;
        }
        // The other voters may be about to open the name, and would then need no change of seats.
        let has_waited = self.now() >= election.since + REPORT_TIMEOUT;
        // The host of a daemon may never run the program, and the operator has asked for this.
        let is_requested = self.bootstrap.has_daemons && (is_restored || self.is_founder());
        let is_enough = is_complete || (is_requested && has_waited);
        let Some(first_start) = self.first_start() else {
            return is_enough && (is_restored || planted(Bug::AlwaysFounds));
        };
        let is_new = first_start.rule == Rule::Majority && !is_restored && has_waited;
        first_start.at <= self.now() && (is_enough || is_new)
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
            || self.ballots.reports.about(self.node()).any(|(node, _)| self.awaits(election, node))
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
        is_allowed.then(|| Force {
            nodes: nodes.clone(),
            is_restart,
            wall: self.local.wall_micros(),
        })
    }

    /// Why the election so far does not start an epoch.
    pub(super) fn obstacle(&self, election: &Election) -> Wait {
        let with_state =
            || self.ballots.reports.about(self.node()).filter(|(_, it)| it.has_state());
        let abstains = |node: u32| self.ballots.reports.must_abstain(node);
        if !self.has_all_reports(election) {
            Wait::Majority
        } else if with_state().all(|(node, it)| it.log.voters.is_restored() && !abstains(node)) {
            if self.lacks_cluster() { Wait::NoCluster } else { Wait::FirstStart }
        } else if abstains(self.node()) || with_state().all(|(node, _)| abstains(node)) {
            Wait::OtherHistory
        } else if self
            .ballots
            .reports
            .about(self.node())
            .any(|(node, _)| self.awaits(election, node))
        {
            Wait::Majority
        } else {
            Wait::StateLost
        }
    }

    /// Whether the epoch would replace the state of another history. After a restart, the
    /// first commands may be committed and not yet applied.
    fn is_foreign(&self, epoch: &Epoch, applied: u64) -> bool {
        let is_call = |it: &Entry| it.request.is_some() && it.voters.is_none();
        let has_state = applied > 0 || self.log().entries_after(0).any(is_call);
        let own = self.log().voters_at(applied.max(1));
        has_state && !epoch.voters.has_same_history(own)
    }

    /// Begins an epoch with its first entry. The state machine is at `applied`.
    pub(in crate::replication) fn enter(&mut self, epoch: Epoch, first: Entry, applied: Position) {
        let (base, is_listed) = (epoch.base, self.is_listed_in(&epoch));
        let is_foreign = self.is_foreign(&epoch, applied.index);
        (self.epoch, self.vote) = (Some(epoch), Vote::default());
        if !is_listed {
            self.role = Role::Unlisted;
        } else if is_foreign && !self.is_volatile() {
            self.role = Role::Excluded;
        } else if base.index >= applied.index && self.log().contains(base) {
            self.store.erase_after(base.index);
            self.store.push(first);
            self.follow();
        } else {
            let mut progress = CatchUp::at(applied);
            progress.keep(first);
            self.role = Role::Behind(progress);
        }
    }
}

#[cfg(test)]
#[cfg(feature = "testing")]
mod fingerprint;
#[cfg(test)]
mod tests;
