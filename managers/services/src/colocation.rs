//! Colocation: which services run on the same node, and which never share one.
//!
//! Services that are connected by `with` form a group, which runs on the node of its leader: if
//! `app` runs with `db`, and `db` with nothing, `db` is the leader. `apart_from` and `exclusive`
//! apply to whole groups, because the group has only one node. Within a group they have no effect.
//!
//! Everything here follows from the configuration alone, so all replicas agree.

use std::collections::{BTreeMap, BTreeSet};

use health::services::split_instance;

use crate::placement::Refusal;
use crate::policy::{ClusterPolicy, Policy};

/// The constraints of all services, computed once for a policy.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Constraints {
    /// Leader of each service that runs with another one.
    leaders: BTreeMap<String, String>,
    /// The other services of each group, by leader.
    followers: BTreeMap<String, BTreeSet<String>>,
    /// For each leader, the leaders of the groups that `apart_from` separates from it.
    apart: BTreeMap<String, BTreeSet<String>>,
    /// Leaders of the exclusive groups.
    exclusive: BTreeSet<String>,
    /// For each service or clone, the services that name it in `depend` or `with`.
    dependents: BTreeMap<String, BTreeSet<String>>,
}

impl Constraints {
    pub(crate) fn new(policies: &ClusterPolicy) -> Self {
        let mut all = Self::default();
        let link = |map: &mut BTreeMap<String, BTreeSet<String>>, from: &str, to: &str| {
            map.entry(from.to_owned()).or_default().insert(to.to_owned());
        };
        for (name, policy) in &policies.services {
            let leader = policies.leader(name);
            if leader != name {
                all.leaders.insert(name.clone(), leader.to_owned());
                link(&mut all.followers, leader, name);
            }
            if policy.exclusive {
                all.exclusive.insert(leader.to_owned());
            }
            let others = policy.apart_from.iter().map(|other| policies.leader(other));
            for other in others.filter(|other| *other != leader) {
                link(&mut all.apart, leader, other);
                link(&mut all.apart, other, leader);
            }
            policy.needed().for_each(|needed| link(&mut all.dependents, needed, name));
        }
        all
    }

    fn leader<'c>(&'c self, service: &'c str) -> &'c str {
        self.leaders.get(service).map_or(service, String::as_str)
    }

    /// The services that name a service, or the clone of an instance, in `depend` or `with`.
    pub(crate) fn dependents(&self, service: &str) -> impl Iterator<Item = &String> {
        let names = [Some(service), split_instance(service).map(|(clone, _)| clone)];
        names.into_iter().filter_map(|name| self.dependents.get(name?)).flatten()
    }

    /// The services that may conflict with this one, in the order of their names. `None` stands for
    /// all services.
    pub(crate) fn rivals(&self, service: &str) -> Option<BTreeSet<&String>> {
        let leader = self.leader(service);
        if self.exclusive.contains(leader) {
            return None;
        }
        let leaders = || self.exclusive.iter().chain(self.apart.get(leader).into_iter().flatten());
        let followers = leaders().filter_map(|leader| self.followers.get(leader)).flatten();
        Some(leaders().chain(followers).collect())
    }

    /// Reason why `service` cannot run on the node of `other`, if there is one.
    pub(crate) fn conflict(
        &self,
        policies: &ClusterPolicy,
        service: &str,
        other: &str,
    ) -> Option<Refusal> {
        let (own, leader) = (self.leader(service), self.leader(other));
        // An instance of a clone shares its node with any service.
        let is_instance = |name| policies.clone_of(name).is_some();
        let is_apart = self.apart.get(own).is_some_and(|apart| apart.contains(leader));
        if leader == own || is_instance(other) || is_instance(own) {
            None
        } else if is_apart {
            Some(Refusal::Apart(other.to_owned()))
        } else {
            let alone = self.exclusive.contains(own) || self.exclusive.contains(leader);
            alone.then_some(Refusal::Exclusive)
        }
    }

    /// See [`ClusterPolicy::excluded`].
    pub(crate) fn excluded(&self, policies: &ClusterPolicy, leader: &str, node: u32) -> usize {
        let is_outside = |name: &&String| {
            let domain = policies.services.get(*name).and_then(|policy| policies.domain_of(policy));
            domain.is_some_and(|domain| domain.restricted && !domain.members.contains_key(&node))
        };
        self.followers.get(leader).into_iter().flatten().filter(is_outside).count()
    }
}

/// Groups that cannot share a node with the group of one service.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Rivals<'p> {
    policies: &'p ClusterPolicy,
    service: &'p str,
    constraints: Constraints,
}

impl Rivals<'_> {
    /// Reason why the service cannot run on the node of `other`, if there is one.
    #[must_use]
    pub fn conflict(&self, other: &str) -> Option<Refusal> {
        self.constraints.conflict(self.policies, self.service, other)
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
        Rivals { policies: self, service, constraints: Constraints::new(self) }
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
        Constraints::new(self).excluded(self, leader, node)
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
}

#[cfg(test)]
mod tests;
