//! `cluster log`: one history of membership, fencing, services and versions of the configuration,
//! as far as this node has stored them.

use std::collections::BTreeSet;

use client::{HistoryEvent, Node};
use control::{
    FENCING_LOG, Facts, FenceView, HostPaths, LogEntry, SERVICE_LOG, Unknown, log_entry,
    read_events,
};
use health::picture::several;
use jiff::tz::TimeZone;
use serde::Serialize;
use serde_json::json;

use super::command::Status;
use super::finding::{self, Finding};
use super::{Session, config};
use crate::cman::{history, local_time};

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub(super) struct Entry {
    /// Unix time.
    at: i64,
    /// `membership`, `fencing`, `service` or `configuration`.
    kind: &'static str,
    text: String,
}

fn entry(at: impl TryInto<i64>, kind: &'static str, text: &str) -> Entry {
    Entry { at: at.try_into().unwrap_or(i64::MAX), kind, text: text.replace('\n', "; ") }
}

/// The changes of the members, as the node `me` has seen them. The first nodes that it meets may
/// have run long before it, so they have not joined.
fn membership(events: &[HistoryEvent], nodes: &[Node], me: u32) -> Vec<Entry> {
    let first = events.iter().position(|event| event.members.iter().any(|id| *id != me));
    let line = |(place, event): (usize, &HistoryEvent)| {
        let others = || event.members.iter().filter(|id| **id != me);
        let was_alone = event.left.is_empty() && others().all(|id| event.joined.contains(id));
        let text = if Some(place) == first && was_alone {
            let names: Vec<String> = others().map(|id| history::name(*id, nodes)).collect();
            let names: Vec<&str> = names.iter().map(String::as_str).collect();
            format!("this node met {}", several(&names))
        } else {
            history::describe(event, nodes)
        };
        entry(event.at, "membership", &text)
    };
    events.iter().enumerate().map(line).collect()
}

fn of_manager(it: &LogEntry) -> Entry {
    entry(it.at, if it.is_fencing { "fencing" } else { "service" }, &it.text)
}

fn fencing_events(view: &FenceView) -> impl Iterator<Item = LogEntry> {
    view.domain.history().iter().map(|record| LogEntry::of_fencing(&view.domain, record))
}

/// The fencings that this node has stored, and those that the fence domain remembers.
pub(super) fn fencings(facts: &Facts, findings: &mut Vec<Finding>) -> Vec<Entry> {
    let mut entries = manager_events(facts, &[FENCING_LOG], findings);
    entries.retain(|entry| entry.kind == "fencing");
    entries.sort_by_key(|entry| entry.at);
    entries
}

/// The events that the managers of this node have stored, and those that they have in memory.
fn manager_events(facts: &Facts, files: &[&str], findings: &mut Vec<Finding>) -> Vec<Entry> {
    let mut events = Vec::new();
    for file in files.iter().map(|it| HostPaths::of_process().lib_dir.join(it)) {
        match read_events(&file) {
            Ok(stored) => events.extend(stored),
            Err(why) => {
                let what = format!("older events are missing: {}: {why}", file.display());
                findings.push(Finding::warning([facts.here()], what, ""));
            }
        }
    }
    events.extend(facts.fencing.iter().flat_map(fencing_events));
    if let Ok(view) = &facts.services {
        let recent = view.services.events().iter();
        events.extend(recent.filter_map(|it| log_entry(&view.services, it)));
    }
    let mut seen = BTreeSet::new();
    events.iter().filter(|it| seen.insert(*it)).map(of_manager).collect()
}

/// One line for each entry, or else the line `none`.
pub(super) fn lines(entries: &[Entry], none: &str) -> Vec<String> {
    let zone = TimeZone::system();
    let line = |Entry { at, kind, text }: &Entry| {
        format!("{}  {kind:<13}  {text}", local_time(*at, &zone))
    };
    entries.iter().map(line).chain(entries.is_empty().then(|| none.to_owned())).collect()
}

impl Session<'_, '_, '_> {
    /// Prints the last `count` events, the oldest first.
    pub(super) fn log(&mut self, count: usize) -> Status {
        let (_, facts) = self.connect()?;
        let picture = &facts.picture;
        let mut entries = membership(&facts.history, &picture.nodes, picture.status.me.id);
        for (at, text) in config::activations() {
            entries.push(entry(at, "configuration", &text));
        }
        let mut findings = Vec::new();
        entries.extend(manager_events(&facts, &[SERVICE_LOG, FENCING_LOG], &mut findings));
        entries.sort_by_key(|entry| entry.at);
        entries.drain(..entries.len().saturating_sub(count));
        let managers = [
            ("fenced", facts.required.fenced, facts.fencing.as_ref().err()),
            ("rgmanager", facts.required.rgmanager, facts.services.as_ref().err()),
        ];
        let gap = |(name, is_required, why): (&str, bool, Option<&Unknown>)| {
            let what =
                format!("the events of {name} are missing: it {}", why.filter(|_| is_required)?);
            Some(Finding::warning([facts.here()], what, "run this on another node"))
        };
        findings.extend(managers.into_iter().filter_map(gap));
        finding::print(&findings, self.streams.err)?;
        let lines = lines(&entries, "no events are stored");
        self.show(&json!({ "events": entries, "findings": findings }), lines)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_ran_before_this_one_has_not_joined() {
        let event = |members: &[u32], joined: u32| HistoryEvent {
            at: 0,
            members: members.to_vec(),
            joined: vec![joined],
            left: Vec::new(),
            quorate: true,
        };
        let events = [event(&[1], 1), event(&[1, 2], 2), event(&[1, 2, 3], 3)];
        let texts = |events: &[HistoryEvent]| -> Vec<String> {
            membership(events, &[], 1).into_iter().map(|it| it.text).collect()
        };
        assert_eq!(texts(&events), ["node 1 joined", "this node met node 2", "node 3 joined"]);
        assert_eq!(texts(&events[2..]), ["node 3 joined"], "the older events were dropped");
    }
}
