//! Recovery after a failed health check, and the record of restarts and failed starts.
//!
//! A failed check stops a service only if it can start at once on a node that has not been tried
//! since the checks last passed. So a check that fails everywhere leaves the service running. Every
//! node checks the gateways, and the service moves only to a node that reaches them.
//!
//! Each node stores its own failed starts, and reports them once to a state that lacks them. From
//! then on the state is right, and the node copies it. So an absent node cannot undo a `clear`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use postgresql::view::Fitness;
use serde::{Deserialize, Serialize};

use super::provider::ProviderReport;
use super::{Code, Goal, Phase, Service, Services, shorten};
use crate::policy::{Policy, Recovery};

/// Seconds for which a restart is counted, and the maximum number for one service.
const RESTART_WINDOW: u64 = 86_400;
const MAX_RESTARTS: usize = 100;

/// A service is in a crash loop with this many restarts within this many seconds.
const LOOP_RESTARTS: usize = 3;
const LOOP_WINDOW: u64 = 900;

/// The output of the agents in the failed starts on one node, by service.
pub(crate) type FailedStarts = BTreeMap<String, String>;

/// Result of the checks of a service on one node. That of several checks is the maximum.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CheckOutcome {
    Passes,
    /// There were too few attempts for a result.
    Pending,
    /// A check cannot be made, or is new and has never passed. This causes no recovery.
    Unknown(String),
    Fails(String),
}

/// The checks of a service, as one node reports them.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckStatus {
    /// Version of the configuration.
    pub version: u64,
    pub gateway: CheckOutcome,
    /// The other checks with the generation of the service, while it runs on that node.
    pub server: Option<(u64, CheckOutcome)>,
    /// Why one of them fails, while its grace time delays the recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub in_grace: Option<String>,
}

/// A report of a node about the health of a service.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HealthReport {
    /// `None` if the service has no checks any more.
    Checks(Option<CheckStatus>),
    /// An independent subtree has failed for this reason, and was recovered on its own.
    Repaired(String),
    /// The unit has ended for this reason, and was started again without the rest of the service.
    Restarted(String),
    /// `None` if the node does not keep the address of a provider any more.
    Provider(Option<ProviderReport>),
    /// Whether the copy of its database could become the primary.
    Database(Fitness),
}

/// Replicated health of one service.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Health {
    checks: BTreeMap<u32, CheckStatus>,
    /// Nodes on which a recovery was tried since the checks last passed.
    tried: BTreeSet<u32>,
    /// Unix times of the recent restarts after failures, on any node.
    restarts: VecDeque<u64>,
    /// Node and reason of the last one.
    last_failure: String,
    /// Nodes on which the last start has failed, with the output of the agents.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    failed_starts: BTreeMap<u32, String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) provider: BTreeMap<u32, ProviderReport>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) fitness: BTreeMap<u32, Fitness>,
}

impl Health {
    /// Drops the fields that the last release lacks.
    pub(super) fn drop_new_fields(&mut self) {
        self.failed_starts.clear();
        self.provider.clear();
        self.fitness.clear();
        self.checks.values_mut().for_each(|status| status.in_grace = None);
    }
}

/// Recent restarts of a service after failures.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct Restarts {
    /// Number in the last 24 hours, at most 100.
    pub count: usize,
    /// Unix time, node and reason of the last one.
    pub last_at: u64,
    pub last_failure: String,
    /// Number in the last 15 minutes and the Unix time of the first, if that is a crash loop.
    #[serde(skip)]
    pub crash_loop: Option<(usize, u64)>,
}

impl Services {
    pub(super) fn on_health(&mut self, from: u32, name: &str, report: HealthReport, at: u64) {
        let has_claims = self.has_claims();
        // An older manager cannot read this report, and its replica has to stay equal to this one.
        let is_unreadable =
            !matches!(report, HealthReport::Checks(_) | HealthReport::Repaired(_)) && !has_claims;
        if is_unreadable || !self.services.contains_key(name) {
            return;
        }
        self.clock = at;
        let health = self.health.entry(name.to_owned()).or_default();
        match report {
            HealthReport::Checks(None) => drop(health.checks.remove(&from)),
            HealthReport::Checks(Some(status)) => {
                health.checks.insert(from, status);
                if !has_claims {
                    health.drop_new_fields();
                }
            }
            HealthReport::Provider(report) => {
                health.provider.remove(&from);
                health.provider.extend(report.filter(|_| has_claims).map(|it| (from, it)));
            }
            HealthReport::Database(fitness) => self.on_fitness(from, name, fitness),
            HealthReport::Repaired(words) => {
                let words = shorten(words);
                self.count_restart(name, &words);
                self.log_event(name, &format!("a part of it failed: {words}"));
            }
            HealthReport::Restarted(words) => self.on_unit_restart(from, name, &shorten(words)),
        }
        let all_pass = self.last_check_verdict(name).is_none_or(|it| it == CheckOutcome::Passes);
        // Without a gateway on any node, a server may still need another restart.
        let serves = self.owner_checks(name).is_some_and(|(_, it)| *it == CheckOutcome::Passes);
        let healthy = self.services[name].owner.filter(|_| serves);
        let tried = &mut self.health.entry(name.to_owned()).or_default().tried;
        tried.retain(|id| !all_pass && Some(*id) != healthy);
        self.touch(name);
        self.settle();
    }

    /// The services whose owner may start a unit again without a step of the service: their policy
    /// is an unlimited restart, and no other service has to restart with them.
    pub(crate) fn restartable(&self) -> BTreeSet<String> {
        let all = &self.policies.services;
        let needed: BTreeSet<&str> = all.values().flat_map(|it| it.needed()).collect();
        let is_restartable = |(name, policy): &(&String, &Policy)| {
            self.has_claims()
                && (policy.recovery, policy.max_restarts) == (Recovery::Restart, 0)
                && !needed.contains(name.as_str())
                && self.policies.clone_of(name).is_none_or(|clone| !needed.contains(clone))
        };
        all.iter().filter(is_restartable).map(|(name, _)| name.clone()).collect()
    }

    /// Records such a restart with the count and the events of any other one.
    fn on_unit_restart(&mut self, from: u32, name: &str, words: &str) {
        let runs = |it: &&mut Service| (it.phase, it.owner) == (Phase::Started, Some(from));
        let Some(service) = self.services.get_mut(name).filter(runs) else { return };
        let why = format!("it failed: {words}");
        service.count += 1;
        (service.since, service.last_owner) = (self.clock, Some(from));
        service.why.clone_from(&why);
        self.count_restart(name, words);
        self.log_state(name, "recovering", &why);
        self.log_event(name, &why);
    }

    /// Drops the reports of managers that have left.
    pub(super) fn expire_checks(&mut self, stays: impl Fn(u32) -> bool) {
        for health in self.health.values_mut() {
            health.checks.retain(|id, _| stays(*id));
            health.provider.retain(|id, _| stays(*id));
            health.fitness.retain(|id, _| stays(*id));
            health.tried.retain(|id| stays(*id));
        }
    }

    /// Records that a service has failed on its owner, and restarts.
    pub(super) fn count_restart(&mut self, name: &str, words: &str) {
        let Some(owner) = self.services.get(name).and_then(|it| it.owner) else { return };
        let (health, now) = (self.health.entry(name.to_owned()).or_default(), self.clock);
        health.restarts.retain(|at| now.saturating_sub(*at) < RESTART_WINDOW);
        if health.restarts.len() >= MAX_RESTARTS {
            health.restarts.pop_front();
        }
        health.restarts.push_back(now);
        health.last_failure = format!("on {}: {words}", self.policies.name(owner));
    }

    /// Forgets the restarts of a service, which an operator has restarted or enabled.
    pub(super) fn forget_failures(&mut self, name: &str) {
        if let Some(health) = self.health.get_mut(name) {
            let Health { checks, failed_starts, provider, fitness, .. } = std::mem::take(health);
            *health = Health { checks, failed_starts, provider, fitness, ..Health::default() };
        }
    }

    pub(super) fn record_failed_start(&mut self, name: &str, node: u32, words: String) {
        // An unfit copy of a database explains the failure, and repairs itself.
        if self.has_claims() && !matches!(self.fitness(name, node), Some(Fitness::Unfit(_))) {
            self.health.entry(name.to_owned()).or_default().failed_starts.insert(node, words);
        }
    }

    /// Whether the state needs the failed starts that a node has stored, and has their services.
    pub(super) fn lacks_failed_starts(&self, node: u32) -> bool {
        self.has_claims()
            && self.policies.nodes.contains_key(&node)
            && !self.restored.contains(&node)
    }

    pub(super) fn restore_failed_starts(&mut self, node: u32, stored: FailedStarts) {
        self.restored.insert(node);
        for (name, words) in stored {
            let service = self.services.get(&name);
            if service.is_some_and(|it| (it.phase, it.owner) != (Phase::Started, Some(node))) {
                self.health.entry(name).or_default().failed_starts.entry(node).or_insert(words);
            }
        }
    }

    /// The failed starts that a node has to store; `None` until it has reported the stored ones.
    #[must_use]
    pub fn failed_starts_on(&self, node: u32) -> Option<FailedStarts> {
        let all = self.health.iter();
        let own = all.filter_map(|(name, it)| {
            it.failed_starts.get(&node).map(|why| (name.clone(), why.clone()))
        });
        self.restored.contains(&node).then(|| own.collect())
    }

    /// Forgets that a service has failed to start on the node where it runs now.
    pub(super) fn forget_failed_start(&mut self, name: &str) {
        let owner = self.services.get(name).and_then(|it| it.owner);
        if let Some((health, owner)) = self.health.get_mut(name).zip(owner) {
            health.failed_starts.remove(&owner);
        }
    }

    /// Forgets the failed starts and the restarts of a service, at the request of an operator.
    pub(super) fn clear(&mut self, name: &str) -> Code {
        if let Some(health) = self.health.get_mut(name) {
            self.restored.extend(std::mem::take(&mut health.failed_starts).into_keys());
            health.restarts.clear();
        }
        self.log_event(name, "an operator cleared its failures");
        Code::Success
    }

    /// The nodes that may run a service, and on which its last start has failed, with the reasons.
    pub fn failed_starts(&self, name: &str) -> impl Iterator<Item = (u32, &str)> {
        let domain = self.policies.services.get(name).and_then(|it| self.policies.domain_of(it));
        let is_allowed = move |id: &u32| {
            self.policies.nodes.contains_key(id)
                && domain.is_none_or(|it| !it.restricted || it.members.contains_key(id))
        };
        let all = self.health.get(name).into_iter().flat_map(|it| &it.failed_starts);
        all.filter(move |(id, _)| is_allowed(id)).map(|(id, words)| (*id, words.as_str()))
    }

    /// The recent restarts of a service at the Unix time `now`.
    #[must_use]
    pub fn recent_restarts(&self, name: &str, now: i64) -> Option<Restarts> {
        let now = u64::try_from(now).unwrap_or_default();
        let health = self.health.get(name)?;
        let within = |window: u64| {
            health.restarts.iter().copied().filter(move |at| now.saturating_sub(*at) < window)
        };
        let count = within(LOOP_WINDOW).count();
        let first = within(LOOP_WINDOW).min().filter(|_| count >= LOOP_RESTARTS);
        Some(Restarts {
            count: within(RESTART_WINDOW).count(),
            last_at: within(RESTART_WINDOW).next_back()?,
            last_failure: health.last_failure.clone(),
            crash_loop: first.map(|first| (count, first)),
        })
    }

    /// The reports of a node, by service.
    pub(crate) fn checks_on(&self, node: u32) -> impl Iterator<Item = (&String, &CheckStatus)> {
        self.health.iter().filter_map(move |(name, it)| Some((name, it.checks.get(&node)?)))
    }

    /// The result of the health checks of a service for operators; `None` if none is made. They
    /// also fail during their grace time, and from a recovery until they pass.
    #[must_use]
    pub fn check_verdict(&self, name: &str) -> Option<CheckOutcome> {
        let (service, health) = (self.services.get(name)?, self.health.get(name)?);
        let owner = service.owner.filter(|id| self.present.contains_key(id))?;
        let recovers = !health.tried.is_empty() && service.goal == Goal::Run;
        let recovery = recovers.then(|| format!("it last failed {}", health.last_failure));
        if matches!(service.phase, Phase::Starting | Phase::Stopping) {
            return recovery.map(CheckOutcome::Fails);
        }
        let verdict = self.final_check_verdict(name)?;
        let in_grace = self.owner_checks(name).and(health.checks.get(&owner));
        let failure = in_grace.and_then(|it| it.in_grace.clone()).or(recovery);
        Some(
            failure
                .filter(|_| verdict == CheckOutcome::Pending)
                .map_or(verdict, CheckOutcome::Fails),
        )
    }

    /// The result that decides on the recovery of a running service. It is pending while the checks
    /// may still pass in time.
    #[must_use]
    pub fn final_check_verdict(&self, name: &str) -> Option<CheckOutcome> {
        let service = self.services.get(name).filter(|it| it.phase == Phase::Started)?;
        self.present().find(|id| service.owner == Some(*id))?;
        self.last_check_verdict(name)
    }

    /// The result of all checks of a service. `None` if it has none, or is frozen.
    pub(crate) fn last_check_verdict(&self, name: &str) -> Option<CheckOutcome> {
        self.health.get(name).filter(|it| !it.checks.is_empty())?;
        self.services.get(name).filter(|it| !it.frozen)?;
        Some(
            self.owner_checks(name)
                .map_or(CheckOutcome::Pending, |(one, other)| one.max(other).clone()),
        )
    }

    /// The results for the gateways and the server of a running service, unless they are outdated.
    fn owner_checks(&self, name: &str) -> Option<(&CheckOutcome, &CheckOutcome)> {
        let service = self.services.get(name).filter(|it| it.phase == Phase::Started)?;
        let status = self.health.get(name)?.checks.get(&service.owner?)?;
        let (generation, server) = status.server.as_ref()?;
        let is_current =
            *generation == service.generation && status.version >= self.policies.version;
        is_current.then_some((&status.gateway, server))
    }

    fn gateway(&self, name: &str, node: u32) -> Option<&CheckOutcome> {
        Some(&self.health.get(name)?.checks.get(&node)?.gateway)
    }

    /// Why the check of a gateway of the service fails on this node.
    #[must_use]
    pub fn lost_gateway(&self, name: &str, node: u32) -> Option<&str> {
        if let CheckOutcome::Fails(words) = self.gateway(name, node)? { Some(words) } else { None }
    }

    pub(super) fn fails_check(&self, name: &str) -> bool {
        matches!(self.last_check_verdict(name), Some(CheckOutcome::Fails(_)))
    }

    /// Restarts or moves a running service whose check fails, if that may help.
    pub(super) fn recovers_from_check(&mut self, name: &str, owner: u32) -> bool {
        let Some((node, words, is_server)) = self.recovery_target(name, owner) else {
            return false;
        };
        self.count_restart(name, &words);
        let tried = &mut self.health.entry(name.to_owned()).or_default().tried;
        tried.insert(node);
        tried.extend(is_server.then_some(owner));
        let is_limited = self.policies.services.get(name).is_some_and(|it| it.max_restarts > 0);
        let service = self.services.entry(name.to_owned()).or_default();
        if node == owner {
            service.count += 1;
            service.restarts.extend(is_limited.then_some(self.clock));
        }
        (service.goal, service.target, service.recovers) = (Goal::Run, Some(node), true);
        self.enter(name, Phase::Stopping, &format!("it failed: {words}"));
        true
    }

    /// The node for the next start, the reason, and whether that concerns the server.
    fn recovery_target(&self, name: &str, owner: u32) -> Option<(u32, String, bool)> {
        let (gateway, server) = self.owner_checks(name).filter(|_| self.fails_check(name))?;
        let (policy, tried) = (self.policies.services.get(name)?, &self.health.get(name)?.tried);
        let judged = self.judge(name);
        let able = judged.iter().filter_map(|(id, verdict)| Some((verdict.as_ref().ok()?, *id)));
        let able = able.filter(|(_, id)| !tried.contains(id) && self.lacks(name).is_none());
        let moves = matches!(policy.recovery, Recovery::Restart | Recovery::Relocate);
        let is_ready = |id: u32| {
            self.gateway(name, id) == Some(&CheckOutcome::Passes) && self.is_free(name, id)
        };
        let other = able.clone().filter(|(_, id)| moves && *id != owner && is_ready(*id)).min();
        let other = other.map(|(_, id)| id);
        if let (CheckOutcome::Fails(words), Some(node)) = (gateway, other) {
            return Some((node, shorten(words.clone()), false));
        }
        let CheckOutcome::Fails(words) = server else { return None };
        let counts =
            |at: &&u64| policy.restart_expire == 0 || **at + policy.restart_expire > self.clock;
        let count = self.services[name].restarts.iter().filter(counts).count();
        let limit = usize::try_from(policy.max_restarts).unwrap_or(usize::MAX);
        let restarts = matches!(policy.recovery, Recovery::Restart | Recovery::RestartDisable)
            && (limit == 0 || count < limit);
        let here = able.map(|(_, id)| id).find(|id| *id == owner && self.is_free(name, owner));
        // A restart is better than nothing if the service should move, and cannot.
        let node = here.filter(|_| restarts).or(other).or(here.filter(|_| moves))?;
        Some((node, shorten(words.clone()), true))
    }
}
