//! Running services whose node a new configuration forbids: it restricts the failover domain, makes
//! a service exclusive, or requires that two services run together or apart.
//!
//! Such a service moves to an allowed node, and stops only if one can run it. Otherwise it keeps
//! running where it is: a change of the configuration does not cost a running service.

use runtime::planted;

use super::{Code, Goal, Phase, Service, Services};
use crate::placement::Refusal;

impl Services {
    /// Reason why the configuration forbids a service on its current node.
    pub(super) fn forbidden(&self, name: &str) -> Option<Refusal> {
        let owner = self.services.get(name)?.owner?;
        let policy = self.policies.services.get(name)?;
        let domain = self.policies.domain_of(policy);
        if domain.is_some_and(|it| it.restricted && !it.members.contains_key(&owner)) {
            Some(Refusal::Outside)
        } else if self.policies.is_standby(owner) {
            Some(Refusal::Standby)
        } else if let Some(leader) = self.lacks_on(name, owner)
            && self.services.get(leader).is_some_and(|leader| leader.phase == Phase::Started)
        {
            Some(Refusal::Elsewhere(leader.to_owned()))
        } else if let Some(clone) = self.clone_with(name)
            && self.instance_for(name, owner).is_none()
        {
            Some(Refusal::NoInstance(clone.to_owned()))
        } else {
            self.running_rivals(name, owner).next().map(|(_, refusal)| refusal)
        }
    }

    /// The reply to a request that would stop a service which cannot start on its owner again.
    pub(super) fn refuses_restart(&self, name: &str) -> Option<Code> {
        if self.is_blocked_by_stray(name) {
            return Some(Code::Fence);
        }
        if self.holder(name, self.services.get(name)?.owner?).is_some() {
            return Some(Code::Depend);
        }
        let refusal = self.forbidden(name).or_else(|| self.stuck_rival(name))?;
        Some(if refusal == Refusal::Exclusive {
            Code::Exclusive
        } else if matches!(refusal, Refusal::Elsewhere(_) | Refusal::NoInstance(_)) {
            Code::Depend
        } else {
            Code::Domain
        })
    }

    /// The conflict with a service that has a stuck copy on the owner of this one.
    fn stuck_rival(&self, name: &str) -> Option<Refusal> {
        let owner = self.services.get(name)?.owner?;
        let mut rivals = self.rivals(name).into_iter();
        rivals.find_map(|(other, _, refusal)| self.has_stuck_copy(other, owner).then_some(refusal))
    }

    /// Moves a running service away from a node that the configuration forbids, if another node can
    /// run it.
    pub(super) fn leaves_forbidden(&mut self, name: &str, owner: u32) -> bool {
        if planted!(ForbiddenStays) {
            return false;
        }
        let Some(refusal) = self.forbidden(name) else { return false };
        // If possible, the service with the constraint moves, and the others keep running.
        let moves = |other: &str| self.policies.makes_room(other) && self.refuge(other).is_some();
        let waits = matches!(refusal, Refusal::Exclusive | Refusal::Apart(_))
            && !self.policies.makes_room(name)
            && self.running_rivals(name, owner).any(|(other, _)| moves(other));
        let Some(node) = self.refuge(name).filter(|_| !waits) else { return false };
        let service = self.services.entry(name.to_owned()).or_default();
        (service.goal, service.target) = (Goal::Run, Some(node));
        let owner = self.policies.name(owner);
        self.enter(
            name,
            Phase::Stopping,
            &format!("the configuration does not allow it on {owner}"),
        );
        self.set_start_reason(name, &format!("the configuration did not allow it on {owner}"));
        true
    }

    /// Best node that can start a running service as soon as it has stopped on its owner.
    fn refuge(&self, name: &str) -> Option<u32> {
        let service = self.services.get(name).filter(|it| !it.frozen)?;
        let is_here = self.nodes.get(&service.owner?).is_some_and(|node| node.here);
        let node = self.best_except(name, service.owner).filter(|_| is_here)?;
        (self.lacks(name).is_none() && self.is_free(name, node)).then_some(node)
    }

    /// Services that run on the node, and cannot share it with this one.
    fn running_rivals(&self, name: &str, node: u32) -> impl Iterator<Item = (&str, Refusal)> {
        let runs = move |it: &Service| it.phase == Phase::Started && it.owner == Some(node);
        let rivals = self.rivals(name).into_iter().filter(move |(_, it, _)| runs(it));
        rivals.map(|(other, _, refusal)| (other, refusal))
    }
}
