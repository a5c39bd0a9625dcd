//! Index of the replicated state, so that a decision about one service does not read all others.
//!
//! It follows from the state, and is neither transferred nor compared. A command about one service
//! updates it. Every other change discards it, and the next use builds it again.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::OnceLock;

use super::{LocalState, Phase, Service, Services};
use crate::colocation::Constraints;
use crate::placement::Refusal;

/// An index that is built on its first use. A copy of the state starts without one.
#[derive(Default)]
pub(super) struct LazyIndex(OnceLock<Index>);

impl Clone for LazyIndex {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl PartialEq for LazyIndex {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for LazyIndex {}

impl fmt::Debug for LazyIndex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

#[derive(Default)]
pub(super) struct Index {
    pub(super) constraints: Constraints,
    /// The services that have each exclusive claim.
    pub(super) claimants: BTreeMap<String, BTreeSet<String>>,
    /// The nodes on which each service counts: its owner, and its target while it is active.
    places: BTreeMap<String, [Option<u32>; 2]>,
    /// Number of services on each node, according to `places`.
    load: BTreeMap<u32, usize>,
    /// Idle services with a target. Whether they count there depends on other services.
    reserving: BTreeSet<String>,
    /// Services that are stopping, and failed to stop on their owner.
    pub(super) stuck: BTreeSet<String>,
    /// Services with pending requests.
    pub(super) requested: BTreeSet<String>,
}

impl Index {
    fn update(&mut self, name: &str, service: Option<&Service>) {
        let set = |names: &mut BTreeSet<String>, is: fn(&Service) -> bool| {
            if service.is_some_and(is) {
                names.insert(name.to_owned());
            } else {
                names.remove(name);
            }
        };
        set(&mut self.reserving, |it| it.phase == Phase::Idle && other_target(it).is_some());
        set(&mut self.stuck, |it| {
            it.phase == Phase::Stopping && matches!(it.owner_state(), Some(LocalState::Stuck(_)))
        });
        set(&mut self.requested, |it| !it.waiters.is_empty());
        for node in self.places.remove(name).into_iter().flatten().flatten() {
            *self.load.entry(node).or_default() -= 1;
        }
        let Some(service) = service else { return };
        let places =
            [service.owner, other_target(service).filter(|_| service.phase != Phase::Idle)];
        for node in places.into_iter().flatten() {
            *self.load.entry(node).or_default() += 1;
        }
        self.places.insert(name.to_owned(), places);
    }
}

fn other_target(service: &Service) -> Option<u32> {
    service.target.filter(|target| Some(*target) != service.owner)
}

impl Services {
    pub(super) fn index(&self) -> &Index {
        self.index.0.get_or_init(|| {
            let constraints = Constraints::new(&self.policies);
            let claimants = self.claims.claimants(&self.policies);
            let mut index = Index { constraints, claimants, ..Index::default() };
            self.services.iter().for_each(|(name, service)| index.update(name, Some(service)));
            index
        })
    }

    /// Updates the index after a change of one service.
    pub(super) fn reindex(&mut self, name: &str) {
        if let Some(index) = self.index.0.get_mut() {
            index.update(name, self.services.get(name));
        }
    }

    /// Number of services except `name` that are on a node, or have reserved a place there.
    pub(super) fn load(&self, name: &str, node: u32) -> usize {
        let index = self.index();
        let is_own = index.places.get(name).is_some_and(|places| places.contains(&Some(node)));
        let reserves = |other: &&String| {
            *other != name && self.services[*other].target == Some(node) && self.keeps_place(other)
        };
        let placed = index.load.get(&node).copied().unwrap_or(0) - usize::from(is_own);
        placed + index.reserving.iter().filter(reserves).count()
    }

    /// The services that cannot share a node with this one, in the order of their names.
    pub(super) fn rivals(&self, name: &str) -> Vec<(&str, &Service, Refusal)> {
        let constraints = &self.index().constraints;
        let rival = |other: &String| {
            let refusal = constraints.conflict(&self.policies, name, other)?;
            let (other, service) = self.services.get_key_value(other)?;
            Some((other.as_str(), service, refusal))
        };
        match constraints.rivals(name) {
            Some(names) => names.into_iter().filter_map(rival).collect(),
            None => self.services.keys().filter_map(rival).collect(),
        }
    }
}
