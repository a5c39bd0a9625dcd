//! Fences nodes where a service failed to stop.
//!
//! The cluster membership decides whether fencing succeeded, not the report of a fence device: a
//! node that is still running after a reported success was not fenced. Nodes that the cluster has
//! lost are left to the fence domain.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use fence::domain::STILL_MEMBER;

use super::NodeAgent;
use crate::machine::{Command, Services};

/// Timeout for fencing one node, including all of its fence methods.
const MAX_FENCING: Duration = Duration::from_secs(1800);

/// After a reported success, the time within which the node must be lost. After a failure, the
/// delay before the next attempt.
const FENCING_TIMEOUT: Duration = Duration::from_secs(10);

/// After this time, leftover fence agents of a node whose manager has gone no longer delay the next
/// attempt.
const AGENTS: Duration = fence::plan::MIN_TIMEOUT;

/// Time for a manager that has gone to return before its node is fenced. The node may have stopped
/// although its fence devices reported a failure, and may be booting.
const ABSENCE: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct Fencing {
    begun: BTreeMap<u32, Attempt>,
    failures: BTreeMap<u32, Failure>,
    /// Nodes that the cluster has lost. The fence domain fences them itself.
    pub(super) lost: BTreeSet<u32>,
    /// See [`set_fenced_in_vain`].
    in_vain: BTreeMap<u32, bool>,
}

/// Completes the next [`super::Input::Fenced`] for this node: whether the fencing failed because
/// the devices reported success and the node is still a member.
pub fn set_fenced_in_vain(agent: &mut NodeAgent, node: u32, in_vain: bool) {
    agent.fencing.in_vain.insert(node, in_vain);
}

#[derive(Clone, Copy, Debug)]
struct Attempt {
    /// Number of failed attempts before this one.
    spared: u32,
    /// Deadline of the current step.
    until: Duration,
    /// Whether `fence_node` is running.
    runs: bool,
    /// Whether the attempt is delayed, because fence agents of a node whose manager has gone may
    /// still be running.
    waits: bool,
    /// Whether the attempt is delayed, because the manager of the node has gone and may return.
    absent: bool,
    /// Whether the fence devices reported success.
    worked: bool,
}

impl Attempt {
    /// Whether the attempt has not begun, or has failed.
    const fn is_pause(&self) -> bool {
        !(self.runs || self.waits || self.worked)
    }
}

#[derive(Clone, Debug)]
struct Failure {
    spared: u32,
    words: String,
    /// Whether the fence devices reported success although the node is still running.
    in_vain: bool,
}

/// Whether each of the other nodes has failed equally often to fence this one. Then all pause.
fn all_have_failed(spared: u32, node: u32, services: &Services) -> bool {
    let others = services.nodes().iter().filter(|(id, other)| **id != node && other.here);
    let others = u32::try_from(others.count()).unwrap_or(u32::MAX);
    spared > 0 && spared.checked_rem(others) == Some(0)
}

impl Fencing {
    pub(super) fn deadlines(&self) -> impl Iterator<Item = Duration> {
        self.begun.values().map(|attempt| attempt.until)
    }

    /// Nodes for which `fence_node` is running.
    pub(super) fn running(&self) -> impl Iterator<Item = u32> {
        self.begun.iter().filter(|(_, attempt)| attempt.runs).map(|(&node, _)| node)
    }

    /// Handles the end of `fence_node`. `failure` is the reason if it failed.
    pub(super) fn ended(&mut self, now: Duration, node: u32, failure: Option<String>) {
        let in_vain = self.in_vain.remove(&node).unwrap_or(false);
        let Some(attempt) = self.begun.get_mut(&node) else { return };
        (attempt.until, attempt.runs, attempt.worked) =
            (now + FENCING_TIMEOUT, false, failure.is_none());
        if let Some(words) = failure {
            self.failures.insert(node, Failure { spared: attempt.spared, words, in_vain });
        }
    }

    /// Discards all delays when this node becomes quorate again, since a node that was lost before
    /// may just have returned.
    pub(super) fn wait_again(&mut self) {
        self.begun.retain(|_, attempt| attempt.runs);
    }

    /// Returns the nodes to fence now.
    pub(super) fn next(&mut self, now: Duration, me: u32, services: &Services) -> Vec<u32> {
        let (due, over) = (services.to_fence(me), services.to_release(me));
        let known = || due.iter().chain(&over);
        self.begun.retain(|node, attempt| {
            attempt.runs && now < attempt.until || known().any(|(id, _)| id == node)
        });
        self.failures.retain(|node, failure| known().any(|it| *it == (*node, failure.spared)));
        for (node, spared) in over {
            // Release the node only after the local fence agents have ended. Until then, no other
            // node may be chosen to fence it.
            if self.begun.get(&node).is_none_or(|attempt| now >= attempt.until) {
                let failure = Failure { spared, words: String::new(), in_vain: false };
                self.failures.entry(node).or_insert(failure);
            }
        }
        let due = due.into_iter();
        due.filter(|(node, spared)| self.begins(now, *node, *spared, services))
            .map(|(node, _)| node)
            .collect()
    }

    fn begins(&mut self, now: Duration, node: u32, spared: u32, services: &Services) -> bool {
        let known = services.nodes().get(&node);
        // A manager that has joined the group first reports whether the node has rebooted.
        let here = known.is_some_and(|known| known.here);
        if self.lost.contains(&node) && !here {
            // If the node comes back, its manager needs time to start.
            if self.begun.get(&node).is_some_and(Attempt::is_pause) {
                self.begun.remove(&node);
            }
            return false;
        }
        if self.failures.get(&node).is_some_and(|failure| failure.spared == spared) {
            // The other managers have not received this failure yet. They may choose another node.
            return false;
        }
        let waits = known.is_some_and(|known| known.former_fencer.is_some());
        let idle = Attempt {
            spared,
            until: now + ABSENCE,
            runs: false,
            waits: false,
            absent: !here,
            worked: false,
        };
        if !waits && self.begun.get(&node).is_some_and(|attempt| attempt.waits) {
            self.begun.remove(&node);
        }
        let pause = self.begun.get(&node).filter(|attempt| attempt.is_pause());
        if pause.is_some_and(|pause| pause.absent != idle.absent) {
            self.begun.remove(&node);
        }
        match self.begun.get(&node) {
            // After a failure, the next node takes over immediately. The delay applies only if
            // there is no other node.
            Some(attempt) if now < attempt.until => false,
            Some(attempt) if attempt.worked && attempt.spared == spared => {
                // Either the node has gone, and the fence domain will prove it, or it is still
                // running.
                if here {
                    let words = format!("success, but it {STILL_MEMBER}");
                    self.failures.insert(node, Failure { spared, words, in_vain: true });
                }
                false
            }
            None if waits => {
                self.begun.insert(node, Attempt { until: now + AGENTS, waits, ..idle });
                false
            }
            None if !here => {
                // The fence domain may be about to detect the loss of the node.
                self.begun.insert(node, idle);
                false
            }
            None if all_have_failed(spared, node, services) => {
                self.begun.insert(node, Attempt { until: now + FENCING_TIMEOUT, ..idle });
                false
            }
            Some(_) | None => {
                self.begun.insert(node, Attempt { until: now + MAX_FENCING, runs: true, ..idle });
                true
            }
        }
    }

    /// Commands that report failed attempts to the other managers.
    pub(super) fn wanted(&self) -> impl Iterator<Item = Command> {
        self.failures.iter().map(|(&node, failure)| {
            let Failure { spared, words, in_vain } = failure.clone();
            Command::Spared { node, spared, words, in_vain, at: 0 }
        })
    }
}

#[cfg(test)]
mod tests;
