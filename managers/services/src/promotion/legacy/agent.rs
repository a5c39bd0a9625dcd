//! The part of a node in the old rule: observes the primaries, keeps their records, and permits or
//! refuses each promotion.

use std::collections::BTreeMap;
use std::time::Duration;

use runtime::planted;
use runtime::witness::{Request, WitnessView};

use super::LastPrimary;
use super::ballot::Ballot;
use crate::machine::{Phase, Service, Services};
use crate::node_agent::promotion::{PERMIT_TIMEOUT, PermitError};
use crate::promotion::{Obstacle, Report};

/// Interval at which the node of a primary advances its record.
const TICK: Duration = Duration::from_secs(5);

/// The records of a node, by the names of the primaries.
pub type Records = BTreeMap<String, LastPrimary>;

/// The state of one node.
#[derive(Debug)]
pub(crate) struct Legacy {
    pub(super) me: u32,
    pub(crate) records: Records,
    /// The records on disk. Only these are reported.
    pub(super) stored: Records,
    pub(super) observed: BTreeMap<String, Observed>,
    /// The last generation in which each primary has run here. It outlasts the observations.
    last_runs: BTreeMap<String, u64>,
    /// Start of the manager, as the time since 1970.
    began: Duration,
    /// Time of the last observation.
    now: Duration,
    /// `None` without a witness.
    pub(crate) view: Option<WitnessView>,
    pub(super) ballots: BTreeMap<String, Ballot>,
    pub(crate) requests: Vec<Request>,
}

/// A primary as this node knows it.
#[derive(Clone, Copy)]
pub(crate) struct Local<'s> {
    pub(crate) primary: &'s Service,
    /// It may have been demoted here, whatever the state shows.
    pub(crate) may_be_demoted: bool,
}

/// Observations about one clone since this node last joined the managers.
#[derive(Debug, Default)]
pub(super) struct Observed {
    /// Whether the state contains a report of this node from that time. An earlier state may be
    /// out of date.
    pub(super) is_fresh: bool,
    /// Generation of the local instance while it runs, and the time since which it has been seen.
    run: Option<(u64, Duration)>,
    /// Whether the instance has run beside the primary during that time.
    has_followed: bool,
    /// Whether the local instance is or was the last primary.
    pub(super) is_last: bool,
    /// Whether that primary has been seen running.
    has_run: bool,
    /// Generation of the primary and time when this node last advanced the record.
    ticked: (u64, Duration),
    /// The promotion that waits: its generation, the start of the wait, and whether it is recorded.
    attempt: Option<(u64, Duration, bool)>,
}

impl Observed {
    /// Whether the local instance has missed no primary. A promotion that has not succeeded adds
    /// nothing to what was known before it.
    fn is_current(&self, record: Option<&LastPrimary>) -> bool {
        self.is_last && !record.is_some_and(LastPrimary::is_tentative) || self.has_followed
    }
}

impl Legacy {
    pub(crate) fn new(me: u32, records: Records, began: Duration) -> Self {
        let (observed, last_runs, now, view, ballots, requests) = Default::default();
        let stored = records.clone();
        Self { me, records, stored, observed, last_runs, began, now, view, ballots, requests }
    }

    pub(crate) fn unstored(&self) -> Option<&Records> {
        (self.records != self.stored).then_some(&self.records)
    }

    pub(crate) fn set_stored(&mut self, records: Records) {
        // A write that began before a rename lacks the new name.
        self.stored.retain(|name, _| self.records.contains_key(name));
        self.stored.extend(records);
    }

    /// Discards the observations of the other primaries.
    pub(crate) fn retain(&mut self, keeps: impl Fn(&str) -> bool) {
        self.observed.retain(|name, _| keeps(name));
    }

    /// Gives a primary a new term when this rule observes it again, which voids its key.
    pub(crate) fn end_run(&mut self, name: &str) {
        self.last_runs.remove(name);
    }

    pub(crate) fn deadlines(&self) -> impl Iterator<Item = Duration> {
        self.observed.values().map(|it| it.ticked.1 + TICK)
    }

    pub(crate) fn wake(&mut self, now: Duration) {
        self.requests.clear();
        self.now = now;
    }

    /// The record for the other nodes.
    pub(crate) fn reported(&self, name: &str) -> LastPrimary {
        self.stored.get(name).map(LastPrimary::for_report).unwrap_or_default()
    }

    /// Updates the observations and the record of a clone, and completes the report.
    pub(crate) fn observe(
        &mut self,
        services: &Services,
        name: &str,
        local: Local<'_>,
        report: &mut Report,
    ) {
        report.is_current =
            self.observe_clone(services, name, local.primary, report.veto.is_some());
        self.update_record(services, name, local);
        report.run = self.observed[name].run.map(|(_, since)| since);
        report.confirmed = self.confirmed_runs(services, name, local);
        self.step_witness(services, name, report);
    }

    /// Returns whether the local instance has missed no primary.
    fn observe_clone(&mut self, all: &Services, name: &str, primary: &Service, veto: bool) -> bool {
        let observed = self.observed.entry(name.to_owned()).or_default();
        let instance = all.instance_for(name, self.me).map(|(_, it)| it);
        let is_checked = |it: &&Service| it.phase == Phase::Started && !it.stopped && !it.frozen;
        let report = |id: u32| all.evidence(name)?.reports.get(&id);
        observed.is_fresh |= report(self.me).is_some_and(|it| !it.is_current);
        let counts = observed.is_fresh && !veto;
        let generation = instance.filter(is_checked).filter(|_| counts).map(|it| it.generation);
        if observed.run.map(|(it, _)| it) != generation {
            observed.run = generation.map(|it| (it, self.now));
            observed.has_followed = false;
        }
        if let Some(((_, since), owner)) = observed.run.zip(primary.owner) {
            let is_confirmed = owner == self.me
                || report(owner).is_some_and(|it| it.confirmed.get(&self.me) == Some(&since))
                || planted!(RunUnconfirmed);
            observed.has_followed |= is_confirmed && all.follows(name, self.me);
        }
        let is_last = primary.owner.or(primary.last_owner) == Some(self.me);
        observed.is_last &= is_last;
        observed.has_run &= observed.is_last;
        observed.is_current(self.records.get(name))
    }

    /// The runs that other nodes report while the primary runs here.
    fn confirmed_runs(
        &self,
        services: &Services,
        name: &str,
        local: Local<'_>,
    ) -> BTreeMap<u32, Duration> {
        let is_primary = self.observed[name].is_fresh
            && local.primary.owner == Some(self.me)
            && !local.may_be_demoted;
        let reports = services.evidence(name).into_iter().flat_map(|it| &it.reports);
        reports
            .filter(|(id, _)| is_primary && **id != self.me && services.follows(name, **id))
            .filter_map(|(id, report)| Some((*id, report.run?)))
            .collect()
    }

    fn update_record(&mut self, services: &Services, name: &str, local: Local<'_>) {
        let (me, now, Local { primary, may_be_demoted }) = (self.me, self.now, local);
        let Observed { is_fresh, is_last, .. } = self.observed[name];
        if is_fresh && !is_last && services.is_seen_on(primary, me) {
            self.adopt(services, name, primary.generation);
        }
        let Some(observed) = self.observed.get_mut(name) else { return };
        let reports = || services.evidence(name).into_iter().flat_map(|it| &it.reports);
        let record = self.records.entry(name.to_owned()).or_default();
        if !observed.is_last {
            // Only a node that is known to be current passes its record on, or one that is being
            // promoted with consent: without the witness, it waits until most nodes have stored it.
            let consent = services.evidence(name).and_then(|it| it.consent);
            let chosen = primary.owner.filter(|id| consent == Some(*id));
            let is_source = |&(&id, it): &(&u32, &Report)| {
                it.record.primary == id
                    && (it.is_current || chosen == Some(id) && it.record.is_tentative())
            };
            for (_, report) in reports().filter(is_source).filter(|(id, _)| **id != me) {
                if report.record.covers(record) {
                    // An unfinished promotion says nothing about the data of this node.
                    let before = report.record.is_tentative().then(|| record.settled().clone());
                    let is_in_sync = record.is_in_sync;
                    let claims = std::mem::take(&mut record.claims);
                    record.clone_from(&report.record);
                    record.claims = claims;
                    (record.before, record.is_in_sync) = (before.map(Box::new), is_in_sync);
                }
            }
            return;
        }
        let nodes = services.instance_nodes(name);
        let mut secondaries = record.secondaries.clone();
        let runs = services.is_seen_on(primary, me);
        if runs {
            observed.has_run = true;
            self.last_runs.insert(name.to_owned(), primary.generation);
            let counts = |id: &u32| !may_be_demoted || record.secondaries.contains(id);
            let follows = |id: &u32| *id != me && services.follows(name, *id) && counts(id);
            secondaries = nodes.iter().copied().filter(follows).collect();
        }
        let is_due = runs && (record.is_tentative() || now >= observed.ticked.1 + TICK)
            || observed.ticked.0 != primary.generation
            || (&nodes, &secondaries) != (&record.nodes, &record.secondaries)
            || runs && reports().any(|(_, it)| !record.covers(&it.record));
        if is_due {
            record.advance(reports().filter(|_| runs).map(|(_, it)| &it.record));
            if runs && reports().any(|(_, it)| !record.covers(&it.record)) {
                // This node was wiped or restored, and now has the numbers of another primary.
                record.promote(me);
            }
            (record.nodes, record.secondaries) = (nodes, secondaries);
            record.before.take_if(|_| runs);
            observed.ticked = (primary.generation, now);
        }
    }

    /// Records a primary that was found running here. One that has run all the time keeps its term:
    /// if this node is lost before it has reported a new one, the records diverge.
    fn adopt(&mut self, services: &Services, name: &str, generation: u64) {
        let is_own = self.records.get(name).is_some_and(|it| it.primary == self.me);
        if is_own && self.last_runs.get(name) == Some(&generation) {
            self.observed.entry(name.to_owned()).or_default().is_last = true;
        } else {
            self.begin_term(services, name, self.me);
        }
    }

    /// Records the promotion of the instance on a node. It supersedes all known records.
    fn begin_term(&mut self, services: &Services, name: &str, node: u32) -> &mut LastPrimary {
        let reports = services.evidence(name).into_iter().flat_map(|it| it.reports.values());
        let record = self.records.entry(name.to_owned()).or_default();
        record.advance(reports.map(|it| &it.record));
        record.promote(node);
        // Each node records the primary of an old manager by itself, with the same result.
        if node == self.me {
            record.identify(u64::try_from((self.began + self.now).as_micros()).unwrap_or(u64::MAX));
        }
        record.nodes = services.instance_nodes(name);
        let observed = self.observed.entry(name.to_owned()).or_default();
        observed.is_last = node == self.me;
        observed.ticked = (services.services()[name].generation, self.now);
        record
    }

    /// Whether a service may start here, or why not. `None` until that is decided, and until the
    /// other members have received the stored record of a promotion.
    pub(crate) fn permit(
        &mut self,
        services: &Services,
        name: &str,
        generation: u64,
    ) -> Option<Result<(), PermitError>> {
        let (is_granted, is_covered) = self.witness_permits(services, name);
        let observed = self.observed.get_mut(name)?;
        let attempt = observed.attempt.take().filter(|it| it.0 == generation);
        let (_, since, is_recorded) =
            *observed.attempt.insert(attempt.unwrap_or((generation, self.now, false)));
        let is_late = self.now >= since + PERMIT_TIMEOUT;
        let mut evidence = services.evidence(name).cloned().unwrap_or_default();
        let reported = evidence.reports.get_mut(&self.me);
        if is_recorded {
            let is_known = reported.is_some_and(|it| it.record.covers(&self.records[name]));
            let why = if is_known { PermitError::NoGrant } else { PermitError::NotStored };
            // A restart of the same primary risks no more than its continued run would.
            let is_covered = is_covered || observed.has_run;
            return (is_known && is_covered).then_some(Ok(())).or(is_late.then_some(Err(why)));
        }
        let record = self.records.get(name).cloned().unwrap_or_default();
        let mut is_listed = false;
        if let Some(reported) = reported {
            // The last report may be out of date.
            reported.is_current = observed.is_current(Some(&record));
            reported.record.before.clone_from(&record.before);
            is_listed = reported.is_listed;
            reported.is_listed &= is_granted;
        }
        let nodes = services.instance_nodes(name);
        match evidence.legacy_obstacle(self.me, &nodes, |id| services.presence(id)) {
            Some(Obstacle::Pending) if !is_late => None,
            Some(_) if is_listed && !is_granted => is_late.then_some(Err(PermitError::NoGrant)),
            Some(obstacle) => {
                Some(Err(PermitError::Obstacle(obstacle.text(|id| services.policies().name(id)))))
            }
            None => {
                observed.attempt = Some((generation, since, true));
                // Only the last primary keeps its right if the start fails.
                evidence.consent = None;
                let obstacle =
                    evidence.legacy_obstacle(self.me, &nodes, |id| services.presence(id));
                let was_secondary = !record.is_blank() && record.primary != self.me;
                let is_tentative = record.is_tentative() || was_secondary || obstacle.is_some();
                self.begin_term(services, name, self.me).before =
                    is_tentative.then(|| Box::new(record.settled().clone()));
                None
            }
        }
    }
}
