//! Why a member cannot perform a step, or make a change from a request.

use std::io;

use thiserror::Error;

use crate::entry::{argument, display};
use crate::store::Refusal;
use crate::transfer::client::PeerError;
use crate::transfer::export::MAX_UNREADABLE;

/// Nodes are names, and files are local paths in the form of [`display`].
#[derive(Debug, Error)]
pub(crate) enum MemberError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error(transparent)]
    Peer(#[from] PeerError),
    #[error(transparent)]
    Refused(#[from] Refusal),
    #[error("{node}: {source}")]
    UnknownEdits { node: String, source: PeerError },
    #[error("another change is being installed: try again in a minute")]
    Busy,
    #[error("no node has the agreed version")]
    NoSource,
    #[error("the node has sent another version")]
    WrongVersion,
    #[error("the nodes disagree on the present version: try again")]
    WrongBase,
    #[error("the nodes have different versions: try again in a minute")]
    DifferentVersions,
    #[error("there is no version {0}: see cluster files log")]
    NoSuchVersion(u64),
    #[error("that node does not belong to the group {group}")]
    NotInGroup { group: String },
    #[error("{node} only receives the files of this group (receive_only)")]
    ReceiveOnly { node: String },
    #[error("{node} has not read the group {group} yet: try again in a minute")]
    NotScanned { node: String, group: String },
    #[error("{node} cannot read {file}: {why}")]
    Unreadable { node: String, file: String, why: String },
    #[error(
        "{node} cannot read {MAX_UNREADABLE} or more paths of the group {group}: repair its file \
         systems first"
    )]
    TooManyUnreadable { node: String, group: String },
    #[error("{file} replaces a directory, and the state of {orphan} in it is unknown")]
    UnknownOrphan { file: String, orphan: String },
    #[error("{file} has the hard link {link}, whose state is unknown")]
    UnknownLink { file: String, link: String },
    #[error(
        "{node} has other files where the group has no version yet. On the node with the right \
         files, run: cluster files push --force"
    )]
    NoHistory { node: String },
    #[error("the agreed version has no directory for {file}")]
    NoDirectory { file: String },
    #[error("no backup of {file}: {source}")]
    NoBackup { file: String, source: io::Error },
    #[error("{file} cannot be restored: {source}")]
    NoContent { file: String, source: io::Error },
    #[error(
        "{file} was changed on other nodes while it was edited here.\n\
         Compare:             cluster files diff {argument}\n\
         Use this version:    cluster files push --force {argument}\n\
         Use that of a node:  cluster files accept NODE {argument}"
    )]
    Outdated { file: String, argument: String },
    #[error(
        "this machine is new, and its predecessor had other files: install them with cluster \
         files adopt, or keep the present ones with cluster files adopt --keep"
    )]
    NewMachine,
}

impl MemberError {
    /// The edit of this local path is based on an old version.
    pub(super) fn outdated(group: &str, path: &[u8]) -> Self {
        if crate::hosts::host_of(group).is_some() {
            Self::NewMachine
        } else {
            Self::Outdated { file: display(path), argument: argument(path) }
        }
    }
}

impl From<MemberError> for Refusal {
    fn from(error: MemberError) -> Self {
        if let MemberError::Refused(refusal) = error { refusal } else { error.to_string().into() }
    }
}
