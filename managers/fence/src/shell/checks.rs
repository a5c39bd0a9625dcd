//! Health checks of the fence devices: schedules a status call for each node, so that a broken
//! device is reported before it is needed.
//!
//! A node is checked after it has joined, after a configuration change, periodically, and when a
//! check by another party had a different result. Only one device is called at a time, and no
//! check starts during a fencing: some devices accept a single connection.
//!
//! Checks take seconds. If the fence methods of a node change, its old result is replaced at once.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::task::AbortHandle;

use crate::domain::{Domain, shorten};

/// Interval between checks of working devices.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(3600);

/// Interval between checks of failed devices.
pub(crate) const RECHECK_INTERVAL: Duration = Duration::from_secs(300);

/// Schedule of the health checks, and their last results.
#[derive(Debug, Default)]
pub(super) struct Checks {
    /// Incarnation of the node at its last check, and the time of the next one.
    done: BTreeMap<u32, (u64, Duration)>,
    /// Results of the last checks by this daemon.
    found: BTreeMap<u32, String>,
    /// Node whose devices are being checked, and the task that does it.
    busy: Option<(u32, AbortHandle)>,
}

impl Checks {
    /// Returns the node to check now, or else the time of the next check.
    pub(super) fn next(&self, domain: &Domain, me: u32, now: Duration) -> Result<u32, Duration> {
        const NEVER: Duration = Duration::MAX;
        if self.busy.is_some() || domain.victims().next().is_some() {
            return Err(NEVER);
        }
        let mut next = NEVER;
        for node in domain.duty(me).checks {
            let incarnation = domain.nodes().get(&node).map(|node| node.incarnation);
            match self.done.get(&node) {
                Some((then, again)) if Some(*then) == incarnation && *again > now => {
                    next = next.min(*again);
                }
                Some(_) | None => return Ok(node),
            }
        }
        Err(next)
    }

    /// Records that a check of this node has started.
    pub(super) fn begin(&mut self, node: u32, task: AbortHandle) {
        self.busy = Some((node, task));
    }

    /// Records the result of a check: the reason why the node could not be fenced, or an empty
    /// text.
    pub(super) fn end(&mut self, domain: &Domain, node: u32, trouble: &str, now: Duration) {
        self.busy = None;
        let incarnation = domain.nodes().get(&node).map_or(0, |node| node.incarnation);
        let again = if trouble.is_empty() { CHECK_INTERVAL } else { RECHECK_INTERVAL };
        self.done.insert(node, (incarnation, now + again));
        self.found.insert(node, shorten(trouble.to_owned()));
    }

    /// Compares the results after a change of the domain. Returns the nodes whose result differs
    /// from the last check of this daemon, for example after a check by an operator, and schedules
    /// them for an immediate check.
    pub(super) fn compare(&mut self, before: &Domain, after: &Domain, me: u32) -> Vec<u32> {
        let duty = before.duty(me).checks;
        let trouble = |domain: &Domain, node: u32| {
            domain.nodes().get(&node).map(|node| node.trouble.clone()).unwrap_or_default()
        };
        let differs = |node: &u32| {
            let now = trouble(after, *node);
            let new = !duty.contains(node) || trouble(before, *node) != now;
            new && self.found.get(node).is_some_and(|found| *found != now)
        };
        let nodes: Vec<u32> = after.duty(me).checks.into_iter().filter(differs).collect();
        for node in &nodes {
            self.done.remove(node);
            self.found.remove(node);
        }
        nodes
    }

    /// Aborts the running check, because a node must be fenced. Its agent may still log out.
    pub(super) fn abort_check(&mut self) {
        if let Some((_, task)) = self.busy.take() {
            task.abort();
        }
    }

    /// Replaces the last result for a node, which a configuration change has made obsolete.
    pub(super) fn replace(&mut self, node: u32, trouble: &str) {
        self.found.insert(node, shorten(trouble.to_owned()));
    }

    /// Schedules all checks again after a configuration change.
    pub(super) fn reset(&mut self) {
        self.abort_check();
        self.done.clear();
    }
}

#[cfg(test)]
mod tests;
