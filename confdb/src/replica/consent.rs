//! Consents to a loss, which decide between two configurations before their version numbers do.
//!
//! A consent gives up the absent hosts, whose numbers it cannot know. So each node stores the
//! [`Consent`] that its configuration descends from, and sends it with its state. A node is *given
//! up* while another one of its cluster has a later consent. Its version is then never the target,
//! even if it is quorate. It stores that consent once it uses the version of the cluster.
//!
//! A node sends only a consent that is on its disk.

use std::collections::{BTreeMap, BTreeSet};

use super::edition::{Origin, ReplicaState};
use super::{Output, Replica};

/// Orders the consents of a cluster, as a hybrid logical clock: the Unix time, or more if an
/// earlier consent had that. Clocks only decide between two that have not seen each other.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub struct Consent(pub u64);

impl Consent {
    /// There has been no consent, or the node has lost it.
    pub const NONE: Self = Self(0);

    /// The consent that follows this one at a Unix time.
    #[must_use]
    pub fn next(self, unix_time: u64) -> Self {
        Self(unix_time.max(self.0.saturating_add(1)))
    }
}

/// The states of the nodes that no consent has given up. Beside a node of release 0.5 these are
/// all, because every node must reach the same result.
pub(super) fn kept(ring: &BTreeMap<u32, ReplicaState>) -> BTreeMap<u32, ReplicaState> {
    let mut kept = ring.clone();
    if ring.values().all(|state| state.origin != Origin::Unknown) {
        kept.retain(|_, own| {
            !ring.values().any(|other| other.origin == own.origin && other.consent > own.consent)
        });
    }
    kept
}

impl Replica {
    /// The latest consent of this node, and of those that use the version of the cluster.
    #[must_use]
    pub fn latest_consent(&self) -> Consent {
        self.current().map(|node| self.ring[&node].consent).fold(self.state.consent, Ord::max)
    }

    /// Whether the configuration of this node may be from before a consent that it has missed.
    #[must_use]
    pub fn is_given_up(&self) -> bool {
        self.latest_consent() > self.state.consent
    }

    /// A consent that this node has missed, once it uses the version of the cluster.
    #[must_use]
    pub fn consent_to_store(&self) -> Option<Consent> {
        (self.is_given_up() && self.uses_target()).then(|| self.latest_consent())
    }

    /// The nodes that use the version of the cluster, and have not reported this consent yet. Those
    /// of release 0.5 never do, and are left out.
    #[must_use]
    pub fn without_consent(&self, consent: Consent) -> BTreeSet<u32> {
        let lacks = |it: &ReplicaState| it.origin != Origin::Unknown && it.consent < consent;
        self.current().filter(|node| lacks(&self.ring[node])).collect()
    }

    /// Sets the consent that is on the disk of this node.
    pub fn set_consent(&mut self, consent: Consent) {
        self.state.consent = self.state.consent.max(consent);
        self.announce_consent();
    }

    /// Sends the state of this node again if the others have one with an earlier consent. During a
    /// proposal, that state could arrive after the switch, with the old version.
    pub(super) fn announce_consent(&mut self) {
        let is_due = self.ring.get(&self.me).is_some_and(|sent| sent.consent < self.state.consent);
        if is_due && self.proposal.is_none() {
            self.outputs.push_back(Output::Announce);
        }
    }
}
