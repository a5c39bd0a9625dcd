//! Parses the `<rm>` section of `cluster.conf` like rgmanager: failover domains, and services with
//! their resources.
//!
//! No resource is dropped. One that cannot be started stays in its service, which then refuses to
//! start and reports the reason. Running a service without its disk would be worse than not running
//! it.

pub(crate) mod claims;
mod clones;
mod databases;
mod domains;
mod leases;
mod policy;
mod read;
mod warnings;

use std::collections::BTreeMap;
use std::time::Duration;

use confdb::tree::{Handle, Tree};
use serde::{Deserialize, Serialize};

use self::read::Builder;
use crate::backend::{Attributes, ResourceBackend};
use crate::types::{Action, Types};

/// Parsed `<rm>` section.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Plan {
    /// In the order of the configuration.
    pub domains: Vec<Domain>,
    /// Services, virtual machines and clones, in the order of the configuration. A promotable clone
    /// is followed by its primary.
    pub services: Vec<Service>,
    /// Probable mistakes, in the order of the text.
    pub warnings: Vec<Warning>,
}

/// Failover domain: nodes that may or should run a service.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Domain {
    /// The letter case is ignored.
    pub name: String,
    /// Whether nodes have priorities. The lowest number is preferred.
    pub ordered: bool,
    /// Whether the service may run on these nodes only.
    pub restricted: bool,
    /// Disables failback: a service stays on its node when a preferred node joins.
    pub nofailback: bool,
    /// Node names with their priorities, 1 to 100. The priority is 0 if the domain is not ordered
    /// or the configured number is invalid.
    pub nodes: Vec<(String, u32)>,
}

/// Parsed `<service>`, `<vm>` or `<clone>` element.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Service {
    /// For example `service:www` or `vm:guest`.
    pub name: String,
    /// Part of the configuration that all nodes need.
    pub policy: Policy,
    /// Resource tree.
    pub root: Resource,
}

impl Service {
    /// Whether this describes the instances of a clone, one on each node.
    #[must_use]
    pub fn is_clone(&self) -> bool {
        self.root.kind == "clone"
    }

    /// The clone whose primary this service is.
    #[must_use]
    pub fn promotes(&self) -> Option<&str> {
        let is_primary = self.root.children.iter().any(|it| it.role == Role::Primary);
        self.policy.with.as_deref().filter(|_| is_primary)
    }

    /// Returns a copy for a restart on the node where the service was running. It skips the
    /// duplicate address detection, which takes two seconds for each address.
    #[must_use]
    pub fn as_it_ran(&self) -> Self {
        let mut service = self.clone();
        service.root.skip_address_check();
        service
    }
}

/// Placement and recovery policy of a service.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Policy {
    /// Whether the service starts without a request.
    pub autostart: bool,
    /// Whether no other service may run on the same node.
    pub exclusive: bool,
    /// Name of the failover domain, in the spelling of the service.
    pub domain: Option<String>,
    pub recovery: Recovery,
    /// Maximum number of restarts on one node within [`Policy::restart_expire`], after which the
    /// service is relocated. 0 is unlimited.
    pub max_restarts: u32,
    /// Time after which a restart no longer counts. Zero means never.
    pub restart_expire: Duration,
    /// Service that must run before this one starts, for example `service:db`.
    pub depend: Option<String>,
    /// Service on whose node this one runs.
    pub with: Option<String>,
    /// Whether this service stops when the one in `depend` or `with` does.
    pub depend_hard: bool,
    /// Services that never run on the same node as this one.
    pub apart_from: Vec<String>,
    /// Services with a lower number start first.
    pub priority: u32,
    /// Whether a node is fenced if the service fails to stop there.
    pub fence_on_failed_stop: bool,
    /// Timeout of a start: the sum over all resources.
    pub start_limit: Duration,
    /// Timeout of a stop: the sum over all resources.
    pub stop_limit: Duration,
}

/// Reaction to the failure of a service.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Recovery {
    /// Restart on the same node. If that fails, relocate to another node.
    #[default]
    Restart,
    /// Relocate to another node.
    Relocate,
    /// Stop until an operator enables the service.
    Disable,
    /// Restart once. If that fails, stop until an operator enables the service.
    RestartDisable,
}

/// Resource in the tree of its service.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Resource {
    /// For example `ip`.
    pub kind: String,
    /// For example `192.168.10.100`.
    pub name: String,
    /// Attributes from the configuration, the parent resources and the defaults of the type.
    pub attributes: Attributes,
    /// Attributes that can change without a restart.
    pub reconfigurable: Vec<String>,
    pub means: ResourceBackend,
    pub role: Role,
    /// Actions with their timeouts and intervals.
    pub actions: Vec<Action>,
    /// Effect of a failure on the service.
    pub stake: FailureScope,
    /// Number of failed checks that are tolerated.
    pub patience: RateLimit,
    /// Whether a check that times out counts as failed (`__enforce_timeouts`). Otherwise its result
    /// is unknown.
    pub strict: bool,
    /// Start level and stop level, relative to its siblings.
    pub levels: (Option<u8>, Option<u8>),
    /// Resources that depend on this one, in the order of the configuration.
    pub children: Vec<Resource>,
}

impl Resource {
    fn skip_address_check(&mut self) {
        if let ResourceBackend::Ocf { parameters, .. } = &mut self.means {
            parameters.retain(|(name, _)| self.kind != "ip" || name != "run_arping");
        }
        self.children.iter_mut().for_each(Self::skip_address_check);
    }
}

/// Role of a resource in a promotable clone.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Role {
    /// The resource is never promoted.
    Plain,
    /// The resource runs on every node, and starts as a secondary.
    Instance,
    /// The promotion of the local instance: a start promotes it, and a stop demotes it.
    Primary,
}

/// Effect of a failed resource on its service.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FailureScope {
    /// The service fails.
    Service,
    /// Independent subtree: the resource restarts with its children, up to this many times.
    Subtree(RateLimit),
    /// Non-critical subtree: the resource stops with its children, and the service keeps running.
    Spare,
}

/// Maximum number of events within a time window.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RateLimit {
    pub most: u32,
    /// Length of the window. Zero means no limit.
    pub within: Duration,
}

/// Probable mistake in the configuration.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct Warning {
    /// Line of the configuration file.
    pub line: Option<u32>,
    pub what: String,
    /// Correct value or remedy; empty if unknown.
    pub remedy: String,
}

impl std::fmt::Display for Warning {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if let Some(line) = self.line {
            write!(f, "line {line}: ")?;
        }
        f.write_str(&self.what)?;
        if self.remedy.is_empty() || self.what.contains(&self.remedy) {
            return Ok(());
        }
        write!(f, " (expected: {})", self.remedy)
    }
}

impl Plan {
    /// Reads a configuration, whose root contains one `cluster` element.
    #[must_use]
    pub fn read(configuration: &Tree, types: &Types) -> Self {
        let cluster = configuration.children_named(Handle::ROOT, "cluster").next();
        let rm = cluster.and_then(|cluster| configuration.children_named(cluster, "rm").next());
        let Some(rm) = rm else { return Self::default() };
        let mut builder = Builder::new(configuration, types, rm);
        let services = builder.services(rm);
        let mut warnings = warnings::of_text(configuration, types);
        warnings.extend(builder.warnings);
        warnings.sort_by_key(|warning| (warning.line.is_none(), warning.line));
        Self { domains: domains::read(configuration, rm), services, warnings }
    }

    /// Failover domain of a service. `None` if it has none or the configured one does not exist.
    #[must_use]
    pub fn domain(&self, policy: &Policy) -> Option<&Domain> {
        let name = policy.domain.as_deref()?;
        self.domains.iter().find(|domain| domain.name.eq_ignore_ascii_case(name))
    }

    /// Finds a service by name. `www` stands for `service:www`.
    #[must_use]
    pub fn service(&self, name: &str) -> Option<&Service> {
        let full = full_name(name);
        self.services.iter().find(|service| service.name == full)
    }

    /// All services by their full names, for many lookups.
    #[must_use]
    pub fn services_by_name(&self) -> BTreeMap<&str, &Service> {
        self.services.iter().rev().map(|service| (service.name.as_str(), service)).collect()
    }
}

/// Adds the default prefix to a service name: `www` becomes `service:www`.
#[must_use]
pub fn full_name(name: &str) -> String {
    if name.contains(':') { name.to_owned() } else { format!("service:{name}") }
}

impl Resource {
    /// `type:name`, for example `ip:192.168.10.100`.
    #[must_use]
    pub fn id(&self) -> String {
        format!("{}:{}", self.kind, self.name)
    }

    /// Name of the action that starts or stops the resource, for logs.
    #[must_use]
    pub const fn step(&self, starts: bool) -> &'static str {
        match (self.role, starts) {
            (Role::Primary, true) => "promote",
            (Role::Primary, false) => "demote",
            (Role::Plain | Role::Instance, true) => "start",
            (Role::Plain | Role::Instance, false) => "stop",
        }
    }

    /// Timeout of an action.
    #[must_use]
    pub fn limit(&self, action: &str) -> Duration {
        let known = self.actions.iter().filter(|it| it.name == action).map(|it| it.limit).max();
        known.unwrap_or_else(|| crate::types::usual(action))
    }

    /// Whether the resource keeps running when its service stops, because other services may use
    /// it.
    #[must_use]
    pub fn stays(&self) -> bool {
        match self.kind.as_str() {
            "clusterfs" => !self.attributes.is_yes("force_unmount"),
            "netfs" => self.attributes.is_yes("no_unmount"),
            _ => false,
        }
    }

    /// Whether several services on one node can share the resource.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        ["clusterfs", "netfs"].contains(&self.kind.as_str())
    }

    /// Returns the resource and all its descendants.
    pub fn all(&self) -> Vec<&Self> {
        let mut found = vec![self];
        let mut at = 0;
        while let Some(resource) = found.get(at) {
            at += 1;
            let children: &[Self] = &resource.children;
            found.extend(children);
        }
        found
    }
}

#[cfg(test)]
pub(crate) mod tests;
