//! Copies of a service on other nodes than its owner, such as those that were started by hand.

use super::{LocalState, Phase, RULES_4, Services};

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
    pub(crate) fn stray(&self, name: &str) -> Option<Stray> {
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
        self.rules >= RULES_4 && self.stray(name).is_some_and(|it| it.error.is_some())
    }

    /// Has the running copies probed again before an adoption. Nothing checks them, and their nodes
    /// or an operator may have stopped them since the last probe.
    pub(super) fn probe_strays(&mut self, name: &str) {
        if self.rules >= RULES_4
            && let Some(service) = self.services.get_mut(name)
        {
            service.looked.retain(|id| service.local_states.get(id) != Some(&LocalState::Runs));
        }
    }
}
