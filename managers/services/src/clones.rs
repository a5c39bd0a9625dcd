//! Clones: services that run on several nodes at the same time.
//!
//! A clone expands into ordinary services: one instance for each allowed node, bound to it by a
//! restricted failover domain, and the primary of a promotable clone. The primary runs `with` the
//! clone, so the proof that a service has stopped elsewhere also protects the promotion.
//!
//! Managers send the policy without the expansion, and each replica expands it. A manager without
//! support for clones drops the field [`ClusterPolicy::clones`], and so do all others while it is a
//! member. All replicas then have the same services.

use std::collections::BTreeMap;

use health::services::{instance_name, split_instance};
use serde::{Deserialize, Serialize};

use crate::policy::{ClusterPolicy, Domain, Policy};

/// Policy of a clone.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClonePolicy {
    /// Policy of each instance. A restricted failover domain limits the nodes that have one.
    pub instance: Policy,
    /// Name and policy of the primary, if the clone is promotable.
    pub primary: Option<(String, Policy)>,
}

impl ClusterPolicy {
    /// Adds the instances and the primaries of all clones to the services. This is idempotent.
    #[must_use]
    pub fn with_instances(mut self) -> Self {
        for (clone, ClonePolicy { instance, primary }) in self.clones.clone() {
            let only = self.domain_of(&instance).filter(|domain| domain.restricted).cloned();
            let is_allowed = |id: &u32| only.as_ref().is_none_or(|it| it.members.contains_key(id));
            for (id, node) in self.nodes.iter().filter(|(id, _)| is_allowed(id)) {
                let name = instance_name(&clone, &node.name);
                let members = BTreeMap::from([(*id, 0)]);
                let domain = Domain { restricted: true, members, ..Domain::default() };
                self.domains.insert(name.to_lowercase(), domain);
                self.services
                    .insert(name.clone(), Policy { domain: Some(name), ..instance.clone() });
            }
            self.services.extend(primary);
        }
        self
    }

    /// The configured clone of which a service is an instance.
    #[must_use]
    pub fn clone_of<'n>(&self, service: &'n str) -> Option<&'n str> {
        split_instance(service).map(|(clone, _)| clone).filter(|it| self.clones.contains_key(*it))
    }

    /// The node of an instance.
    #[must_use]
    pub fn node_of(&self, instance: &str) -> Option<u32> {
        let (_, name) = split_instance(instance)?;
        self.nodes.iter().find(|(_, node)| node.name == name).map(|(id, _)| *id)
    }
}
