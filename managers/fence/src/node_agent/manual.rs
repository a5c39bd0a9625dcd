//! Runs of `fence_node` on this node, which the fence domain counts as fencing attempts.
//!
//! So no other node fences the same victim in parallel, however slow the device is. A success
//! counts as soon as the cluster loses the node. It expires if the cluster does not, because it is
//! no proof for a later loss with another cause. Each run has its own number, so that the end of
//! one run does not affect the next.

use std::collections::BTreeMap;
use std::time::Duration;

use runtime::now::Now;

use super::Claim;
use crate::domain::{Call, Command, Domain, FENCE_NODE, FenceAttempt, Node, Proof, RoundResult};

/// Result of `fence_node`, with the reason of a failure.
pub type Outcome = Result<(), String>;

#[derive(Debug)]
struct Run {
    number: u64,
    shooting: FenceAttempt,
    since: Duration,
    /// The domain has accepted the attempt.
    accepted: bool,
    /// `None` while `fence_node` is running.
    outcome: Option<Outcome>,
    took: Duration,
    /// Time when a success expires. `None` before `fence_node` has ended.
    expiry: Option<Duration>,
}

/// At most one run for each node.
#[derive(Debug, Default)]
pub struct ManualRuns {
    runs: BTreeMap<u32, Run>,
    /// Number of the last run.
    last: u64,
}

impl ManualRuns {
    /// Registers a run, and returns its number. `None` if the node is already being fenced.
    pub fn begin(&mut self, node: u32, now: Duration, domain: &Domain) -> Option<u64> {
        let known = domain.nodes().get(&node).filter(|known| is_free(known))?;
        if self.runs.contains_key(&node) {
            return None;
        }
        let attempt = known.victim.as_ref().map_or(0, |victim| victim.attempt);
        Some(self.add(FenceAttempt { victim: node, incarnation: known.incarnation, attempt }, now))
    }

    /// Registers a run that the previous daemon on this node had registered.
    pub fn add(&mut self, shooting: FenceAttempt, since: Duration) -> u64 {
        self.last += 1;
        let (number, took) = (self.last, Duration::ZERO);
        let (accepted, outcome, expiry) = (false, None, None);
        let run = Run { number, shooting, since, accepted, outcome, took, expiry };
        self.runs.insert(shooting.victim, run);
        number
    }

    /// Returns the call that announces the run for a node. The domain may not have it yet.
    #[must_use]
    pub fn call(&self, node: u32) -> Option<Call> {
        let shooting = self.runs.get(&node)?.shooting;
        Some(Call { shooting, number: 0, gives: true })
    }

    /// Stores the result of a run. Returns whether there is one for the node.
    pub fn end(&mut self, node: u32, outcome: Outcome, now: Duration) -> bool {
        let Some(run) = self.runs.get_mut(&node) else { return false };
        if run.outcome.is_none() {
            run.took = now.saturating_sub(run.since);
        }
        run.outcome = Some(outcome);
        true
    }

    /// Handles the end of the process. Without a result, it was killed. A success expires at
    /// `expiry` unless the cluster loses the node before.
    pub fn close(&mut self, node: u32, number: u64, expiry: Duration) {
        let its = |run: &&mut Run| run.number == number;
        let Some(run) = self.runs.get_mut(&node).filter(its) else { return };
        run.outcome.get_or_insert_with(|| Err(format!("{FENCE_NODE} has ended without a result")));
        run.expiry = Some(expiry);
    }

    /// Removes the runs that the domain has recorded. Returns the successes that it cannot record
    /// as fencing attempts: they count like the reports of a `fence_node` that was not registered.
    pub(super) fn settle(&mut self, now: Duration, me: u32, domain: &Domain) -> Vec<Claim> {
        let mut claims = Vec::new();
        self.runs.retain(|id, run| {
            let Some(node) = domain.nodes().get(id) else { return false };
            let FenceAttempt { incarnation, .. } = run.shooting;
            if run.expiry.is_some_and(|at| now >= at) && run.is_doubtful(node) {
                let text = format!("{FENCE_NODE} has ended, and the node was not lost");
                run.outcome = Some(Err(text));
            }
            let works = domain.work(me, run.shooting).is_some();
            run.accepted |= works;
            let Some(outcome) = &run.outcome else { return true };
            if works || !run.accepted && run.is_possible(node) {
                return true;
            }
            if outcome.is_ok() && !domain.is_safe(*id, incarnation) {
                let (node, how, incarnation) = (*id, Proof::External, Some(incarnation));
                claims.push(Claim { node, how, incarnation });
            }
            false
        });
        claims
    }

    pub(super) fn has(&self, shooting: FenceAttempt) -> bool {
        self.runs.get(&shooting.victim).is_some_and(|run| run.shooting == shooting)
    }

    /// Whether `fence_node` makes this attempt, so that no agents have to be called. After a
    /// failure, the agents of this node continue the attempt instead.
    pub(super) fn covers(&mut self, shooting: FenceAttempt) -> bool {
        let failed = |run: &Run| matches!(run.outcome, Some(Err(_)));
        if self.has(shooting) && self.runs.get(&shooting.victim).is_some_and(failed) {
            self.runs.remove(&shooting.victim);
        }
        self.has(shooting)
    }

    /// Commands that inform the domain of the runs.
    pub(super) fn wanted(&self, now: Now, domain: &Domain) -> Vec<Command> {
        let command = |(id, run): (&u32, &Run)| {
            let (shooting, node) = (run.shooting, domain.nodes().get(id)?);
            if !run.accepted {
                return run.is_possible(node).then_some(Command::Begin(self.call(*id)?));
            }
            let outcome = run.outcome.clone()?;
            // The agents of this node continue after a failure if the node is lost.
            let lost = node.victim.is_some() && node.incarnation == shooting.incarnation;
            if run.is_doubtful(node) || outcome.is_err() && lost {
                return None;
            }
            let (stopped, method) = (outcome.is_ok(), FENCE_NODE.to_owned());
            let verdict = RoundResult { stopped, method, words: outcome.err().unwrap_or_default() };
            let millis = u64::try_from(run.took.as_millis()).unwrap_or(u64::MAX);
            Some(Command::End { shooting, verdict, at: now.unix, millis })
        };
        self.runs.iter().filter_map(command).collect()
    }

    /// Times when a success expires.
    pub(super) fn deadlines(&self) -> impl Iterator<Item = Duration> {
        self.runs.values().filter_map(|run| run.expiry)
    }
}

impl Run {
    /// Whether the run was successful, and the cluster has not lost the node yet.
    fn is_doubtful(&self, node: &Node) -> bool {
        let same = node.incarnation == self.shooting.incarnation;
        self.outcome == Some(Ok(())) && same && node.victim.is_none()
    }

    /// Whether the domain may still accept the attempt.
    fn is_possible(&self, node: &Node) -> bool {
        let attempt = node.victim.as_ref().map_or(0, |victim| victim.attempt);
        let FenceAttempt { incarnation, attempt: own, .. } = self.shooting;
        is_free(node) && (node.incarnation, attempt) == (incarnation, own)
    }
}

/// Whether the domain accepts that any member fences the node: it runs, or waits to be fenced.
fn is_free(node: &Node) -> bool {
    node.is_back() || node.work.is_none() && node.victim.is_some()
}

#[cfg(test)]
mod tests;
