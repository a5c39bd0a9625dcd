//! Derives the jobs of each node from the replicated state, including the fencing of nodes where a
//! service failed to stop.

use std::collections::{BTreeMap, BTreeSet};

use runtime::planted;
use serde::{Deserialize, Serialize};

use super::{Goal, LocalState, Node, Phase, Service, Services};

/// Job of a node for one service.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Job {
    /// Probe whether the service is running.
    Look,
    Start,
    Stop,
    /// Run periodic health checks.
    Watch,
}

/// Current job of a node for one service.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Task {
    pub job: Job,
    /// Generation of the service that the job applies to.
    pub generation: u64,
}

impl Services {
    /// Current jobs of node `me`, by service. Empty until its manager has arrived.
    #[must_use]
    pub fn duty(&self, me: u32) -> BTreeMap<&str, Task> {
        if !self.nodes.get(&me).is_some_and(|node| node.here) {
            return BTreeMap::new();
        }
        let mut tasks = BTreeMap::new();
        for (name, service) in &self.services {
            if let Some(job) = self.job(me, name, service) {
                tasks.insert(name.as_str(), Task { job, generation: service.generation });
            }
        }
        tasks
    }

    fn job(&self, me: u32, name: &str, service: &Service) -> Option<Job> {
        let owns = service.owner == Some(me);
        let moves = !self.is_held(name) || planted!(FrozenMoves);
        let stuck = matches!(service.owner_state(), Some(LocalState::Stuck(_)));
        let stops = owns && service.phase == Phase::Stopping && !stuck && !self.is_needed(name);
        let retries = self.has_failed_stop(name, me)
            && self.policies.services.contains_key(name)
            && self.stops_copy(me, name, service);
        if moves && (stops || retries) {
            // Stop without a probe, because the agent may never answer a check.
            return Some(Job::Stop);
        }
        if !service.looked.contains(&me) && !planted!(LookSkipped) {
            return (owns || !self.defers_probe(name, me)).then_some(Job::Look);
        }
        if !moves {
            let is_checked = !service.frozen && owns && service.phase == Phase::Started;
            return is_checked.then_some(Job::Watch);
        }
        match service.phase {
            Phase::Starting if owns => {
                // Check the proofs again: a node that was alone at the decision may have lost its
                // peers since.
                let free = self.doubts(name, me).iter().all(|doubt| *doubt == me);
                free.then_some(Job::Start)
            }
            Phase::Started if owns => Some(Job::Watch),
            Phase::New | Phase::Idle | Phase::Starting | Phase::Started => {
                self.stops_copy(me, name, service).then_some(Job::Stop)
            }
            Phase::Stopping | Phase::Failed => None,
        }
    }

    /// Whether `me` has found a copy of the service that it has to stop.
    fn stops_copy(&self, me: u32, name: &str, service: &Service) -> bool {
        let strays = service.owner != Some(me)
            && matches!(service.phase, Phase::Idle | Phase::Starting | Phase::Started)
            && matches!(
                service.local_states.get(&me),
                Some(LocalState::Runs | LocalState::Remains)
            );
        let gone = || !self.policies.services.contains_key(name);
        // A disabled service is left alone, but must not outlive the manager of its node.
        let leaves = || self.nodes.get(&me).is_some_and(|node| node.leaving);
        let is_due = || service.goal == Goal::Run && !self.may_be_foreign(name, me);
        strays && (is_due() || gone() || leaves()) && !planted!(StrayStays)
    }

    /// Generation of a service in backoff: no node could start it, or it failed to stop on a node
    /// other than its owner.
    #[must_use]
    pub fn rests(&self, name: &str) -> Option<u64> {
        let service = self.services.get(name).filter(|service| !service.frozen)?;
        let stuck = |(id, state): (&u32, &LocalState)| {
            matches!(state, LocalState::Stuck(_)) && Some(*id) != service.owner
        };
        let pauses = service.phase == Phase::Idle && service.goal == Goal::Pause;
        let is_watched = !self.watched_copies(name).is_empty();
        (pauses || is_watched || service.local_states.iter().any(stuck))
            .then_some(service.generation)
    }

    /// Whether the manager of the node participates and is responsible for an active service.
    #[must_use]
    pub fn runs_on(&self, node: u32) -> bool {
        let busy = |service: &Service| {
            let phases = [Phase::Starting, Phase::Started, Phase::Stopping];
            service.owner == Some(node) && phases.contains(&service.phase)
        };
        self.present.contains_key(&node) && self.services.values().any(busy)
    }

    /// Whether services wait for the proof that this node has stopped.
    #[must_use]
    pub fn awaits(&self, node: u32) -> bool {
        let known = self.nodes.get(&node);
        if self.present.contains_key(&node) || known.is_some_and(|node| node.off.is_some()) {
            return false;
        }
        let waits = |(name, service): (&String, &Service)| {
            let owned = service.owner == Some(node) && service.phase != Phase::Failed
                || self.retires_on(name, node);
            let idle = service.phase == Phase::Idle && service.goal == Goal::Run;
            let free = || self.judge(name).into_iter().find(|(_, verdict)| verdict.is_ok());
            let doubted = || free().is_some_and(|(id, _)| self.doubts(name, id).contains(&node));
            !service.frozen && (owned || idle && doubted() || self.awaited_peer(name) == Some(node))
        };
        !self.policies.maintenance && self.services.iter().any(waits)
    }

    /// In two-node mode, the absent node that delays a start which is already decided.
    pub(super) fn awaited_peer(&self, name: &str) -> Option<u32> {
        let starts = |it: &&Service| self.policies.contest && it.phase == Phase::Starting;
        let owner = self.services.get(name).filter(starts)?.owner?;
        self.doubts(name, owner).into_iter().find(|id| !self.present.contains_key(id))
    }

    /// Whether services that depend on this one are stopping first.
    fn is_needed(&self, name: &str) -> bool {
        let clone = self.policies.clone_of(name);
        let needs = |(other, service): (&String, &Service)| {
            let policy = self.policies.services.get(other);
            let needs = policy.is_some_and(|policy| {
                let needs_clone = clone.is_some() && policy.depend.as_deref() == clone;
                let is_named = policy.needed().any(|needed| needed == name);
                let needs_instance = self.lacks_instance(other) == Some(name);
                policy.depend_hard && (is_named || needs_clone || needs_instance)
            });
            let stops = service.phase == Phase::Stopping
                && !matches!(service.owner_state(), Some(LocalState::Stuck(_)));
            let here = service.owner.is_some_and(|owner| self.present.contains_key(&owner));
            // Services that need each other would wait forever.
            needs && stops && here && !service.frozen && !self.policies.needs(name, other)
        };
        let dependents = self.index().constraints.dependents(name);
        dependents.filter_map(|other| self.services.get_key_value(other)).any(needs)
    }

    /// Returns the owner of the service if it must be fenced: the service failed to stop there, and
    /// another node could take it over.
    pub(super) fn condemned_for(&self, name: &str) -> Option<u32> {
        let service = self.services.get(name)?;
        let owner = service.owner?;
        let stuck = matches!(service.owner_state(), Some(LocalState::Stuck(_)));
        let policy = self.policies.services.get(name)?;
        let others = self.nodes.iter().any(|(id, node)| *id != owner && node.here);
        let fenced = self.policies.nodes.get(&owner).is_some_and(|node| node.fenced);
        let wanted =
            service.phase == Phase::Stopping && service.goal == Goal::Run && !self.is_held(name);
        let wanted = wanted && (!service.has_cost_a_node() || planted!(FencedForEver));
        (stuck && wanted && policy.fences && fenced && others).then_some(owner)
    }

    /// The service that failed to stop on the node, if the node must be fenced for that.
    #[must_use]
    pub fn condemned(&self, node: u32) -> Option<&str> {
        let condemns = |name: &&String| self.condemned_for(name) == Some(node);
        self.index().stuck.iter().find(condemns).map(String::as_str)
    }

    /// Nodes that `me` must fence because a service failed to stop there, each with the number of
    /// failed attempts.
    #[must_use]
    pub fn to_fence(&self, me: u32) -> Vec<(u32, u32)> {
        let condemned = |id: &u32| self.condemned(*id).is_some();
        self.fenced_by(me).filter(|(id, _)| condemned(id)).collect()
    }

    /// Nodes that `me` was chosen to fence and that no longer need fencing, each with the number of
    /// failed attempts.
    #[must_use]
    pub fn to_release(&self, me: u32) -> Vec<(u32, u32)> {
        self.fenced_by(me).filter(|(id, _)| self.condemned(*id).is_none()).collect()
    }

    fn fenced_by(&self, me: u32) -> impl Iterator<Item = (u32, u32)> {
        let mine = self.nodes.iter().filter(move |(_, node)| node.fencer == Some(me));
        mine.map(|(id, node)| (*id, node.spared))
    }

    /// Chooses a node to fence each condemned one. The choice is part of the state and lasts until
    /// that node reports that it has failed, or its manager has gone: otherwise a second node would
    /// start while the agents of the first are still running.
    pub(super) fn choose_fencers(&mut self) {
        let nodes = |is: fn(&Node) -> bool| -> BTreeSet<u32> {
            self.nodes.iter().filter(|(_, node)| is(node)).map(|(id, _)| *id).collect()
        };
        let (here, off) = (nodes(|node| node.here), nodes(|node| node.off.is_some()));
        for node in self.nodes.values_mut() {
            if node.fencer.is_some_and(|id| !here.contains(&id)) {
                node.former_fencer = node.fencer.take();
            }
            node.former_fencer = node.former_fencer.filter(|id| !off.contains(id));
        }
        let waits = |(id, node): (&u32, &Node)| {
            let waits = node.fencer.is_none() && self.condemned(*id).is_some();
            waits.then_some((node.spared, *id))
        };
        let mut waiting: Vec<(u32, u32)> = self.nodes.iter().filter_map(waits).collect();
        // If all nodes are condemned, they take turns.
        waiting.sort_unstable();
        for (spared, victim) in waiting {
            let fencer = self.fencer_for(victim, spared, &here);
            if let Some(node) = self.nodes.get_mut(&victim) {
                node.fencer = fencer;
            }
        }
    }

    /// Chooses the node that fences `victim`. A node that is fencing another one is not fenced
    /// until it has finished, and a node that is being fenced is not chosen.
    fn fencer_for(&self, victim: u32, spared: u32, here: &BTreeSet<u32>) -> Option<u32> {
        let fences = |id: u32| self.nodes.values().any(|node| node.fencer == Some(id));
        if fences(victim) || planted!(StuckIsSpared) {
            return None;
        }
        let is_fenced = |id: &u32| self.nodes.get(id).is_some_and(|node| node.fencer.is_some());
        let able = here.iter().copied().filter(|id| *id != victim && !is_fenced(id));
        let (well, stuck): (Vec<u32>, Vec<u32>) =
            able.partition(|id| self.condemned(*id).is_none());
        let able = if well.is_empty() { stuck } else { well };
        let index = usize::try_from(spared).unwrap_or(usize::MAX);
        able.get(index.checked_rem(able.len())?).copied()
    }
}

/// The probes, starts and stops that are due: node, service, job and generation.
#[must_use]
pub fn jobs(services: &Services) -> Vec<(u32, String, Job, u64)> {
    let of_node = |node: u32| {
        let tasks = services.duty(node).into_iter().filter(|(_, task)| task.job != Job::Watch);
        tasks.map(move |(name, task)| (node, name.to_owned(), task.job, task.generation))
    };
    services.present().flat_map(of_node).collect()
}
