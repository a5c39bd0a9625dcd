//! Protocol between the daemon and the command `cluster-files`.

use std::collections::BTreeMap;

use runtime::control::{Answer as AnswerExt, Question};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::table::Refusal;

/// A request to the daemon. Files are local paths in the form of
/// [`display`](crate::entry::display).
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// Return the state of the groups of this node now and after every change. Every user may do
    /// this.
    Follow,
    /// Compare the files of all nodes.
    Status,
    /// Distribute files to all nodes.
    Push(Push),
    /// Return the list of packages and units that this host had, from another node.
    Inventory,
    /// Replace the files of this host by those of the cluster, and by the copies that the other
    /// nodes have of its own. With `keep`, only the copies are replaced.
    Adopt {
        keep: bool,
        /// Files and directories; empty for all.
        #[serde(default)]
        files: Vec<String>,
    },
    /// Return the version that a node has of a file.
    Show { file: String, node: Option<String> },
}

/// Which files are distributed.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Push {
    /// Files and directories; empty for everything that was changed.
    pub files: Vec<String>,
    /// Name of the node that has the files; `None` for this one.
    pub from: Option<String>,
    /// Replace files that were edited on other nodes.
    pub force: bool,
    /// Only return the files that would change.
    pub dry_run: bool,
}

/// A reply of the daemon.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    Summary(Summary),
    /// Never sent: [`Answer::Summary`] follows, now and after every change.
    #[serde(skip)]
    Follow(watch::Receiver<Summary>),
    Status(Box<Status>),
    /// All present nodes have the files.
    Pushed(Pushed),
    /// A node has refused the files, and nothing has changed anywhere.
    Conflict {
        node: String,
        refusal: Refusal,
    },
    /// A file. `content` is encoded with Base64; `None` if the node does not have the file.
    File {
        node: String,
        content: Option<String>,
    },
    /// This host has the files of the cluster.
    Adopted(Adopted),
    Refused(String),
}

/// The groups of this node by name.
pub type Summary = BTreeMap<String, GroupSummary>;

/// State of a group on this node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupSummary {
    /// Number of files that were edited here since the last version.
    pub edited: usize,
    /// The agreed version is installed.
    pub is_current: bool,
}

/// Result of a push.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Pushed {
    /// Files that have changed, with their group.
    pub files: Vec<(String, String)>,
    /// Nodes that get the files when they return.
    pub later: Vec<String>,
    /// Files that were left out because they cannot be read, with the reason.
    pub unreadable: BTreeMap<String, String>,
}

/// Result of [`Request::Adopt`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Adopted {
    /// Number of files that were replaced or created.
    pub files: usize,
    /// Files that no other node has in the agreed version any more, with the reason. They stay.
    pub unavailable: BTreeMap<String, String>,
}

/// Comparison of all nodes.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Status {
    pub groups: Vec<Group>,
}

/// A group of files.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Group {
    pub name: String,
    /// Number of the agreed version; 0 before the first push.
    pub version: u64,
    /// Number of files in the agreed version.
    pub size: usize,
    pub nodes: Vec<Node>,
    /// Files that differ.
    pub files: Vec<File>,
    /// Number of further files that differ.
    pub more: usize,
    /// Files that could not be compared.
    pub unreadable: Vec<UnreadableFile>,
}

/// A file that a node cannot read.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct UnreadableFile {
    pub path: String,
    pub node: String,
    pub why: String,
}

/// A node of a group.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Node {
    pub name: String,
    /// Installed version; `None` if the node is away or does not run `cluster-files`.
    pub version: Option<u64>,
    /// Why the node could not be compared, or cannot install the agreed version.
    pub problem: Option<String>,
}

/// A file that differs.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct File {
    pub path: String,
    /// Nodes whose file is not the agreed version.
    pub versions: Vec<FileVersion>,
}

/// The file of one node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FileVersion {
    pub node: String,
    pub state: State,
    /// Unix time of the change.
    pub since: i64,
}

/// How a file differs from the agreed version.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    Edited,
    Added,
    Removed,
}

impl Question for Request {
    type Answer = Answer;
    const DAEMON: &'static str = runtime::files::Request::DAEMON;
    const SOCKET: &'static str = runtime::files::Request::SOCKET;
}

impl AnswerExt for Answer {
    type View = Summary;

    fn refused(why: String) -> Self {
        Self::Refused(why)
    }

    fn view(view: Summary) -> Self {
        Self::Summary(view)
    }

    fn followed(self) -> Result<watch::Receiver<Summary>, Self> {
        if let Self::Follow(views) = self { Ok(views) } else { Err(self) }
    }
}
