//! Services that fail over when their lease lapses.
//!
//! The leases alone prevent two owners, because every start waits for its own. A lapse only lets
//! this state choose a new owner. It concerns one service, and is no proof that a node has stopped.
//!
//! A lapse says nothing about a copy without a guard, such as one from before the service had a
//! lease. So it counts only for a *guarded* service: one that has run with its leases while it was
//! proven to run nowhere else. Every node stores that with the version of the configuration.

use std::collections::{BTreeMap, BTreeSet};

use health::Wait;
use serde::{Deserialize, Serialize};

use super::{LocalState, Phase, Services};
use crate::policy::ClusterPolicy;

/// The leases that each guarded service has had.
pub(super) type GuardedLeases = BTreeMap<String, BTreeSet<String>>;

/// Services that are guarded in one version of the configuration.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Guarded {
    pub version: u64,
    pub services: BTreeSet<String>,
}

/// The lease of a service, for operators. Times are in seconds.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LeaseStatus {
    /// The owner renews it. It would end after this time.
    Renewed(u64),
    /// Another node may take over after this time.
    Lapses(u64),
    /// The service has no owner that has it.
    Free,
    /// This node has no majority, or its `fenced` does not report.
    Unknown,
}

impl Services {
    fn leases_of(&self, name: &str) -> Option<&BTreeSet<String>> {
        self.policies.services.get(name).map(|it| &it.leases)
    }

    /// Whether the configuration gives the service a lease.
    #[must_use]
    pub fn is_leased(&self, name: &str) -> bool {
        self.leases_of(name).is_some_and(|it| !it.is_empty())
    }

    /// Whether the lapse of its leases lets a service fail over.
    #[must_use]
    pub fn is_guarded(&self, name: &str) -> bool {
        let covers = |had| self.leases_of(name).is_none_or(|it| it.is_subset(had));
        self.guarded.get(name).is_some_and(covers)
    }

    /// Whether no service waits for fencing after the loss of a node.
    #[must_use]
    pub fn needs_no_fencing(&self) -> bool {
        let is_unguarded = |(name, service): (&String, &super::Service)| {
            service.phase == Phase::Started && self.is_leased(name) && !self.is_guarded(name)
        };
        self.policies.leases_suffice && !self.services.iter().any(is_unguarded)
    }

    /// The value that every node stores.
    pub(crate) fn guarded_services(&self) -> Guarded {
        let names = self.guarded.keys().filter(|it| self.is_leased(it) && self.is_guarded(it));
        let services = BTreeSet::from_iter(names.cloned());
        // A cluster without leases writes no file.
        Guarded { version: if services.is_empty() { 0 } else { self.policies.version }, services }
    }

    /// The services that node `me` has to report: the `stored` ones, and those that run there with
    /// the definition of the present version.
    pub(crate) fn missing_guarded(
        &self,
        me: u32,
        stored: &Guarded,
        is_applied: impl Fn(&str) -> bool,
    ) -> Guarded {
        let version = self.policies.version;
        let runs_alone = |name: &str| {
            let service = self.services.get(name);
            service.is_some_and(|it| (it.phase, it.owner) == (Phase::Started, Some(me)))
                && is_applied(name)
                && self.is_free(name, me)
        };
        let is_stored = |name: &String| {
            stored.version == version && stored.services.contains(name) && !self.was_mixed
        };
        let is_missing = |name: &&String| {
            self.is_leased(name) && !self.is_guarded(name) && (is_stored(name) || runs_alone(name))
        };
        Guarded {
            version,
            services: self.policies.services.keys().filter(is_missing).cloned().collect(),
        }
    }

    pub(super) fn on_guarded(&mut self, report: &Guarded) {
        if report.version == self.policies.version {
            report.services.iter().for_each(|name| self.guard(name));
        }
    }

    fn guard(&mut self, name: &str) {
        if let Some(leases) = self.leases_of(name).filter(|it| !it.is_empty()).cloned() {
            self.guarded.entry(name.to_owned()).or_default().extend(leases);
        }
    }

    /// Follows a new configuration. A resource that a service has gained may still run without a
    /// guard, as a part of another service.
    pub(super) fn pass_leases(&mut self, before: &ClusterPolicy) {
        let (policies, services) = (&self.policies.services, &self.services);
        self.guarded.retain(|name, _| match policies.get(name) {
            Some(policy) => !policy.leases.is_empty() && before.services.contains_key(name),
            None => services.contains_key(name),
        });
        let gained = self.guarded.keys().filter(|name| !self.is_guarded(name));
        for name in Vec::from_iter(gained.cloned()) {
            let nodes = || self.policies.nodes.keys().copied();
            // These have reported no claims, and only a lapse has taken the place of their probe.
            let unknown = Vec::from_iter(nodes().filter(|id| self.is_unknown(*id)));
            if unknown.is_empty() && nodes().all(|id| self.holder(&name, id).is_none()) {
                self.guard(&name);
            }
            let states = &mut self.services.entry(name).or_default().local_states;
            states.retain(|id, _| !unknown.contains(id));
        }
    }

    /// The guarded services that may run on a node without a working manager, each with that node
    /// and with its leases.
    pub(crate) fn awaited_leases(&self) -> impl Iterator<Item = (&str, u32, &BTreeSet<String>)> {
        let guarded = self.guarded.iter().filter(|(name, _)| self.is_guarded(name));
        guarded.flat_map(move |(name, leases)| {
            let states = self.services.get(name).map(|it| &it.local_states);
            let known = states.into_iter().flat_map(BTreeMap::keys);
            let nodes = self.policies.nodes.keys().chain(known).chain(&self.lost);
            let is_awaited = move |id: &u32| {
                (!self.present.contains_key(id) || self.unresponsive.contains(id))
                    && states.is_some_and(|it| it.get(id) != Some(&LocalState::Clean))
            };
            let nodes = BTreeSet::from_iter(nodes.copied().filter(is_awaited));
            nodes.into_iter().map(move |id| (name.as_str(), id, leases))
        })
    }

    pub(super) fn on_lapse(&mut self, name: &str, node: u32, generation: u64) {
        let counts = self.is_guarded(name);
        let service =
            self.services.get_mut(name).filter(|it| counts && it.generation == generation);
        let Some(service) = service else { return };
        service.local_states.insert(node, LocalState::Clean);
        // A manager that hangs probes the service when it resumes.
        service.looked.remove(&node);
        service.target.take_if(|it| *it == node);
        // Its manager has not left cleanly, which would count as a proof for all services.
        self.nodes.entry(node).and_modify(|it| it.leaving &= self.present.contains_key(&node));
    }

    /// Whether a lapse has ended the service on this node, rather than a report of its manager.
    pub(super) fn has_lapsed(&self, name: &str, node: u32) -> bool {
        self.is_guarded(name)
            && self.services.get(name).is_some_and(|it| !it.looked.contains(&node))
    }

    /// The lease of a service as the replying node sees it. `None` if it has none.
    #[must_use]
    pub fn lease(&self, name: &str) -> Option<LeaseStatus> {
        let status = self.lease_status.get(name).copied();
        self.is_leased(name).then(|| status.unwrap_or(LeaseStatus::Unknown))
    }

    /// Describes the lease of a service in one line. `None` if it has none.
    #[must_use]
    pub fn describe_lease(&self, name: &str) -> Option<String> {
        let status = self.lease(name)?;
        let text = match status {
            LeaseStatus::Renewed(seconds) => format!("renewed, {seconds} s left"),
            LeaseStatus::Lapses(seconds) => format!("not renewed, takeover in {seconds} s"),
            LeaseStatus::Free => "not held".to_owned(),
            LeaseStatus::Unknown => "unknown on this node".to_owned(),
        };
        let caveat = "; it counts once the service has run with it, and is stopped elsewhere";
        Some(text + if self.is_guarded(name) { "" } else { caveat })
    }

    /// Explains the wait of a guarded service for a node that is no member.
    pub(super) fn waits_for_lease(&self, name: &str, node: u32, members: &[u32]) -> Option<Wait> {
        let is_awaited = self.is_guarded(name) && !members.contains(&node);
        let event = format!("the end of the lease of {}", self.policies.name(node));
        is_awaited.then(|| match self.lease(name) {
            Some(LeaseStatus::Lapses(seconds)) => {
                Wait::new(format!("{event}, in {seconds} s"), None)
            }
            Some(_) | None => Wait::new(event, None),
        })
    }
}
