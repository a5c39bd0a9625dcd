//! Whether the provider of a floating address sends its traffic to the owner of the service. The
//! state only carries that to the status of every node, and no decision depends on it.

use resources::Routing;
use serde::{Deserialize, Serialize};

use super::{Phase, Services};

/// The report of an owner.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ProviderReport {
    /// Version of the configuration, and generation of the service.
    pub version: u64,
    pub generation: u64,
    pub routing: Routing,
}

impl Services {
    /// The generation of a service whose address this node has to keep.
    pub(crate) fn keeps_address(&self, name: &str, node: u32) -> Option<u64> {
        let service = self.services.get(name)?;
        let runs = service.phase == Phase::Started && service.owner == Some(node);
        (runs && !service.frozen).then_some(service.generation)
    }

    /// The reports of a node, by service.
    pub(crate) fn provider_reports(
        &self,
        node: u32,
    ) -> impl Iterator<Item = (&String, &ProviderReport)> {
        self.health.iter().filter_map(move |(name, it)| Some((name, it.provider.get(&node)?)))
    }

    /// Where the provider's address of a running service is; `None` if it has none, or is frozen.
    /// An owner without a current report is still claiming it. Only for the copy that clients get.
    #[must_use]
    pub fn routing(&self, name: &str) -> Option<Routing> {
        let owner = self.services.get(name).filter(|_| self.providers.contains(name))?.owner?;
        let generation =
            self.keeps_address(name, owner).filter(|_| self.present.contains_key(&owner))?;
        let report = self.health.get(name).and_then(|it| it.provider.get(&owner));
        let current =
            report.filter(|it| it.generation == generation && it.version >= self.policies.version);
        Some(current.map_or(Routing::Claiming, |it| it.routing.clone()))
    }
}
