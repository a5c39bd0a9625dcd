//! The protocol of the control socket as the daemon and the command use it. It extends the messages
//! of [`control`](crate::control) by further fields and requests, which other clients do not need.

use std::collections::BTreeMap;

use runtime::control::{Answer as AnswerExt, Question};
pub(crate) use runtime::files::GroupSummary;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::control::{self, Adopted, Status};
use crate::table::Refusal;

/// A request. Files are local paths in the form of [`display`](crate::entry::display).
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Request {
    Follow,
    Status,
    /// Like [`Request::Status`], for one file or all. [`Reply::Waiting`] precedes the result.
    Search {
        file: Option<String>,
    },
    Push(Push),
    Inventory,
    Adopt {
        keep: bool,
        #[serde(default)]
        files: Vec<String>,
    },
    Show {
        file: String,
        node: Option<String>,
    },
    /// List the newest versions that have changed these files.
    Log {
        scope: Selector,
        count: usize,
    },
    /// List the files that differ between two versions; `to` is the installed one by default.
    Compare {
        scope: Selector,
        from: u64,
        to: Option<u64>,
    },
    /// Return a file that [`Request::Compare`] has listed.
    Content {
        group: String,
        file: Described,
    },
    /// Accept the present file system of a path.
    Refill {
        file: String,
    },
}

/// Files of one or all groups.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Selector {
    pub(crate) group: Option<String>,
    /// Empty for all.
    pub(crate) files: Vec<String>,
}

/// Extends [`control::Push`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Push {
    #[serde(flatten)]
    pub(crate) base: control::Push,
    pub(crate) group: Option<String>,
    /// Distribute the files of this version.
    pub(crate) revert: Option<u64>,
    pub(crate) allow_removals: bool,
    pub(crate) allow_renumbering: bool,
    pub(crate) user: String,
    pub(crate) message: String,
    /// Maximum length of the lists of files in the reply.
    pub(crate) max_listed: Option<usize>,
    /// The client reads [`Reply::Waiting`] and [`Pushed::problems`]. Its end cancels the push.
    pub(crate) follow: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Reply {
    Summary(BTreeMap<String, GroupSummary>),
    /// Never sent: the values of the channel follow.
    #[serde(skip)]
    Follow(watch::Receiver<Reply>),
    /// The request is running, and waits for this.
    Waiting(String),
    Status(Box<Status>),
    Pushed(Box<Pushed>),
    Conflict {
        node: String,
        refusal: Refusal,
    },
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

/// Extends [`control::Pushed`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Pushed {
    /// Changed and removed files, with their group.
    pub(crate) files: Vec<(String, String)>,
    pub(crate) later: Vec<String>,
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
    pub(crate) files: Vec<(control::State, String)>,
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

impl Pushed {
    /// The reply for a client that cannot read the problems.
    pub(crate) fn into_plain(self) -> Reply {
        let stopped = self
            .stopped
            .iter()
            .map(|(group, it)| format!("group {group}: {}", it.clone().into_text()));
        let problems: Vec<String> = self
            .problems
            .iter()
            .map(|(node, why)| format!("{node} {why}"))
            .chain(stopped)
            .collect();
        if problems.is_empty() {
            return Reply::Pushed(Box::new(self));
        }
        Reply::Refused(format!("the files were distributed only in part: {}", problems.join("; ")))
    }
}

impl Question for Request {
    type Answer = Reply;
    const DAEMON: &'static str = control::Request::DAEMON;
    const SOCKET: &'static str = control::Request::SOCKET;
}

impl AnswerExt for Reply {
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
    use crate::control::Answer;

    fn convert<T: serde::de::DeserializeOwned>(value: &impl Serialize) -> T {
        serde_json::from_str(&serde_json::to_string(value).unwrap()).unwrap()
    }

    #[test]
    fn clients_of_the_public_protocol_are_understood_and_understand_the_replies() {
        let push =
            control::Push { files: vec!["/a".to_owned()], force: true, ..Default::default() };
        let converted = convert(&control::Request::Push(push.clone()));
        assert!(matches!(converted, Request::Push(it) if it.base == push));
        let show = control::Request::Show { file: String::new(), node: None };
        for request in [
            control::Request::Follow,
            control::Request::Status,
            control::Request::Inventory,
            control::Request::Adopt { keep: true, files: Vec::new() },
            show,
        ] {
            assert_eq!(convert::<control::Request>(&convert::<Request>(&request)), request);
        }
        let pushed =
            Reply::Pushed(Box::new(Pushed { later: vec!["n".to_owned()], ..Pushed::default() }));
        assert!(matches!(convert(&pushed), Answer::Pushed(it) if it.later == ["n"]));
        let mut group = GroupSummary::default();
        group.edited = 2;
        let summary = Reply::Summary([(String::new(), group)].into());
        assert!(matches!(convert(&runtime::files::Request::Follow), Request::Follow));
        assert!(
            matches!(convert(&summary), runtime::files::Reply::Summary(it) if it[""].edited == 2)
        );
        assert!(matches!(convert(&summary), Answer::Summary(it) if it[""].edited == 2));
    }
}
