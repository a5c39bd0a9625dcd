//! Queries about the versions of the configuration on the nodes of the ring.

use super::edition::{Digest, Edition, ReplicaState, VersionStatus};
use super::version::{has_revision, revised};
use super::{Output, Replica, Ticket};

impl Replica {
    /// Compares the version of a node with that of the cluster. `None` until the node has sent its
    /// state.
    #[must_use]
    pub fn status(&self, node: u32) -> Option<VersionStatus> {
        let (held, target) = (self.ring.get(&node)?, self.target.as_ref()?);
        Some(VersionStatus::of(&held.edition, target))
    }

    /// Whether this node uses the version of the cluster. Until its announcement is delivered,
    /// [`Replica::status`] compares the version that this node had before.
    pub(super) fn uses_target(&self) -> bool {
        let status = self.target.map(|target| VersionStatus::of(&self.state.edition, &target));
        status == Some(VersionStatus::Current)
    }

    /// Lets a node whose `corosync.conf` is ahead of the cluster announce the lowest version, so
    /// that it receives the text in use and becomes a member. Does nothing on other nodes.
    pub fn defer_to_cluster(&mut self) {
        let Some(target) = self.target.filter(|target| has_revision(target.version)) else {
            return;
        };
        let is_decided = self.decided().is_some_and(|(_, edition)| edition == self.state.edition);
        if VersionStatus::of(&self.state.edition, &target) == VersionStatus::Ahead && !is_decided {
            self.state.edition.version = revised(0, 0);
            self.outputs.push_back(Output::Announce);
        }
    }

    /// Nodes of the ring that use the version of the cluster.
    pub fn current(&self) -> impl Iterator<Item = u32> + '_ {
        self.ring.keys().copied().filter(|node| self.status(*node) == Some(VersionStatus::Current))
    }

    /// The version that is proposed with this ticket.
    #[must_use]
    pub fn proposed(&self, ticket: Ticket) -> Option<Edition> {
        let proposal = self.proposal.as_ref().filter(|it| it.ticket == Some(ticket))?;
        Some(proposal.incoming.edition)
    }

    /// Nodes of the ring that use this version, or can switch to it.
    pub fn able(&self, edition: &Edition) -> impl Iterator<Item = u32> {
        let is_able = |state: &ReplicaState| {
            let status = VersionStatus::of(&state.edition, edition);
            matches!(status, VersionStatus::Current | VersionStatus::Behind)
        };
        self.ring.iter().filter(move |(_, state)| is_able(state)).map(|(node, _)| *node)
    }

    /// Whether a proposal is in progress, or one of this node is waiting.
    #[must_use]
    pub const fn is_busy(&self) -> bool {
        self.proposal.is_some() || self.own_proposal.is_some()
    }

    /// Whether a node of the ring uses a text with this digest.
    #[must_use]
    pub fn is_in_use(&self, digest: Digest) -> bool {
        self.ring.values().any(|state| state.edition.digest == digest)
    }
}
