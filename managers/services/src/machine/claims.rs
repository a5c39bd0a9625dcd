//! Ownership of resources across services: a resource starts only after its previous user has
//! released it, whatever the two services are called.
//!
//! A claim is *retired* if the configuration has taken it from a service that may still use it on a
//! node. It ends with a proof that the service has stopped there, or when that node reports that it
//! has applied the change. Nodes also report the retired claims that an earlier state has known.
//!
//! | a service waits for | if |
//! |---|---|
//! | a retired claim | the service has gained that claim, or the claim is exclusive |
//! | a service that has an owner | both have the same exclusive claim |
//! | every removed service | it has never run. It may be that service with another name |
//!
//! So a failover waits only for an address or a disk that two services have named.

use std::collections::{BTreeMap, BTreeSet};

use runtime::planted;
use serde::{Deserialize, Serialize};

use super::{Goal, LocalState, Phase, Service, Services};
use crate::policy::{Claim, ClusterPolicy};

/// Claims by the name of their service.
pub type ServiceClaims = BTreeMap<String, BTreeSet<Claim>>;

static NO_CLAIMS: BTreeSet<Claim> = BTreeSet::new();

/// The claims of one node that do not follow from the configuration.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Holdings {
    /// A removed service is listed even without claims.
    pub(crate) retired: ServiceClaims,
    /// See [`resources::disks_by_uuid`].
    pub(crate) disks: BTreeMap<String, String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Claims {
    nodes: BTreeMap<u32, Holdings>,
    /// Claims that the configuration has given to services, and that may have had another user.
    gained: ServiceClaims,
    /// Services that have not run since they were added.
    unstarted: BTreeSet<String>,
}

impl Claims {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(super) fn on_started(&mut self, name: &str) {
        self.unstarted.remove(name);
    }

    /// Whether the service has retired claims on any node.
    pub(super) fn has_retired(&self, name: &str) -> bool {
        self.nodes.values().any(|it| it.retired.contains_key(name))
    }

    /// The services that have each exclusive claim, by all names that nodes have for it.
    pub(super) fn claimants(&self, policies: &ClusterPolicy) -> BTreeMap<String, BTreeSet<String>> {
        let mut claimants: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for (name, policy) in &policies.services {
            for claim in policy.claims.iter().filter(|it| it.is_exclusive()) {
                let uuids = self.nodes.values().filter_map(|it| it.disks.get(claim.resource()));
                for resource in uuids.map(String::as_str).chain([claim.resource()]) {
                    claimants.entry(resource.to_owned()).or_default().insert(name.clone());
                }
            }
        }
        claimants
    }
}

/// A service for which another one waits.
#[derive(Clone, Copy, Debug)]
pub(super) struct Holder<'s> {
    pub(super) service: &'s str,
    pub(super) node: u32,
    /// `None` for a removed service with other resources.
    pub(super) claim: Option<&'s Claim>,
    pub(super) is_retired: bool,
}

impl Services {
    fn claims_of(&self, name: &str) -> &BTreeSet<Claim> {
        self.policies.services.get(name).map_or(&NO_CLAIMS, |policy| &policy.claims)
    }

    fn is_configured(&self, name: &str) -> bool {
        self.policies.services.contains_key(name)
    }

    fn is_off(&self, node: u32) -> bool {
        self.nodes.get(&node).is_some_and(|it| it.off.is_some())
    }

    /// Whether a service is proven to use nothing on a node, or that node is gone for good.
    fn has_released(&self, name: &str, node: u32) -> bool {
        let Some(service) = self.services.get(name) else { return false };
        let is_known = self.policies.nodes.contains_key(&node) || self.present.contains_key(&node);
        // In two-node mode, an absent peer may have started the service since.
        let is_current = !self.policies.contest || self.nodes.get(&node).is_some_and(|it| it.here);
        let is_clean = service.local_states.get(&node) == Some(&LocalState::Clean) && is_current;
        is_clean || self.is_off(node) || !is_known && service.owner != Some(node)
    }

    /// Whether a node is off, or has probed the service. It reports its claims before its probes.
    fn has_probed(&self, name: &str, node: u32) -> bool {
        self.services.get(name).is_some_and(|it| it.local_states.contains_key(&node))
            || self.is_off(node)
    }

    fn is_probed_everywhere(&self, name: &str) -> bool {
        self.services.contains_key(name)
            && self.policies.nodes.keys().all(|node| self.has_probed(name, *node))
    }

    /// An absent node that may still use the resources which a change adds to a running service.
    pub(super) fn awaited_node(&self, name: &str) -> Option<u32> {
        self.claims.gained.get(name).filter(|_| self.is_changing(name))?;
        let mut nodes = self.policies.nodes.keys().copied();
        nodes.find(|node| !self.present.contains_key(node) && !self.has_probed(name, *node))
    }

    /// Forgets the gained claims that nobody else has had, before another version retires some.
    pub(super) fn settle_gains(&mut self) {
        let is_open = |name: &str| {
            let claims = self.claims_of(name);
            let waits = |node: &u32| self.holders(name, *node, claims).next().is_some();
            !self.is_probed_everywhere(name) || self.policies.nodes.keys().any(waits)
        };
        let settled = Vec::from_iter(self.claims.gained.keys().filter(|it| !is_open(it)).cloned());
        for name in settled {
            self.claims.gained.remove(&name);
        }
    }

    /// Records the claims that services have gained and lost since the policy `before`.
    pub(super) fn pass_claims(&mut self, before: &ClusterPolicy) {
        let Claims { gained, unstarted, .. } = &mut self.claims;
        for (name, policy) in &self.policies.services {
            let old = before.services.get(name).map(|it| &it.claims);
            unstarted.extend(old.is_none().then(|| name.clone()));
            let new = policy.claims.difference(old.unwrap_or(&NO_CLAIMS));
            gained.entry(name.clone()).or_default().extend(new.cloned());
        }
        unstarted.retain(|name| self.policies.services.contains_key(name));
        gained.retain(|name, it| !it.is_empty() && self.policies.services.contains_key(name));
        for (name, policy) in &before.services {
            let lost = BTreeSet::from_iter(policy.claims.difference(self.claims_of(name)).cloned());
            if !lost.is_empty() || !self.is_configured(name) {
                self.retire(name, &lost, before);
            }
        }
    }

    fn retire(&mut self, name: &str, claims: &BTreeSet<Claim>, before: &ClusterPolicy) {
        for node in before.nodes.keys() {
            if !self.has_released(name, *node) {
                let retired = &mut self.claims.nodes.entry(*node).or_default().retired;
                retired.entry(name.to_owned()).or_default().extend(claims.iter().cloned());
            }
        }
    }

    /// The holdings of a node after its report for this `version` of the configuration. Only a
    /// report for the active one releases claims, and none releases those of a removed service.
    fn with_report(&self, node: u32, version: u64, report: &Holdings) -> Holdings {
        let known = self.claims.nodes.get(&node);
        let mut retired = known.map(|it| it.retired.clone()).unwrap_or_default();
        retired.retain(|name, _| version != self.policies.version || !self.is_configured(name));
        for (name, claims) in &report.retired {
            let counts = !claims.is_empty() || !self.is_configured(name);
            if counts && !self.has_released(name, node) {
                retired.entry(name.clone()).or_default().extend(claims.iter().cloned());
            }
        }
        Holdings { retired, disks: report.disks.clone() }
    }

    /// Whether the report of a node would change the state.
    pub(crate) fn lacks_report(&self, node: u32, version: u64, report: &Holdings) -> bool {
        let (known, none) = (self.claims.nodes.get(&node), Holdings::default());
        self.has_claims() && self.with_report(node, version, report) != *known.unwrap_or(&none)
    }

    /// Whether the state has other UUIDs for the disks of a node. The node then takes no claims, so
    /// of two services with one disk, the one whose node reports it later sees the other.
    pub(crate) fn lacks_disks(&self, node: u32, disks: &BTreeMap<String, String>) -> bool {
        let known = self.claims.nodes.get(&node);
        self.has_claims() && known.map_or(!disks.is_empty(), |it| it.disks != *disks)
    }

    pub(super) fn on_holdings(&mut self, from: u32, version: u64, report: &Holdings) {
        if !self.lacks_report(from, version, report) {
            return;
        }
        let holdings = self.with_report(from, version, report);
        for name in holdings.retired.keys() {
            // The service was removed before all managers ended.
            self.services.entry(name.clone()).or_insert_with(|| Service {
                phase: Phase::Idle,
                goal: Goal::Off,
                local_states: [(from, LocalState::Remains)].into(),
                why: super::transitions::GONE.to_owned(),
                since: self.clock,
                ..Service::default()
            });
        }
        self.claims.nodes.insert(from, holdings);
    }

    /// Ends the retired claims of services that are proven to have stopped.
    pub(super) fn release_claims(&mut self) {
        let mut nodes = std::mem::take(&mut self.claims.nodes);
        for (node, holdings) in &mut nodes {
            holdings.retired.retain(|name, _| !self.has_released(name, *node));
        }
        nodes.retain(|_, holdings| *holdings != Holdings::default());
        self.claims.nodes = nodes;
    }

    /// The name of a resource that is the same on all nodes, as far as `node` knows one.
    fn identity<'s>(&'s self, claim: &'s Claim, node: u32) -> &'s str {
        let uuid = self.claims.nodes.get(&node).and_then(|it| it.disks.get(claim.resource()));
        uuid.map_or(claim.resource(), String::as_str)
    }

    fn is_same(&self, one: &Claim, here: u32, other: &Claim, there: u32) -> bool {
        one == other || self.identity(one, here) == self.identity(other, there)
    }

    /// The services that keep this one from starting the `wanted` resources on `node`.
    fn holders<'s>(
        &'s self,
        name: &'s str,
        node: u32,
        wanted: &'s BTreeSet<Claim>,
    ) -> impl Iterator<Item = Holder<'s>> {
        let rivals = self.rival_claims(name, node, wanted).filter_map(move |(service, claim)| {
            let owner = self.services.get(service)?.owner?;
            let has_it = |it| self.is_same(claim, node, it, owner);
            let holder = Holder { service, node: owner, claim: Some(claim), is_retired: false };
            self.claims_of(service).iter().any(has_it).then_some(holder)
        });
        let all = self.former_users(name, node, wanted).chain(rivals);
        all.filter(|_| !planted!(ClaimsIgnored))
    }

    /// The other services whose configuration may have one of the `wanted` exclusive claims.
    fn rival_claims<'s>(
        &'s self,
        name: &'s str,
        node: u32,
        wanted: &'s BTreeSet<Claim>,
    ) -> impl Iterator<Item = (&'s str, &'s Claim)> {
        wanted.iter().filter(|it| it.is_exclusive()).flat_map(move |claim| {
            let names = [claim.resource(), self.identity(claim, node)].into_iter();
            let claimants = names.filter_map(|it| self.index().claimants.get(it)).flatten();
            claimants.filter(move |it| *it != name).map(move |it| (it.as_str(), claim))
        })
    }

    /// The holders whose claims are retired.
    fn former_users<'s>(
        &'s self,
        name: &'s str,
        node: u32,
        wanted: &'s BTreeSet<Claim>,
    ) -> impl Iterator<Item = Holder<'s>> {
        let gained = self.claims.gained.get(name).unwrap_or(&NO_CLAIMS);
        let is_new = self.claims.unstarted.contains(name);
        let nodes = self.claims.nodes.iter();
        let all = nodes.flat_map(|(at, it)| it.retired.iter().map(move |entry| (*at, entry)));
        all.filter(move |(_, (other, _))| *other != name).filter_map(move |(at, (other, held))| {
            let is_held = |it: &&Claim| held.iter().any(|old| self.is_same(it, node, old, at));
            let claim =
                wanted.iter().filter(|it| it.is_exclusive() || gained.contains(it)).find(is_held);
            let holder = Holder { service: other, node: at, claim, is_retired: true };
            (claim.is_some() || is_new && !self.is_configured(other)).then_some(holder)
        })
    }

    /// Whether a service has retired claims, or wants those of another one. Then it depends on
    /// services that no constraint names.
    pub(super) fn shares_claims(&self, name: &str) -> bool {
        let claims = self.claims_of(name);
        self.claims.has_retired(name)
            || self.policies.nodes.keys().any(|node| {
                self.former_users(name, *node, claims).next().is_some()
                    || self.rival_claims(name, *node, claims).next().is_some()
            })
    }

    /// A service that keeps this one from starting on `node`.
    pub(super) fn holder<'s>(&'s self, name: &'s str, node: u32) -> Option<Holder<'s>> {
        self.holders(name, node, self.claims_of(name)).next()
    }

    /// A service for which this one waits now: with its probe, its start, or a change.
    pub(super) fn awaited_holder<'s>(&'s self, name: &'s str) -> Option<Holder<'s>> {
        let service = self.services.get(name)?;
        match (service.phase, service.owner) {
            (Phase::Started, owner) => {
                let gained = self.claims.gained.get(name).filter(|_| self.is_changing(name))?;
                self.holders(name, owner?, gained).next()
            }
            (Phase::Starting, owner) => self.holder(name, owner?),
            (Phase::New | Phase::Idle, _) if service.goal == Goal::Run => {
                self.present().find_map(|node| self.holder(name, node))
            }
            (Phase::New | Phase::Idle | Phase::Stopping | Phase::Failed, _) => None,
        }
    }

    /// Whether the managers will release a claim without an operator or a fencing.
    pub(super) fn is_releasing(&self, holder: Holder<'_>) -> bool {
        let Holder { service, node, is_retired, .. } = holder;
        let Some(record) = self.services.get(service) else { return false };
        (is_retired || record.phase == Phase::Stopping)
            && record.phase != Phase::Failed
            && self.present.contains_key(&node)
            && !self.is_held(service)
            && !self.has_failed_stop(service, node)
    }

    /// Whether a service waits for a resource that the managers are about to release. `None` if it
    /// waits for none.
    #[must_use]
    pub fn gets_its_resources(&self, name: &str) -> Option<bool> {
        self.awaited_holder(name).map(|holder| self.is_releasing(holder))
    }

    /// Whether `node` may start the `wanted` resources of a service, which it has read in this
    /// `version`. The state has to know them, so that it can retire them later.
    pub(crate) fn grants(
        &self,
        name: &str,
        node: u32,
        version: u64,
        wanted: Option<&BTreeSet<Claim>>,
    ) -> bool {
        let is_known = version == self.policies.version
            || wanted.is_some_and(|it| it.is_subset(self.claims_of(name)));
        let is_free = || self.holders(name, node, wanted.unwrap_or(&NO_CLAIMS)).next().is_none();
        !self.has_claims() || is_known && self.is_probed_everywhere(name) && is_free()
    }

    /// Whether a probe on `node` would find resources that another service is about to stop. A
    /// service with retired claims there is probed anyway, or two could wait for each other.
    pub(super) fn defers_probe(&self, name: &str, node: u32) -> bool {
        let mut users = self.former_users(name, node, self.claims_of(name));
        self.claims.nodes.get(&node).is_some_and(|it| !it.retired.contains_key(name))
            && users.any(|it| it.node == node && it.claim.is_some())
    }

    /// Whether the parts that a probe has found on `node` may be those of another service.
    pub(super) fn may_be_foreign(&self, name: &str, node: u32) -> bool {
        let is_there = |it: &Service| it.owner == Some(node) || it.phase == Phase::New;
        let mut rivals = self.rival_claims(name, node, self.claims_of(name));
        rivals.any(|(other, _)| self.services.get(other).is_some_and(is_there))
    }

    /// Ends the right of other services with the same exclusive claims to start without their peer.
    pub(super) fn take_claims(&mut self, name: &str, node: u32) {
        let rivals = self.rival_claims(name, node, self.claims_of(name));
        for other in Vec::from_iter(rivals.map(|(other, _)| other.to_owned())) {
            self.services.entry(other).and_modify(|it| it.holder = None);
        }
    }

    /// Whether active services exchange resources, so that each change waits for the next one.
    pub(super) fn is_deadlocked(&self, name: &str) -> bool {
        let is_active = |it: &&Service| matches!(it.phase, Phase::Starting | Phase::Started);
        let (mut open, mut seen) = (vec![name], BTreeSet::new());
        while let Some(next) = open.pop() {
            let service = self.services.get(next).filter(is_active).filter(|it| !it.frozen);
            let Some(owner) = service.and_then(|it| it.owner) else { continue };
            let holders = self.former_users(next, owner, self.claims_of(next));
            open.extend(holders.map(|it| it.service).filter(|it| seen.insert(*it)));
        }
        seen.contains(name)
    }

    /// Whether two starting services have turned out to share a resource, so that each waits for
    /// the other. The one with the later name gives way.
    pub(super) fn gives_way(&self, name: &str, owner: u32) -> bool {
        let starts =
            |name: &str| self.services.get(name).is_some_and(|it| it.phase == Phase::Starting);
        let is_first = |it: Holder<'_>| !it.is_retired && it.service < name && starts(it.service);
        starts(name) && self.holders(name, owner, self.claims_of(name)).any(is_first)
    }

    /// Whether a service that could be stopped has retired claims on a node.
    pub(super) fn retires_on(&self, name: &str, node: u32) -> bool {
        self.claims.nodes.get(&node).is_some_and(|it| it.retired.contains_key(name))
            && self.services.get(name).is_some_and(|it| it.phase != Phase::Failed)
    }

    /// Releases the claims that the present managers would, for a forecast. Returns whether there
    /// were any.
    pub(crate) fn assume_releases(&mut self) -> bool {
        let is_changed = |(node, name): &(u32, &String)| {
            let waits = self.services.get(*name).is_some_and(|it| it.owner == Some(*node))
                && self.holder(name, *node).is_some();
            self.present.contains_key(node)
                && self.is_configured(name)
                && !self.is_held(name)
                && !waits
        };
        let nodes = self.claims.nodes.iter();
        let all = nodes.flat_map(|(node, it)| it.retired.keys().map(move |name| (*node, name)));
        let changed = Vec::from_iter(all.filter(is_changed).map(|(node, it)| (node, it.clone())));
        if changed.is_empty() {
            return false;
        }
        for (node, name) in changed {
            self.claims.nodes.entry(node).or_default().retired.remove(&name);
        }
        self.touch_all();
        self.settle();
        true
    }
}
