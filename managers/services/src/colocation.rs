//! Colocation: which services run on the same node, and which never share one.
//!
//! Services that are connected by `with` form a group, which runs on the node of its leader: if
//! `app` runs with `db`, and `db` with nothing, `db` is the leader. `apart_from` and `exclusive`
//! apply to whole groups, because the group has only one node. Within a group they have no effect.
//!
//! Everything here follows from the configuration alone, so all replicas agree.

use std::collections::BTreeSet;

use common::planted;

use crate::placement::Refusal;
use crate::policy::{ClusterPolicy, Policy};

/// Groups that cannot share a node with the group of one service.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rivals<'p> {
    policies: &'p ClusterPolicy,
    leader: &'p str,
    /// Leaders of the groups that `apart_from` separates from this one.
    apart: BTreeSet<&'p str>,
    /// Leaders of the exclusive groups.
    exclusive: BTreeSet<&'p str>,
}

impl Rivals<'_> {
    /// Reason why the service cannot run on the node of `other`, if there is one.
    #[must_use]
    pub fn conflict(&self, other: &str) -> Option<Refusal> {
        // An instance of a clone shares its node with any service.
        let is_instance = |name| self.policies.clone_of(name).is_some();
        let is_free = self.apart.is_empty() && self.exclusive.is_empty();
        if is_free || is_instance(other) || is_instance(self.leader) {
            return None;
        }
        let leader = self.policies.leader(other);
        if leader == self.leader {
            None
        } else if self.apart.contains(leader) && !planted!(ApartIgnored) {
            Some(Refusal::Apart(other.to_owned()))
        } else {
            let alone = self.exclusive.contains(self.leader) || self.exclusive.contains(leader);
            alone.then_some(Refusal::Exclusive)
        }
    }
}

impl Policy {
    /// The services without which this one does not run.
    pub fn needed(&self) -> impl Iterator<Item = &str> {
        self.depend.as_deref().into_iter().chain(self.with.as_deref())
    }
}

impl ClusterPolicy {
    /// The service that selects the node for the group of this one.
    #[must_use]
    pub fn leader<'p>(&'p self, service: &'p str) -> &'p str {
        let mut path = vec![service];
        let mut last = service;
        while let Some(next) = self.services.get(last).and_then(|policy| policy.with.as_deref())
            && self.services.contains_key(next)
        {
            if let Some(start) = path.iter().position(|name| *name == next) {
                // These services need each other, and never start. They still form one group.
                return path[start..].iter().min().unwrap_or(&service);
            }
            path.push(next);
            last = next;
        }
        last
    }

    /// The groups that cannot share a node with the group of this service.
    #[must_use]
    pub fn rivals<'p>(&'p self, service: &'p str) -> Rivals<'p> {
        let leader = self.leader(service);
        let exclusive = self.services.iter().filter(|(_, policy)| policy.exclusive);
        let exclusive = exclusive.map(|(name, _)| self.leader(name)).collect();
        let separated = |(name, policy): (&'p String, &'p Policy)| {
            let others = policy.apart_from.iter().map(|other| self.leader(other));
            others.map(|other| (self.leader(name), other))
        };
        let pairs = self.services.iter().flat_map(separated);
        let pairs = pairs.flat_map(|(one, other)| [(one, other), (other, one)]);
        let apart = pairs.filter(|(one, other)| *one == leader && one != other);
        let apart = apart.map(|(_, other)| other).collect();
        Rivals { policies: self, leader, apart, exclusive }
    }

    /// Whether the group of this service contains the exclusive one, or the one with `apart_from`.
    /// It makes room if two groups have to be separated.
    #[must_use]
    pub fn makes_room(&self, service: &str) -> bool {
        let leader = self.leader(service);
        let demands = |policy: &Policy| policy.exclusive || !policy.apart_from.is_empty();
        let mut demanding = self.services.iter().filter(|(_, policy)| demands(policy));
        demanding.any(|(name, _)| self.leader(name) == leader)
    }

    /// Number of services that would have to stop if the leader of their group ran on this node,
    /// because their failover domains exclude it.
    #[must_use]
    pub fn excluded(&self, leader: &str, node: u32) -> usize {
        let is_outside = |policy: &Policy| {
            let domain = self.domain_of(policy).filter(|domain| domain.restricted);
            domain.is_some_and(|domain| !domain.members.contains_key(&node))
        };
        let followers = self.services.iter().filter(|(name, policy)| {
            policy.with.is_some() && *name != leader && self.leader(name) == leader
        });
        followers.filter(|(_, policy)| is_outside(policy)).count()
    }

    /// Whether a service needs another one, directly or through others.
    #[must_use]
    pub fn needs(&self, service: &str, other: &str) -> bool {
        let mut checked = BTreeSet::new();
        let mut waiting = vec![service];
        while let Some(name) = waiting.pop() {
            let needed = self.services.get(name).into_iter().flat_map(Policy::needed);
            let instances = self.clones.contains_key(name).then(|| self.services.keys());
            let instances = instances.into_iter().flatten().map(String::as_str);
            let needed = needed.chain(instances.filter(|it| self.clone_of(it) == Some(name)));
            for needed in needed.filter(|needed| checked.insert(*needed)) {
                if needed == other {
                    return true;
                }
                waiting.push(needed);
            }
        }
        false
    }

    /// Whether services run together or apart.
    #[must_use]
    pub fn has_colocation(&self) -> bool {
        let is_set = |policy: &Policy| policy.with.is_some() || !policy.apart_from.is_empty();
        self.services.values().any(is_set)
    }

    /// Removes the settings that managers with the rules of release 0.2.0 do not support.
    #[must_use]
    pub fn without_colocation(mut self) -> Self {
        for policy in self.services.values_mut() {
            policy.with = None;
            policy.apart_from.clear();
        }
        self
    }
}

#[cfg(test)]
mod tests;
