//! Consents to a loss, which decide between two configurations before their version numbers do.
//!
//! A consent gives up the absent hosts, whose numbers it cannot know. So each node stores the
//! [`Consent`] that its configuration descends from, and sends it with its state. A node is *given
//! up* if it is known to have missed a consent that another node of its cluster has. It stores that
//! consent once it uses the version of the cluster.
//!
//! A node sends only a consent that is on its disk.

use std::collections::BTreeMap;

use super::edition::{Digest, Origin, ReplicaState, VersionStatus};
use super::version::has_revision;
use super::{Output, Replica};

/// Orders the consents of a cluster, as a hybrid logical clock: the Unix time, or more if an
/// earlier consent had that. Clocks only decide between two that have not seen each other.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Consent(pub u64);

impl Consent {
    /// The node is new, has lost its record, or has run beside release 0.5, which passes no consent
    /// on. It may descend from any consent, so it is never given up.
    pub const UNKNOWN: Self = Self(0);

    /// All nodes have met, and none had a consent.
    pub const NEVER: Self = Self(1);

    /// The consent that follows this one at a Unix time.
    #[must_use]
    pub fn next(self, unix_time: u64) -> Self {
        Self(unix_time.max(self.max(Self::NEVER).0.saturating_add(1)))
    }
}

/// Name of the file in the state directory that has the consent of a node.
pub const FILE: &str = "last_consent";

/// The second word of that file, once the configuration with this text is given up.
#[must_use]
pub fn mark(text: &[u8]) -> String {
    const_hex::encode(Digest::of(text).bytes())
}

/// Whether the content of [`FILE`] marks this text as given up.
#[must_use]
pub fn has_mark(record: &[u8], text: &[u8]) -> bool {
    record.split(|it| *it == b' ').nth(1) == Some(mark(text).as_bytes())
}

impl ReplicaState {
    fn has_missed_consent_of(&self, other: &Self) -> bool {
        self.consent != Consent::UNKNOWN
            && self.origin == other.origin
            && self.consent < other.consent
    }
}

/// The states of the nodes that have missed no consent of a node that `counts`.
pub(super) fn kept(
    ring: &BTreeMap<u32, ReplicaState>,
    counts: impl Fn(&ReplicaState) -> bool,
) -> BTreeMap<u32, ReplicaState> {
    let mut kept = ring.clone();
    if all_have_consents(ring) {
        kept.retain(|_, own| !ring.values().any(|it| counts(it) && own.has_missed_consent_of(it)));
    }
    kept
}

/// Beside a node of release 0.5 no consent counts, because every node must reach the same result.
fn all_have_consents(ring: &BTreeMap<u32, ReplicaState>) -> bool {
    ring.values().all(|state| state.origin != Origin::Unknown)
}

impl Replica {
    fn is_current(&self, state: &ReplicaState) -> bool {
        self.target
            .is_some_and(|it| VersionStatus::of(&state.edition, &it) == VersionStatus::Current)
    }

    /// The latest consent of this node, and of those that use the version of the cluster.
    #[must_use]
    pub fn latest_consent(&self) -> Consent {
        let own = self.state.consent;
        let later = self.ring.values().filter(|it| it.consent > own && self.is_current(it));
        later.map(|it| it.consent).max().unwrap_or(own)
    }

    /// Whether this node has missed a consent of one that uses the version of the cluster.
    #[must_use]
    pub fn is_given_up(&self) -> bool {
        self.ring.values().any(|it| self.state.has_missed_consent_of(it) && self.is_current(it))
            && all_have_consents(&self.ring)
    }

    /// Whether this node has a given-up `cluster.conf` that the one of the cluster cannot replace,
    /// because a running node never goes back to a lower number.
    #[must_use]
    pub fn is_stranded(&self) -> bool {
        let own = &self.state.edition;
        let status = self.target.map(|target| VersionStatus::of(own, &target));
        matches!(status, Some(VersionStatus::Ahead | VersionStatus::Conflicting))
            && !has_revision(own.version)
            && self.is_given_up()
    }

    /// The consent that this node must store instead of its own. Any of the `configured` nodes that
    /// is absent may have one.
    pub fn consent_to_store(&self, mut configured: impl Iterator<Item = u32>) -> Option<Consent> {
        let is_old = |it: &ReplicaState| it.origin == Origin::Unknown && self.is_current(it);
        let is_here = |node| self.status(node) == Some(VersionStatus::Current);
        let due = match self.latest_consent() {
            _ if self.ring.values().any(is_old) => Consent::UNKNOWN,
            latest if latest > Consent::NEVER || self.state.consent == Consent::NEVER => latest,
            _ if configured.all(is_here) => Consent::NEVER,
            _ => Consent::UNKNOWN,
        };
        (due != self.state.consent && self.uses_target()).then_some(due)
    }

    /// Sets the consent that is on the disk of this node.
    pub fn set_consent(&mut self, consent: Consent) {
        self.state.consent = consent;
        self.announce_consent();
    }

    /// Sends the state of this node again if the others have one with an earlier consent. During a
    /// proposal, that state could arrive after the switch, with the old version.
    pub(super) fn announce_consent(&mut self) {
        let sent = self.ring.get(&self.me).map(|sent| sent.consent.max(Consent::NEVER));
        let is_due = sent.is_some_and(|sent| sent < self.state.consent);
        if is_due && self.proposal.is_none() && all_have_consents(&self.ring) {
            self.outputs.push_back(Output::Announce);
        }
    }
}
