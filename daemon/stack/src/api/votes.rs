//! Client interface for votes and quorum devices: requests, and the permissions they need.
//!
//! This module only defines the types; `voting.rs` executes the requests.

use quorum::{Votes, WhatIfStep};
use totem::{Instant, NodeId};

/// A client request to the vote counter.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum VoteCommand {
    /// Set the expected votes on all members. The reply is sent when all have applied the change.
    Expected(Votes),
    /// Set the votes of a node on all members. The reply is sent when all have applied the change.
    Votes { node: NodeId, votes: Votes },
    /// As [`VoteCommand::Expected`], even if the members lose quorum or two partitions could be
    /// quorate.
    ForceExpected(Votes),
    /// As [`VoteCommand::Votes`], even if the members lose quorum or two partitions could be
    /// quorate.
    ForceVotes { node: NodeId, votes: Votes },
    /// Set the votes of this node's quorum device on all members. The reply is sent when the change
    /// is in effect.
    DeviceVotes(Votes),
    /// Request from the program behind the quorum device of this node.
    Device(DeviceCommand),
    /// Show the quorum device of this node, if one is registered.
    ShowDevice,
    /// Simulate these steps: show the result of each one, and which nodes may fail now. Nothing is
    /// changed.
    WhatIf(Vec<WhatIfStep>),
}

/// A request from the program behind a quorum device.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DeviceCommand {
    /// Register a quorum device that this session controls.
    Register {
        name: String,
        /// Votes of the device while it is alive.
        votes: Votes,
    },
    /// Report the device as alive for another timeout (`true`), or as dead (`false`).
    Poll(bool),
    /// As `Poll`, for a device that evaluates each membership separately. The report becomes
    /// invalid as soon as a member is lost.
    Vouch(bool),
    /// As `Vouch(true)`, for a vote that ends at this time even if the request was delayed.
    VouchUntil(Instant),
    /// Change the name and the votes of the device.
    Update {
        name: String,
        /// Votes of the device while it is alive.
        votes: Votes,
    },
    /// Whether the members that the device votes for are quorate regardless of their number
    /// (`true`), or only with enough votes (`false`).
    Win(bool),
    /// Remove the device.
    Unregister,
}

impl VoteCommand {
    /// Whether the request changes anything. The others only read.
    pub(in super::super) const fn changes(&self) -> bool {
        match self {
            Self::ShowDevice | Self::WhatIf(_) => false,
            Self::Expected(_)
            | Self::Votes { .. }
            | Self::ForceExpected(_)
            | Self::ForceVotes { .. }
            | Self::DeviceVotes(_)
            | Self::Device(_) => true,
        }
    }
}
