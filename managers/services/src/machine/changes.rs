//! Running services that do not match their definitions: resources are being changed, or missing.
//!
//! The owner applies a new definition without a step of the service, and may restart resources for
//! that. Each manager reports these services, so that the status and waiting commands do not take
//! them for running.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{Phase, Services};

/// The state of a service in its event for a change.
const CHANGING: &str = "changing";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ChangeReport {
    /// Version of the configuration that the manager has read.
    pub version: u64,
    /// Its running services that do not match this version yet.
    pub services: BTreeSet<String>,
    /// The non-critical resources that it has given up, by service.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub missing: BTreeMap<String, Vec<String>>,
}

impl Services {
    pub(super) fn on_changes(&mut self, from: u32, report: ChangeReport, at: u64) {
        self.clock = at;
        let before = self.changes.remove(&from).map(|it| it.services).unwrap_or_default();
        for name in report.services.difference(&before) {
            self.log_state(name, CHANGING, "its resources follow the new configuration");
        }
        self.changes.insert(from, report);
    }

    /// The report that the manager of `node` has to send; `None` if the state has it already.
    /// `names` are the services that the manager has not changed completely.
    pub(crate) fn due_changes<'n>(
        &self,
        node: u32,
        version: u64,
        names: impl Iterator<Item = &'n String>,
        missing: BTreeMap<String, Vec<String>>,
    ) -> Option<ChangeReport> {
        let services = names.filter(|name| self.changer(name) == Some(node)).cloned().collect();
        let report = ChangeReport { version, services, missing };
        (self.changes.get(&node) != Some(&report)).then_some(report)
    }

    /// Describes a service that runs without some of its non-critical resources.
    #[must_use]
    pub fn missing_parts(&self, name: &str) -> Option<String> {
        let service = self.services.get(name).filter(|it| it.phase == Phase::Started)?;
        let missing = self.changes.get(&service.owner?)?.missing.get(name)?;
        Some(format!("{name} runs without {}", missing.join(", ")))
    }

    /// The node that would apply a new definition to a service now.
    fn changer(&self, name: &str) -> Option<u32> {
        let service = self.services.get(name).filter(|it| it.phase == Phase::Started)?;
        service.owner.filter(|_| !self.is_held(name))
    }

    fn change_report(&self, name: &str) -> Option<&ChangeReport> {
        self.changes.get(&self.changer(name)?)
    }

    /// Whether the owner of a running service is changing its resources.
    #[must_use]
    pub fn is_changing(&self, name: &str) -> bool {
        self.change_report(name).is_some_and(|it| it.services.contains(name))
    }

    /// Whether the owner is changing the resources, or has not read the active configuration yet.
    #[must_use]
    pub fn may_change(&self, name: &str) -> bool {
        let is_behind = |it: &ChangeReport| it.version < self.policies.version;
        self.is_changing(name) || self.change_report(name).is_some_and(is_behind)
    }
}
