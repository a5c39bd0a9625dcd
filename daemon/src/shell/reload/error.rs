//! Why a job on the configuration has failed. Other nodes and clients get the text.

use std::path::PathBuf;
use std::time::Duration;

use thiserror::Error;
use tokio::task::JoinError;
use totem::seal::KeyError;

use super::files::ReadError;
use crate::shell::disk::DiskError;
use crate::shell::start::StartError;
use crate::shell::start::evaluate::NeedsRestart;
use crate::shell::start::keys::UnusableKey;

#[derive(Debug, Error)]
pub(crate) enum ReloadError {
    #[error("this node was started without a configuration")]
    NoConfiguration,
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Write(#[from] DiskError),
    /// This node could not start with the text either.
    #[error(transparent)]
    Invalid(#[from] StartError),
    /// The text does not contain this node, which has this name.
    #[error(
        "{0} is running, and this version does not contain it: run cluster stop {quoted} first, \
         or add it again",
        quoted = text::operand(.0)
    )]
    Removed(String),
    #[error("the file of this node has other changes, or is read-only")]
    GivenUp,
    #[error(transparent)]
    NeedsRestart(#[from] NeedsRestart),
    #[error("{0}, which follows once fenced and rgmanager have stopped")]
    RestartPostponed(NeedsRestart),
    #[error(transparent)]
    Key(#[from] UnusableKey),
    #[error(
        "the key in {} is revoked, and a former host may have it: remove next_keyfile from the \
         text, or create a new key",
        .0.display()
    )]
    RevokedKey(PathBuf),
    #[error("the new key cannot be used: {0}")]
    NewKey(KeyError),
    #[error("cannot {what} the configuration within {limit:?}")]
    Timeout { what: &'static str, limit: Duration },
    #[error("cannot {what} the configuration: {source}")]
    Panicked { what: &'static str, source: JoinError },
}
