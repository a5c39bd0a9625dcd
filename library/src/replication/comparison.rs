//! Detects divergence: the replicas compare a hash of their states at the same position of the log.
//!
//! After a change, any replica may send `Compare`. The position is the end of the log at that
//! message, which no replica has passed yet. Each one sends its hash when it has applied that
//! entry. The result is only reported.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::wire::{Body, Digest, Position, StateHash};
use super::{Core, State};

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
}

impl<S: State> Core<S> {
    /// Nodes whose replicas had another state at the last comparison.
    pub(crate) fn differing(&self) -> &[u32] {
        &self.comparison.differing
    }

    /// Evaluates the last comparison, and starts the next one when it is due.
    pub(super) fn compare(&mut self) {
        let (it, members) = (&mut self.comparison, &self.group.members);
        it.differing.retain(|node| members.contains(node));
        let is_complete =
            it.digests.len() >= members.len() || self.now >= it.since + DIGEST_TIMEOUT;
        if is_complete && std::mem::take(&mut it.has_new_digest) {
            it.evaluate();
        }
        let before = members.iter().take_while(|node| **node != self.node).map(|_| STAGGER);
        let is_due = self.now >= it.since + INTERVAL + it.backoff + before.sum();
        let has_changed = self.applied > it.position;
        if S::HAS_HASH && is_due && has_changed && members.len() > 1 && self.wait().is_none() {
            self.comparison.since = self.now;
            self.send(Body::Compare(()));
        }
    }

    pub(super) fn on_compare(&mut self) {
        let Some(epoch) = self.followed() else { return };
        let position = Position { epoch: epoch.ballot, index: epoch.head };
        let it = &mut self.comparison;
        if std::mem::replace(&mut it.position, position) != position {
            it.digests.clear();
        }
        (it.since, it.owes_digest) = (self.now, true);
        self.send_digest();
    }

    /// Sends the hash if the state is at the position of the comparison.
    pub(super) fn send_digest(&mut self) {
        let (is_busy, it) = (self.is_busy(), &mut self.comparison);
        if is_busy || self.applied != it.position || !std::mem::take(&mut it.owes_digest) {
            return;
        }
        let Some((hash, cost)) = self.state.hash() else {
            it.backoff = RETRY_INTERVAL;
            return;
        };
        it.backoff = Duration::from_secs((cost / COST_PER_SECOND).try_into().unwrap_or(0));
        self.send(Body::Digest(Digest { position: self.applied, hash }));
    }

    pub(super) fn on_digest(&mut self, from: u32, digest: Digest) {
        let it = &mut self.comparison;
        if digest.position == it.position {
            it.digests.insert(from, digest.hash);
            it.has_new_digest = true;
        }
    }
}

#[cfg(test)]
mod tests;
