//! Errors of the operations on a tree.

use thiserror::Error;

use crate::error::{MAX_NAME_LEN, MAX_VALUE_LEN, quoted};
use crate::path::Path;

/// Why a tree operation failed.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum TreeError {
    /// The object does not exist or was deleted.
    #[error("object {0} does not exist")]
    NoSuchObject(u64),
    /// The object does not have this key.
    #[error("{object} has no key {key}", key = quoted(.key))]
    NoSuchKey {
        /// Path of the object.
        object: Path,
        /// Name of the key.
        key: String,
    },
    /// A name is empty, longer than [`MAX_NAME_LEN`], or contains an invalid character.
    #[error(
        "{} is not a name: 1 to {MAX_NAME_LEN} letters, digits, '_', '-', ':' or '.'", quoted(.0)
    )]
    BadName(String),
    /// A value is longer than [`MAX_VALUE_LEN`].
    #[error("value of {key} has {length} bytes, at most {MAX_VALUE_LEN} are allowed")]
    ValueTooLong {
        /// Name of the key.
        key: String,
        /// Length of the value in bytes.
        length: usize,
    },
    /// The tree has reached a size limit.
    #[error("{path} has no room for {name}: at most {most} {what}")]
    Full {
        /// Path of the parent.
        path: Path,
        /// Name of the new object or key.
        name: String,
        /// The limit.
        most: usize,
        /// Unit of the limit, such as `keys`.
        what: &'static str,
    },
    /// The root cannot be deleted and cannot have keys.
    #[error("the root of the tree cannot have keys or be deleted")]
    Root,
    /// XML does not allow this name or value.
    #[error("{path} cannot be written as XML: {}", quoted(.text))]
    NotXml {
        /// Path of the object or key.
        path: Path,
        /// The invalid name or value.
        text: String,
    },
    /// The maximum number of watches has been reached.
    #[error("the maximum of {0} watches has been reached")]
    TooManyWatches(usize),
    /// The watch does not exist or has ended.
    #[error("watch {0} does not exist")]
    NoSuchWatch(u64),
}
