//! The part of a node in [`crate::promotion`]: observes the primaries, reports their keys, and
//! permits or refuses each promotion on this node.
//!
//! The observations follow from the phases and generations of services alone. So they work
//! although the node agent does not see every intermediate state.
//!
//! The register and the replicated state reach a manager on different ways. It therefore swaps a
//! key only when the state has its report of that key: such a state is no older than the key.

mod keys;
mod upkeep;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use client::register::{Failure, Stamp, View};
use resources::Vetoes;
use runtime::outbox::Outbox;
use runtime::planted;
use runtime::witness::{Request, WitnessView};

use self::keys::Keys;
pub use self::keys::Swap;
use super::NodeAgent;
use crate::machine::promotion::Message;
use crate::machine::{Job, Outcome, Phase, Service, Services, shorten};
use crate::promotion::doubts::Doubts;
use crate::promotion::legacy::agent::{Legacy, Local, Records};
use crate::promotion::{Evidence, Key, KeyReport, KeyState, Obstacle, Report};

/// Longest time between two steps while there is a promotable clone.
const STEP_INTERVAL: Duration = Duration::from_secs(5);

/// After a longer time without a step, the node may have been dropped from the cluster unnoticed.
const MAX_PAUSE: Duration = Duration::from_secs(15);

/// Time for which a promotion waits for reports and for its record.
pub(crate) const PERMIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a promotion is refused on this node.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PermitError {
    #[error("the witness has not recorded the promotion")]
    NoGrant,
    #[error("the record of the promotion could not be stored")]
    NotStored,
    #[error("the register has not recorded the promotion: {0}")]
    NotSwapped(Failure),
    /// An [`Obstacle`], described with the names of its nodes.
    #[error("{0}")]
    Obstacle(String),
}

/// The state of one node.
#[derive(Debug)]
pub struct Promotions {
    me: u32,
    keys: Keys,
    legacy: Legacy,
    vetoes: Vetoes,
    /// Primaries that a change may have demoted here, whatever the state shows.
    pub(crate) demoted: BTreeSet<String>,
    /// Primaries whose stop has begun here since they last ran. The state may have adopted one
    /// during its stop, and then shows it as running.
    stopped: BTreeSet<String>,
    observed: BTreeMap<String, Observed>,
    /// Time of the last observation.
    now: Duration,
    outbox: Outbox<Message>,
    messages: Vec<Message>,
}

/// Observations about one clone since this node last joined the managers.
#[derive(Debug, Default)]
struct Observed {
    report: Report,
    /// Whether the old rule decides.
    is_legacy: bool,
    /// Generation of the local instance while it runs.
    run: Option<u64>,
    /// Whether the instance has been listed beside the running primary during that time.
    has_followed: bool,
    /// Whether any primary has been seen running.
    has_watched: bool,
    /// See [`KeyReport::may_restart`].
    may_restart: bool,
    /// The primary in the last committed key.
    last: Option<u32>,
    attempt: Option<Attempt>,
}

/// A promotion that waits.
#[derive(Debug)]
struct Attempt {
    generation: u64,
    since: Duration,
    /// The last swap, and its result.
    tag: Option<u64>,
    result: Result<(), Failure>,
}

impl Promotions {
    /// Guards the promotions of a node agent, beginning with the records from its disk.
    pub fn attach(agent: &mut NodeAgent, records: Records) {
        let (keys, vetoes, observed, now, outbox, messages) = Default::default();
        let (me, (demoted, stopped)) = (agent.me, Default::default());
        let legacy = Legacy::new(me, records, Duration::from_millis(agent.arrival));
        agent.promotions = Some(Self {
            me,
            keys,
            legacy,
            vetoes,
            demoted,
            stopped,
            observed,
            now,
            outbox,
            messages,
        });
    }

    /// The state that was attached to a node agent.
    pub const fn of(agent: &mut NodeAgent) -> Option<&mut Self> {
        agent.promotions.as_mut()
    }

    /// The records, if the disk lacks some of them.
    #[must_use]
    pub fn unstored(&self) -> Option<&Records> {
        self.legacy.unstored()
    }

    /// Reports that these records are on the disk.
    pub fn set_stored(&mut self, records: Records) {
        self.legacy.set_stored(records);
    }

    /// Sets the latest answers of the local agents.
    pub fn set_vetoes(&mut self, vetoes: Vetoes) {
        self.vetoes = vetoes;
    }

    /// Sets the view of `cluster-witness vote`; `None` if the configuration has no witness.
    pub fn set_witness(&mut self, view: Option<WitnessView>) {
        self.legacy.view = view;
    }

    /// Sets the view of the keys of all clones. Until the first call, there is no register.
    pub fn set_register(&mut self, view: View) {
        self.keys.view = view;
    }

    /// Reports the result of a swap, after a view that is at least as new.
    pub fn on_swapped(&mut self, tag: u64, result: Result<Stamp, Failure>) {
        self.keys.on_swapped(self.now, tag, result.is_ok());
        let mut attempts = self.observed.values_mut().filter_map(|it| it.attempt.as_mut());
        if let Some(attempt) = attempts.find(|it| it.tag == Some(tag)) {
            attempt.result = result.map(drop);
        }
    }

    /// The messages of the last step, to be sent before its commands.
    pub fn take_messages(&mut self) -> Vec<Message> {
        std::mem::take(&mut self.messages)
    }

    /// The swaps of the last step. Each must get a result.
    pub fn take_swaps(&mut self) -> Vec<Swap> {
        std::mem::take(&mut self.keys.swaps)
    }

    /// Whether the last step asks for the founding of the register.
    pub fn take_founding(&mut self) -> bool {
        std::mem::take(&mut self.keys.founds)
    }

    /// The requests of the last step for `cluster-witness vote`.
    pub fn take_requests(&mut self) -> Vec<Request> {
        std::mem::take(&mut self.legacy.requests)
    }

    /// Discards the observations, because others may have acted without this node.
    pub(super) fn forget(&mut self) {
        self.observed.clear();
        self.legacy.retain(|_| false);
        self.outbox.clear();
    }

    pub(super) fn deadlines(&self) -> impl Iterator<Item = Duration> {
        let idle = self.observed.values().take(1).map(|_| self.now + STEP_INTERVAL);
        let own = self.legacy.deadlines().chain(self.keys.deadlines());
        self.outbox.deadlines().chain(own).chain(idle)
    }

    /// Notes that the node agent runs at this time.
    pub(super) fn wake(&mut self, now: Duration) {
        self.legacy.wake(now);
        if now > std::mem::replace(&mut self.now, now) + MAX_PAUSE {
            self.forget();
        }
    }

    /// Updates the observations, the keys and the records, and reports them.
    pub(super) fn observe(&mut self, services: &Services) {
        for (name, removed) in self.observed.iter().filter(|(it, _)| !services.is_primary(it)) {
            removed.last.into_iter().for_each(|node| self.legacy.set_heir(name, node));
        }
        self.observed.retain(|name, _| services.is_primary(name));
        if !services.has_claims() {
            self.legacy.unmark();
        }
        let mut needed = Vec::new();
        for (clone, name) in services.primaries() {
            let Some(primary) = services.services().get(name) else { continue };
            self.legacy.inherit(services, name, &services.policies().clones[clone].instance.claims);
            let veto = self.vetoes.get(clone).cloned().map(shorten);
            let report = self.report(services, name, primary, veto);
            if services.evidence(name).and_then(|it| it.reports.get(&self.me)) != Some(&report) {
                needed.push(Message::Report(name.clone(), report.clone()));
            }
            self.observed.entry(name.clone()).or_default().report = report;
        }
        let is_legacy = |name: &str| self.observed.get(name).is_some_and(|it| it.is_legacy);
        self.legacy.retain(is_legacy);
        if services.has_claims() {
            if self.keys.view.is_current() {
                self.legacy.release_topics(services, is_legacy);
            }
            self.keep_keys(services);
        }
        self.outbox.on_view(services.present());
        self.messages.extend(self.outbox.due(self.now, needed, Message::eq));
    }

    fn report(
        &mut self,
        services: &Services,
        name: &str,
        primary: &Service,
        veto: Option<String>,
    ) -> Report {
        let key = services.has_claims().then(|| self.key_report(services, name));
        let record = self.legacy.reported(name);
        let mut report = Report { veto, key, record, ..Report::default() };
        let is_legacy = report.key.as_ref().is_none_or(|key| {
            self.evidence_with(services, name, report.clone()).needs_legacy(&key.state)
        });
        let may_be_demoted = self.may_be_demoted(name);
        let observed = self.observed.entry(name.to_owned()).or_default();
        observed.is_legacy = is_legacy;
        observed.follow(services, name, self.me, &mut report);
        if is_legacy {
            let local = Local { primary, may_be_demoted };
            self.legacy.observe(services, name, local, &mut report);
        } else {
            self.legacy.end_run(name);
        }
        report
    }

    /// The evidence of the state, with a newer report of this node.
    fn evidence_with(&self, services: &Services, name: &str, own: Report) -> Evidence {
        let mut evidence = services.evidence(name).cloned().unwrap_or_default();
        evidence.reports.insert(self.me, own);
        evidence
    }

    fn key_report(&mut self, services: &Services, name: &str) -> KeyReport {
        let (me, origin) = (self.me, self.keys.view.era.as_ref().map(|era| era.origin));
        let copy = self.keys.view.copies.get(&me).copied();
        let state = match (self.keys.wait(), self.keys.listing(name)) {
            (Some(wait), _) => wait,
            (None, None) if self.keys.inheritance(services, name).is_some() => KeyState::Pending,
            (None, None) => KeyState::Missing,
            (None, Some((stamp, listing))) => KeyState::Present(Key {
                stamp: stamp.to_string(),
                primary: listing.primary,
                is_listed: copy.is_some_and(|copy| {
                    listing.has(me, copy) || planted!(AnyCopyIsListed) && listing.primary == me
                }),
                age: copy.and_then(|copy| listing.age(me, copy)),
                is_full: listing.is_full(),
                is_ahead: !self.legacy.retire(name, origin.unwrap_or_default(), &listing.base),
            }),
        };
        let past = self.legacy.past(name, self.keys.view.era.as_ref());
        let may_be_lost =
            state == KeyState::Missing && Doubts::include(&self.keys.view, services, name);
        KeyReport { state, copy, past, may_be_lost, may_restart: false }
    }

    /// Notes the next job of a service. Returns its outcome if it need not run: a primary that was
    /// adopted during its stop needs a new promotion, even if the stop has failed.
    pub(super) fn begin_job(&mut self, all: &Services, name: &str, job: Job) -> Option<Outcome> {
        if job == Job::Stop && all.is_primary(name) {
            self.stopped.insert(name.to_owned());
        }
        let is_broken = job == Job::Watch && self.stopped.contains(name) && !all.is_held(name);
        is_broken.then(|| Outcome::Broken("its demotion had already begun".to_owned()))
    }

    /// Notes the outcome of a job.
    pub(super) fn end_job(&mut self, name: &str, outcome: &Outcome) {
        if matches!(outcome, Outcome::Runs | Outcome::Started) {
            self.stopped.remove(name);
        }
    }

    fn may_be_demoted(&self, name: &str) -> bool {
        self.demoted.contains(name) || self.stopped.contains(name)
    }

    /// Whether a service may start here, or why not. `None` until that is decided and recorded.
    pub(super) fn permit(
        &mut self,
        services: &Services,
        name: &str,
        generation: u64,
    ) -> Option<Result<(), PermitError>> {
        let Some(observed) = self.observed.get_mut(name) else { return Some(Ok(())) };
        let new = Attempt { generation, since: self.now, tag: None, result: Err(Failure::Waiting) };
        let attempt = observed.attempt.take().filter(|it| it.generation == generation);
        let attempt = observed.attempt.insert(attempt.unwrap_or(new));
        let Err(failure) = attempt.result.clone() else { return Some(Ok(())) };
        let is_late = self.now >= attempt.since + PERMIT_TIMEOUT;
        let (report, is_legacy) = (observed.report.clone(), observed.is_legacy);
        let state = report.key.as_ref().map(|it| it.state.clone());
        let can_swap = matches!(state, Some(KeyState::Missing | KeyState::Present(_)));
        if is_legacy && !matches!(state, Some(KeyState::Pending | KeyState::Waiting)) {
            if let Err(why) = self.legacy.permit(services, name, generation)? {
                return Some(Err(why));
            }
        } else {
            let (evidence, nodes) =
                (self.evidence_with(services, name, report), services.instance_nodes(name));
            match evidence.obstacle(self.me, &nodes, |id| services.presence(id)) {
                Some(Obstacle::Pending | Obstacle::Register) if !is_late => return None,
                Some(obstacle) => {
                    let text = obstacle.text(|id| services.policies().name(id));
                    return Some(Err(PermitError::Obstacle(text)));
                }
                None => {}
            }
        }
        if !can_swap || planted!(PromotedWithoutSwap) {
            return Some(Ok(()));
        }
        if is_late {
            return Some(Err(PermitError::NotSwapped(failure)));
        }
        let tag = self.record_promotion(services, name)?;
        self.observed.get_mut(name)?.attempt.as_mut()?.tag = Some(tag);
        None
    }
}

impl Observed {
    /// Updates the observations for the rule of the register, and adds them to the report.
    fn follow(&mut self, services: &Services, name: &str, me: u32, report: &mut Report) {
        let Some(primary) = services.services().get(name) else { return };
        let instance = services.instance_for(name, me).map(|(_, it)| it);
        let is_checked = |it: &&Service| it.phase == Phase::Started && !it.stopped && !it.frozen;
        let counts = report.veto.is_none() && !self.is_legacy;
        let run = instance.filter(is_checked).filter(|_| counts).map(|it| it.generation);
        self.has_followed &= std::mem::replace(&mut self.run, run) == run;
        self.has_watched |= primary.owner.is_some_and(|id| services.is_seen_on(primary, id));
        self.may_restart &= counts && primary.owner.or(primary.last_owner) == Some(me);
        if let Some(key) = report.present_key() {
            let is_named = key.is_listed && primary.owner == Some(key.primary);
            self.has_followed |= run.is_some() && is_named && services.follows(name, me);
            self.may_restart &= key.is_listed && key.primary == me;
            self.may_restart |= is_named && key.primary == me && services.is_seen_on(primary, me);
            self.last = Some(key.primary);
        }
        report.is_current = self.has_followed;
        report.key.iter_mut().for_each(|key| key.may_restart = self.may_restart);
    }
}

#[cfg(test)]
mod tests;
