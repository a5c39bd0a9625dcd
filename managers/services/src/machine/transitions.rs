//! Advances each service as far as the replicated state allows: adoption, start, failover, failback
//! and removal.
//!
//! A joining node does not cause a running service to stop, unless the failover domain requires
//! failback, or forbids the current node.

use std::collections::BTreeSet;

use runtime::planted;

use super::explain::NOT_STARTED;
use super::{Code, Goal, LocalState, Phase, REMEMBERED, Reply, Services, Waiter};
use crate::placement::{self, Host, Rank, Refusal};

/// Reason for stopping a service that was removed from the configuration.
pub(super) const GONE: &str = "it is not in the configuration any more";

/// Reason for starting such a service if it returns.
const CONFIGURED: &str = "it was added to the configuration again";

impl Services {
    /// Advances a service by one step. Returns `false` if the service has to wait.
    pub(super) fn advance(&mut self, name: &str) -> bool {
        let Some(service) = self.services.get(name) else { return false };
        // A restored freeze precedes the classification, which starts and stops nothing.
        if service.frozen && service.phase != Phase::New && !planted!(FrozenMoves) {
            return false;
        }
        let state = service.owner_state();
        match service.phase {
            Phase::New => self.classify(name),
            Phase::Idle if !self.policies.services.contains_key(name) => self.vanish(name),
            Phase::Idle => service.goal == Goal::Run && self.launch(name),
            Phase::Starting if state == Some(&LocalState::Runs) => {
                self.started(name);
                true
            }
            Phase::Starting | Phase::Started | Phase::Stopping | Phase::Failed
                if state == Some(&LocalState::Clean) =>
            {
                self.stopped(name);
                true
            }
            Phase::Failed => false,
            _ if self.policies.maintenance => false,
            Phase::Starting | Phase::Started => self.yields(name),
            Phase::Stopping => {
                let stuck = matches!(state, Some(LocalState::Stuck(_)));
                let fails = stuck && self.condemned_for(name).is_none();
                if fails {
                    self.fail(name);
                }
                fails
            }
        }
    }

    /// Classifies a new service: a running one is adopted, and otherwise the configuration decides
    /// whether it starts.
    fn classify(&mut self, name: &str) -> bool {
        let autostart = self.policies.services.get(name).map(|policy| policy.autostart);
        if self.adopt(name, |_| true) {
            return true;
        }
        let Some(service) = self.services.get_mut(name) else { return false };
        let mut here = self.nodes.iter().filter(|(_, node)| node.here).peekable();
        if here.peek().is_none() || here.any(|(id, _)| !service.looked.contains(id)) {
            return false;
        }
        let (goal, why) = match autostart {
            Some(true) => (Goal::Run, "it starts by itself"),
            Some(false) => (Goal::Off, "it does not start by itself: autostart=\"0\""),
            None => (Goal::Off, GONE),
        };
        service.goal = goal;
        self.enter(name, Phase::Idle, why);
        if goal == Goal::Off {
            self.set_start_reason(name, CONFIGURED);
        }
        true
    }

    /// Removes a service that is no longer configured, once nothing of it is running.
    fn vanish(&mut self, name: &str) -> bool {
        let mut local_states = self.services[name].local_states.iter();
        let known =
            |id: &u32| self.policies.nodes.contains_key(id) || self.present.contains_key(id);
        match local_states.find(|(id, state)| **state != LocalState::Clean && known(id)) {
            Some((&node, LocalState::Stuck(_))) if self.present.contains_key(&node) => {
                self.services.entry(name.to_owned()).or_default().owner = Some(node);
                self.fail(name);
                true
            }
            // The service is stopped there as soon as a manager can do so.
            Some(_) => false,
            None if self.claims.has_retired(name) => false,
            None => {
                self.outages.remove(name);
                self.guarded.remove(name);
                self.health.remove(name);
                self.start_reasons.remove(name);
                self.services.remove(name).is_some()
            }
        }
    }

    /// Adopts a service that is already running on an allowed node, without a restart.
    fn adopt(&mut self, name: &str, may: impl Fn(u32) -> bool) -> bool {
        let Some(service) = self.services.get_mut(name) else { return false };
        let wanted = |id: u32| service.target.is_none_or(|target| target == id);
        let runs = |(id, state): (&u32, &LocalState)| {
            (*state == LocalState::Runs && wanted(*id) && may(*id)).then_some(*id)
        };
        let Some(owner) = service.local_states.iter().find_map(runs) else { return false };
        (service.owner, service.holder, service.goal) = (Some(owner), Some(owner), Goal::Run);
        (service.target, service.returns) = (None, false);
        self.forget_failed_start(name);
        let why = format!("it was found running on {}", self.policies.name(owner));
        self.enter(name, Phase::Started, &why);
        true
    }

    /// Starts a service that should be running, on the best node.
    fn launch(&mut self, name: &str) -> bool {
        let judged = self.judge(name);
        let may = |id| judged.iter().any(|(node, verdict)| *node == id && verdict.is_ok());
        if self.adopt(name, may) {
            return true;
        }
        if self.policies.maintenance {
            return false;
        }
        let service = &self.services[name];
        let stuck = |(id, state): (&u32, &LocalState)| match state {
            LocalState::Stuck(_) if self.nodes.get(id).is_some_and(|node| node.here) => Some(*id),
            LocalState::Stuck(_) | LocalState::Clean | LocalState::Runs | LocalState::Remains => {
                None
            }
        };
        if let Some(node) = service.local_states.iter().find_map(stuck) {
            self.services.entry(name.to_owned()).or_default().owner = Some(node);
            self.fail(name);
            return true;
        }
        let waits = self.lacks(name).is_some() && !planted!(DependIgnored);
        let waits = waits || self.awaited_instance(name, &judged).is_some();
        if waits || self.awaits_target(name, &judged) {
            return false;
        }
        let ranked = judged.iter().filter_map(|(id, verdict)| Some((verdict.as_ref().ok()?, *id)));
        let best = ranked.min().map(|(_, id)| id);
        let is_given_up = |id| service.recovers && self.is_failing(name, id);
        let target = service.target.filter(|id| may(*id) && !is_given_up(*id));
        let Some(node) = target.or(best) else {
            let refusals = || judged.iter().filter_map(|(_, verdict)| verdict.as_ref().err());
            let looking = refusals().any(|refusal| *refusal == Refusal::Looking);
            let tried = refusals().any(|refusal| matches!(refusal, Refusal::Tried(_)));
            if tried && !looking {
                self.services.entry(name.to_owned()).or_default().goal = Goal::Pause;
                self.enter(name, Phase::Idle, NOT_STARTED);
                self.set_start_reason(name, "it was tried again after a failed start");
            }
            return tried && !looking;
        };
        if !self.doubts(name, node).is_empty() || self.holder(name, node).is_some() {
            return false;
        }
        self.take_claims(name, node);
        // Each of two quorate partitions applies its last commands before the view that separates
        // them. The peer may not know of this decision, so only a completed start makes a holder.
        let is_shared = !self.policies.contest;
        let service = self.services.entry(name.to_owned()).or_default();
        if service.last_owner != Some(node) {
            // Restarts are counted per node.
            service.restarts.clear();
        }
        service.holder = (is_shared || service.holder == Some(node)).then_some(node);
        (service.owner, service.target) = (Some(node), None);
        service.local_states.insert(node, LocalState::Remains);
        let why = self.start_reasons.remove(name).unwrap_or_else(|| service.why.clone());
        self.enter(name, Phase::Starting, &why);
        true
    }

    /// Whether the node that an operator has chosen still probes the service. It would start on
    /// another node otherwise.
    fn awaits_target(&self, name: &str, judged: &[(u32, Result<Rank, Refusal>)]) -> bool {
        let target = self.services[name].target;
        let looks = |(id, verdict): &(u32, Result<Rank, Refusal>)| {
            Some(*id) == target && *verdict == Err(Refusal::Looking)
        };
        judged.iter().any(looks)
    }

    fn started(&mut self, name: &str) {
        let service = self.services.entry(name.to_owned()).or_default();
        service.recovers = false;
        service.holder = service.owner;
        // Release the place that was reserved on another node.
        (service.target, service.avoid) = (None, None);
        service.tried.clear();
        let why = service.why.clone();
        self.forget_failed_start(name);
        self.enter(name, Phase::Started, &why);
    }

    /// Handles the proof that nothing of the service is running on its owner any more.
    fn stopped(&mut self, name: &str) {
        let has_lapsed = self.services[name].owner.is_some_and(|it| self.has_lapsed(name, it));
        self.probe_strays(name);
        let service = self.services.entry(name.to_owned()).or_default();
        let owner = service.owner.take();
        let ran = matches!(service.phase, Phase::Starting | Phase::Started | Phase::Failed);
        let off = owner.and_then(|owner| self.nodes.get(&owner)?.off.as_ref());
        let mut why = service.why.clone();
        if ran && let Some(owner) = owner {
            service.recovers = service.goal == Goal::Run;
            let node = self.policies.name(owner);
            why = match off {
                Some(how) => format!("{node} was lost: {how}"),
                None if has_lapsed => format!("its lease on {node} has ended"),
                None => format!("it did not run any more on {node}"),
            };
        }
        service.last_owner = owner;
        service.sure = false;
        if matches!(service.goal, Goal::Off | Goal::Rest) {
            service.holder = None;
            service.recovers = false;
        }
        self.enter(name, Phase::Idle, &why);
    }

    fn fail(&mut self, name: &str) {
        let service = &self.services[name];
        let node = service.owner.map_or_else(String::new, |owner| self.policies.name(owner));
        let words = match service.owner_state() {
            Some(LocalState::Stuck(words)) => words.as_str(),
            Some(LocalState::Clean | LocalState::Runs | LocalState::Remains) | None => "",
        };
        let costs = service.has_cost_a_node();
        let again =
            if costs { "; a node was already fenced for that, which did not help" } else { "" };
        let why = format!("it could not be stopped on {node}: {words}{again}");
        self.enter(name, Phase::Failed, &why);
    }

    /// Checks whether an active service must leave its owner, and stops it in that case.
    fn yields(&mut self, name: &str) -> bool {
        let service = &self.services[name];
        let Some(owner) = service.owner else { return false };
        let policy = self.policies.services.get(name);
        let starts = service.phase == Phase::Starting;
        let stuck = |(id, state): (&u32, &LocalState)| {
            matches!(state, LocalState::Stuck(_)) && *id != owner && self.present.contains_key(id)
        };
        let node = self.policies.name(owner);
        let (goal, why, later) = if policy.is_none() && !planted!(RemovedStays) {
            (Goal::Off, GONE.to_owned(), Some(CONFIGURED.to_owned()))
        } else if starts && service.local_states.iter().any(stuck) {
            (Goal::Run, "it was found elsewhere, and could not be stopped there".to_owned(), None)
        } else if starts && self.verdict(name, owner) == Some(Refusal::Outside) {
            (Goal::Run, "its failover domain has changed".to_owned(), None)
        } else if self.nodes.get(&owner).is_some_and(|node| node.leaving) {
            let later = format!("it was stopped with the manager of {node}");
            (Goal::Run, format!("the manager of {node} is being stopped"), Some(later))
        } else if self.policies.is_standby(owner) {
            let later = format!("it was stopped for the standby of {node}");
            (Goal::Run, format!("{node} is in standby"), Some(later))
        } else if self.is_deadlocked(name) {
            (Goal::Run, "it exchanges resources with another service".to_owned(), None)
        } else if self.gives_way(name, owner) {
            (Goal::Run, "another service starts with one of its resources".to_owned(), None)
        } else if let Some(needed) = self.lacks(name)
            && (starts || policy.is_some_and(|policy| policy.depend_hard))
            && !self.is_sought(needed)
        {
            let later = format!("it had waited for {needed}");
            (Goal::Run, format!("{needed} does not run, which it needs"), Some(later))
        } else {
            return !starts && self.leaves_forbidden(name, owner)
                || self.recovers_from_check(name, owner)
                || self.goes_back(name, owner);
        };
        self.services.entry(name.to_owned()).or_default().goal = goal;
        self.enter(name, Phase::Stopping, &why);
        if let Some(later) = later {
            self.set_start_reason(name, &later);
        }
        true
    }

    /// Whether the service may still be found running, on a node whose state is unknown.
    fn is_sought(&self, name: &str) -> bool {
        self.providers(name).into_iter().any(|(_, service)| {
            let unknown = |id: &u32| {
                let off = self.nodes.get(id).is_some_and(|node| node.off.is_some());
                !off && !service.local_states.contains_key(id)
            };
            let idle = service.phase == Phase::Idle;
            service.phase == Phase::New || idle && self.policies.nodes.keys().any(unknown)
        })
    }

    /// Failback: moves the service to a node that has joined, if its ordered failover domain
    /// prefers that node.
    fn goes_back(&mut self, name: &str, owner: u32) -> bool {
        let service = &self.services[name];
        if !service.returns || !self.is_probed(service) {
            return false;
        }
        let domain =
            self.policies.services.get(name).and_then(|policy| self.policies.domain_of(policy));
        let judged = self.judge(name);
        let is_pending = |(id, verdict): &(u32, Result<Rank, Refusal>)| {
            *verdict == Err(Refusal::Looking)
                || matches!(verdict, Err(Refusal::Unfit(_)))
                    && placement::goes_back(domain, owner, *id)
        };
        if judged.iter().any(is_pending) {
            return false;
        }
        let ranked = judged.iter().filter_map(|(id, verdict)| Some((verdict.as_ref().ok()?, *id)));
        let best = ranked.min().map(|(_, id)| id);
        let better = best.filter(|best| {
            *best != owner
                && placement::goes_back(domain, owner, *best)
                && self.is_free(name, *best)
        });
        let service = self.services.entry(name.to_owned()).or_default();
        service.returns = false;
        let Some(better) = better else { return false };
        service.target = Some(better);
        let why = format!("it goes back to {}, as its domain asks", self.policies.name(better));
        self.enter(name, Phase::Stopping, &why);
        true
    }

    /// Whether all managers that have arrived have probed the service.
    pub(super) fn is_probed(&self, service: &super::Service) -> bool {
        self.nodes.iter().all(|(id, node)| !node.here || service.looked.contains(id))
    }

    /// Whether the service can start on `node` as soon as it has stopped on its owner.
    pub(super) fn is_free(&self, name: &str, node: u32) -> bool {
        let owner = self.services[name].owner;
        self.doubts(name, node).into_iter().all(|doubt| Some(doubt) == owner)
            && self.holder(name, node).is_none()
    }

    /// A service that this one needs, if it is not running.
    pub(super) fn lacks(&self, name: &str) -> Option<&str> {
        let runs = |needed| self.providers(needed).iter().any(|(_, it)| it.phase == Phase::Started);
        let mut needed = self.policies.services.get(name)?.needed();
        self.lacks_instance(name).or_else(|| needed.find(|needed| !runs(needed)))
    }

    /// The service with which this one runs, unless that one is running on the node.
    pub(super) fn lacks_on(&self, name: &str, node: u32) -> Option<&str> {
        let leader = self.policies.services.get(name)?.with.as_deref();
        let leader = leader.filter(|_| self.clone_with(name).is_none())?;
        let runs = |it: &super::Service| it.phase == Phase::Started && it.owner == Some(node);
        let is_there = self.services.get(leader).is_some_and(runs) || planted!(WithIgnored);
        (!is_there).then_some(leader)
    }

    /// Nodes that prevent a start on `node`, because it is not proven that the service cannot run
    /// there.
    pub(super) fn doubts(&self, name: &str, node: u32) -> Vec<u32> {
        let service = &self.services[name];
        let all = self.policies.nodes.keys().chain(service.local_states.keys()).chain(&self.lost);
        let all: BTreeSet<u32> = all.copied().collect();
        let doubt = |id: &u32| {
            let is_off = self.nodes.get(id).is_some_and(|node| node.off.is_some());
            let clean = service.local_states.get(id) == Some(&LocalState::Clean) || is_off;
            // In two-node mode, both partitions are quorate. The peer may have started an idle
            // service, until it has probed the service again.
            let here = self.nodes.get(id).is_some_and(|node| node.here);
            let checked = here && service.looked.contains(id);
            let alone = self.policies.contest && !checked && !is_off;
            let may = alone && service.holder != Some(node);
            !clean || may
        };
        all.into_iter().filter(doubt).collect()
    }

    /// Ranks all nodes for a service, or gives the reason why a node is excluded.
    pub(super) fn judge(&self, name: &str) -> Vec<(u32, Result<Rank, Refusal>)> {
        let Some(service) = self.services.get(name) else { return Vec::new() };
        let rivals = self.rivals(name);
        let host = |&id: &u32| {
            let is_there = |(other, it, _): &&(&str, &super::Service, Refusal)| {
                // A stuck copy prevents a start, but not the adoption of a running service.
                let is_adoption = service.owner.is_none()
                    && service.local_states.get(&id) == Some(&LocalState::Runs);
                it.owner == Some(id)
                    || it.target == Some(id) && self.keeps_place(other)
                    || !is_adoption && self.has_stuck_copy(other, id)
            };
            // A service that was not looked for on the node yet may be found running there, and one
            // that was found there is about to be adopted.
            let is_hidden = |(_, it, _): &(&str, &super::Service, Refusal)| {
                let sought =
                    it.phase == Phase::New || (it.phase, it.goal) == (Phase::Idle, Goal::Run);
                let runs =
                    !it.looked.contains(&id) || it.local_states.get(&id) == Some(&LocalState::Runs);
                sought && runs
            };
            let hides = || rivals.iter().any(is_hidden);
            let looking = || hides().then_some(Refusal::Looking);
            Host {
                id,
                refuses: self.refusal(id, name, service).or_else(looking),
                services: self.load(name, id),
                conflict: rivals.iter().find(is_there).map(|(_, _, refusal)| refusal.clone()),
                excluded: self.index().constraints.excluded(&self.policies, name, id),
                avoided: service.avoid == Some(id)
                    || self.lost_gateway(name, id).is_some()
                    || self.is_second_choice(name, id),
            }
        };
        let hosts: Vec<Host> = self.policies.nodes.keys().map(host).collect();
        let policy = self.policies.services.get(name);
        placement::judge(policy.and_then(|policy| self.policies.domain_of(policy)), &hosts)
    }

    /// Whether the node that was chosen for a service is reserved, for example during a restart. A
    /// service that waits for another one may start later, or elsewhere.
    pub(super) fn keeps_place(&self, name: &str) -> bool {
        let is_idle = self.services.get(name).is_some_and(|it| it.phase == Phase::Idle);
        !is_idle || self.lacks(name).is_none()
    }

    /// Why the service cannot start on `node`; `None` if it can.
    pub(super) fn verdict(&self, name: &str, node: u32) -> Option<Refusal> {
        self.judge(name).into_iter().find(|(id, _)| *id == node)?.1.err()
    }

    fn refusal(&self, id: u32, name: &str, service: &super::Service) -> Option<Refusal> {
        let Some(node) = self.nodes.get(&id).filter(|node| node.here) else {
            return Some(Refusal::Away);
        };
        if node.leaving {
            Some(Refusal::Leaving)
        } else if node.locked && !planted!(LockIgnored) {
            Some(Refusal::Locked)
        } else if self.policies.is_standby(id) {
            Some(Refusal::Standby)
        } else if self.condemned(id).is_some() {
            Some(Refusal::Condemned)
        } else if let Some(leader) = self.lacks_on(name, id) {
            Some(Refusal::Elsewhere(leader.to_owned()))
        } else if let Some(refusal) = self.instance_refusal(name, id) {
            Some(refusal)
        } else if !service.looked.contains(&id) && !planted!(LookSkipped) {
            Some(Refusal::Looking)
        } else {
            let tried = || service.tried.get(&id).map(|words| Refusal::Tried(words.clone()));
            self.database_refusal(name, id).or_else(tried)
        }
    }

    /// Replies to the pending requests for a service whose results are final.
    pub(super) fn answer(&mut self, name: &str) {
        let Some(service) = self.services.get(name).filter(|it| !it.waiters.is_empty()) else {
            return;
        };
        let owner = service.owner;
        let codes: Vec<Option<Code>> =
            service.waiters.iter().map(|waiter| self.outcome(name, waiter)).collect();
        let service = self.services.entry(name.to_owned()).or_default();
        let waiters = std::mem::take(&mut service.waiters);
        for (waiter, code) in waiters.into_iter().zip(codes) {
            match code {
                Some(code) => {
                    let ticket = waiter.ticket;
                    self.replies.push_back(Reply { ticket, code, node: owner });
                }
                None => service.waiters.push(waiter),
            }
        }
        let surplus = self.replies.len().saturating_sub(REMEMBERED);
        self.replies.drain(..surplus);
    }

    fn outcome(&self, name: &str, waiter: &Waiter) -> Option<Code> {
        let service = self.services.get(name)?;
        let lost = service.owner.is_some_and(|owner| !self.present.contains_key(&owner))
            || self.awaited_peer(name).is_some();
        match (service.phase, service.goal) {
            (Phase::Failed, _) => Some(Code::Abort),
            (Phase::Started, _) if !waiter.runs => Some(Code::Fail),
            (Phase::Started, _) if waiter.leaves == service.owner => Some(Code::Stayed),
            (Phase::Started, _) => Some(Code::Success),
            (Phase::Idle, Goal::Run) if waiter.runs => self.obstacle(name),
            (Phase::Idle, Goal::Run) => Some(Code::Fail),
            (Phase::Idle, Goal::Pause) if waiter.runs => Some(Code::Fail),
            (Phase::Idle, Goal::Pause) => Some(Code::Success),
            (Phase::Idle, Goal::Rest | Goal::Off) if waiter.runs => Some(Code::Fail),
            (Phase::Idle, Goal::Rest | Goal::Off) => Some(Code::Success),
            (Phase::Starting | Phase::Stopping, _) if lost => Some(Code::Fence),
            (Phase::Starting | Phase::Stopping | Phase::New, _) => None,
        }
    }

    /// Lasting obstacle that keeps a service from starting, if any.
    fn obstacle(&self, name: &str) -> Option<Code> {
        if self.lacks(name).is_some() || self.gets_its_resources(name) == Some(false) {
            return Some(Code::Depend);
        }
        let judged = self.judge(name);
        if let Some((id, _)) = judged.iter().find(|(_, verdict)| verdict.is_ok()) {
            let doubts = self.doubts(name, *id);
            let lost = |id: &u32| !self.present.contains_key(id);
            return doubts.iter().any(lost).then_some(Code::Fence);
        }
        let has = |wanted: Refusal| judged.iter().any(|(_, it)| it.as_ref().err() == Some(&wanted));
        match () {
            () if has(Refusal::Looking) => None,
            () if has(Refusal::Locked) || has(Refusal::Standby) => Some(Code::Again),
            () if has(Refusal::Exclusive) => Some(Code::Exclusive),
            () => Some(Code::Domain),
        }
    }
}
