//! Client interface of the object database: requests, replies and change notifications.
//!
//! This module only defines the types; `objects.rs` executes the requests. Clients need write
//! permission even to read, because objects can contain passwords.

use confdb::Value;
use confdb::edit::batch::{PathEdit, PathEditError};
use confdb::path::PathError;
use confdb::{Handle, TreeError};
use thiserror::Error;

use super::versions::NotReloaded;

/// Maximum number of objects that clients can add.
pub const MAX_OBJECTS: usize = 4096;
/// Maximum total size of the names and values in these objects, in bytes.
pub const MAX_BYTES: usize = 8 << 20;
/// Maximum number of watches per session.
pub const MAX_WATCHES: usize = 256;

/// A client request to the object database.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum TreeCommand {
    /// List an object and its descendants in document order, one page at a time.
    List {
        /// Object at the top of the listing.
        object: Handle,
        /// Last object of the previous page; `None` to begin with `object` itself.
        after: Option<Handle>,
    },
    /// Find the objects and keys that match a path.
    Find(String),
    /// Add an object as the last child of `parent`.
    Create { parent: Handle, name: String },
    /// Set the value of a key. The key is added if it does not exist.
    Set { object: Handle, key: String, value: Value },
    /// Remove a key.
    Unset { object: Handle, key: String },
    /// Remove an object with its keys and descendants.
    Delete(Handle),
    /// Change the cluster configuration on all nodes. The edits are atomic: all or none are
    /// applied.
    Edit(Vec<PathEdit>),
    /// Notify the client of changes to an object.
    Watch {
        /// Id of the watch, chosen by the client.
        number: u64,
        /// Object to watch.
        object: Handle,
        /// Whether to watch all descendants too. Otherwise, only changes of the object's keys and
        /// the addition and removal of its children are reported.
        subtree: bool,
    },
    /// Stop the notifications of the watch with this id.
    Unwatch(u64),
}

/// Reply to a `TreeCommand`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ObjectsFound {
    /// The request succeeded and has no result.
    Done,
    /// Handle of the object that was added.
    Object(Handle),
    /// One page of a listing.
    Page(ObjectPage),
    /// Matches of a path, in document order.
    Found {
        /// Objects at this path.
        objects: Vec<Handle>,
        /// Objects that contain a key with the last name of the path.
        keys: Vec<Handle>,
    },
}

/// An object as sent to a client.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Object {
    /// Handle of the object.
    pub object: Handle,
    /// Handle of the parent object. The root is its own parent.
    pub parent: Handle,
    /// Name of the object; empty for the root.
    pub name: String,
    /// Keys and their values, in document order.
    pub keys: Vec<(String, Value)>,
}

/// One page of a listing, in document order: parents precede their children.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ObjectPage {
    pub objects: Vec<Object>,
    /// Whether more objects follow after this page.
    pub more: bool,
}

/// Notification of a change to a watched object.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ObjectChange {
    /// Id of the watch, chosen by the client.
    pub number: u64,
    /// Object that changed.
    pub object: Handle,
    /// Path of the object at the time of the change.
    pub path: String,
    /// Kind of change.
    pub what: What,
}

/// Kinds of changes to a watched object.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum What {
    /// The object was added.
    Created,
    /// The object was removed with all its keys. Its watches have ended.
    Deleted,
    /// A key was set to this value.
    Set { key: String, value: Value },
    /// A key was removed.
    Unset { key: String },
}

/// Reasons to reject a request.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum ObjectRefused {
    /// The object is a fixed part of the configuration tree and cannot be added or removed. Its
    /// content can be changed.
    #[error(
        "{0} represents the configuration: its contents can be changed, but it cannot be deleted"
    )]
    Configuration(String),
    /// The object or key is derived from another part of the configuration.
    #[error("{path} is derived from other settings: {instead}")]
    Derived {
        /// Path of the derived object or key.
        path: String,
        /// Advice on what to change instead.
        instead: &'static str,
    },
    /// The object is not part of the configuration.
    #[error("{0} is not part of the configuration")]
    Elsewhere(String),
    /// The configuration is a copy from an LDAP directory and must be changed there.
    #[error(
        "{0} comes from a directory: change it there and raise rhcsConfig-version; `cman_tool \
         version -r` activates it on all nodes"
    )]
    Directory(String),
    /// The configuration is a `corosync.conf`, which must be changed with an editor or its tools.
    #[error(
        "{0} comes from corosync.conf: change it there, with an editor, pcs or crm, and activate \
         it on all nodes with corosync-cfgtool -R"
    )]
    Corosync(String),
    /// This node was started without a configuration.
    #[error("this node was started without a configuration")]
    Unconfigured,
    /// An edit of the configuration cannot be applied.
    #[error("{0}")]
    PathEdit(Box<PathEditError>),
    /// The nodes did not switch to the changed configuration.
    #[error("{0}")]
    NotWritten(NotReloaded),
    /// The object shows the state of the daemon or the cluster, and is read-only.
    #[error("{0} shows the state of the daemon or the cluster, and cannot be set")]
    Running(String),
    /// No object has this handle.
    #[error("there is no object {0}")]
    NoObject(u64),
    /// The path is malformed.
    #[error(transparent)]
    Path(#[from] PathError),
    /// The object tree rejected the change.
    #[error(transparent)]
    Tree(#[from] TreeError),
    /// The value is not valid for this key.
    #[error("{key} cannot have this value: {expected} is expected")]
    Value {
        key: String,
        /// Description of the valid values.
        expected: &'static str,
    },
    /// Clients have reached the limit for the number or the size of added objects.
    #[error("no room: programs may add {MAX_OBJECTS} objects with {MAX_BYTES} bytes")]
    Full,
    /// The session already has a watch with this id.
    #[error("watch {0} is in use")]
    WatchTaken(u64),
    /// The session has no watch with this id.
    #[error("there is no watch {0}")]
    NoWatch(u64),
    /// The session has reached the maximum number of watches.
    #[error("no room: a program may have {MAX_WATCHES} watches")]
    TooManyWatches,
}

impl From<PathEditError> for ObjectRefused {
    fn from(why: PathEditError) -> Self {
        Self::PathEdit(Box::new(why))
    }
}
