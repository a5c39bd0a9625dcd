//! The messages of a round, and the requests and results that they carry.

use alloc::boxed::Box;
use alloc::string::String;

use bytes::Bytes;

use super::list::{Answer, Purpose};
use super::record::{Disk, Entry, Stamp};
use super::{Names, Nodes};

/// The state of the cluster as one node sees it. A change begins a round.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Inputs {
    /// The node is a member of the cluster, and not only of the ring.
    pub is_member: bool,
    /// A side writes only if one of its nodes is quorate.
    pub is_quorate: bool,
    /// The node is about to stop cleanly.
    pub is_leaving: bool,
    /// The configuration has a witness.
    pub has_witness: bool,
    /// Every quorum needs more than half of the nodes with a vote.
    pub needs_most: bool,
    /// All nodes of the configuration.
    pub configured: Nodes,
    /// The nodes that have a vote.
    pub voting: Nodes,
    /// The names of all configured nodes. Empty if an id in the configuration names the cluster.
    pub names: Names,
}

/// A request to set or delete a key.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Swap {
    /// The key.
    pub key: String,
    /// The stamp of its entry; `None` if it must be absent.
    pub expected: Option<Stamp>,
    /// `None` deletes the key.
    pub value: Option<Bytes>,
}

/// Why a swap or a consent has not succeeded. Only after `Unknown` may it still take effect.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Failure {
    /// The key has this entry, and not the expected one.
    Conflict(Option<Entry>),
    /// The node is not current.
    Waiting,
    /// The key, the value or the record would exceed its limit.
    TooLarge,
    /// The loss is not the one that was shown, there is no quorum, or nothing waits.
    Changed,
    /// The round has ended first.
    Unknown,
}

/// The stamp of a committed write, or the failure.
pub type Outcome = Result<Stamp, Failure>;

/// A request for the first record (rule 9).
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Founding {
    /// An operator has consented. Otherwise the consent is assumed if there is no trace.
    pub(super) has_consent: bool,
    pub(super) at: i64,
}

/// The facts of a node that must stay the same during a round.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Stance {
    pub(super) inputs: Inputs,
    pub(super) watchdog: Option<u64>,
    pub(super) founding: Option<Founding>,
    /// The configuration or the host shows that the cluster has had a register.
    pub(super) has_trace: bool,
}

/// A node that takes part in a round.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Report {
    pub(super) stance: Stance,
    pub(super) disk: Disk,
    /// The era in which it has been current since its daemon started.
    pub(super) current_in: Option<u64>,
    /// A random id for a new copy, or for a new era.
    pub(super) spare: u64,
    /// The last version of the configuration that it has used without another history.
    pub(super) version: u64,
}

/// A message to all nodes of the ring.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Message {
    /// Number of the round on this ring.
    pub(super) round: u64,
    pub(super) body: Body,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Body {
    /// Ends the round, and begins the next one.
    Begin,
    Report {
        report: Box<Report>,
    },
    /// The sender takes no part.
    Absent {
        is_damaged: bool,
    },
    /// The sender has synced this write. Number 0 is the promise.
    Stored {
        number: u64,
    },
    Proven {
        node: u32,
    },
    /// The sender has been current, and has received all proofs.
    Open,
    Verdict {
        purpose: Purpose,
        list: u64,
        answer: Answer,
    },
    Swap {
        id: u64,
        swap: Swap,
        at: i64,
    },
    Consent {
        id: u64,
        seen: u64,
        at: i64,
    },
}
