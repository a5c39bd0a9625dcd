//! Identifies the versions of a configuration, and determines the one that all nodes of a ring use.
//!
//! A version number is not enough, since an operator may change a file without incrementing
//! `config_version`. The digest of the content distinguishes such files, but ignores whitespace,
//! comments and quotes.

use core::cmp::{Ordering, Reverse};
use std::collections::BTreeMap;

use sha2::{Digest as _, Sha256};

use super::consent::{self, Consent};
use super::version::{has_revision, number, rank};
use crate::cluster::identity::{UUID, Uuid};
pub use crate::digest::Digest;
use crate::dump;
use crate::load::{corosync, xml};
use crate::tree::Handle;

impl Digest {
    /// Computes the digest of a text.
    #[must_use]
    pub fn of(text: &[u8]) -> Self {
        if corosync::is_corosync("", text) {
            return Self::from_bytes(corosync::digest(text));
        }
        let loaded = xml::load("", text);
        let first = loaded.tree.children(Handle::ROOT).first();
        let content = first
            .filter(|_| loaded.well_formed)
            .and_then(|object| dump::to_xml(&loaded.tree, *object).ok());
        let mut hash = Sha256::new();
        match content {
            Some(content) => {
                hash.update(b"objects:");
                hash.update(content);
            }
            None => {
                hash.update(b"text:");
                hash.update(text);
            }
        }
        Self::from_bytes(hash.finalize().into())
    }
}

/// A version of the configuration and the digest of its content. Newer ones are greater.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Edition {
    /// The `config_version`, with a revision for a `corosync.conf` ([`super::version`]).
    pub version: u64,
    /// Digest of the content.
    pub digest: Digest,
}

impl Edition {
    /// No text has this one. Among the accepted editions it stands for [`ReplicaState::defers`].
    /// Older nodes ignore it there.
    pub(super) const NONE: Self = Self { version: 0, digest: Digest::from_bytes([0; 32]) };

    /// Whether this version is newer than another one.
    #[must_use]
    pub fn is_newer(&self, other: &Self) -> bool {
        rank(self.version) > rank(other.version)
    }
}

impl Ord for Edition {
    fn cmp(&self, other: &Self) -> Ordering {
        let key = |it: &Self| (rank(it.version), it.version, it.digest);
        key(self).cmp(&key(other))
    }
}

impl PartialOrd for Edition {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Most editions that a node remembers to have accepted: the newest.
pub const MAX_ACCEPTED: usize = 8;

/// State of the configuration on a node, which it sends to all others.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReplicaState {
    /// Version that the node uses.
    pub edition: Edition,
    /// Whether the node is a member of a quorate cluster.
    pub quorate: bool,
    /// Versions that the node has accepted without learning the result, in ascending order, at most
    /// [`MAX_ACCEPTED`].
    pub accepted: Vec<Edition>,
    /// Fingerprint of the key files, see [`Replica::on_checked`](super::Replica::on_checked).
    pub key_fingerprint: u64,
    /// The node supports the rule that members of a quorate cluster switch together to a version
    /// that was decided without them. Every supported release sets this bit.
    pub defers: bool,
    /// The cluster that the configuration of the node belongs to.
    pub origin: Origin,
    /// The last consent to a loss that this configuration descends from.
    pub consent: Consent,
}

/// The `uuid` of a configuration. Version numbers of different origins are not comparable.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Origin {
    /// The node runs release 0.5, which does not send it.
    Unknown,
    /// The configuration has no `uuid`.
    Unnamed,
    /// The configuration has this `uuid`.
    Named(Uuid),
}

impl Origin {
    /// Reads the origin of a text. No new version changes it.
    pub(super) fn of(text: &[u8]) -> Self {
        let tree = xml::load("", text).tree;
        let key = tree.children(Handle::ROOT).first().and_then(|it| tree.key(*it, UUID));
        key.and_then(|it| it.value.to_string().trim().parse().ok())
            .map_or(Self::Unnamed, Self::Named)
    }
}

impl ReplicaState {
    /// Adds an accepted version.
    pub(super) fn accept(&mut self, edition: Edition) {
        if !self.accepted.contains(&edition) {
            self.accepted.push(edition);
            self.accepted.sort();
        }
        let beyond = self.accepted.len().saturating_sub(MAX_ACCEPTED);
        self.accepted.drain(..beyond);
    }

    /// Switches to a version. Older accepted versions are no longer relevant.
    pub(super) fn adopt(&mut self, edition: Edition, key_fingerprint: u64) {
        (self.edition, self.key_fingerprint) = (edition, key_fingerprint);
        self.accepted.retain(|accepted| accepted.is_newer(&edition));
    }
}

/// Compares the version of a node with that of the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum VersionStatus {
    /// The node uses the version of the cluster.
    Current,
    /// The node has an older version.
    Behind,
    /// The node has a newer version, which the cluster has never accepted.
    Ahead,
    /// The node has the same version number, but a different content.
    Conflicting,
}

impl VersionStatus {
    /// Compares the version of a node with that of the cluster.
    #[must_use]
    pub fn of(held: &Edition, target: &Edition) -> Self {
        if held == target {
            return Self::Current;
        }
        match [held, target].map(|edition| has_revision(edition.version)) {
            [true, true] => Self::of_revised(held, target),
            [false, false] if target.is_newer(held) => Self::Behind,
            [false, false] if held.is_newer(target) => Self::Ahead,
            [_, _] => Self::Conflicting,
        }
    }

    /// Compares two versions of a `corosync.conf`. A revision counts only within one cluster, so a
    /// node with another text of the same number must fetch the one in use.
    fn of_revised(held: &Edition, target: &Edition) -> Self {
        if held.digest == target.digest && !target.is_newer(held) {
            Self::Current
        } else if number(held.version) > number(target.version) {
            Self::Ahead
        } else {
            Self::Behind
        }
    }
}

/// Determines the version that all nodes of a ring must use. `None` without nodes.
///
/// 1. The members of a quorate cluster take precedence, so that a joining node cannot change a
///    running cluster. If there are none, as after a cold start, the nodes of the most frequent
///    [`Origin`] count, so that a host of another cluster does not keep the others out.
///    Among the nodes that count, one that has missed the [`Consent`] of another has no say.
/// 2. The highest version number wins, because only a quorate cluster or an operator can have
///    created it. Former members do not take precedence: they may have missed a later commit (seed
///    13511).
/// 3. If the contents differ, the one on most nodes wins, and then that of the node with the lowest
///    id.
/// 4. A newer version on any node wins if a node with the winning version had accepted it. It may
///    have been committed before that node was lost.
pub(super) fn target(ring: &BTreeMap<u32, ReplicaState>) -> Option<Edition> {
    let origins = prevailing_origins(ring);
    let quorate = ring.values().any(|state| state.quorate);
    let counts = |state: &ReplicaState| {
        if quorate { state.quorate } else { origins.contains(&state.origin) }
    };
    let ring = &consent::kept(ring, counts);
    let candidates = || ring.iter().filter(|(_, state)| counts(state));
    let highest = candidates().map(|(_, state)| rank(state.edition.version)).max()?;
    let count =
        |edition: Edition| candidates().filter(|(_, state)| state.edition == edition).count();
    let mut best: Option<(usize, Edition)> = None;
    let is_highest = |state: &ReplicaState| rank(state.edition.version) == highest;
    for (_, state) in candidates().filter(|(_, state)| is_highest(state)) {
        let held_by = count(state.edition);
        if best.is_none_or(|(max, _)| held_by > max) {
            best = Some((held_by, state.edition));
        }
    }
    let mut best = best.map(|(_, edition)| edition)?;
    if quorate && ring.values().all(|state| state.defers) {
        return Some(best);
    }
    let held = |edition: Edition| ring.values().any(|state| state.edition == edition);
    // Terminates, since the version number increases each time.
    while let Some(newer) = ring
        .values()
        .filter(|state| state.edition == best)
        .flat_map(|state| state.accepted.iter().copied())
        .find(|accepted| accepted.is_newer(&best) && held(*accepted))
    {
        best = newer;
    }
    Some(best)
}

/// The origins that most nodes have. Beside a node of release 0.5 these are all, because every node
/// must reach the same result.
fn prevailing_origins(ring: &BTreeMap<u32, ReplicaState>) -> Vec<Origin> {
    let origins = || ring.values().map(|state| state.origin);
    let count = |origin: Origin| origins().filter(|it| *it == origin).count();
    let most = origins().map(count).max();
    let is_mixed = count(Origin::Unknown) > 0;
    origins().filter(|it| is_mixed || Some(count(*it)) == most).collect()
}

/// A version newer than the one in use that was decided without the present members: one of them
/// had accepted it, and a node of the ring uses it. That node, the first of several, proposes it.
pub(super) fn decided(
    ring: &BTreeMap<u32, ReplicaState>,
    target: &Edition,
) -> Option<(u32, Edition)> {
    if !ring.values().all(|state| state.defers) {
        return None;
    }
    let members = || ring.values().filter(|state| state.edition == *target);
    let accepted = |edition: &Edition| members().any(|member| member.accepted.contains(edition));
    let kept = consent::kept(ring, |state| state.edition == *target);
    let held = kept.into_iter().map(|(node, state)| (node, state.edition));
    let newer = held.filter(|(_, held)| held.is_newer(target) && accepted(held));
    newer.max_by_key(|(node, held)| (*held, Reverse(*node)))
}

#[cfg(test)]
mod tests;
