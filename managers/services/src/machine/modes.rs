//! Standby nodes and the maintenance mode.
//!
//! Services leave a node in standby, and none starts there. In maintenance mode services are
//! checked, but never started, stopped or moved, and no node is fenced because of them. Only an
//! agent that is already running completes its start or stop.

use super::{Goal, LocalState, Phase, Service, Services, shorten};
use crate::policy::ClusterPolicy;

impl Services {
    /// Whether no manager may start, stop or move the service: it is frozen, or the cluster is in
    /// maintenance mode.
    #[must_use]
    pub fn is_held(&self, service: &str) -> bool {
        self.policies.maintenance || self.services.get(service).is_some_and(|it| it.frozen)
    }

    /// Reacts to changed modes. `before` is the previous policy.
    pub(super) fn on_modes(&mut self, before: &ClusterPolicy) {
        let returned = |id: &u32| before.is_standby(*id) && !self.policies.is_standby(*id);
        if self.policies.nodes.keys().any(returned) {
            for service in self.services.values_mut().filter(|it| !it.frozen) {
                service.returns = true;
                if service.phase == Phase::Idle && service.goal == Goal::Pause {
                    service.goal = Goal::Run;
                }
            }
        }
        if before.maintenance && !self.policies.maintenance {
            self.look_again();
        }
    }

    /// Makes every node probe the services again. During the maintenance, somebody may have started
    /// or stopped them by hand.
    fn look_again(&mut self) {
        let settled =
            |it: &Service| !it.frozen && !matches!(it.phase, Phase::Starting | Phase::Stopping);
        for (name, service) in &mut self.services {
            // The record of a removed service lists the nodes that still have to stop it.
            if settled(service) && self.policies.services.contains_key(name) {
                service.probe_again(&self.nodes);
            }
        }
    }

    /// Records the failure of a running service in maintenance mode. Its checks continue.
    pub(super) fn leave_broken(&mut self, name: &str, words: &str) {
        let Some(service) = self.services.get_mut(name).filter(|it| !it.frozen) else { return };
        if let Some(owner) = service.owner {
            service.local_states.insert(owner, LocalState::Runs);
        }
        self.enter(name, Phase::Started, &format!("it failed during the maintenance: {words}"));
        // The new generation must not count as running before a check has passed.
        if let Some(service) = self.services.get_mut(name) {
            service.on_unanswered(shorten(words.to_owned()), true, self.clock);
        }
    }
}
