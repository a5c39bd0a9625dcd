//! Cluster policy of the services: which services exist, where each may run, and how each recovers
//! from a failure.
//!
//! The policy is replicated, and every node places services with it. It therefore contains only
//! data that is equal on all nodes.

use std::collections::{BTreeMap, BTreeSet};

pub use resources::{Claim, Recovery};
use serde::{Deserialize, Serialize};

use crate::clones::ClonePolicy;

/// Policy from one version of the configuration.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterPolicy {
    /// Version of the configuration.
    pub version: u64,
    /// Whether two nodes that lose each other both stay quorate (two-node mode), so that fencing
    /// decides which one survives.
    pub contest: bool,
    /// Whether the cluster is in maintenance mode: services are checked, and never started, stopped
    /// or moved.
    pub maintenance: bool,
    /// Whether there are leases, and no service needs fencing.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub leases_suffice: bool,
    /// Configured nodes by id.
    pub nodes: BTreeMap<u32, NodePolicy>,
    /// Failover domains by name, in lower case.
    pub domains: BTreeMap<String, Domain>,
    /// Services by full name, for example `service:www`.
    pub services: BTreeMap<String, Policy>,
    /// Clones by full name, for example `clone:web`.
    pub clones: BTreeMap<String, ClonePolicy>,
}

/// Configured node.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct NodePolicy {
    pub name: String,
    /// Whether the node has a fence method.
    pub fenced: bool,
    /// Whether the node is in standby: no service may run there.
    pub standby: bool,
}

/// Failover domain: nodes that may or should run a service.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Domain {
    /// Whether nodes with a lower priority number are preferred.
    pub ordered: bool,
    /// Whether the services may run on these nodes only.
    pub restricted: bool,
    /// Disables failback: a service stays on its node when a preferred node joins.
    pub nofailback: bool,
    /// Node ids with their priorities. 1 is the highest.
    pub members: BTreeMap<u32, u32>,
}

/// Placement and recovery policy of a service.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Policy {
    /// Whether the service starts without a request.
    pub autostart: bool,
    /// Whether no other service may run on the same node.
    pub exclusive: bool,
    /// Name of the failover domain.
    pub domain: Option<String>,
    pub recovery: Recovery,
    /// Maximum number of restarts on one node, after which the service is relocated. 0 is
    /// unlimited.
    pub max_restarts: u32,
    /// Time in seconds after which a restart no longer counts. 0 means never.
    pub restart_expire: u64,
    /// Service that must run before this one starts.
    pub depend: Option<String>,
    /// Service on whose node this one runs. Like `depend`, it must run before this one starts.
    pub with: Option<String>,
    /// Whether this service stops when the one in `depend` or `with` does.
    pub depend_hard: bool,
    /// Services that never run on the same node as this one.
    pub apart_from: BTreeSet<String>,
    /// Whether a node is fenced if the service fails to stop there.
    pub fences: bool,
    /// The identities of its resources.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub claims: BTreeSet<Claim>,
    /// The names of its leases. Without any, its failover waits for fencing.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub leases: BTreeSet<String>,
    /// Its PostgreSQL database, such as `15/main`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            autostart: true,
            exclusive: false,
            domain: None,
            recovery: Recovery::Restart,
            max_restarts: 0,
            restart_expire: 0,
            depend: None,
            with: None,
            depend_hard: true,
            apart_from: BTreeSet::new(),
            fences: true,
            claims: BTreeSet::new(),
            leases: BTreeSet::new(),
            database: None,
        }
    }
}

impl ClusterPolicy {
    /// Names of the nodes in standby.
    #[must_use]
    pub fn standby_nodes(&self) -> Vec<String> {
        let standby = self.nodes.values().filter(|node| node.standby);
        standby.map(|node| node.name.clone()).collect()
    }

    /// Drops the claims, the leases and the databases, as a manager of the last release does.
    pub(crate) fn drop_claims(&mut self) {
        let of_clones = self.clones.values_mut().flat_map(|ClonePolicy { instance, primary }| {
            primary.iter_mut().map(|(_, policy)| policy).chain([instance])
        });
        self.services.values_mut().chain(of_clones).for_each(|policy| policy.claims.clear());
        self.services.values_mut().for_each(|policy| policy.leases.clear());
        self.services.values_mut().for_each(|policy| policy.database = None);
        self.leases_suffice = false;
    }

    /// A service or clone whose resources the `next` version may pass on, and their next user.
    #[must_use]
    pub fn handover(&self, next: &Self) -> Option<(String, String)> {
        let (before, after) = (self.claims(), next.claims());
        let gains = surplus(&after, &before);
        surplus(&before, &after).into_iter().find_map(|(old, lost)| {
            let is_renamed = |new: &str| !after.contains_key(old) && !before.contains_key(new);
            let (new, _) = gains.iter().find(|it| is_renamed(it.0) || !lost.is_disjoint(&it.1))?;
            Some((old.to_owned(), (*new).to_owned()))
        })
    }

    /// The claims of the services, the clones and their primaries.
    fn claims(&self) -> ClaimsByName<'_> {
        let instances = self.clones.iter().map(|(name, it)| (name, &it.instance));
        let primaries = self.clones.values().filter_map(|it| it.primary.as_ref());
        let all = self.services.iter().chain(instances).chain(primaries.map(|it| (&it.0, &it.1)));
        all.map(|(name, it)| (name.as_str(), it.claims.iter().collect())).collect()
    }

    /// Whether a node is in standby.
    #[must_use]
    pub fn is_standby(&self, node: u32) -> bool {
        self.nodes.get(&node).is_some_and(|node| node.standby)
    }

    /// Failover domain of a service. `None` if it has none or the configured one does not exist.
    #[must_use]
    pub fn domain_of(&self, policy: &Policy) -> Option<&Domain> {
        self.domains.get(&policy.domain.as_ref()?.to_lowercase())
    }

    /// Name of a node, or `node ID` if it is not configured.
    #[must_use]
    pub fn name(&self, node: u32) -> String {
        self.nodes.get(&node).map_or_else(|| format!("node {node}"), |node| node.name.clone())
    }
}

type ClaimsByName<'p> = BTreeMap<&'p str, BTreeSet<&'p Claim>>;

/// The services that only `one` has or that have more claims there, with these claims.
fn surplus<'p>(
    one: &ClaimsByName<'p>,
    other: &ClaimsByName<'p>,
) -> Vec<(&'p str, BTreeSet<&'p Claim>)> {
    let all = one.iter().filter_map(|(name, claims)| match other.get(name) {
        Some(known) if claims.is_subset(known) => None,
        Some(known) => Some((*name, claims - known)),
        None => Some((*name, claims.clone())),
    });
    all.collect()
}
