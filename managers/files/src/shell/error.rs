//! Why the daemon refuses a request of a user, or an automatic push.

use std::io;

use client::register::Failure;
use thiserror::Error;
use tokio::task::JoinError;

use crate::control::Reply;
use crate::member::MemberError;
use crate::store::FetchError;
use crate::transfer::client::PeerError;

/// Nodes are names, or lists of names.
#[derive(Debug, Error)]
pub(super) enum RequestError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Task(#[from] JoinError),
    #[error(transparent)]
    Member(#[from] MemberError),
    #[error(transparent)]
    Peer(#[from] PeerError),
    #[error(transparent)]
    Fetch(#[from] FetchError),
    #[error(transparent)]
    Register(#[from] Failure),
    #[error("group {group}: {source}")]
    InGroup { group: String, source: Box<Self> },
    #[error("{file} on {node}: {source}")]
    InFile { file: String, node: String, source: Box<Self> },

    // Requests that are wrong.
    #[error("only root may do this")]
    NotRoot,
    #[error("{0} is no node of the cluster")]
    NoSuchNode(String),
    #[error("this node does not belong to the group {0}")]
    NotInGroup(String),
    #[error("this node belongs to no group of files: see docs/files.md")]
    NoGroups,
    #[error("each group counts its own versions: add {options}")]
    AmbiguousGroup { options: String },
    #[error("{0} does not belong to a group of this node")]
    ForeignFile(String),
    #[error("{file} {why}")]
    UnusableFile { file: String, why: String },
    #[error("the message has more than {0} bytes")]
    LongMessage(usize),
    #[error("the digest is not hexadecimal")]
    BadDigest,
    #[error("it is a directory")]
    Directory,
    #[error("it has {size} bytes, at most {limit} can be shown")]
    TooLarge { size: u64, limit: u64 },
    #[error("no group has recorded another file system there: see cluster files status")]
    NothingToRefill,
    /// The text describes the removal.
    #[error("{0}")]
    LargeRemoval(String),

    // The state of this node and of the cluster.
    #[error("cluster-files is ending")]
    Ending,
    #[error("this node is not in a quorate cluster")]
    NoQuorum,
    #[error("cluster-files does not run on {0}")]
    NotRunning(String),
    #[error("the edits of {node} are unknown: {source}")]
    UnknownEdits { node: String, source: PeerError },
    #[error("the group has no history")]
    NoHistory,
    /// The text is a problem of a [`Note`](crate::notes::Note).
    #[error("this node {0}")]
    OwnProblem(String),
    #[error("this node still waits for {0}: try again later")]
    NotReady(String),
    #[error(
        "this node does not have the newest files of the cluster yet: see cluster files status"
    )]
    NotCurrent,
    #[error("no other node has files of this host: add <host/> to the element files")]
    NoCopies,
    #[error("no other node with the files of this host can be reached")]
    CopiesUnreachable,

    // The end of a push that has begun.
    #[error("the user has cancelled the push")]
    Cancelled,
    #[error("{node}: {source}")]
    NodeLost { node: String, source: PeerError },
    #[error("{0} did not copy the files in time")]
    CopyTimeout(String),
    #[error("the result is unknown; cluster files log shows later whether the version exists")]
    UnknownResult,
    #[error("other changes were faster: try again")]
    Overtaken,

    // A consent.
    #[error("cluster-files waits for the quorum, the register or a node: see cluster status")]
    Undecided,
    #[error("the version to keep is {version} on {node}, which was not shown: run this again")]
    OtherLoss { version: u64, node: String },
}

impl RequestError {
    pub(super) fn in_group(self, group: &str) -> Self {
        Self::InGroup { group: group.to_owned(), source: Box::new(self) }
    }
}

impl From<RequestError> for Reply {
    fn from(error: RequestError) -> Self {
        Self::Refused(error.to_string())
    }
}
