//! Running services that do not match their definitions: resources are being changed, or missing.
//!
//! The owner applies a new definition without a step of the service, and may restart resources for
//! that. Each manager reports these services, so that the status and waiting commands do not take
//! them for running. The same report has the copies on its node, and the actions that take long.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::recovery::{CheckOutcome, FailedStarts};
use super::{LocalState, Phase, Service, Services};

/// The state of a service in its event for a change.
const CHANGING: &str = "changing";

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct ChangeReport {
    /// Version of the configuration that the manager has read.
    pub version: u64,
    /// Its running services that do not match this version yet.
    pub services: BTreeSet<String>,
    /// The non-critical resources that it has given up, by service.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub missing: BTreeMap<String, Vec<String>>,
    /// The resources that run there although their service does not, by service.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub copies: BTreeMap<String, Vec<String>>,
    /// Why services that do not run there could not start there.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub obstacles: BTreeMap<String, String>,
    /// The result for each service with a `ready` command. It is unknown if a program is missing.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub ready: BTreeMap<String, CheckOutcome>,
    /// The action that delays each start or stop.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub slow_actions: BTreeMap<String, String>,
    /// The Unix time at which each of these actions times out.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub deadlines: BTreeMap<String, u64>,
    /// The failed starts that the node has stored, while the state lacks them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_starts: Option<FailedStarts>,
}

impl ChangeReport {
    /// Drops the fields that the last release lacks.
    pub(super) fn drop_new_fields(&mut self) {
        self.copies.clear();
        self.obstacles.clear();
        self.ready.clear();
        self.slow_actions.clear();
        self.deadlines.clear();
    }
}

impl Services {
    pub(super) fn on_changes(&mut self, from: u32, mut report: ChangeReport, at: u64) {
        self.clock = at;
        if !self.has_claims() {
            report.drop_new_fields();
        }
        if let Some(stored) = report.failed_starts.take().filter(|_| self.lacks_failed_starts(from))
        {
            self.restore_failed_starts(from, stored);
        }
        let before = self.changes.remove(&from).map(|it| it.services).unwrap_or_default();
        for name in report.services.difference(&before) {
            self.log_state(name, CHANGING, "its resources follow the new configuration");
        }
        self.changes.insert(from, report);
    }

    /// The report that the manager of `node` has to send; `None` if the state has it already.
    /// `report` lists all services that the manager has not changed completely.
    pub(crate) fn due_changes(&self, node: u32, mut report: ChangeReport) -> Option<ChangeReport> {
        report.services.retain(|name| self.changer(name) == Some(node));
        report.failed_starts = report.failed_starts.filter(|_| self.lacks_failed_starts(node));
        if !self.has_claims() {
            report.drop_new_fields();
        }
        (self.changes.get(&node) != Some(&report)).then_some(report)
    }

    /// Whether a node watches for resources of a service that somebody starts there by hand.
    pub(crate) fn expects_none(&self, name: &str, node: u32) -> bool {
        let is_absent = |it: &Service| {
            it.looked.contains(&node) && it.local_states.get(&node) == Some(&LocalState::Clean)
        };
        self.services.get(name).is_some_and(is_absent) && !self.is_held(name)
    }

    /// The resources of a service that somebody has started by hand, by node.
    pub fn copies<'s>(&'s self, name: &'s str) -> impl Iterator<Item = (u32, &'s [String])> {
        let reports = self.changes.iter().filter(|(node, _)| self.expects_none(name, **node));
        reports.filter_map(|(node, it)| Some((*node, it.copies.get(name)?.as_slice())))
    }

    /// The nodes that could get a running service and lack one of its programs, with the reasons.
    #[must_use]
    pub fn obstacles(&self, name: &str) -> Vec<(u32, &str)> {
        let runs = self.services.get(name).is_some_and(|it| it.phase == Phase::Started);
        let all = self.changes.iter();
        let all = all.filter_map(|(node, it)| Some((*node, it.obstacles.get(name)?.as_str())));
        all.filter(|(node, _)| runs && self.expects_none(name, *node) && self.may_get(name, *node))
            .collect()
    }

    /// Whether the configuration lets a service fail over to a node, with those that it runs with.
    pub(super) fn may_get(&self, name: &str, node: u32) -> bool {
        let policies = &self.policies;
        let allows = |name: &str| {
            let domain = policies.services.get(name).and_then(|it| policies.domain_of(it));
            domain.is_none_or(|it| !it.restricted || it.members.contains_key(&node))
                && (self.clone_with(name).is_none() || self.instance_for(name, node).is_some())
        };
        let leaders =
            std::iter::successors(Some(name), |it| policies.services.get(*it)?.with.as_deref());
        !policies.is_standby(node)
            && policies.clone_of(name).is_none()
            && leaders.take(policies.services.len()).all(allows)
    }

    /// The action that delays the start or the stop of a service, and the Unix time at which it
    /// times out.
    #[must_use]
    pub fn slow_action(&self, name: &str) -> Option<(&str, u64)> {
        let report = self.changes.get(&self.services.get(name)?.owner?)?;
        Some((report.slow_actions.get(name)?, *report.deadlines.get(name)?))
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
