//! The errors of all commands. Their texts appear in the status of the copy.

use std::io;
use std::path::{Path, PathBuf};

pub(crate) type Result<T = ()> = std::result::Result<T, Error>;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{0}: {1}")]
    File(PathBuf, io::Error),
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("{0} failed: {1}")]
    Program(String, String),
    #[error("unreadable data: {0}")]
    Json(#[from] serde_json::Error),
    #[error(transparent)]
    Daemon(#[from] client::Error),
    #[error(transparent)]
    Register(#[from] client::register::Failure),
    #[error(transparent)]
    Name(#[from] postgresql::InvalidInstance),
    /// The state of the host or of the cluster does not allow the work.
    #[error("{0}")]
    Obstacle(String),
    /// The data directory is damaged.
    #[error(transparent)]
    Data(Box<Self>),
}

impl Error {
    pub(crate) fn data(self) -> Self {
        Self::Data(Box::new(self))
    }
}

/// Names the file in an error.
pub(crate) fn at(path: &Path) -> impl FnOnce(io::Error) -> Error {
    move |why| Error::File(path.to_owned(), why)
}

/// `None` if the file does not exist.
pub(crate) fn optional<T>(path: &Path, result: io::Result<T>) -> Result<Option<T>> {
    match result {
        Err(why) if why.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some).map_err(at(path)),
    }
}
