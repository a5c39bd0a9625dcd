//! Detects divergence: the replicas compare a hash of their states at the same position of the log.
//!
//! After a change, any replica may send `Compare`. The position is the end of the log at that
//! message, which no replica has passed yet. Each one sends its hash when it has applied that
//! entry. The result is only reported.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::State;
use super::applier::Applier;
use super::consensus::Consensus;
use super::wire::{Body, Digest, Position, StateHash};

/// Minimum time between two comparisons.
const INTERVAL: Duration = Duration::from_secs(2);

/// The interval grows by one second for this cost of a hash.
const COST_PER_SECOND: usize = 64 << 10;

/// Interval for a state that is too large for a hash.
const RETRY_INTERVAL: Duration = Duration::from_secs(600);

/// Each replica waits this much longer than the one before, so that one `Compare` is sent.
const STAGGER: Duration = Duration::from_millis(200);

/// Time after which the hashes are compared without those of slow replicas.
const DIGEST_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default)]
pub(super) struct Comparison {
    /// Position and start of the last comparison.
    position: Position,
    since: Duration,
    /// The time that the last hash of this replica adds to [`INTERVAL`].
    backoff: Duration,
    owes_digest: bool,
    digests: BTreeMap<u32, StateHash>,
    has_new_digest: bool,
    differing: Vec<u32>,
}

impl StateHash {
    /// Whether the states are equal; `None` if the programs have other fields. A type that
    /// only one state has is no sign of that: a collection may be empty in the other one.
    fn equals(&self, other: &Self) -> Option<bool> {
        let is_comparable = self.exclusive_fields(other).is_disjoint(&other.exclusive_fields(self));
        is_comparable.then_some(self.hash == other.hash)
    }

    /// The fields with a type that the other state lacks.
    fn exclusive_fields(&self, other: &Self) -> BTreeSet<u64> {
        let exclusive = self.layouts.iter().filter(|(it, _)| !other.layouts.contains_key(it));
        exclusive.map(|(_, field)| *field).collect()
    }
}

impl Comparison {
    /// Names each replica whose state is not more frequent than every other state.
    fn evaluate(&mut self) {
        let all = || self.digests.values();
        let count = |hash: &StateHash| all().filter(|it| it.equals(hash) == Some(true)).count();
        for (node, own) in &self.digests {
            let rivals = all().filter(|other| other.equals(own) == Some(false)).map(count).max();
            if rivals.is_some_and(|most| most >= count(own)) {
                self.differing.push(*node);
            } else if count(own) > 1 {
                self.differing.retain(|it| it != node);
            }
        }
        self.differing.sort_unstable();
        self.differing.dedup();
    }

    /// Nodes whose replicas had another state at the last comparison.
    pub(super) fn differing(&self) -> &[u32] {
        &self.differing
    }

    /// Evaluates the last comparison, and returns whether the next one is due.
    pub(super) fn check(&mut self, cx: &Consensus, applied: Position) -> bool {
        let (now, members) = (cx.now(), &cx.group().members);
        self.differing.retain(|node| members.contains(node));
        let is_complete = self.digests.len() >= members.len() || now >= self.since + DIGEST_TIMEOUT;
        if is_complete && std::mem::take(&mut self.has_new_digest) {
            self.evaluate();
        }
        let before = members.iter().take_while(|node| **node != cx.node()).map(|_| STAGGER);
        let is_due = now >= self.since + INTERVAL + self.backoff + before.sum();
        is_due && applied > self.position && members.len() > 1
    }

    pub(super) const fn start(&mut self, now: Duration) -> Body {
        self.since = now;
        Body::Compare(())
    }

    pub(super) fn on_compare(&mut self, cx: &Consensus) {
        let Some(epoch) = cx.followed() else { return };
        let position = Position { epoch: epoch.ballot, index: epoch.head };
        if std::mem::replace(&mut self.position, position) != position {
            self.digests.clear();
        }
        (self.since, self.owes_digest) = (cx.now(), true);
    }

    /// The hash, if the state is at the position of the comparison.
    pub(super) fn next_digest<S: State>(&mut self, applier: &Applier<S>) -> Option<Body> {
        let is_there = !applier.is_busy() && applier.applied() == self.position;
        if !is_there || !std::mem::take(&mut self.owes_digest) {
            return None;
        }
        let Some((hash, cost)) = applier.hash() else {
            self.backoff = RETRY_INTERVAL;
            return None;
        };
        self.backoff = Duration::from_secs((cost / COST_PER_SECOND).try_into().unwrap_or(0));
        Some(Body::Digest(Digest { position: self.position, hash }))
    }

    pub(super) fn on_digest(&mut self, from: u32, digest: Digest) {
        if digest.position == self.position {
            self.digests.insert(from, digest.hash);
            self.has_new_digest = true;
        }
    }
}

#[cfg(test)]
mod tests;
