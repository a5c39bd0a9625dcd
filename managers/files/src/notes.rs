//! Results and problems that each node publishes in the replicated state, for the exit status of a
//! push and for `cluster status`.
//!
//! Release 0.3 ignores the message, and drops the notes when it transfers the state. So every view
//! change clears them, and all nodes send theirs again.

use std::collections::BTreeMap;
use std::time::Duration;

use runtime::copies::Ballot;
use runtime::planted;
use runtime::replica::Shared;
use serde::{Deserialize, Serialize};

use crate::table::{Command, Table, Version};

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
    /// `None` without a witness, and from release 0.4.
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

impl Table {
    pub(crate) fn note(&self, node: u32, group: &str) -> Option<&Note> {
        self.notes.get(&node)?.get(group)
    }

    /// Whether a node has release 0.3.
    pub(crate) fn is_older(&self, node: u32) -> bool {
        self.is_mixed && !self.notes.contains_key(&node)
    }

    /// The progress of a node with a version that the node `me` has pushed. A number alone proves
    /// nothing, because the node may have a diverged version.
    pub(crate) fn progress(&self, node: u32, group: &str, version: &Version, me: u32) -> Progress {
        let installed = |node| self.report(node).and_then(|report| report.installed.get(group));
        let own = installed(me).filter(|it| it.number > version.number);
        let reached = installed(node)
            .filter(|it| it.has_same_files(version) || own.is_some_and(|own| own == *it));
        let number = version.number;
        // A failed action counts at once, because its next run can succeed for other files.
        let has_acted = |note: &Note, installed: &Version| {
            note.done >= installed.number || note.actions.iter().any(|(at, _)| *at >= number)
        };
        match self.note(node, group) {
            None if reached.is_some() && self.is_older(node) => Progress::Done,
            Some(note)
                if reached.is_some_and(|it| has_acted(note, it)) || note.failure.is_some() =>
            {
                match note.problems_since(number) {
                    problems if problems.is_empty() || planted!(SilentFailure) => Progress::Done,
                    problems => Progress::Failed(problems),
                }
            }
            None | Some(_) => Progress::Working,
        }
    }
}

/// The replicated state with the notes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Replicated(pub(crate) Table);

/// A message to all replicas.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Message {
    Notes(Notes),
    #[serde(untagged)]
    Command(Command),
}

impl Shared for Replicated {
    type Command = Message;
    const RULES: u32 = 2;
    /// A node that is left out catches up, as after a partition.
    const FLUSH_TIMEOUT: Option<Duration> = Some(Duration::from_secs(10));

    fn on_rules(&mut self, rules: u32) {
        self.0.is_mixed = rules < Self::RULES;
    }

    fn on_view(&mut self, members: impl Iterator<Item = (u32, u32)>) {
        self.0.notes.clear();
        self.0.on_view(members);
    }

    fn on_command(&mut self, from: u32, message: Message) {
        match message {
            Message::Notes(notes) => drop(self.0.notes.insert(from, notes)),
            Message::Command(command) => self.0.on_command(from, command),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::Report;

    #[test]
    fn a_failed_action_of_the_version_ends_the_wait_for_further_actions() {
        let version = Version { number: 2, ..Version::default() };
        let progress_after_failure_at = |number| {
            let mut state = Replicated::default();
            state.on_view([(1, 1)].into_iter());
            let installed = [("etc".to_owned(), version.clone())].into();
            state.0.on_command(1, Command::Report(Report { installed, ..Report::default() }));
            let actions = vec![(number, "failed".to_owned())];
            let note = Note { done: 1, actions, ..Note::default() };
            state.on_command(1, Message::Notes([("etc".to_owned(), note)].into()));
            state.0.progress(1, "etc", &version, 1)
        };
        assert_eq!(progress_after_failure_at(1), Progress::Working);
        assert_eq!(progress_after_failure_at(2), Progress::Failed(vec!["failed".to_owned()]));
    }
}
