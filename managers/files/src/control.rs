//! The protocol of the control socket between the daemon and the command `cluster-files`. Other
//! programs need only the part in [`runtime::files`].

use std::collections::BTreeMap;

use runtime::control::{Answer, Question};
use runtime::files::{Kept, Summary};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::table::Refusal;

/// A request. Files are local paths in the form of [`display`](crate::entry::display).
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Request {
    /// Return the summary now and after every change. Every user may do this.
    Follow,
    /// Compare the files of all nodes, without reports of the progress.
    Status,
    /// Compare one file of all nodes, or all files. [`Reply::Waiting`] precedes the result.
    Search { file: Option<String> },
    /// Distribute files to all nodes. The end of the client cancels that.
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
    /// List the newest versions that have changed these files.
    Log { scope: Selector, count: usize },
    /// List the files that differ between two versions; `to` is the installed one by default.
    Compare { scope: Selector, from: u64, to: Option<u64> },
    /// Return a file that [`Request::Compare`] has listed.
    Content { group: String, file: Described },
    /// Accept the present file system of a path.
    Refill { file: String },
    /// See [`runtime::files::Request::Kept`].
    Kept,
    /// See [`runtime::files::Request::AcceptLoss`].
    AcceptLoss(Vec<Kept>),
}

/// Files of one or all groups.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Selector {
    pub(crate) group: Option<String>,
    /// Empty for all.
    pub(crate) files: Vec<String>,
}

/// Which files are distributed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Push {
    /// Files and directories; empty for everything that was changed.
    pub(crate) files: Vec<String>,
    /// Name of the node that has the files; `None` for this one.
    pub(crate) from: Option<String>,
    /// Replace files that were edited on other nodes.
    pub(crate) force: bool,
    /// Only return the files that would change.
    pub(crate) dry_run: bool,
    pub(crate) group: Option<String>,
    /// Distribute the files of this version.
    pub(crate) revert: Option<u64>,
    pub(crate) allow_removals: bool,
    pub(crate) allow_renumbering: bool,
    pub(crate) user: String,
    pub(crate) message: String,
    /// Maximum length of the lists of files in the reply.
    pub(crate) max_listed: Option<usize>,
    /// Always true. The protocol requires it for [`Reply::Waiting`] and [`Pushed::problems`].
    pub(crate) follow: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reply {
    Summary(Summary),
    /// Never sent: the values of the channel follow.
    #[serde(skip)]
    Follow(watch::Receiver<Reply>),
    /// The request is running, and waits for this.
    Waiting(String),
    Status(Box<Status>),
    Pushed(Box<Pushed>),
    /// A node has refused the files, and nothing has changed anywhere.
    Conflict {
        node: String,
        refusal: Refusal,
    },
    /// `content` is encoded with Base64; `None` if the node does not have the file.
    File {
        node: String,
        content: Option<String>,
    },
    Adopted(Adopted),
    Log(Vec<Logged>),
    Compared {
        group: String,
        to: u64,
        files: Vec<[Described; 2]>,
        more: usize,
    },
    Kept(Vec<Kept>),
    Done,
    Refused(String),
}

impl Reply {
    /// The reason of a refusal.
    pub(crate) fn into_text(self) -> String {
        if let Self::Conflict { node, refusal } = self {
            format!("{node} has refused: {}", refusal.why)
        } else if let Self::Refused(why) = self {
            why
        } else {
            "the daemon has another release: restart cluster-files".to_owned()
        }
    }
}

/// Result of a push.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Pushed {
    /// Changed and removed files, with their group.
    pub(crate) files: Vec<(String, String)>,
    /// Nodes that get the files when they return.
    pub(crate) later: Vec<String>,
    /// Files that were left out because they cannot be read, with the reason.
    pub(crate) unreadable: BTreeMap<String, String>,
    /// Those of the files that are removed.
    pub(crate) removed: Vec<(String, String)>,
    /// Numbers of all changed and all removed files, listed or not.
    pub(crate) changed_count: usize,
    pub(crate) removed_count: usize,
    /// Number of files that the patterns no longer include. They leave the version, and stay.
    pub(crate) excluded_count: usize,
    /// Nodes and files of the edits that `--force`, `accept` or a rule for conflicts replaces or
    /// removes, and the number of all of them.
    pub(crate) replaced: Vec<(String, String)>,
    pub(crate) replaced_count: usize,
    /// Files that were left out for another reason than an error.
    pub(crate) left_out: BTreeMap<String, String>,
    /// The new version of each group.
    pub(crate) versions: BTreeMap<String, u64>,
    /// Why a dry run would be refused.
    pub(crate) large_removal: Option<String>,
    /// Names of nodes that do not have the version completely, or whose action has failed.
    pub(crate) problems: Vec<(String, String)>,
    /// A group that was not distributed after another one was, with the refusal.
    pub(crate) stopped: Option<(String, Box<Reply>)>,
}

impl Pushed {
    /// Whether all present nodes have all changes. An unreadable file may be one.
    pub(crate) fn is_complete(&self) -> bool {
        self.problems.is_empty() && self.stopped.is_none() && self.unreadable.is_empty()
    }
}

/// A version in the history.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Logged {
    pub(crate) group: String,
    pub(crate) version: u64,
    /// Unix time in seconds.
    pub(crate) time: i64,
    pub(crate) node: String,
    pub(crate) user: String,
    pub(crate) message: String,
    pub(crate) files: Vec<(State, String)>,
    /// Number of further files.
    pub(crate) more: usize,
}

/// One version of a file.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Described {
    pub(crate) path: String,
    /// Type, owner and permissions, for the user.
    pub(crate) summary: String,
    /// SHA-256 in hexadecimal digits; empty unless it is a regular file.
    pub(crate) digest: String,
    pub(crate) size: u64,
}

/// Result of [`Request::Adopt`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Adopted {
    /// Number of files that were replaced or created.
    pub(crate) files: usize,
    /// Files that no other node has in the agreed version any more, with the reason. They stay.
    pub(crate) unavailable: BTreeMap<String, String>,
}

/// Comparison of all nodes.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Status {
    pub(crate) groups: Vec<Group>,
}

/// A group of files.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Group {
    pub(crate) name: String,
    /// Number of the agreed version; 0 before the first push.
    pub(crate) version: u64,
    /// Number of files in the agreed version.
    pub(crate) size: usize,
    pub(crate) nodes: Vec<Node>,
    /// Files that differ.
    pub(crate) files: Vec<File>,
    /// Number of further files that differ.
    pub(crate) more: usize,
    /// Files that could not be compared.
    pub(crate) unreadable: Vec<UnreadableFile>,
}

/// A file that a node cannot read.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct UnreadableFile {
    pub(crate) path: String,
    pub(crate) node: String,
    pub(crate) why: String,
}

/// A node of a group.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Node {
    pub(crate) name: String,
    /// Installed version; `None` if the node is away or does not run `cluster-files`.
    pub(crate) version: Option<u64>,
    /// Why the node could not be compared, or cannot install the agreed version.
    pub(crate) problem: Option<String>,
}

/// A file that differs.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct File {
    pub(crate) path: String,
    /// Nodes whose file is not the agreed version.
    pub(crate) versions: Vec<FileVersion>,
}

/// The file of one node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct FileVersion {
    pub(crate) node: String,
    pub(crate) state: State,
    /// Unix time of the change.
    pub(crate) since: i64,
}

/// How a file differs from the agreed version.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum State {
    Edited,
    Added,
    Removed,
}

impl Question for Request {
    type Answer = Reply;
    const DAEMON: &'static str = runtime::files::Request::DAEMON;
    const SOCKET: &'static str = runtime::files::Request::SOCKET;
}

impl Answer for Reply {
    type View = Self;

    fn refused(why: String) -> Self {
        Self::Refused(why)
    }

    fn view(view: Self) -> Self {
        view
    }

    fn followed(self) -> Result<watch::Receiver<Self>, Self> {
        if let Self::Follow(views) = self { Ok(views) } else { Err(self) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn convert<T: serde::de::DeserializeOwned>(value: &impl Serialize) -> T {
        serde_json::from_str(&serde_json::to_string(value).unwrap()).unwrap()
    }

    #[test]
    fn the_public_summary_is_part_of_the_protocol() {
        assert!(matches!(convert(&runtime::files::Request::Follow), Request::Follow));
        assert!(matches!(convert(&runtime::files::Request::Kept), Request::Kept));
        let consent = runtime::files::Request::AcceptLoss(vec![Kept::default()]);
        assert!(matches!(convert(&consent), Request::AcceptLoss(kept) if kept.len() == 1));
        assert!(matches!(convert(&Reply::Kept(Vec::new())), runtime::files::Reply::Kept(_)));
        assert!(matches!(convert(&Reply::Done), runtime::files::Reply::Done));
        let group = runtime::files::GroupSummary { edited: 2, ..Default::default() };
        let summary = Summary::from([("web".to_owned(), group)]);
        let reply = convert(&Reply::Summary(summary.clone()));
        assert!(matches!(reply, runtime::files::Reply::Summary(read) if read == summary));
    }
}
