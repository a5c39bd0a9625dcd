//! Copies of a service on other nodes than its owner, such as those that were started by hand.

use super::{Goal, LocalState, Phase, Services};

/// A node on which a service may run, although the cluster has not started it there.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stray {
    pub node: String,
    /// Whether `rgmanager` runs there.
    pub has_manager: bool,
    /// Whether all of it runs. A part may be shared with another service, or only be a check.
    pub is_whole: bool,
    /// Why it could not be stopped. `None` during a stop, or if none is due.
    pub error: Option<String>,
}

impl Services {
    /// The worst copy that a probe has found, and that has not been stopped since.
    #[must_use]
    pub fn stray(&self, name: &str) -> Option<Stray> {
        let service = self.services.get(name).filter(|it| it.phase != Phase::New)?;
        let copy = |(id, state): (&u32, &LocalState)| {
            let node = self.policies.nodes.get(id).filter(|_| service.owner != Some(*id))?;
            let has_manager = self.present.contains_key(id);
            let is_left = !has_manager && !self.is_held(name);
            let error = match state {
                LocalState::Clean => return None,
                LocalState::Runs | LocalState::Remains => {
                    is_left.then(|| "rgmanager does not run there".to_owned())
                }
                LocalState::Stuck(words) => Some(words.replace('\n', "; ")),
            };
            Some(Stray {
                node: node.name.clone(),
                has_manager,
                is_whole: *state == LocalState::Runs,
                error,
            })
        };
        let copies = service.local_states.iter().filter_map(copy);
        copies.max_by_key(|it| (it.error.is_some(), it.is_whole))
    }

    /// Whether a copy would keep the service from starting again on its owner.
    pub(super) fn is_blocked_by_stray(&self, name: &str) -> bool {
        self.stray(name).is_some_and(|it| it.error.is_some())
    }

    /// Whether the copy on `node` has failed to stop. That remains true during the next attempt.
    pub(super) fn has_failed_stop(&self, name: &str, node: u32) -> bool {
        self.failed_stops.get(name).is_some_and(|nodes| nodes.contains(&node))
    }

    /// Whether the service occupies `node` with a copy that has failed to stop. The local state
    /// comes first, because the record of failed stops follows it.
    pub(super) fn has_stuck_copy(&self, name: &str, node: u32) -> bool {
        match self.services.get(name).and_then(|it| it.local_states.get(&node)) {
            Some(LocalState::Stuck(_)) => true,
            Some(LocalState::Clean) => false,
            Some(LocalState::Runs | LocalState::Remains) | None => self.has_failed_stop(name, node),
        }
    }

    pub(super) fn record_failed_stops(&mut self, name: &str) {
        let Some(service) = self.services.get(name) else {
            return;
        };
        for (id, state) in &service.local_states {
            if matches!(state, LocalState::Stuck(_)) && service.owner != Some(*id) {
                self.failed_stops.entry(name.to_owned()).or_default().insert(*id);
            }
        }
    }

    /// Nodes that probe a disabled service after each backoff, because its copy has failed to stop.
    /// They do not repeat the stop: another service may use the same resources by now.
    pub(super) fn watched_copies(&self, name: &str) -> Vec<u32> {
        let Some((nodes, service)) = self.failed_stops.get(name).zip(self.services.get(name))
        else {
            return Vec::new();
        };
        let is_left_alone = service.phase == Phase::Idle
            && matches!(service.goal, Goal::Off | Goal::Rest)
            && self.policies.services.contains_key(name)
            && !self.is_held(name);
        let is_due = |id: &&u32| is_left_alone && self.present.contains_key(id);
        nodes.intersection(&service.looked).filter(is_due).copied().collect()
    }

    /// Forgets the copies that have stopped, and those whose node is now the owner or removed.
    pub(super) fn prune_failed_stops(&mut self) {
        self.failed_stops.retain(|name, nodes| {
            let Some(service) = self.services.get(name) else { return false };
            nodes.retain(|id| {
                let has_stopped = service.local_states.get(id) == Some(&LocalState::Clean);
                !has_stopped && service.owner != Some(*id) && self.policies.nodes.contains_key(id)
            });
            !nodes.is_empty()
        });
    }

    /// Has the running copies probed again before an adoption. Nothing checks them, and their nodes
    /// or an operator may have stopped them since the last probe.
    pub(super) fn probe_strays(&mut self, name: &str) {
        if let Some(service) = self.services.get_mut(name) {
            service.looked.retain(|id| service.local_states.get(id) != Some(&LocalState::Runs));
        }
    }
}
