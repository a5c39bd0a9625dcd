//! Places a service with a PostgreSQL database on a node whose copy can become the primary.
//!
//! These reports only save a start that would fail. The register decides, in the keeper.

use health::{Precondition, Wait};
use postgresql::view::{Activity, Fitness, View};

use super::{Goal, LocalState, Phase, Services};
use crate::placement::Refusal;

impl Services {
    /// The copies of the database of a service, as the replying node sees them.
    #[must_use]
    pub fn database(&self, name: &str) -> Option<&View> {
        self.databases.get(name)
    }

    /// Whether any service has a database.
    #[must_use]
    pub fn has_database(&self) -> bool {
        self.policies.services.values().any(|it| it.database.is_some())
    }

    /// The last report of a node. `None` for a service without a database.
    #[must_use]
    pub fn fitness(&self, name: &str, node: u32) -> Option<&Fitness> {
        self.policies.services.get(name)?.database.as_ref()?;
        Some(
            self.health.get(name).and_then(|it| it.fitness.get(&node)).unwrap_or(&Fitness::Unknown),
        )
    }

    pub(super) fn on_fitness(&mut self, node: u32, name: &str, fitness: Fitness) {
        let is_fit = fitness.is_fit();
        let before = self.health.entry(name.to_owned()).or_default().fitness.insert(node, fitness);
        let is_new = is_fit && !before.is_some_and(|it| it.is_fit());
        // A copy that has become fit need not wait for the end of a backoff.
        if let Some(service) = self.services.get_mut(name).filter(|it| is_new && !it.frozen) {
            service.tried.remove(&node);
            if (service.phase, service.goal) == (Phase::Idle, Goal::Pause) {
                service.goal = Goal::Run;
            }
        }
    }

    pub(super) fn database_refusal(&self, name: &str, node: u32) -> Option<Refusal> {
        let runs = self.services.get(name)?.local_states.get(&node) == Some(&LocalState::Runs);
        match self.fitness(name, node).filter(|_| !runs)? {
            Fitness::Unknown => Some(Refusal::Looking),
            Fitness::Unfit(why) => Some(Refusal::Unfit(why.clone())),
            Fitness::Primary | Fitness::Failing | Fitness::Partner => None,
        }
    }

    /// Whether a restart on this node would probably fail again.
    pub(super) fn is_failing(&self, name: &str, node: u32) -> bool {
        self.fitness(name, node) == Some(&Fitness::Failing)
    }

    /// Whether another copy is the better choice. A start of the last primary keeps its partner.
    pub(super) fn is_second_choice(&self, name: &str, node: u32) -> bool {
        let Some(service) = self.services.get(name).filter(|it| it.owner.is_none()) else {
            return false;
        };
        let is_primary =
            |id| service.avoid != Some(id) && self.fitness(name, id) == Some(&Fitness::Primary);
        self.is_failing(name, node)
            || self.fitness(name, node) == Some(&Fitness::Partner) && self.present().any(is_primary)
    }

    /// Whether a keeper has not reported yet.
    pub(super) fn awaits_keeper(&self) -> bool {
        let is_pending = |name: &str, id| self.fitness(name, id) == Some(&Fitness::Unknown);
        self.policies.services.keys().any(|name| self.present().any(|id| is_pending(name, id)))
    }

    /// The running databases without a successor, of which a standby is about to become one.
    pub(super) fn pairing_databases(&self) -> impl Iterator<Item = &String> {
        let is_pairing = |(name, view): &(&String, &View)| {
            let Some(owner) = self.services.get(*name).and_then(|it| it.owner) else {
                return false;
            };
            let is_partner = |id| self.fitness(name, id) == Some(&Fitness::Partner);
            let is_coming = |id: u32| {
                let copy = view.copies.get(&id).filter(|it| it.problem.is_none());
                id != owner && copy.is_some_and(|it| it.activity != Activity::Serving)
            };
            !self.is_held(name) && !self.present().any(is_partner) && self.present().any(is_coming)
        };
        self.databases.iter().filter(is_pairing).map(|(name, _)| name)
    }

    /// The wait of a database of which no copy with all commits is present, and its remedy.
    pub(super) fn waits_for_copy(&self, name: &str) -> Option<(Wait, String)> {
        let service = self.services.get(name).filter(|_| !self.is_held(name))?;
        let is_due = matches!(service.goal, Goal::Run | Goal::Pause);
        let view = self.database(name).filter(|_| is_due && service.phase == Phase::Idle)?;
        let other = self.policies.name(view.loss.as_ref()?.keeps.node);
        let named = Vec::from_iter(view.named.iter().map(|id| self.policies.name(*id)));
        let mut event = format!("the copy that {} had", named.join(" or "));
        // A server that does not start may only have an error in its files.
        for id in view.named.iter().filter(|id| self.present().any(|it| it == **id)) {
            let problem = view.copies.get(id).and_then(|it| it.problem.as_deref());
            let (node, why) = (self.policies.name(*id), problem.unwrap_or("it has no usable data"));
            event += &format!("; first try to repair it on {node} ({why})");
        }
        let event = format!("{event}; {other} may lack commits");
        let precondition = Some(Precondition::LossIsAccepted);
        Some((Wait { event, precondition, remedy: None }, "cluster accept-loss".to_owned()))
    }
}
