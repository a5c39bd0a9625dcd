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
const CHECK_INTERVAL: Duration = Duration::from_secs(3600);

/// Interval between checks of devices whose "off" can become wrong at any time.
const AMBIGUOUS_INTERVAL: Duration = Duration::from_secs(60);

/// Interval between checks of devices that keep failing.
const RECHECK_INTERVAL: Duration = Duration::from_secs(300);

/// The number of consecutive checks of a node's devices that have failed.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Failures(u8);

impl Failures {
    /// Counts a check. `trouble` is empty if it has passed.
    pub(crate) const fn after(self, trouble: &str) -> Self {
        Self(if trouble.is_empty() { 0 } else { self.0.saturating_add(1) })
    }

    /// The time until the next check. A device may only have been busy with the check of another
    /// member, so the first intervals are short. Many failed logins could lock the account.
    pub(crate) const fn interval(self) -> Duration {
        match self.0 {
            0 => CHECK_INTERVAL,
            1 => Duration::from_secs(10),
            2 => Duration::from_secs(60),
            _ => RECHECK_INTERVAL,
        }
    }
}

/// The last check of a node.
#[derive(Debug)]
struct Done {
    incarnation: u64,
    failures: Failures,
    /// Time of the next check.
    again: Duration,
}

/// Schedule of the health checks, and their last results.
#[derive(Debug, Default)]
pub(super) struct Checks {
    done: BTreeMap<u32, Done>,
    /// Results of the last checks by this daemon.
    found: BTreeMap<u32, String>,
    /// Node whose devices are being checked, and the task that does it.
    busy: Option<(u32, AbortHandle)>,
}

impl Checks {
    /// Returns the node to check now, or else the time of the next check.
    pub(super) fn next(&self, domain: &Domain, me: u32, now: Duration) -> Result<u32, Duration> {
        const NEVER: Duration = Duration::MAX;
        // A member that is fenced on request is no victim.
        let mut attempts = domain.nodes().values().filter_map(|node| node.work);
        let is_fencing = attempts.any(|work| domain.members().any(|id| id == work.by));
        // After a failed round, a victim can wait for hours, and other ports can become wrong.
        let mut victims = domain.nodes().values().filter_map(|node| node.victim.as_ref());
        if self.busy.is_some() || is_fencing || victims.any(|it| it.attempt == 0) {
            return Err(NEVER);
        }
        let mut next = NEVER;
        for node in domain.duty(me).checks {
            let known = domain.nodes().get(&node);
            if domain.records_ports() && known.is_some_and(|it| it.guest.is_none()) {
                // The result depends on this report, which follows the join.
                continue;
            }
            let incarnation = known.map(|node| node.incarnation);
            match self.done.get(&node) {
                Some(done) if Some(done.incarnation) == incarnation && done.again > now => {
                    next = next.min(done.again);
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
        let last = self.done.get(&node).filter(|it| it.incarnation == incarnation);
        let failures = last.map(|it| it.failures).unwrap_or_default().after(trouble);
        self.done.insert(node, Done { incarnation, failures, again: now + failures.interval() });
        self.found.insert(node, shorten(trouble.to_owned()));
    }

    /// Schedules the next check of a node whose devices have an ambiguous "off".
    pub(super) fn repeat_soon(&mut self, node: u32, now: Duration) {
        if let Some(done) = self.done.get_mut(&node) {
            done.again = done.again.min(now + AMBIGUOUS_INTERVAL);
        }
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
