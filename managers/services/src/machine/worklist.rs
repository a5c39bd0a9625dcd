//! Worklist of the services that may be able to advance, so that the cost of a command does not
//! grow with the number of services.
//!
//! The result equals that of passes over all services in the order of their names: the worklist
//! leaves out only services that would not advance. After a service had to wait, it is examined
//! again
//!
//! - when a command changes it, a node or the policy;
//! - when a service changes that it needs, or one starts that cannot share a node with it;
//! - in every pass, while it competes with other services for a node or a resource.

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};

use runtime::planted;

use super::{Goal, LocalState, Phase, Service, Services};
use crate::placement::Refusal;

/// Maximum number of steps per service at once, higher than any service needs.
const MAX_STEPS: usize = 8;

/// Names of the services to examine. `None` stands for all services.
#[derive(Clone, Debug, Default)]
pub(super) struct Worklist(Option<BTreeSet<String>>);

/// Replicas with the same state may have different worklists.
impl PartialEq for Worklist {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Worklist {}

impl Services {
    /// Discards the index and the worklist, after a change that may concern every service.
    pub(super) fn touch_all(&mut self) {
        (self.index, self.worklist) = Default::default();
    }

    /// Records a change of one service.
    pub(super) fn touch(&mut self, name: &str) {
        self.reindex(name);
        let Some(mut names) = self.worklist.0.take() else { return };
        let constraints = &self.index().constraints;
        names.insert(name.to_owned());
        names
            .extend(constraints.dependents(name).filter(|_| !planted!(DependentsSkipped)).cloned());
        if self.services.get(name).is_some_and(|service| service.phase == Phase::Started) {
            let Some(rivals) = constraints.rivals(name) else { return };
            names.extend(rivals.into_iter().cloned());
        }
        self.worklist.0 = Some(names);
    }

    /// Advances all services as far as possible, and replies to the completed requests.
    pub(super) fn settle(&mut self) {
        self.release_claims();
        for _ in 0..MAX_STEPS * self.services.len() {
            // Instances of clones advance first, because their phases decide where other services
            // run.
            if !self.pass(true) && !self.pass(false) {
                break;
            }
        }
        self.choose_fencers();
        self.prune_failed_stops();
        for name in self.index().requested.clone() {
            self.answer(&name);
            self.reindex(&name);
        }
    }

    /// Advances either the listed instances of clones or the other listed services by one step.
    /// Returns whether any has advanced.
    fn pass(&mut self, instances: bool) -> bool {
        let (mut last, mut has_advanced) = (None::<String>, false);
        loop {
            let names =
                self.worklist.0.get_or_insert_with(|| self.services.keys().cloned().collect());
            let after = (last.as_deref().map_or(Unbounded, Excluded), Unbounded);
            let is_due = |name: &&String| self.policies.clone_of(name).is_some() == instances;
            let Some(name) = names.range::<str, _>(after).find(is_due).cloned() else {
                return has_advanced;
            };
            if self.advance(&name) {
                has_advanced = true;
                self.touch(&name);
            } else if (!self.competes(&name) || planted!(CompetitorsSkipped))
                && let Some(names) = &mut self.worklist.0
            {
                names.remove(&name);
            }
            last = Some(name);
        }
    }

    /// Whether a waiting service may advance after a change of any other service.
    fn competes(&self, name: &str) -> bool {
        let Some(service) = self.services.get(name).filter(|it| !it.frozen) else { return false };
        if self.shares_claims(name) {
            return true;
        }
        let maintenance = self.policies.maintenance;
        match service.phase {
            Phase::Idle if service.goal == Goal::Run => {
                let is_found = service.local_states.values().any(|it| *it == LocalState::Runs);
                is_found || !maintenance && !self.cannot_start(name, service)
            }
            Phase::Starting | Phase::Started if !maintenance => {
                service.returns && self.is_probed(service)
                    || self.forbidden(name).is_some()
                    || self.fails_check(name)
            }
            Phase::Idle | Phase::Starting | Phase::Started => false,
            Phase::New | Phase::Stopping | Phase::Failed => false,
        }
    }

    /// Whether an idle service waits for a node, or for a service that it needs.
    fn cannot_start(&self, name: &str, service: &Service) -> bool {
        use Refusal::{Away, Leaving, Locked, Outside, Standby};
        let may_run = |id: &u32| {
            let is_off = self.nodes.get(id).is_some_and(|node| node.off.is_some());
            !is_off && service.local_states.get(id) != Some(&LocalState::Clean)
        };
        let is_unavailable =
            |verdict| matches!(verdict, Err(Away | Leaving | Locked | Standby | Outside));
        // After failed starts, a service may enter the backoff without a proof.
        service.tried.is_empty() && self.policies.nodes.keys().any(may_run)
            || self.lacks(name).is_some()
            || self.judge(name).into_iter().all(|(_, verdict)| is_unavailable(verdict))
    }
}
