//! Expected votes for a `corosync.conf` that a node proposes because it was restarted with it.
//!
//! As in Corosync, votes that such a file adds are expected only when they are present. Otherwise
//! the next step of a rolling restart could cost the quorum. The proposer sends the lower number
//! before it accepts its own proposal. So all nodes have it at the switch, and apply both at once.
//!
//! A postponed file resumes when nodes start, and those may be the new ones. It keeps the lower
//! number only if they cannot become part of a second quorate partition.
//!
//! The request can wait for the reload of another node, and must not undo it.

use confdb::load::corosync::common_digest;
use confdb::replica::version::number;
use confdb::replica::{Digest, Ticket};
use quorum::Votes;
use totem::NodeId;

use super::super::Database;
use super::message::FileMessage;
use super::postponed::RESUMED;
use super::selection::Summary;
use crate::command::RequestId;
use crate::outbox::Outbox;

#[derive(Debug, Default)]
pub(super) struct Restart {
    /// The request with which this node proposes the file that it was started with.
    request: Option<RequestId>,
    /// The last text of the cluster that this file was found to be newer than.
    base: Option<Digest>,
    /// No switch and no other reload has followed that request. Its file may be postponed.
    pub(super) is_pending: bool,
    /// The node that has made the last proposal.
    proposer: Option<NodeId>,
    /// Its expected votes for that proposal.
    expected: Option<Votes>,
}

impl Restart {
    /// Handles the start of a survey for this request.
    pub(super) fn on_request(&mut self, request: RequestId) {
        if request != RESUMED {
            self.is_pending = self.request == Some(request);
        }
    }

    /// Stores the number of the proposer. That of another node belongs to an aborted proposal.
    pub(super) fn on_expect(&mut self, from: NodeId, votes: Votes) {
        if self.proposer == Some(from) {
            self.expected = Some(votes);
        }
    }

    /// Handles the start of a proposal, or with `None` the end of the ring.
    pub(super) const fn set_proposer(&mut self, proposer: Option<NodeId>) {
        (self.proposer, self.expected) = (proposer, None);
    }
}

impl Database {
    pub(crate) const fn set_restart_request(&mut self, request: RequestId) {
        self.files.restart.request = Some(request);
    }

    pub(crate) fn note_newer_file(&mut self) {
        self.files.restart.base = Some(common_digest(self.text()));
    }

    /// Whether this is the request of a restart, and its own file would undo a reload that has
    /// succeeded since.
    pub(super) fn is_obsolete_restart(&self, request: RequestId, own: &[u8]) -> bool {
        self.files.restart.base != Some(common_digest(self.text()))
            && self.needs_higher_number(request, &self.summary(own))
    }

    /// Whether this is the request of a restart, and the `config_version` of a file is not higher
    /// than that of all texts so far. It then does not show that the file is newer.
    pub(super) fn needs_higher_number(&self, request: RequestId, file: &Summary) -> bool {
        self.files.restart.request == Some(request)
            && u64::from(file.number) <= number(self.edition().version)
    }

    /// Whether the last proposal of this node is due to its restart, and not to a client.
    pub(super) const fn proposes_for_restart(&self) -> bool {
        self.files.restart.is_pending && self.files.delegated_by.is_none()
    }

    /// Whether the ticket belongs to such a proposal.
    pub(crate) fn may_keep_expected(&self, ticket: Ticket) -> bool {
        self.proposes_for_restart()
            && self.files.restart.proposer == Some(self.me)
            && self.replica.proposal_options(ticket).is_some()
    }

    /// Whether this node proposes a postponed file. No request waits for such a proposal.
    pub(crate) const fn is_resumed(&self) -> bool {
        self.pending.is_none()
    }

    /// Call this before [`Database::staged`], which accepts the proposal.
    pub(crate) fn send_expected(&self, votes: Votes, outbox: &mut Outbox) {
        self.send_about_files(&FileMessage::Expect(votes), outbox);
    }

    /// The proposer and the expected votes of the proposal that has just succeeded, if it has any.
    pub(crate) fn take_expected(&mut self) -> Option<(NodeId, Votes)> {
        self.files.restart.proposer.zip(self.files.restart.expected.take())
    }
}
