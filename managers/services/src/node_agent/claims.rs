//! The part of a node in the ownership of resources: records the claims of its services before it
//! starts them, and reports those that the configuration no longer has.

use std::collections::{BTreeMap, BTreeSet};

use runtime::planted;

use super::NodeAgent;
use crate::machine::claims::{Holdings, ServiceClaims};
use crate::machine::{Command, Job, Phase, Services};
use crate::policy::Claim;

#[derive(Debug, Default)]
pub(super) struct LocalClaims {
    /// The claims in the newest configuration of this node.
    pub(super) configured: ServiceClaims,
    /// The claims of the services that this node has started or adopted, and not stopped since.
    pub(super) held: ServiceClaims,
    disks: BTreeMap<String, String>,
}

impl LocalClaims {
    /// The claims that a service needs for its newest definition; `None` if it has none.
    fn missing(&self, name: &str) -> Option<BTreeSet<Claim>> {
        let is_missing = |it: &&Claim| !self.held.get(name).is_some_and(|held| held.contains(it));
        Some(self.configured.get(name)?.iter().filter(is_missing).cloned().collect())
    }

    fn holdings(&self) -> Holdings {
        let retired = |(name, held): (&String, &BTreeSet<Claim>)| match self.configured.get(name) {
            Some(claims) if held.is_subset(claims) => None,
            Some(claims) => Some((name.clone(), held - claims)),
            None => Some((name.clone(), held.clone())),
        };
        Holdings {
            retired: self.held.iter().filter_map(retired).collect(),
            disks: self.disks.clone(),
        }
    }
}

impl NodeAgent {
    /// The claims of this node. They must be stored before the actions of a step are executed.
    #[must_use]
    pub const fn claims(&self) -> &ServiceClaims {
        &self.claims.held
    }

    /// Takes over the claims that the last manager of this boot has stored.
    pub fn inherit_claims(&mut self, claims: ServiceClaims) {
        if !planted!(ClaimsForgotten) {
            self.local.extend(claims.keys().cloned());
            self.claims.held = claims;
        }
    }

    /// Looks up the UUIDs of the configured disks, and of those that are still in use. A path that
    /// has vanished keeps its last UUID, because the disk may still be mounted.
    pub(crate) fn identify_disks(
        &mut self,
        find: impl Fn(&BTreeSet<&Claim>) -> BTreeMap<String, String>,
    ) {
        let LocalClaims { configured, held, disks } = &mut self.claims;
        let all = configured.values().chain(held.values()).flatten();
        let all = BTreeSet::from_iter(all.filter(|it| it.is_exclusive()));
        let resources = BTreeSet::from_iter(all.iter().map(|it| it.resource()));
        disks.retain(|disk, _| resources.contains(disk.as_str()));
        disks.extend(find(&all));
    }

    /// The running services whose new definitions have to wait for claims.
    pub fn deferred_changes(&self) -> impl Iterator<Item = &String> {
        let LocalClaims { configured, held, .. } = &self.claims;
        let lacks = held.iter().filter(|(name, held)| {
            configured.get(*name).is_some_and(|claims| !claims.is_subset(held))
        });
        lacks.map(|(name, _)| name)
    }

    /// Releases the retired claims of the services whose newest definition `is_applied`.
    pub fn release_claims(&mut self, is_applied: impl Fn(&str) -> bool) {
        for (name, held) in &mut self.claims.held {
            if let Some(claims) = self.claims.configured.get(name)
                && !held.is_subset(claims)
                && is_applied(name)
            {
                held.retain(|claim| claims.contains(claim));
            }
        }
    }

    /// Takes the claims of the newest definition of a service. Returns `false` if it has to wait.
    pub(super) fn take_claims(&mut self, services: &Services, name: &str) -> bool {
        let missing = self.claims.missing(name);
        let is_granted = !services.lacks_disks(self.me, &self.claims.disks)
            && services.grants(name, self.me, self.policies.version, missing.as_ref());
        if is_granted {
            self.claims
                .held
                .entry(name.to_owned())
                .or_default()
                .extend(missing.unwrap_or_default());
        }
        is_granted
    }

    /// Takes the claims of services that were found running here, and those for changes.
    pub(super) fn update_claims(&mut self, services: &Services) {
        for (name, claims) in &self.claims.configured {
            let record = services.services().get(name);
            let runs =
                record.is_some_and(|it| (it.phase, it.owner) == (Phase::Started, Some(self.me)));
            if runs && self.local.contains(name) && !self.claims.held.contains_key(name) {
                self.claims.held.insert(name.clone(), claims.clone());
            }
        }
        let is_watched =
            |name: &&String| self.jobs.get(*name).is_some_and(|it| it.task.job == Job::Watch);
        for name in Vec::from_iter(self.deferred_changes().filter(is_watched).cloned()) {
            self.take_claims(services, &name);
        }
    }

    /// The report of the retired claims, unless the state has it.
    pub(super) fn report_claims(&self, services: &Services) -> Option<Command> {
        let (version, holdings) = (self.policies.version, self.claims.holdings());
        services
            .lacks_report(self.me, version, &holdings)
            .then_some(Command::Holds { version, holdings })
    }
}
