//! The replicated state: which version of each group the present nodes have, and the change that is
//! being made.
//!
//! A change is a two-phase commit. Every present node of the group prepares it, and one refusal
//! ends it everywhere. After the last confirmation, the proposer [commits](crate::attempt) it in
//! the register. Only the register says which version is agreed, so nothing here has to be durable.
//!
//! The contents and the lists of files are not in this state: nodes get them from each other, see
//! [`transfer`](crate::transfer).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use runtime::planted;
use runtime::replica::Shared;
use serde::{Deserialize, Serialize};

use crate::agent::Local;
use crate::notes::{Note, Notes, Progress};
use crate::version::Version;

/// The replicated state.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Table {
    /// Present nodes. `None` until the node has reported.
    nodes: BTreeMap<u32, Option<Report>>,
    groups: BTreeMap<String, Group>,
    /// Results and problems of the nodes.
    pub(crate) notes: BTreeMap<u32, Notes>,
}

/// State that a node sends when it joins, and after each change.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Report {
    /// Addresses where the node provides its files, with the port.
    pub(crate) addresses: Vec<String>,
    /// Secret for connections to the node, and its generation.
    pub(crate) token: String,
    pub(crate) generation: u8,
    /// The stored state of the node names a register.
    pub(crate) has_owner: bool,
    /// The node has returned from a downgrade, and removes the keys of all groups.
    pub(crate) removes_keys: bool,
    /// The groups in which the node takes part.
    pub(crate) groups: BTreeMap<String, Local>,
    /// Further groups, whose state the node is still reading.
    pub(crate) starting: BTreeSet<String>,
}

/// A group of files.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct Group {
    change: Option<Change>,
    /// The last change that was refused.
    refused: Option<Refused>,
}

/// A change that is being prepared.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) struct Change {
    /// Unique id.
    pub(crate) id: String,
    /// Node that has proposed the change and has its list of files.
    pub(crate) proposer: u32,
    /// Node that has the new contents.
    pub(crate) source: u32,
    /// The version that the change follows, and the one that it produces.
    pub(crate) base: Version,
    pub(crate) result: Version,
    /// Nodes where edited files are replaced.
    pub(crate) replaces: Replaces,
    /// Nodes that have not prepared the change yet.
    pub(crate) waiting: BTreeSet<u32>,
}

/// Nodes where a change replaces edited files.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Replaces {
    /// On none: an edited file is a conflict.
    None,
    /// On the proposer, whose user has chosen the version of another node.
    Proposer,
    /// On all nodes.
    All,
}

/// A change that its proposer will never commit.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) struct Refused {
    id: String,
    pub(crate) node: u32,
    pub(crate) refusal: Refusal,
}

/// Why a node refuses a change.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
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
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Message {
    Notes(Notes),
    #[serde(untagged)]
    Command(Command),
}

/// A step of the agreement.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Command {
    /// The state of the sender.
    Report(Report),
    /// Begins a change. Ignored if another one is being made.
    Propose { group: String, change: Change },
    /// The sender has prepared a change.
    Prepared { group: String, id: String },
    /// The sender cannot install a change.
    Refuse { group: String, id: String, refusal: Refusal },
    /// The proposer no longer works on a change, which the register may have.
    End { group: String, id: String },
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

    /// The state of a group on a present node that takes part in it.
    pub(crate) fn local(&self, node: u32, group: &str) -> Option<&Local> {
        self.report(node)?.groups.get(group)
    }

    pub(crate) fn installed(&self, node: u32, group: &str) -> Option<&Version> {
        self.local(node, group).map(|it| &it.installed)
    }

    /// The change that is being made.
    pub(crate) fn change(&self, group: &str) -> Option<&Change> {
        self.groups.get(group)?.change.as_ref()
    }

    pub(crate) fn changes(&self) -> impl Iterator<Item = (&str, &Change)> {
        self.groups.iter().filter_map(|(name, it)| Some((&name[..], it.change.as_ref()?)))
    }

    /// The refusal of a change, until the next one in its group.
    pub(crate) fn refused(&self, group: &str, id: &str) -> Option<&Refused> {
        self.groups.get(group)?.refused.as_ref().filter(|it| it.id == id)
    }

    /// All present nodes.
    pub(crate) fn present(&self) -> impl Iterator<Item = u32> {
        self.nodes.keys().copied()
    }

    /// Present nodes that have not reported yet.
    pub(crate) fn silent(&self) -> impl Iterator<Item = u32> {
        self.nodes.iter().filter(|(_, report)| report.is_none()).map(|(node, _)| *node)
    }

    /// Present nodes that belong to a group.
    pub(crate) fn members<'a>(&'a self, group: &'a str) -> impl Iterator<Item = u32> + 'a {
        let reports = self.reports().filter(move |(_, it)| it.groups.contains_key(group));
        reports.map(|(node, _)| node)
    }

    pub(crate) fn note(&self, node: u32, group: &str) -> Option<&Note> {
        self.notes.get(&node)?.get(group)
    }

    /// The progress of a node with a version that the node `me` has pushed. A number alone proves
    /// nothing, because the node may have a version that was given up.
    pub(crate) fn progress(&self, node: u32, group: &str, version: &Version, me: u32) -> Progress {
        let installed = |node| self.installed(node, group);
        let own = installed(me).filter(|it| it.number > version.number);
        let reached =
            installed(node).filter(|it| *it == version || own.is_some_and(|own| own == *it));
        let number = version.number;
        // A failed action counts at once, because its next run can succeed for other files.
        let has_acted = |note: &Note, installed: &Version| {
            note.done >= installed.number || note.actions.iter().any(|(at, _)| *at >= number)
        };
        match self.note(node, group) {
            Some(note)
                if reached.is_some_and(|it| has_acted(note, it)) || note.obstacle().is_some() =>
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
            Command::Propose { group, change } => self.propose(from, group, change),
            Command::Prepared { group, id } => {
                let change = self.groups.get_mut(&group).and_then(|it| it.change.as_mut());
                if let Some(change) = change.filter(|change| change.id == id) {
                    change.waiting.remove(&from);
                }
            }
            Command::Refuse { group, id, refusal } => {
                let Some(group) = self.groups.get_mut(&group) else { return };
                // The proposer may be committing a change that all nodes have prepared.
                let is_open = |it: &Change| it.proposer == from || !it.waiting.is_empty();
                if group.change.as_ref().is_some_and(|it| it.id == id && is_open(it)) {
                    group.refuse(from, refusal);
                }
            }
            Command::End { group, id } => {
                if let Some(group) = self.groups.get_mut(&group) {
                    group.change.take_if(|change| change.id == id);
                }
            }
        }
    }

    fn on_report(&mut self, node: u32, report: Report) {
        let Some(present) = self.nodes.get_mut(&node) else { return };
        // A node that has left a group will not prepare its change.
        let left = self.groups.iter_mut().filter(|(name, _)| !report.groups.contains_key(*name));
        for change in left.filter_map(|(_, group)| group.change.as_mut()) {
            if change.proposer != node {
                change.waiting.remove(&node);
            }
        }
        *present = Some(report);
    }

    fn propose(&mut self, from: u32, name: String, change: Change) {
        let waiting: BTreeSet<u32> = self.members(&name).collect();
        let is_possible = self.silent().next().is_none()
            && [from, change.source].iter().all(|it| waiting.contains(it))
            && self.refused(&name, &change.id).is_none();
        if is_possible {
            let change = Change { proposer: from, waiting, ..change };
            self.groups.entry(name).or_default().change.get_or_insert(change);
        }
    }
}

impl Group {
    fn refuse(&mut self, node: u32, refusal: Refusal) {
        self.refused = self.change.take().map(|it| Refused { id: it.id, node, refusal });
    }

    fn on_view(&mut self, present: &BTreeMap<u32, Option<Report>>) {
        // Only the register shows whether a lost proposer has committed its change.
        self.change.take_if(|it| !present.contains_key(&it.proposer));
        let Some(change) = &mut self.change else { return };
        change.waiting.retain(|node| present.contains_key(node));
        let source = change.source;
        if !change.waiting.is_empty() && !present.contains_key(&source) {
            let why = "the node has left the cluster".to_owned();
            self.refuse(source, Refusal { why, ..Refusal::default() });
        }
    }
}

impl Shared for Table {
    type Command = Message;
    const RULES: u32 = 1;
    /// A node that is left out catches up, as after a partition.
    const FLUSH_TIMEOUT: Option<Duration> = Some(Duration::from_secs(10));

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
pub(crate) mod tests;
