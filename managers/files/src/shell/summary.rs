//! The state of the groups of this node, for the other nodes and for other programs.

use std::collections::BTreeMap;
use std::time::Duration;

use client::faults::{Fault, FaultKind};
use runtime::files::GroupSummary;
use tracing::warn;

use super::Manager;
use super::context::list;
use super::register::Register;
use crate::agreement::Wait;
use crate::control::Reply;
use crate::hosts;
use crate::notes::{Note, Notes};
use crate::table::{Report, Table};

/// A shorter wait is normal while nodes start or leave, and is not reported.
const WAIT_GRACE: Duration = Duration::from_secs(3);

/// A reason to wait, which is reported after [`WAIT_GRACE`].
#[derive(Clone, Debug, Default)]
pub(super) struct Delayed {
    pub(super) due_at: Option<Duration>,
    pub(super) text: Option<String>,
}

impl Delayed {
    /// Returns whether the reported text has changed.
    fn set(&mut self, text: Option<String>, now: Duration) -> bool {
        self.due_at = text.as_ref().map(|_| self.due_at.unwrap_or(now + WAIT_GRACE));
        let text = text.filter(|_| self.due_at.is_some_and(|at| at <= now));
        std::mem::replace(&mut self.text, text) != self.text
    }
}

impl Manager {
    /// Finds out what the groups wait for.
    pub(super) fn find_waits(&mut self, table: &Table, register: &Register, now: Duration) {
        self.register_wait.set(register.obstacle(|nodes| list(&self.names, nodes)), now);
        for name in self.groups.keys().cloned().collect::<Vec<_>>() {
            let text = self.describe_wait(table, register, &name);
            let Some(Delayed { text: Some(why), .. }) = self
                .groups
                .get_mut(&name)
                .and_then(|it| it.wait.set(text, now).then_some(&it.wait))
            else {
                continue;
            };
            warn!(group = name, error = why, "group {name}: this node {why}");
        }
    }

    fn describe_wait(&self, table: &Table, register: &Register, name: &str) -> Option<String> {
        let (agreement, consent) =
            (register.agreement(table, name, &self.layout), "cluster accept-loss");
        let mut old = self.peers.old.clone();
        old.retain(|it| agreement.nodes.contains(it));
        if !old.is_empty() {
            let old = list(&self.names, &old);
            return Some(format!("waits for the upgrade of cluster-files on {old}"));
        } else if self.has_lost_register(table) {
            return Some(format!("has lost the register. To keep the present files: {consent}"));
        } else if self.groups.get(name)?.is_too_large {
            return Some("cannot add the group, because the register is full".to_owned());
        }
        let start = |nodes: &[u32]| {
            let nodes = list(&self.names, nodes);
            format!("Start cluster-files on {nodes}. To continue without: {consent}")
        };
        Some(match agreement.wait().filter(|_| register.is_current())? {
            Wait::Contents(number, absent) if absent.is_empty() => {
                format!("lacks version {number}, which no node has. To give it up: {consent}")
            }
            Wait::Contents(number, absent) => {
                format!("lacks version {number}, which no present node has. {}", start(&absent))
            }
            Wait::Reports(absent) => {
                format!("waits for nodes that may have newer files. {}", start(&absent))
            }
            Wait::Diverged => format!(
                "has found no version that the nodes have in common. On the node with the right \
                 files, run: {consent}"
            ),
        })
    }

    pub(super) fn report(&self) -> Report {
        let (generation, token) = self.server.secrets.current();
        let has_owner = self.upkeep.owner.is_some();
        let addresses = self.addresses.clone();
        let mut report = Report { addresses, token, generation, has_owner, ..Report::default() };
        report.removes_keys = self.upkeep.removes_keys;
        let takes_part = self.upkeep.is_own && !self.register().is_broken();
        let is_stuck = self.upkeep.failure.is_some() || self.register_wait.text.is_some();
        for (name, _) in self.layout.iter().filter(|(_, nodes)| nodes.contains(&self.me)) {
            match self.groups.get(name).filter(|it| it.note.is_some()) {
                Some(group) if takes_part => {
                    report.groups.insert(name.clone(), group.local.clone());
                }
                Some(_) if is_stuck => {}
                None if self.damaged.contains_key(name) => {}
                Some(_) | None => drop(report.starting.insert(name.clone())),
            }
        }
        report
    }

    pub(super) fn notes(&self) -> Notes {
        let failed = |why: &String| Note {
            failure: Some(format!("cannot read its state: {why}")),
            ..Note::default()
        };
        let damaged = self.damaged.iter().map(|(name, why)| (name.clone(), failed(why)));
        let notes = self.groups.iter().filter_map(|(name, group)| {
            let mut note = group.note.clone()?;
            note.failure = note.failure.or_else(|| self.upkeep.failure.clone());
            note.register.clone_from(&self.register_wait.text);
            (note.waiting, note.has_diverged) = (group.wait.text.clone(), group.has_diverged);
            let stopped = group.automatic.failure.as_ref();
            note.unmounted = note
                .unmounted
                .or_else(|| stopped.map(|why| format!("cannot push automatically: {why}")));
            Some((name.clone(), note))
        });
        notes.chain(damaged).collect()
    }

    pub(super) fn summarize(&self, table: &Table, register: &Register) {
        let names = self.groups.keys().chain(self.damaged.keys());
        let summary = names.filter(|name| hosts::host_of(name).is_none()).map(|name| {
            let group = self.groups.get(name);
            let is_current = self.upkeep.is_own
                && group.is_some_and(|own| register.agreed(name) == Some(&own.local.installed));
            let edited = group.and_then(|it| it.note.as_ref()).map_or(0, |it| it.edited);
            let mut summary = GroupSummary::default();
            (summary.edited, summary.is_current) = (edited, is_current);
            for (node, note) in
                self.names.iter().filter_map(|(id, node)| Some((node, table.note(*id, name)?)))
            {
                summary.problems.extend(note.problems().into_iter().map(|why| (node.clone(), why)));
                summary.edits.extend((note.edited > 0).then(|| (node.clone(), note.edited)));
            }
            (name.clone(), summary)
        });
        let summary: BTreeMap<String, GroupSummary> = summary.collect();
        self.report_faults(&summary);
        if !matches!(&*self.summaries.borrow(), Reply::Summary(known) if *known == summary) {
            self.summaries.send_replace(Reply::Summary(summary));
        }
    }

    /// Reports the problems of this node, for the status of nodes without this program. An empty
    /// report is repeated too, so that all nodes notice if this program hangs.
    fn report_faults(&self, groups: &BTreeMap<String, GroupSummary>) {
        let (mut faults, node) = (Vec::new(), &self.name);
        for (group, summary) in groups {
            for (_, why) in summary.problems.iter().filter(|(it, _)| it == node) {
                faults.push(Fault::new(FaultKind::Files, &format!("group {group}: {node} {why}")));
            }
        }
        if let Some(why) =
            self.groups.get(&hosts::group_of(node)).and_then(|it| it.wait.text.as_ref())
        {
            faults
                .push(Fault::new(FaultKind::Files, &format!("copies of its files: {node} {why}")));
        }
        self.faults.set(Some(faults));
    }
}
