//! The messages between a guest and its voter, as Protocol Buffers with a checksum.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;

use crate::replication::wire::{Ballot, Entry, Position, Voters};
use crate::{Condition, Risk, Wait};

/// Number of updates that a voter sends ahead of [`Calls::received`].
pub(crate) const WINDOW: u64 = 32;

/// A guest sends no further call while this many have no result.
pub(crate) const MAX_CALLS: usize = 1024;

/// The numbers of the variants of an enum. The first variant stands for all that are not listed.
/// Append only.
pub(crate) struct Codes<T: 'static>(&'static [T]);

impl<T: Clone + PartialEq> Codes<T> {
    pub(crate) fn encode(&self, value: &T) -> u32 {
        (0..).zip(self.0).find(|(_, it)| *it == value).map_or(0, |(code, _)| code)
    }

    pub(crate) fn decode(&self, code: u32) -> T {
        (0..).zip(self.0).find(|(it, _)| *it == code).map_or(&self.0[0], |(_, it)| it).clone()
    }
}

/// Reasons that concern only the voter, such as [`Wait::Refused`], become [`Wait::NoVoter`].
pub(crate) const WAITS: Codes<Wait> = Codes(&[
    Wait::NoVoter,
    Wait::OtherVoters,
    Wait::Majority,
    Wait::FirstStart,
    Wait::StateLost,
    Wait::OtherHistory,
    Wait::CatchUp,
    Wait::NoCluster,
    Wait::Witness,
    Wait::Overloaded,
    Wait::Upgrade,
    Wait::Expiry,
]);

pub(crate) const CONDITIONS: Codes<Condition> = Codes(&[
    Condition::Behind,
    Condition::Unreachable,
    Condition::Missing,
    Condition::Unresponsive,
    Condition::Differs,
    Condition::RefusedVoters,
]);

pub(crate) const RISKS: Codes<Risk> = Codes(&[Risk::Unconfirmed, Risk::Unused, Risk::Full]);

/// The first message of a guest.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Hello {
    #[prost(string, tag = "1")]
    pub(crate) group: String,
    /// The last entry that the guest has applied, and the seats at that entry.
    #[prost(message, required, tag = "2")]
    pub(crate) applied: Position,
    #[prost(message, optional, tag = "3")]
    pub(crate) history: Option<Voters>,
    /// The voters in the last view of the guest, or in its settings.
    #[prost(uint32, repeated, tag = "4")]
    pub(crate) voters: Vec<u32>,
    /// An earlier connection may still bring a command into this epoch, so the voter must end it.
    #[prost(message, optional, tag = "5")]
    pub(crate) unsettled: Option<Ballot>,
    /// The id of the guest; 0 in release 0.5.
    #[prost(uint32, tag = "6")]
    pub(crate) id: u32,
    /// The id of the cluster whose lease table the guest has followed, or 0.
    #[prost(fixed64, tag = "20")]
    pub(crate) cluster: u64,
}

/// Each further message of a guest.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Calls {
    #[prost(message, repeated, tag = "1")]
    pub(crate) calls: Vec<Call>,
    /// Number of updates that the guest has handled.
    #[prost(uint64, tag = "2")]
    pub(crate) received: u64,
    /// Whether the guest still decodes a snapshot. The voter keeps the entries after it until then.
    #[prost(bool, tag = "3")]
    pub(crate) is_decoding: bool,
    /// The epoch of the last entry that the guest has applied. The commands count only in it.
    #[prost(message, required, tag = "4")]
    pub(crate) epoch: Ballot,
}

#[derive(Clone, PartialEq, Message)]
pub(crate) struct Call {
    /// Never 0.
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    /// `None` for a linearizable read.
    #[prost(bytes = "bytes", optional, tag = "2")]
    pub(crate) command: Option<Bytes>,
    // Field 3 is reserved.
}

/// The message of a voter, which is its heartbeat, too.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Update {
    /// Why the guest is not ready, in [`WAITS`].
    #[prost(uint32, optional, tag = "1")]
    pub(crate) waiting: Option<u32>,
    /// Whether the guest should stay with this voter.
    #[prost(bool, tag = "2")]
    pub(crate) is_serving: bool,
    /// The next part of an encoded snapshot.
    #[prost(bytes = "bytes", tag = "3")]
    pub(crate) chunk: Bytes,
    #[prost(bool, tag = "4")]
    pub(crate) is_last_chunk: bool,
    /// The next committed entries. A request has the id of the [`Call`] of this guest, or 0.
    #[prost(message, repeated, tag = "5")]
    pub(crate) entries: Vec<Entry>,
    #[prost(message, repeated, tag = "6")]
    pub(crate) results: Vec<Done>,
    #[prost(message, optional, tag = "7")]
    pub(crate) health: Option<Health>,
}

/// The result of a call. The outcome is unknown if it is neither applied nor refused.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Done {
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    #[prost(bool, tag = "2")]
    pub(crate) is_applied: bool,
    /// In [`WAITS`].
    #[prost(uint32, optional, tag = "3")]
    pub(crate) refusal: Option<u32>,
    /// Why the voter cannot decode the command, which it then does not submit.
    #[prost(string, optional, tag = "4")]
    pub(crate) error: Option<String>,
}

/// The view of a voter, and the status of its replica.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Health {
    #[prost(btree_map = "uint32, string", tag = "1")]
    pub(crate) members: BTreeMap<u32, String>,
    #[prost(btree_map = "uint32, string", tag = "2")]
    pub(crate) voters: BTreeMap<u32, String>,
    #[prost(bool, tag = "3")]
    pub(crate) quorate: bool,
    /// By node, in [`CONDITIONS`].
    #[prost(btree_map = "uint32, uint32", tag = "4")]
    pub(crate) problems: BTreeMap<u32, u32>,
    #[prost(btree_map = "uint32, uint64", tag = "5")]
    pub(crate) lag: BTreeMap<u32, u64>,
    /// In [`RISKS`].
    #[prost(uint32, optional, tag = "6")]
    pub(crate) risk: Option<u32>,
    #[prost(uint32, optional, tag = "7")]
    pub(crate) sequencer: Option<u32>,
}
