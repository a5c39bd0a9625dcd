//! Results and problems that each node publishes in the replicated state, for the exit status of a
//! push and for `cluster status`.
//!
//! Every view change clears them, and all nodes send theirs again.

use std::collections::BTreeMap;

use runtime::copies::Ballot;

use serde::{Deserialize, Serialize};

use crate::version::Version;

/// The notes of a node by group.
pub(crate) type Notes = BTreeMap<String, Note>;

/// The state of a group on one node. Texts are for the user.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Note {
    /// The newest version that is installed, and whose actions have ended.
    pub(crate) done: u64,
    /// Why the last step has failed. It is repeated.
    pub(crate) failure: Option<String>,
    /// Files that nobody has edited, and that do not have the agreed version.
    pub(crate) pending: Option<String>,
    /// Edits that are based on an old version, with the newest version that one has missed.
    pub(crate) conflicts: Option<(u64, String)>,
    /// Actions whose last run has failed, with the version that they ran for.
    pub(crate) actions: Vec<(u64, String)>,
    /// Files that cannot be read because of their file system.
    pub(crate) unmounted: Option<String>,
    /// Number of edited files.
    pub(crate) edited: usize,
    /// The agreed version, if the node has not prepared it, and no present node has installed it.
    pub(crate) awaited: Option<Version>,
    /// `None` without a witness.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ballot: Option<Ballot>,
}

impl Note {
    /// The problems that concern the version `number` or a later one.
    pub(crate) fn problems_since(&self, number: u64) -> Vec<String> {
        let dated = self.conflicts.iter().chain(&self.actions).filter(|(at, _)| *at >= number);
        let all = self.failure.iter().chain(&self.pending).chain(dated.map(|(_, text)| text));
        all.cloned().collect()
    }

    pub(crate) fn problems(&self) -> Vec<String> {
        self.problems_since(0).into_iter().chain(self.unmounted.clone()).collect()
    }
}

/// How far a present node has come with a version.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Progress {
    Working,
    Done,
    Failed(Vec<String>),
}
