//! Results and problems that each node publishes in the replicated state, for the exit status of a
//! push and for `cluster status`.
//!
//! Every view change clears them, and all nodes send theirs again.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The notes of a node by group.
pub(crate) type Notes = BTreeMap<String, Note>;

/// The state of a group on one node. Texts are for the user.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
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
    /// The node has set a state aside, and still has files from that time.
    pub(crate) set_aside: Option<String>,
    /// Why the node waits for the register. The cluster daemon reports that as a problem.
    pub(crate) register: Option<String>,
    /// Why the group waits for an absent node or for a consent.
    pub(crate) waiting: Option<String>,
    /// See [`Wait::Diverged`](crate::agreement::Wait::Diverged).
    pub(crate) has_diverged: bool,
}

impl Note {
    /// Why the node can install no version at present.
    pub(crate) fn obstacle(&self) -> Option<&String> {
        self.failure.as_ref().or(self.waiting.as_ref()).or(self.register.as_ref())
    }

    /// The problems that concern the version `number` or a later one.
    pub(crate) fn problems_since(&self, number: u64) -> Vec<String> {
        let dated = self.conflicts.iter().chain(&self.actions).filter(|(at, _)| *at >= number);
        let all = self.obstacle().into_iter().chain(&self.pending);
        all.chain(dated.map(|(_, text)| text)).cloned().collect()
    }

    /// The problems that only `cluster-files` reports.
    pub(crate) fn problems(&self) -> Vec<String> {
        let all = self.problems_since(0).into_iter();
        let all = all.filter(|it| Some(it) != self.register.as_ref());
        all.chain(self.unmounted.clone()).chain(self.set_aside.clone()).collect()
    }
}

/// How far a present node has come with a version.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Progress {
    Working,
    Done,
    Failed(Vec<String>),
}
