//! The state of the groups of this node, for the other nodes and for other programs.

use std::collections::BTreeMap;

use client::faults::{Fault, FaultKind};
use runtime::copies::Ballot;
use runtime::files::GroupSummary;

use super::Manager;
use crate::control::Reply;
use crate::notes::{Note, Notes};
use crate::table::Table;
use crate::{agent, hosts};

impl Manager {
    pub(super) fn notes(&self, table: &Table) -> Notes {
        let has_witness = self.witness.has_witness();
        let failed = |why: &String| Note {
            ballot: has_witness.then(Ballot::default),
            failure: Some(format!("cannot read its state: {why}")),
            ..Note::default()
        };
        let damaged = self.damaged.iter().map(|(name, why)| (name.clone(), failed(why)));
        let notes = self.groups.iter().filter_map(|(name, group)| {
            let mut note = group.note.clone()?;
            note.failure = note.failure.or_else(|| self.record_failure.clone());
            note.awaited = agent::awaited(table, name, self.me, &group.local);
            note.ballot = has_witness.then(|| group.ballot.clone());
            let stopped = group.automatic.failure.as_ref();
            note.unmounted = note
                .unmounted
                .or_else(|| stopped.map(|why| format!("cannot push automatically: {why}")));
            Some((name.clone(), note))
        });
        notes.chain(damaged).collect()
    }

    pub(super) fn summarize(&self, table: &Table) {
        let names = self.groups.keys().chain(self.damaged.keys());
        let summary = names.filter(|name| hosts::host_of(name).is_none()).map(|name| {
            let (agreed, group) = (table.group(name).map(|it| &it.agreed), self.groups.get(name));
            let is_current = group
                .is_some_and(|own| agreed.is_none_or(|it| it.has_same_files(&own.local.installed)));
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
        if !matches!(&*self.summaries.borrow(), Reply::Summary(known) if *known == summary) {
            self.report_faults(&summary);
            self.summaries.send_replace(Reply::Summary(summary));
        }
    }

    /// Reports the problems of this node, for the status of nodes without this program. An empty
    /// report is repeated too, so that all nodes notice if this program hangs.
    fn report_faults(&self, groups: &BTreeMap<String, GroupSummary>) {
        let mut faults = Vec::new();
        for (group, summary) in groups {
            for (node, why) in summary.problems.iter().filter(|(node, _)| *node == self.name) {
                faults.push(Fault::new(FaultKind::Files, &format!("group {group}: {node} {why}")));
            }
        }
        self.faults.set(Some(faults));
    }
}
