//! Actions of a replica for its caller, and events for the log.
//!
//! The caller must carry out the actions in order.

use std::sync::Arc;

use super::edition::{Edition, VersionStatus};
use super::message::Message;
use super::{Rejection, Ticket};

/// An action for the caller.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Output {
    /// Send a message to all nodes of the ring, including this one.
    Send {
        /// The message.
        message: Message,
        /// Use safe instead of agreed delivery.
        safe: bool,
    },
    /// Check whether this node can use a text, store it on disk next to the current one, and call
    /// [`Replica::on_checked`](super::Replica::on_checked).
    Check {
        /// Ticket for the result.
        ticket: Ticket,
        /// Version of the text.
        edition: Edition,
        /// The text to check.
        text: Arc<[u8]>,
    },
    /// Discard the text with this ticket.
    Discard(Ticket),
    /// Apply a version.
    Switch {
        /// Ticket of the preceding check.
        ticket: Ticket,
        /// Version of the text.
        edition: Edition,
        /// The text to apply.
        text: Arc<[u8]>,
    },
    /// Send the state of this node to all others again.
    Announce,
    /// The proposal of this node has ended.
    ProposalEnded(Outcome),
    /// Log an event.
    Report(Event),
}

/// Result of a proposal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// All nodes use the new version.
    Switched,
    /// A node cannot use the version.
    Refused {
        /// Id of the refusing node.
        node: u32,
        /// Reason for the operator.
        reason: Rejection,
    },
    /// Another proposal was first.
    Busy {
        /// Version of the other proposal.
        version: u64,
        /// Id of the node that has proposed it.
        by: u32,
    },
    /// The membership or the votes changed before all nodes had accepted.
    Interrupted,
    /// A node was lost during the commit. It is unknown whether the others have switched.
    Undecided,
    /// This node does not use the version of the cluster.
    NotCurrent,
}

/// An event for the log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Event {
    /// A node does not use the version of the cluster, and cannot become a member.
    VersionMismatch {
        /// Id of the node.
        node: u32,
        /// Comparison with the version of the cluster.
        status: VersionStatus,
        /// Version number on the node.
        held: u64,
        /// Version number of the cluster.
        wanted: u64,
    },
    /// A node uses the same version, but has a different key file.
    KeyMismatch {
        /// Id of the node.
        node: u32,
    },
    /// A node has proposed a new version.
    Proposed {
        /// The proposed version number.
        version: u64,
        /// Id of the proposing node.
        by: u32,
    },
    /// A proposal has ended without a change.
    Aborted {
        /// The proposed version number.
        version: u64,
        /// Id of the proposing node.
        by: u32,
        /// Reason for the abort.
        why: Outcome,
    },
    /// This node has switched to another version.
    Switched {
        /// Old version number.
        from: u64,
        /// New version number.
        to: u64,
        /// Id of the node that has proposed or sent the version.
        by: u32,
    },
    /// This node has received a newer version, but cannot use it.
    CatchUpFailed {
        /// Number of the newer version.
        version: u64,
        /// Reason for the operator.
        reason: Rejection,
    },
}

/// Why a proposal is not possible.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProposalError {
    /// This node does not use the version of the cluster, or there is no ring.
    NotCurrent,
    /// Another proposal is pending.
    Busy {
        /// Version of the other proposal.
        version: u64,
        /// Id of the node that has proposed it.
        by: u32,
    },
    /// This node has accepted this version before, and another partition may use it.
    Conflicts(u64),
    /// The text is empty or too long.
    Size {
        /// Length of the text in bytes.
        size: usize,
        /// Maximum length that all nodes of the ring support, in bytes.
        max: usize,
    },
}
