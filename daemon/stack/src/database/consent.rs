//! The consent that the configuration descends from, for the shell, which stores it.

use confdb::replica::Consent;
use totem::{Instant, NodeId};

use crate::Stack;

impl Stack {
    /// Passes the consent that is on the disk: before the first poll, and after each write.
    pub fn consent_stored(&mut self, now: Instant, consent: Consent) {
        if !self.members.has_left() {
            self.members.database.replica.set_consent(consent);
            self.settle(now);
        }
    }

    /// The latest consent of this node, and of those that use the version of the cluster.
    #[must_use]
    pub fn latest_consent(&self) -> Consent {
        self.members.database.replica.latest_consent()
    }

    /// Whether the cluster has had a consent that this node has not stored.
    #[must_use]
    pub fn is_given_up(&self) -> bool {
        self.members.database.replica.is_given_up()
    }

    /// Whether this node has a given-up `cluster.conf` that it cannot replace.
    #[must_use]
    pub fn is_stranded(&self) -> bool {
        self.members.database.replica.is_stranded()
    }

    /// The consent of the cluster, if this node must store it. The file of the configuration comes
    /// first, or a power loss would leave a text that was given up with the new consent.
    #[must_use]
    pub fn consent_to_store(&self) -> Option<Consent> {
        let database = &self.members.database;
        let configured = self.members.nodes.configured().map(NodeId::get);
        database.replica.consent_to_store(configured).filter(|_| database.unwritten.is_none())
    }
}
