//! Services that need a clone: `depend` needs any instance, and `with` the one on the same node.
//!
//! The instances themselves are ordinary services (see [`crate::clones`]). No rule here applies
//! without a clone in the policy, so replicas without support for clones get the same results.

use health::services::{instance_name, split_instance};

use super::{Goal, Phase, Service, Services};
use crate::placement::{Rank, Refusal};

impl Services {
    /// The instances of a clone, including those that are being removed.
    pub fn instances<'s>(&'s self, clone: &str) -> impl Iterator<Item = (&'s String, &'s Service)> {
        let is_its = move |name: &str| split_instance(name).is_some_and(|(it, _)| it == clone);
        // `A` follows `@` in ASCII.
        let names = format!("{clone}@")..format!("{clone}A");
        self.services.range(names).filter(move |(name, _)| is_its(name))
    }

    /// The services that can satisfy a constraint: the named one, or the instances of that clone.
    pub(super) fn providers(&self, needed: &str) -> Vec<(&String, &Service)> {
        if self.policies.clones.contains_key(needed) {
            return self.instances(needed).collect();
        }
        self.services.get_key_value(needed).into_iter().collect()
    }

    /// The clone with which a service runs.
    pub(super) fn clone_with(&self, name: &str) -> Option<&str> {
        let with = self.policies.services.get(name)?.with.as_deref();
        with.filter(|clone| self.policies.clones.contains_key(*clone))
    }

    /// The instance that a service needs on this node.
    pub(crate) fn instance_for(&self, name: &str, node: u32) -> Option<(&String, &Service)> {
        let clone = self.clone_with(name)?;
        self.services.get_key_value(&instance_name(clone, &self.policies.name(node)))
    }

    /// The instance that an active service needs on its node, if it is not running.
    pub(super) fn lacks_instance(&self, name: &str) -> Option<&str> {
        let (instance, it) = self.instance_for(name, self.services.get(name)?.owner?)?;
        (it.phase != Phase::Started).then_some(instance)
    }

    /// Why a service that runs with a clone cannot start on this node.
    pub(super) fn instance_refusal(&self, name: &str, node: u32) -> Option<Refusal> {
        let clone = self.clone_with(name)?;
        match self.instance_for(name, node).map(|(_, it)| it) {
            Some(it) if it.phase == Phase::Started => self.promotion_refusal(name, node),
            Some(it) if is_coming(it, node) => Some(Refusal::Looking),
            Some(_) | None => Some(Refusal::NoInstance(clone.to_owned())),
        }
    }

    /// The instance for which a service waits, because its failover domain prefers that node to all
    /// that are ready. A service that ran until now does not wait: it fails over.
    pub(super) fn awaited_instance(
        &self,
        name: &str,
        judged: &[(u32, Result<Rank, Refusal>)],
    ) -> Option<&str> {
        self.services.get(name).filter(|it| !it.ran && !it.recovers && it.target.is_none())?;
        let domain = self.policies.domain_of(self.policies.services.get(name)?)?;
        let priority = |id: &u32| domain.members.get(id).copied().unwrap_or(u32::MAX);
        let best = judged.iter().filter(|(_, it)| it.is_ok()).map(|(id, _)| priority(id)).min()?;
        let awaited = |(id, verdict): &(u32, Result<Rank, Refusal>)| {
            let (instance, it) = self.instance_for(name, *id)?;
            let is_better = *verdict == Err(Refusal::Looking) && priority(id) < best;
            let is_unreported = self.promotion_refusal(name, *id) == Some(Refusal::Looking);
            (is_better && (is_coming(it, *id) || is_unreported)).then_some(instance.as_str())
        };
        judged.iter().find_map(awaited)
    }

    /// The event for which an instance waits if its node is down, in standby, or has no manager.
    pub(super) fn absence(&self, instance: &str) -> Option<String> {
        let id = self.policies.node_of(instance)?;
        let node = self.policies.name(id);
        let is_leaving = self.nodes.get(&id).is_some_and(|node| node.leaving);
        if self.policies.is_standby(id) {
            Some(format!("the end of the standby of {node}"))
        } else {
            (is_leaving || !self.present.contains_key(&id)).then(|| format!("rgmanager on {node}"))
        }
    }

    /// Whether an instance need not run: its node is absent, and the clone has another one.
    pub(super) fn is_excused(&self, instance: &str) -> bool {
        let Some((clone, _)) = split_instance(instance) else { return false };
        self.absence(instance).is_some()
            && self.instances(clone).any(|(other, _)| self.absence(other).is_none())
    }

    /// Whether an instance is enabled, and starts when its absent node returns.
    #[must_use]
    pub fn is_due_later(&self, instance: &str) -> bool {
        let is_enabled = |it: &Service| it.goal == Goal::Run && !self.is_held(instance);
        self.is_excused(instance) && self.services.get(instance).is_some_and(is_enabled)
    }
}

/// Whether an instance is being probed or started on its node.
fn is_coming(instance: &Service, node: u32) -> bool {
    let is_wanted = (instance.phase, instance.goal) == (Phase::Idle, Goal::Run);
    let is_probed = is_wanted && !instance.looked.contains(&node);
    !instance.frozen && (is_probed || matches!(instance.phase, Phase::New | Phase::Starting))
}
