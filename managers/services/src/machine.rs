//! Replicated state machine of all services: their states, owners and pending requests.
//!
//! A service starts on a node only after proof that nothing of it is running on any other node.
//!
//! All replicas apply the same commands and views in the same total order. No replica reads a
//! clock, so each command contains the time of its sender.
//!
//! The jobs of a node follow from the state alone ([`Services::duty`]). Results for an older
//! generation of a service are ignored.

pub(crate) mod caveats;
pub(crate) mod changes;
pub(crate) mod claims;
mod clones;
mod command;
mod databases;
mod explain;
mod forbidden;
mod freezes;
mod index;
pub(crate) mod leases;
mod lost;
mod modes;
pub(crate) mod promotion;
pub(crate) mod provider;
pub(crate) mod readiness;
mod record;
pub(crate) mod recovery;
mod requests;
pub(crate) mod strays;
mod tasks;
mod transitions;
mod worklist;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use runtime::planted;
use serde::{Deserialize, Serialize};

use self::changes::ChangeReport;
use self::claims::Claims;
use self::freezes::FreezeHistory;
use self::index::LazyIndex;
use self::leases::{GuardedLeases, LeaseStatus};
use self::recovery::Health;
use self::worklist::Worklist;
use crate::policy::{ClusterPolicy, Recovery};
use crate::promotion::Evidence;

pub use self::command::{
    CheckReport, Code, Command, Done, Operation, Outcome, Reply, Request, Ticket,
};
pub use self::explain::{Condition, Explanation};
pub use self::freezes::Freezes;
pub use self::record::{Event, Goal, LocalState, Node, Phase, Service, Waiter};
pub use self::tasks::{Job, Task, jobs};

/// Maximum number of stored events, and of stored replies.
pub const REMEMBERED: usize = 200;

/// Seconds after a stop until the resources of a service, such as its IP address, may be in use by
/// others.
const JUST_NOW: u64 = 60;

/// Maximum length of stored agent output, in bytes.
const MAX_OUTPUT_LEN: usize = 500;

/// Replicated state of the service managers.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Services {
    #[serde(rename = "book")]
    policies: ClusterPolicy,
    nodes: BTreeMap<u32, Node>,
    services: BTreeMap<String, Service>,
    /// Nodes whose managers are in the current view, with the process ids of the managers.
    present: BTreeMap<u32, u32>,
    events: VecDeque<Event>,
    /// Number of events so far.
    replied: u64,
    replies: VecDeque<Reply>,
    /// Unix time of the last command, from the clock of its sender.
    clock: u64,
    /// Newest version of the rules that all managers in the current view support: see
    /// [`runtime::replica`]. It is part of every transferred state: a receiver that reads 0 may
    /// drop the modes and the evidence.
    rules: u32,
    /// Unix time of the failure of each service that has not run since.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    outages: BTreeMap<String, u64>,
    /// Reason for the next start of each service whose present reason will be false by then.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    start_reasons: BTreeMap<String, String>,
    /// Which instances may be promoted, by the name of the primary.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    evidence: BTreeMap<String, Evidence>,
    /// Results of health checks and recent restarts, by service.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    health: BTreeMap<String, Health>,
    /// Nodes whose stored failed starts are part of `health`.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    restored: BTreeSet<u32>,
    /// The new definitions that each manager applies.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    changes: BTreeMap<u32, ChangeReport>,
    /// Nodes other than the owner on which a stop has failed, by service. Each stays until the
    /// service is proven to have stopped there.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    failed_stops: BTreeMap<String, BTreeSet<u32>>,
    #[serde(skip_serializing_if = "Claims::is_empty")]
    claims: Claims,
    #[serde(skip_serializing_if = "FreezeHistory::is_empty")]
    freezes: FreezeHistory,
    /// Nodes that an earlier state has lost while they may have run services.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    lost: BTreeSet<u32>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    guarded: GuardedLeases,
    /// Whether an older manager has taken part, which starts leased services without a guard.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    was_mixed: bool,
    /// The lease of each service. Only in the copy of the state that clients get.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) lease_status: BTreeMap<String, LeaseStatus>,
    /// The copies of the database of each service. Only in the copy of the state that clients get.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) databases: BTreeMap<String, postgresql::view::View>,
    /// The addresses of each service. Only in the copy of the state that clients get.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) addresses: BTreeMap<String, Vec<String>>,
    /// The services with the address of a provider. Only in that copy too.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) providers: BTreeSet<String>,
    /// See [`Services::unresponsive`]. Always empty in the replicas themselves.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) unresponsive: Vec<u32>,
    #[serde(skip)]
    index: LazyIndex,
    #[serde(skip)]
    worklist: Worklist,
}

/// Newest version of the rules that this release supports.
pub(crate) const RULES: u32 = 5;

/// The rules that have added claims, and the evidence of failed starts, checks and copies.
const CLAIM_RULES: u32 = 5;

impl Services {
    /// Policy from the active configuration.
    #[must_use]
    pub const fn policies(&self) -> &ClusterPolicy {
        &self.policies
    }

    /// State of the nodes, by id.
    #[must_use]
    pub const fn nodes(&self) -> &BTreeMap<u32, Node> {
        &self.nodes
    }

    /// State of the services, by name.
    #[must_use]
    pub const fn services(&self) -> &BTreeMap<String, Service> {
        &self.services
    }

    /// Nodes whose managers are in the current view.
    pub fn present(&self) -> impl Iterator<Item = u32> {
        self.present.keys().copied()
    }

    /// Nodes whose managers hang, as the local manager sees it. Their services may have failed.
    #[must_use]
    pub fn unresponsive(&self) -> &[u32] {
        &self.unresponsive
    }

    /// Recent events, oldest first.
    #[must_use]
    pub const fn events(&self) -> &VecDeque<Event> {
        &self.events
    }

    /// Reply to a request; `None` while it is pending.
    #[must_use]
    pub fn reply(&self, ticket: Ticket) -> Option<&Reply> {
        self.replies.iter().find(|reply| reply.ticket == ticket)
    }

    /// Whether the request has been delivered. It may still be pending.
    #[must_use]
    pub fn knows(&self, ticket: Ticket) -> bool {
        let requested = self.index().requested.iter();
        let mut waiters = requested.flat_map(|name| &self.services[name].waiters);
        self.reply(ticket).is_some() || waiters.any(|waiter| waiter.ticket == ticket)
    }

    /// Sets the version of the rules that all managers support.
    pub fn on_rules(&mut self, rules: u32) {
        let was_mixed = (1..CLAIM_RULES).contains(&std::mem::replace(&mut self.rules, rules));
        self.was_mixed = self.has_claims() && (self.was_mixed || was_mixed);
        if !self.has_claims() {
            // The replica of an older manager drops these fields.
            self.claims = Claims::default();
            self.restored.clear();
            self.lost.clear();
            self.guarded.clear();
            self.policies.drop_claims();
            self.health.values_mut().for_each(Health::drop_new_fields);
            self.changes.values_mut().for_each(ChangeReport::drop_new_fields);
            let reports = self.evidence.values_mut().flat_map(|it| it.reports.values_mut());
            reports.for_each(|report| report.key = None);
        }
        self.adapt_freezes_to_rules();
        self.touch_all();
    }

    /// Whether all managers have the rules that give each resource one owner.
    #[must_use]
    pub const fn has_claims(&self) -> bool {
        self.rules >= CLAIM_RULES
    }

    /// A policy as this state would store it.
    pub(crate) fn accept(&self, policies: ClusterPolicy) -> ClusterPolicy {
        let mut policies = policies.with_instances();
        if !self.has_claims() {
            policies.drop_claims();
        }
        policies
    }

    /// Applies a new view, which consists of the participating managers and their process ids.
    pub fn on_view(&mut self, members: impl IntoIterator<Item = (u32, u32)>) {
        let before = std::mem::replace(&mut self.present, members.into_iter().collect());
        for (id, node) in &mut self.nodes {
            let stays = before.get(id).is_some_and(|pid| self.present.get(id) == Some(pid));
            node.here &= stays;
            let clean =
                |service: &Service| service.local_states.get(id) == Some(&LocalState::Clean);
            if node.leaving && !node.here && self.services.values().all(clean) {
                node.leaving = false;
                node.off = Some("it left in order".to_owned());
            }
        }
        let present = self.present.clone();
        self.expire_evidence(|id| before.get(&id) == present.get(&id));
        self.expire_checks(|id| before.get(&id) == present.get(&id));
        if self.policies.contest {
            // The peer stays quorate, so further starts can fail there.
            self.restored.retain(|id| present.contains_key(id) || !before.contains_key(id));
        }
        self.changes.retain(|id, _| before.get(id) == present.get(id));
        if !before.keys().eq(self.present.keys()) {
            for service in self.services.values_mut().filter(|it| !it.frozen) {
                service.tried.clear();
                if service.phase == Phase::Idle && matches!(service.goal, Goal::Pause | Goal::Rest)
                {
                    service.goal = Goal::Run;
                }
            }
        }
        self.touch_all();
        self.settle();
    }

    /// Applies a command from the manager of node `from`.
    pub fn on_command(&mut self, from: u32, command: Command) {
        if command.needs_claims() && !self.has_claims() {
            // An older manager cannot read it, and its replica has to stay equal to this one.
            return;
        }
        let changed = command.service().map(str::to_owned);
        self.apply(from, command);
        match changed {
            Some(name) => self.touch(&name),
            None => self.touch_all(),
        }
        self.settle();
    }

    fn apply(&mut self, from: u32, command: Command) {
        match command {
            Command::Arrive { boot, arrival, first, at } => {
                self.clock = at;
                self.arrive(from, boot, arrival, first);
            }
            Command::Leave { at } => {
                self.clock = at;
                self.nodes.entry(from).or_default().leaving = true;
            }
            Command::Configure(policies, at) => {
                self.clock = at;
                self.configure(*policies);
            }
            Command::Off { node, boot, how, at } => {
                self.clock = at;
                self.off(node, &boot, how);
            }
            Command::Done(done) => {
                self.clock = done.at;
                self.done(from, done);
            }
            Command::Spared { node: id, spared, words, in_vain, at } => {
                self.clock = at;
                if let Some(node) = self.nodes.get_mut(&id).filter(|it| it.spared == spared) {
                    (node.spared, node.words) = (spared + 1, shorten(words));
                    (node.fencer, node.former_fencer) = (None, None);
                    if in_vain {
                        // The device probably switched off another machine, and would do so again.
                        self.blame(id);
                    }
                }
            }
            Command::Again { service, generation, at } => {
                self.clock = at;
                self.end_backoff(&service, generation);
            }
            Command::Unanswered { service, generation, words, stopped, at } => {
                let runs =
                    |it: &&mut Service| it.generation == generation && it.owner == Some(from);
                if let Some(service) = self.services.get_mut(&service).filter(runs) {
                    service.on_unanswered(shorten(words), stopped, at);
                }
            }
            Command::Holds { version, holdings } => self.on_holdings(from, version, &holdings),
            Command::Frozen(stored) => self.restore_freezes(&stored),
            Command::Lost(stored) => self.restore_lost(&stored),
            Command::Guarded(report) => self.on_guarded(&report),
            Command::Lapsed { service, node, generation, at } => {
                self.clock = at;
                self.on_lapse(&service, node, generation);
            }
            Command::Ask(request) => {
                self.clock = request.at;
                self.ask(from, &request);
            }
        }
    }

    fn end_backoff(&mut self, name: &str, generation: u64) {
        let watched = self.watched_copies(name);
        if self.rests(name) == Some(generation)
            && let Some(service) = self.services.get_mut(name)
        {
            if service.goal == Goal::Pause {
                service.goal = Goal::Run;
            }
            service.tried.clear();
            service.retry_stops();
            service.looked.retain(|id| !watched.contains(id));
        }
    }

    fn arrive(&mut self, from: u32, boot: String, arrival: u64, first: bool) {
        self.lost.remove(&from);
        for evidence in self.evidence.values_mut() {
            evidence.reports.remove(&from);
        }
        let node = self.nodes.entry(from).or_default();
        let another = node.boot != boot;
        // After a reboot, no earlier service is still running, whatever caused the reboot.
        let rebooted = another && !node.boot.is_empty();
        // The node was considered stopped but did not reboot, so services may have kept running.
        let survived = node.off.take().is_some() && !rebooted;
        let fresh = first || survived;
        if another {
            *node = Node { boot, ..Node::default() };
        }
        if rebooted {
            self.blame(from);
            let its = |node: &&mut Node| node.former_fencer == Some(from);
            self.nodes.values_mut().filter(its).for_each(|node| node.former_fencer = None);
        }
        let node = self.nodes.entry(from).or_default();
        (node.arrival, node.here, node.leaving) = (arrival, true, false);
        for service in self.services.values_mut() {
            service.looked.remove(&from);
            service.returns |= fresh;
            if rebooted {
                service.local_states.insert(from, LocalState::Clean);
            } else if survived {
                service.local_states.remove(&from);
            }
        }
    }

    fn configure(&mut self, policies: ClusterPolicy) {
        if policies.version < self.policies.version {
            return;
        }
        self.settle_gains();
        let policies = self.accept(policies);
        let before = std::mem::replace(&mut self.policies, policies);
        for (name, policy) in &self.policies.services {
            // The service was being removed, and is now configured again.
            if !before.services.contains_key(name)
                && let Some(service) = self.services.get_mut(name)
            {
                service.goal = if policy.autostart { Goal::Run } else { Goal::Off };
            }
        }
        // A known node that is down cannot run a new service, except in two-node mode.
        let contest = self.policies.contest;
        let innocent = |(id, node): (&u32, &Node)| {
            let away = !self.present.contains_key(id) && !node.boot.is_empty() && !contest;
            (away || node.off.is_some()).then_some((*id, LocalState::Clean))
        };
        let local_states: BTreeMap<u32, LocalState> =
            self.nodes.iter().filter_map(innocent).collect();
        // The replica of an older manager records no time.
        let since = if self.has_claims() { self.clock } else { 0 };
        for name in self.policies.services.keys() {
            let new =
                || Service { local_states: local_states.clone(), since, ..Service::default() };
            self.services.entry(name.clone()).or_insert_with(new);
        }
        if self.has_claims() {
            self.pass_claims(&before);
            self.touch_all();
            self.pass_leases(&before);
        }
        self.on_modes(&before);
    }

    fn off(&mut self, id: u32, boot: &str, how: String) {
        let node = self.nodes.entry(id).or_default();
        let same = node.boot == boot;
        if !same || self.present.contains_key(&id) {
            return;
        }
        (node.here, node.leaving, node.spared) = (false, false, 0);
        (node.fencer, node.former_fencer) = (None, None);
        node.off = Some(how);
        self.blame(id);
        for service in self.services.values_mut() {
            service.local_states.insert(id, LocalState::Clean);
            service.looked.remove(&id);
        }
    }

    /// Records why services failed to stop on a node that was fenced or has rebooted. The same
    /// reasons do not cause fencing again.
    fn blame(&mut self, node: u32) {
        for service in self.services.values_mut().filter(|it| it.owner == Some(node)) {
            // A service fails while its node is being fenced if a new configuration forbids that.
            if matches!(service.phase, Phase::Stopping | Phase::Failed)
                && let Some(LocalState::Stuck(words)) = service.local_states.get(&node)
            {
                let reason = reason(words);
                service.blamed.insert(reason);
            }
        }
    }

    fn done(&mut self, from: u32, done: Done) {
        let Done { service: name, generation, result, .. } = done;
        let here = self.nodes.get(&from).is_some_and(|node| node.here);
        let Some(service) = self.services.get_mut(&name) else { return };
        if !here || service.generation != generation {
            return;
        }
        let phase = Some(service.phase).filter(|_| service.owner == Some(from));
        let looks = matches!(result, Outcome::Runs | Outcome::Absent | Outcome::Partly(_));
        if looks {
            service.looked.insert(from);
        }
        let state = match &result {
            Outcome::Runs | Outcome::Started => LocalState::Runs,
            Outcome::Absent | Outcome::Stopped => LocalState::Clean,
            Outcome::NotStopped(_) if service.sure => LocalState::Clean,
            Outcome::NotStopped(words) => LocalState::Stuck(shorten(words.clone())),
            Outcome::Partly(_) | Outcome::NotStarted(_) | Outcome::Broken(_) => LocalState::Remains,
        };
        service.local_states.insert(from, state);
        match (phase, result) {
            (Some(Phase::Started), Outcome::Broken(words) | Outcome::Partly(words)) => {
                self.broken(&name, &shorten(words));
            }
            (Some(Phase::Starting), Outcome::NotStarted(words) | Outcome::Partly(words)) => {
                self.not_started(&name, from, shorten(words));
            }
            (Some(Phase::Stopping), Outcome::NotStopped(words)) if self.services[&name].sure => {
                let text = "is marked as 'disabled', but some resources may still be allocated";
                self.log_event(&name, &format!("{text}: {}", shorten(words)));
            }
            (None, Outcome::NotStopped(_)) => self.record_failed_stops(&name),
            _ => {}
        }
    }

    /// Handles the failure of a running service according to its recovery policy.
    fn broken(&mut self, name: &str, words: &str) {
        let policy = self.policies.services.get(name).cloned().unwrap_or_default();
        let now = self.clock;
        if self.policies.maintenance {
            return self.leave_broken(name, words);
        }
        let Some(service) = self.services.get_mut(name).filter(|it| !it.frozen) else { return };
        let owner = service.owner;
        let expires = policy.restart_expire != 0 && !planted!(RestartsNeverExpire);
        let fresh = |at: &u64| !expires || at + policy.restart_expire > now;
        service.restarts.retain(fresh);
        let limit = usize::try_from(policy.max_restarts).unwrap_or(usize::MAX);
        let count = service.restarts.len().saturating_sub(usize::from(planted!(OneRestartMore)));
        let again = limit == 0 || count < limit;
        service.goal = Goal::Run;
        let mut why = format!("it failed: {words}");
        match policy.recovery {
            Recovery::Disable => service.goal = Goal::Off,
            Recovery::Restart | Recovery::RestartDisable if again => {
                if limit > 0 {
                    service.restarts.push(now);
                }
                service.count += 1;
                service.target = owner;
            }
            Recovery::RestartDisable => service.goal = Goal::Off,
            Recovery::Restart => {
                service.restarts.clear();
                service.avoid = owner;
                why = format!("{why}; it was restarted {limit} times before, and moves");
            }
            Recovery::Relocate if planted!(RelocatesInPlace) => service.target = owner,
            Recovery::Relocate => service.avoid = owner,
        }
        service.recovers = true;
        if service.goal == Goal::Run {
            self.count_restart(name, words);
        }
        self.enter(name, Phase::Stopping, &why);
    }

    fn not_started(&mut self, name: &str, from: u32, words: String) {
        let once = self.policies.services.get(name).map(|policy| policy.recovery);
        let Some(service) = self.services.get_mut(name) else { return };
        // A start on another node after the loss of a node is not a restart.
        let restarts = service.ran && service.last_owner == Some(from);
        if service.recovers && restarts && once == Some(Recovery::RestartDisable) {
            service.goal = Goal::Off;
        }
        let why = format!("it did not start on {}: {words}", self.policies.name(from));
        service.tried.insert(from, words.clone());
        self.record_failed_start(name, from, words);
        self.enter(name, Phase::Stopping, &why);
    }

    /// Moves a service to another phase, which starts a new generation.
    fn enter(&mut self, name: &str, phase: Phase, why: &str) {
        let Some(service) = self.services.get_mut(name) else { return };
        let goes_on = match service.phase {
            Phase::Idle => self.clock <= service.since + JUST_NOW,
            // The start failed, perhaps because another machine uses the address of the service.
            Phase::Starting => false,
            Phase::New | Phase::Started | Phase::Stopping | Phase::Failed => true,
        };
        let rests = phase == Phase::Idle && service.goal != Goal::Run;
        service.ran = phase == Phase::Started || service.ran && goes_on && !rests;
        service.phase = phase;
        service.generation += 1;
        service.since = self.clock;
        service.on_unanswered(String::new(), false, 0);
        if service.why != why {
            self.start_reasons.remove(name);
            why.clone_into(&mut service.why);
        }
        if phase == Phase::Started {
            self.claims.on_started(name);
        }
        if let Some(evidence) = self.evidence.get_mut(name)
            && matches!(phase, Phase::Started | Phase::Stopping)
        {
            (evidence.consent, evidence.is_new) = (None, false);
        }
        if phase == Phase::Started || matches!(service.goal, Goal::Off | Goal::Rest) {
            self.outages.remove(name);
        } else if service.recovers || !service.tried.is_empty() {
            self.outages.entry(name.to_owned()).or_insert(self.clock);
        }
        self.log_event(name, why);
    }

    /// Sets the reason that the next start shows instead of the present one.
    fn set_start_reason(&mut self, name: &str, why: &str) {
        self.start_reasons.insert(name.to_owned(), why.to_owned());
    }

    /// Unix time of the failure of a service that has not run since, or else of its last change.
    fn since(&self, name: &str, service: &Service) -> u64 {
        let since = if service.since == 0 { self.clock } else { service.since };
        self.outages.get(name).copied().unwrap_or(since)
    }

    fn log_event(&mut self, name: &str, why: &str) {
        let Some(service) = self.services.get(name) else { return };
        self.log_state(name, service.state().0, why);
    }

    fn log_state(&mut self, name: &str, state: &str, why: &str) {
        let Some(service) = self.services.get(name) else { return };
        self.replied += 1;
        self.events.push_back(Event {
            number: self.replied,
            at: self.clock,
            service: name.to_owned(),
            state: state.to_owned(),
            node: service.owner.or(service.last_owner),
            why: why.to_owned(),
        });
        if self.events.len() > REMEMBERED {
            self.events.pop_front();
        }
    }
}

/// Extracts the reason of a failed stop from the output of an agent. Numbers, paths, quoted names,
/// words in brackets and repetitions are left out, because they differ between nodes and attempts.
pub(crate) fn reason(words: &str) -> String {
    let word = |word: &&str| !word.is_empty() && word.chars().all(char::is_alphabetic);
    let words: BTreeSet<&str> = words.split_whitespace().filter(word).collect();
    words.into_iter().collect::<Vec<_>>().join(" ")
}

/// Truncates the output of an agent to its end, which contains the reason.
pub(crate) fn shorten(mut words: String) -> String {
    let surplus = words.len().saturating_sub(MAX_OUTPUT_LEN);
    let cut = (surplus..words.len()).find(|at| words.is_char_boundary(*at)).unwrap_or(0);
    words.drain(..cut);
    words
}

#[cfg(test)]
mod tests;
