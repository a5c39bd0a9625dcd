//! Consents to a loss, which decide between two configurations before their version numbers do.
//!
//! A consent gives up the absent hosts, whose numbers it cannot know. So each node stores the
//! [`Consent`] that its configuration descends from, and sends it with its state. A node is *given
//! up* if it is known to have missed a consent that another node of its cluster has. It stores that
//! consent once it uses the version of the cluster.
//!
//! A node sends only a consent that is on its disk.

use std::collections::{BTreeMap, BTreeSet};

use super::edition::{Origin, ReplicaState, VersionStatus};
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

    /// The node has been quorate, and no member had a consent.
    pub const NEVER: Self = Self(1);

    /// The consent that follows this one at a Unix time.
    #[must_use]
    pub fn next(self, unix_time: u64) -> Self {
        Self(unix_time.max(self.max(Self::NEVER).0.saturating_add(1)))
    }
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
    fn current_states(&self) -> impl Iterator<Item = &ReplicaState> {
        self.current().map(|node| &self.ring[&node])
    }

    /// The latest consent of this node, and of those that use the version of the cluster.
    #[must_use]
    pub fn latest_consent(&self) -> Consent {
        self.current_states().map(|it| it.consent).fold(self.state.consent, Ord::max)
    }

    /// Whether this node has missed a consent of one that uses the version of the cluster.
    #[must_use]
    pub fn is_given_up(&self) -> bool {
        all_have_consents(&self.ring)
            && self.current_states().any(|it| self.state.has_missed_consent_of(it))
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

    /// The consent that this node must store instead of its own.
    #[must_use]
    pub fn consent_to_store(&self) -> Option<Consent> {
        let due = if !self.uses_target() {
            return None;
        } else if self.current_states().any(|it| it.origin == Origin::Unknown) {
            Consent::UNKNOWN
        } else if self.state.quorate {
            self.latest_consent().max(Consent::NEVER)
        } else {
            self.latest_consent()
        };
        (due != self.state.consent).then_some(due)
    }

    /// The nodes that use the version of the cluster, and have not reported this consent yet. There
    /// are none beside a node of release 0.5.
    #[must_use]
    pub fn without_consent(&self, consent: Consent) -> BTreeSet<u32> {
        let lacks = |node: &u32| self.ring[node].consent < consent && all_have_consents(&self.ring);
        self.current().filter(lacks).collect()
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
