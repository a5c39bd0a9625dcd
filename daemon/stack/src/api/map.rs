//! The key-value map of a node, compatible with Corosync's cmap: requests, replies and
//! notifications. `map.rs` implements them.

use std::collections::BTreeSet;

use confdb::Value;
use thiserror::Error;

/// Minimum length of a key name, bytes.
pub const MIN_NAME: usize = 3;

/// Maximum length of a key name, bytes.
pub const MAX_NAME: usize = 255;

/// Maximum number of keys that clients may add.
pub const MAX_KEYS: usize = 16 << 10;

/// Maximum length of a value that a client may set, bytes.
pub const MAX_VALUE: usize = 64 << 10;

/// Maximum total size of names and values that clients have added, bytes.
pub const MAX_BYTES: usize = 16 << 20;

/// Maximum number of subscriptions of one session.
pub const MAX_TRACKS: usize = 256;

/// Selects one of the two maps.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Which {
    /// Configuration, state of the cluster, and keys that local clients have set.
    Keys,
    /// Statistics of the running daemon.
    Statistics,
}

/// Requests about a map.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MapCommand {
    /// Read the value of a key.
    Get { map: Which, key: String },
    /// List keys with their values, one page at a time.
    List {
        map: Which,
        /// Only keys that begin with this prefix.
        prefix: String,
        /// Only keys after this one; empty for the first page.
        after: String,
    },
    /// Set the value of a key.
    Set { map: Which, key: String, value: Value },
    /// Delete a key.
    Delete { map: Which, key: String },
    /// Add `step` to an integer.
    Adjust { map: Which, key: String, step: i32 },
    /// Subscribe to changes.
    Track {
        /// Id of the subscription, chosen by the client.
        track: u64,
        /// The changes to report.
        filter: TrackFilter,
    },
    /// Cancel a subscription.
    Untrack(u64),
}

/// Whether the value of a key is a command line, which only clients with permission may read.
#[must_use]
pub fn is_private(key: &str) -> bool {
    key.starts_with("quorum.device.heuristics.exec_")
}

impl MapCommand {
    /// Whether the request changes the map, or reads a secret.
    pub(in super::super) fn needs_permission(&self) -> bool {
        match self {
            Self::Get { key, .. } => is_private(key),
            Self::List { .. } | Self::Track { .. } | Self::Untrack(_) => false,
            Self::Set { .. } | Self::Delete { .. } | Self::Adjust { .. } => true,
        }
    }

    /// Whether the request is about the statistics.
    #[must_use]
    pub const fn is_about_statistics(&self) -> bool {
        let map = match self {
            Self::Get { map, .. }
            | Self::List { map, .. }
            | Self::Set { map, .. }
            | Self::Delete { map, .. }
            | Self::Adjust { map, .. } => map,
            Self::Track { filter, .. } => &filter.map,
            Self::Untrack(_) => return false,
        };
        matches!(map, Which::Statistics)
    }
}

/// Filter of a subscription.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TrackFilter {
    pub map: Which,
    /// Name of a key, or prefix of several.
    pub key: String,
    /// Whether `key` is a prefix.
    pub prefix: bool,
    /// Report new keys.
    pub added: bool,
    /// Report changed values.
    pub changed: bool,
    /// Report deleted keys.
    pub deleted: bool,
}

/// Successful result of a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Found {
    /// The request has no other result.
    Done,
    Value(Value),
    Page(Page),
}

/// One page of a list of keys, by ascending name.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Page {
    pub entries: Vec<(String, Value)>,
    /// Whether more keys follow.
    pub more: bool,
}

/// Why a request was refused.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum KeyRefused {
    /// The name is not valid.
    #[error(
        "{0:?} is not a valid name: {MIN_NAME} to {MAX_NAME} letters, digits and \
         ._-/: are allowed"
    )]
    Name(String),
    /// The key does not exist.
    #[error("there is no key {0}")]
    Absent(String),
    /// The key reflects the configuration and is read-only.
    #[error(
        "{0} is part of the configuration, which is the same on all nodes: change cluster.conf and \
         activate it with `cman_tool version -r`"
    )]
    Configuration(String),
    /// The key reflects the state of the daemon or the cluster and is read-only.
    #[error("{0} shows the state of the daemon or the cluster, and cannot be set")]
    Running(String),
    /// The value is not an integer.
    #[error("{0} is not an integer: nothing can be added to it")]
    NoNumber(String),
    /// A string with a zero byte, or a value that is invalid for a key with a side effect.
    #[error("{key} cannot have this value: {expected} is expected")]
    BadValue {
        key: String,
        /// Description of valid values.
        expected: &'static str,
    },
    #[error("the value of {key} has {size} bytes, at most {MAX_VALUE} are possible")]
    TooLong {
        key: String,
        /// Length of the value, bytes.
        size: usize,
    },
    /// Clients have used up the limits for keys or bytes.
    #[error("no room: programs may set {MAX_KEYS} keys with {MAX_BYTES} bytes in total")]
    Full,
    /// The session already has a subscription with this id.
    #[error("track {0} is in use")]
    TrackTaken(u64),
    /// The session has no subscription with this id.
    #[error("there is no track {0}")]
    NoTrack(u64),
    /// The session has the maximum number of subscriptions.
    #[error("no room: a program may have {MAX_TRACKS} tracks")]
    TooManyTracks,
}

/// Notification about a changed key. `old` is absent for a new key, and `new` for a deleted one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyChange {
    /// Id of the subscription.
    pub track: u64,
    pub key: String,
    pub old: Option<Value>,
    pub new: Option<Value>,
}

/// Users and groups that may change settings, in addition to those with built-in permission.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Admitted {
    /// User ids.
    pub users: BTreeSet<u32>,
    /// Effective group ids.
    pub groups: BTreeSet<u32>,
}
