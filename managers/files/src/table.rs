//! The replicated state: which version of each group the cluster has agreed on, which node has
//! installed it, and the change that is being made.
//!
//! A change is a two-phase commit. Every present node of the group prepares it, and the last
//! confirmation makes it the agreed version. One refusal, or the loss of the node that has the new
//! files, ends it everywhere. Nodes that are away install the agreed version when they return.
//!
//! The replicated state is lost when all daemons end at the same time. So every node stores each
//! agreed version, also of groups that it does not belong to, and a version is installed only when
//! all present nodes have stored it. After such a restart, nothing is changed before all present
//! nodes have reported. Then a new [term](Version::term) begins, which supersedes versions that
//! absent nodes have stored but not installed.
//!
//! The present daemons need not be a majority: the quorum is that of the cluster. So the agreed
//! version is only the one that the nodes have to catch up with, and may be older than that of a
//! node that joins, or have diverged from it. That node reports its own version in the present term
//! if it is higher, and merges the two otherwise: see [`agent`](crate::agent).
//!
//! The contents and the lists of files are not in this state: nodes get them from each other, see
//! [`transfer`](crate::transfer).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use runtime::planted;
use runtime::replica::Shared;
use serde::{Deserialize, Serialize};

use crate::notes::{Note, Notes, Progress};
use crate::version::Version;

/// The replicated state.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Table {
    /// Present nodes. `None` until the node has reported.
    nodes: BTreeMap<u32, Option<Report>>,
    groups: BTreeMap<String, Group>,
    /// See [`Version::term`]. 0 until all nodes have reported after a restart of the whole cluster.
    term: u64,
    /// Results and problems of the nodes. No decision depends on them.
    pub(crate) notes: BTreeMap<u32, Notes>,
}

/// State that a node sends when it joins, and after each change.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Report {
    /// Addresses where the node provides its files, with the port.
    pub(crate) addresses: Vec<String>,
    /// Secret for connections to the node.
    pub(crate) token: String,
    /// Installed versions of the groups that the node belongs to.
    pub(crate) installed: BTreeMap<String, Version>,
    /// Newest agreed versions that the node has stored, of all groups.
    pub(crate) agreed: BTreeMap<String, Version>,
}

/// A group of files.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Group {
    pub(crate) agreed: Version,
    pub(crate) change: Option<Change>,
    /// Result of the last change.
    pub(crate) last: Option<Outcome>,
}

/// A change that is being prepared.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Change {
    /// Unique id.
    pub(crate) id: String,
    /// Node that has proposed the change and has its list of files.
    pub(crate) proposer: u32,
    /// Node that has the new contents.
    pub(crate) source: u32,
    /// The version that the change produces.
    pub(crate) result: Version,
    /// Nodes where edited files are replaced.
    pub(crate) replaces: Replaces,
    /// Nodes that have not prepared the change yet.
    pub(crate) waiting: BTreeSet<u32>,
}

/// Nodes where a change replaces edited files.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Replaces {
    /// On none: an edited file is a conflict.
    None,
    /// On the proposer, whose user has chosen the version of another node.
    Proposer,
    /// On all nodes.
    All,
}

/// Result of a change.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Outcome {
    pub(crate) id: String,
    /// Node that has refused the change, with its reason. `None` after a success.
    pub(crate) refused: Option<(u32, Refusal)>,
}

/// Why a node refuses a change.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Refusal {
    pub(crate) why: String,
    /// Files that were edited on the node, in the form of [`display`](crate::entry::display).
    pub(crate) conflicts: Vec<String>,
    /// Files whose new content is not available, with the reason. Without them, the change is
    /// possible.
    #[serde(default)]
    pub(crate) unavailable: BTreeMap<String, String>,
}

/// A message to all replicas.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Message {
    Notes(Notes),
    #[serde(untagged)]
    Command(Command),
}

/// A step of the agreement.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Command {
    /// The state of the sender.
    Report(Report),
    /// Begins a change. Ignored if another one is being made, or if the agreed version is another
    /// than `base`.
    Propose { group: String, base: Version, change: Change },
    /// The sender has prepared a change.
    Prepared { group: String, id: String },
    /// The sender cannot install a change.
    Refuse { group: String, id: String, refusal: Refusal },
}

impl Table {
    /// The report of a present node.
    #[must_use]
    pub(crate) fn report(&self, node: u32) -> Option<&Report> {
        self.nodes.get(&node)?.as_ref()
    }

    /// Present nodes that have reported.
    pub(crate) fn reports(&self) -> impl Iterator<Item = (u32, &Report)> {
        self.nodes.iter().filter_map(|(node, report)| Some((*node, report.as_ref()?)))
    }

    #[must_use]
    pub(crate) fn group(&self, name: &str) -> Option<&Group> {
        self.groups.get(name)
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = (&str, &Group)> {
        self.groups.iter().map(|(name, group)| (&name[..], group))
    }

    /// All present nodes.
    pub(crate) fn present(&self) -> impl Iterator<Item = u32> {
        self.nodes.keys().copied()
    }

    /// Present nodes that have not reported yet. No version is installed before they have.
    pub(crate) fn silent(&self) -> impl Iterator<Item = u32> {
        self.nodes.iter().filter(|(_, report)| report.is_none()).map(|(node, _)| *node)
    }

    /// Whether all present nodes have stored the number of the agreed version. Only then is it
    /// installed: otherwise a restart of the whole cluster could forget it.
    #[must_use]
    pub(crate) fn is_recorded(&self, group: &str) -> bool {
        let Some(agreed) = self.groups.get(group).map(|group| &group.agreed) else { return false };
        let has_it = |report: &Report| report.agreed.get(group) == Some(agreed);
        self.nodes.values().all(|report| report.as_ref().is_some_and(has_it))
            || planted!(EarlyInstallation)
    }

    /// Present nodes that belong to a group.
    pub(crate) fn members<'a>(&'a self, group: &'a str) -> impl Iterator<Item = u32> + 'a {
        let reports = self.reports().filter(move |(_, it)| it.installed.contains_key(group));
        reports.map(|(node, _)| node)
    }

    pub(crate) fn note(&self, node: u32, group: &str) -> Option<&Note> {
        self.notes.get(&node)?.get(group)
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

    pub(crate) fn apply(&mut self, from: u32, command: Command) {
        match command {
            Command::Report(report) => self.on_report(from, report),
            Command::Propose { group, base, change } => self.propose(from, &group, &base, change),
            Command::Prepared { group, id } => {
                let Some(group) = self.groups.get_mut(&group) else { return };
                if let Some(change) = group.change.as_mut().filter(|change| change.id == id) {
                    change.waiting.remove(&from);
                    group.settle();
                }
            }
            Command::Refuse { group, id, refusal } => {
                if let Some(group) = self.groups.get_mut(&group) {
                    group.refuse(&id, from, refusal);
                }
            }
        }
    }

    fn on_report(&mut self, node: u32, report: Report) {
        for (name, version) in report.agreed.iter().chain(&report.installed) {
            let group = self.groups.entry(name.clone()).or_default();
            group.agreed = group.agreed.clone().max(version.clone());
        }
        if let Some(present) = self.nodes.get_mut(&node) {
            *present = Some(report);
        }
        if self.term == 0 && self.silent().next().is_none() {
            let terms = self.groups.values().map(|group| group.agreed.term);
            self.term = terms.max().unwrap_or(0) + 1;
            self.groups.values_mut().for_each(|group| group.agreed.term = self.term);
        }
    }

    fn propose(&mut self, from: u32, name: &str, base: &Version, change: Change) {
        let is_complete = self.silent().next().is_none();
        let waiting: BTreeSet<u32> = self.members(name).collect();
        let is_possible = waiting.contains(&from) && waiting.contains(&change.source);
        let result = Version { term: self.term, ..change.result };
        let group = self.groups.entry(name.to_owned()).or_default();
        let is_current = group.agreed.has_same_files(base) && result.number == base.number + 1;
        if group.change.is_none() && is_complete && is_possible && is_current {
            group.change = Some(Change { proposer: from, waiting, result, ..change });
        }
    }
}

impl Group {
    /// Ends the change if all nodes have prepared it.
    fn settle(&mut self) {
        if let Some(change) = self.change.take_if(|change| change.waiting.is_empty()) {
            self.agreed = change.result;
            self.last = Some(Outcome { id: change.id, refused: None });
        }
    }

    fn refuse(&mut self, id: &str, node: u32, refusal: Refusal) {
        if let Some(change) = self.change.take_if(|change| change.id == id) {
            self.last = Some(Outcome { id: change.id, refused: Some((node, refusal)) });
        }
    }

    fn on_view(&mut self, present: &BTreeMap<u32, Option<Report>>) {
        let Some(change) = &mut self.change else { return };
        let lost =
            [change.proposer, change.source].into_iter().find(|it| !present.contains_key(it));
        if let Some(lost) = lost {
            let (id, why) = (change.id.clone(), "the node has left the cluster".to_owned());
            self.refuse(&id, lost, Refusal { why, ..Refusal::default() });
            return;
        }
        change.waiting.retain(|node| present.contains_key(node));
        self.settle();
    }
}

impl Shared for Table {
    type Command = Message;
    const RULES: u32 = 2;
    /// A node that is left out catches up, as after a partition.
    const FLUSH_TIMEOUT: Option<Duration> = Some(Duration::from_secs(10));

    fn on_rules(&mut self, _: u32) {}

    fn on_view(&mut self, members: impl Iterator<Item = (u32, u32)>) {
        let members: BTreeSet<u32> = members.map(|(node, _)| node).collect();
        self.notes.clear();
        self.nodes.retain(|node, _| members.contains(node));
        for node in members {
            self.nodes.entry(node).or_default();
        }
        self.groups.values_mut().for_each(|group| group.on_view(&self.nodes));
    }

    fn on_command(&mut self, from: u32, message: Message) {
        match message {
            Message::Notes(notes) => drop(self.notes.insert(from, notes)),
            Message::Command(command) => self.apply(from, command),
        }
    }
}

#[cfg(test)]
mod tests;
