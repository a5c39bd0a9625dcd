//! Passes the condition of a replica and of its peers to the status of the node. Numbers change
//! with each write, so they are sampled.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tracing::warn;

use super::{Driver, LOG_DELAY, TICK};
use crate::catalog::retirement;
use crate::replica::Place;
use crate::replication::{Input, Progress};
use crate::{Condition, Machine, Problem, ReplicaStatus, Status, Wait};

/// The nodes with one kind of problem, and the time for the warning until it is logged.
#[derive(Default)]
struct Warnings(BTreeMap<u32, Option<Duration>>);

impl Warnings {
    /// Sets the nodes that have the problem, and returns those whose warning has become due.
    fn update(&mut self, now: Duration, mut nodes: Vec<u32>) -> Vec<u32> {
        self.0.retain(|node, _| nodes.contains(node));
        nodes.retain(|node| {
            let due = self.0.entry(*node).or_insert(Some(now + LOG_DELAY));
            due.take_if(|due| *due <= now).is_some()
        });
        nodes
    }
}

#[derive(Default)]
pub(super) struct Monitor {
    /// The last sample, and the time of the next one.
    status: Option<Status>,
    keys: Option<usize>,
    due: Duration,
    /// The members without a replica.
    missing: Warnings,
    /// The nodes with a replica that are not members.
    refused: Warnings,
}

impl<M: Machine> Driver<M> {
    pub(super) fn sample(&mut self, status: &Status) {
        let now = self.place.host.now();
        if now < self.monitor.due && self.monitor.status.as_ref() == Some(status) {
            return;
        }
        (self.monitor.due, self.monitor.status) = (now + TICK, Some(status.clone()));
        // A long read of the program must not delay the replica.
        if let Some(count) = self.shared.count_keys.get()
            && let Ok(machine) = self.shared.machine.try_lock()
        {
            self.monitor.keys = Some(count(&machine));
        }
        let Progress { lag, behind, log_bytes, snapshot_bytes } = self.core.progress();
        let conditions = self.conditions(status, &behind);
        // A replica that waits logs the missing nodes as its reason.
        if status.waiting.is_none() {
            self.warn_of_missing(now, &conditions);
            self.warn_of_refused(now);
        }
        self.core.handle(Input::Daemons(self.place.host.has_daemons()));
        let replica = ReplicaStatus {
            status: status.clone(),
            applied: self.core.applied().index,
            lag,
            pending: self.callers.len(),
            keys: self.monitor.keys,
            log_bytes,
            snapshot_bytes,
        };
        let is_sequencer = status.sequencer == Some(self.place.node);
        self.shared.listing.instruments.show_role(is_sequencer, self.relay.guests());
        self.shared.listing.publish(replica, conditions, self.missing_copies());
    }

    /// The problems of the closed or lost maps and machines, which the lease table reports.
    fn missing_copies(&self) -> Vec<Problem> {
        let overview = &self.place.overview;
        if self.shared.hooks.is_none() {
            return Vec::new();
        } else if self.storage.is_none() {
            return overview.catalog.losses(self.place.node);
        }
        overview
            .catalog
            .missing_copies(self.core.consensus().seats(), |it| overview.get(it).is_some())
    }

    /// The problem of each node that has one. Later ones in this function replace earlier ones.
    fn conditions(&self, status: &Status, behind: &[u32]) -> BTreeMap<u32, Condition> {
        let (own, mut all) = (self.place.node, BTreeMap::new());
        let Place { overview, group, .. } = &self.place;
        let is_needed = overview.catalog.is_recorded(group)
            && !overview.catalog.is_recorded(&retirement(group));
        let is_new = status.waiting == Some(Wait::NewName);
        if is_new && !is_needed {
            return all;
        }
        let may_be_closed = overview.catalog.is_given_up(group);
        all.extend(behind.iter().filter(|it| **it != own).map(|it| (*it, Condition::Behind)));
        all.extend(status.unresponsive.iter().map(|node| (*node, Condition::Unresponsive)));
        all.extend(status.differing.iter().map(|node| (*node, Condition::Differs)));
        let is_in_group = self.outside.is_none() && self.members.contains(&own);
        if let Some(view) = &self.view {
            for voter in view.voters.iter().filter(|voter| voter.id != own) {
                if !view.members.contains(voter) {
                    all.insert(voter.id, Condition::Unreachable);
                } else if is_in_group && !self.members.contains(&voter.id) && !may_be_closed {
                    all.insert(voter.id, Condition::Missing);
                }
            }
        }
        if self.shared.hooks.is_some() && overview.has_refused_voters.load(Ordering::Relaxed) {
            all.insert(own, Condition::RefusedVoters);
        }
        all.extend(
            status.waiting.filter(|_| !is_new).map(|reason| (own, Condition::Waiting(reason))),
        );
        all
    }

    fn warn_of_missing(&mut self, now: Duration, conditions: &BTreeMap<u32, Condition>) {
        let missing = conditions.iter().filter(|(_, it)| **it == Condition::Missing);
        let group = &self.place.group;
        for node in self.monitor.missing.update(now, missing.map(|(node, _)| *node).collect()) {
            warn!(
                group,
                node,
                "the replica on node {node} has stopped or is not open, or its disk fails, so \
                 fewer failures are tolerated: see the log of that node"
            );
        }
    }

    /// Each start of a refused node costs an election on the ring, which decides on its list.
    fn warn_of_refused(&mut self, now: Duration) {
        let Some(view) = &self.view else { return };
        let is_refused = |node: &u32| view.members.iter().all(|it| it.id != *node);
        let refused = self.members.iter().copied().filter(is_refused).collect();
        let group = &self.place.group;
        for node in self.monitor.refused.update(now, refused) {
            warn!(
                group,
                node,
                "node {node} is running, but was removed, was never added or has other settings: \
                 stop it"
            );
        }
    }
}
