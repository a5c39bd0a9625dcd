//! Proofs for the register, with which exactly half of its voters may continue.
//!
//! The register needs more than the services do: the cluster daemon of the other voter must have
//! ended. A node that has only lost its disks, was idle, or has left the domain gives no such
//! proof. If the register lacks one, the first member of the domain fences that node (again), with
//! the methods that give it. The node does not become a victim, so nothing else waits for that.
//!
//! A proof lasts until any node joins the ring, also if the attempt began while the victim was a
//! member. A daemon that starts can become current again only by meeting one of this side.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{MAX_BACKOFF, NodeAgent, Task};
use crate::domain::{CRASH_GRACE, Domain, FenceAttempt, Node, Order, Seen, Wait};
use crate::power::trust::{Stop, stop_of};

/// The nodes whose stop the register needs, each with the id of the watchdog that it relies on.
pub type Needs = BTreeMap<u32, Option<u64>>;

/// The state of one node. All of it is from the time since the last node has joined the ring.
#[derive(Debug, Default)]
pub(super) struct Proofs {
    /// The ring on which that node has joined.
    last_join: u64,
    needs: Needs,
    obtained: BTreeMap<u32, Stop>,
    /// The proofs that running calls of `fence_node` give if they succeed.
    manual: BTreeMap<u32, Stop>,
    /// The earliest time of the next attempt that only the register needs.
    not_before: BTreeMap<u32, Duration>,
    /// The victims of these attempts.
    repeated: BTreeSet<u32>,
}

impl Proofs {
    pub(super) fn add(&mut self, node: u32, stop: Stop) {
        let known = self.obtained.entry(node).or_insert(stop);
        if *known != Stop::Host {
            *known = stop;
        }
    }

    /// Handles the success of `fence_node`.
    pub(super) fn end_manual(&mut self, node: u32) {
        if let Some(stop) = self.manual.remove(&node) {
            self.add(node, stop);
        }
    }

    pub(super) fn on_failure(&mut self, node: u32, now: Duration) {
        if self.is_repeated(node) {
            self.not_before.insert(node, now + MAX_BACKOFF);
        }
    }

    pub(super) fn is_repeated(&self, node: u32) -> bool {
        self.repeated.contains(&node)
    }

    /// Whether the register needs this proof.
    pub(super) fn is_useful(&self, node: u32, stop: Option<Stop>) -> bool {
        match (self.needs.get(&node), stop) {
            (Some(_), Some(Stop::Host)) => true,
            (Some(needed), Some(Stop::Watchdog(id))) => *needed == Some(id),
            (None, _) | (_, None) => false,
        }
    }

    pub(super) fn deadlines(&self) -> impl Iterator<Item = Duration> {
        self.not_before.values().copied()
    }
}

impl NodeAgent {
    /// Sets the newest ring on which a node has joined this one.
    pub fn set_last_join(&mut self, ring: u64) {
        if ring <= self.proofs.last_join {
            return;
        }
        let needs = std::mem::take(&mut self.proofs.needs);
        self.proofs = Proofs { last_join: ring, needs, ..Proofs::default() };
        for task in self.tasks.values_mut() {
            if let Task::Calling(round) = task {
                round.stops.clear();
            }
        }
    }

    /// Sets the proofs that the register lacks. The last join must have been queried after them.
    pub fn set_needs(&mut self, needs: Needs) {
        self.proofs.needs = needs;
    }

    /// The proofs that the register lacks and this node has.
    #[must_use]
    pub fn proofs(&self) -> Vec<(u32, Stop)> {
        let all = self.proofs.obtained.iter().map(|(node, stop)| (*node, *stop));
        all.filter(|(node, stop)| self.proofs.is_useful(*node, Some(*stop))).collect()
    }

    /// Notes that `fence_node` is about to fence a node. It may use any of the methods.
    pub fn expect_manual(&mut self, node: u32, domain: &Domain) {
        if self.manual.call(node).is_some() {
            return;
        }
        let stops: Option<Vec<Stop>> = self.stops(node, domain).into_iter().collect();
        match stops.and_then(|it| it.into_iter().max()) {
            Some(weakest) => self.proofs.manual.insert(node, weakest),
            None => self.proofs.manual.remove(&node),
        };
    }

    /// The proof that each method of a node gives.
    pub(super) fn stops(&self, node: u32, domain: &Domain) -> Vec<Option<Stop>> {
        let boot = domain.nodes().get(&node).map_or("", |it| it.boot.as_str());
        let methods = self.plan.by_id(node).into_iter().flat_map(|it| &it.methods);
        methods.map(|method| stop_of(method, &self.agents, boot)).collect()
    }

    /// The node in the last membership, unless it is a member.
    pub(super) fn absent(&self, node: u32) -> Option<&Seen> {
        self.seen.as_ref()?.nodes.iter().find(|it| it.id == node && !it.member)
    }

    /// The attempts that only the register needs. A node that has left cleanly is spared, because
    /// an administrator may be working on it.
    pub(super) fn repetitions(&mut self, now: Duration, domain: &Domain) -> Vec<Order> {
        let is_first = domain.has_repetitions() && domain.members().next() == Some(self.me);
        let lacking = |&id: &u32| {
            let is_spared = |it: &&Node| !it.member && it.victim.is_none();
            let node = domain.nodes().get(&id).filter(is_spared)?;
            let seen = self.absent(id).filter(|it| is_first && !it.left)?;
            let is_useful = |stop| self.proofs.is_useful(id, stop);
            let is_open = !is_useful(self.proofs.obtained.get(&id).copied())
                && self.stops(id, domain).into_iter().any(is_useful);
            let may_restart = !seen.silent && !node.is_stopped();
            let shooting = FenceAttempt { victim: id, incarnation: node.incarnation, attempt: 0 };
            is_open.then_some((shooting, if may_restart { CRASH_GRACE } else { Duration::ZERO }))
        };
        let mut open: Vec<_> = self.proofs.needs.keys().filter_map(lacking).collect();
        let Proofs { not_before, repeated, .. } = &mut self.proofs;
        open.retain(|(it, grace)| *not_before.entry(it.victim).or_insert(now + *grace) <= now);
        *repeated = open.iter().map(|(it, _)| it.victim).collect();
        // The delay lets the proof of another node arrive.
        open.into_iter().map(|(shooting, _)| Order { shooting, wait: Wait::Retry }).collect()
    }
}

#[cfg(test)]
mod tests;
