//! `cluster log`: one history of membership, fencing, services and versions of the configuration,
//! as far as this node has stored them.

use api::{FenceRecord, FenceView, Proof, ServiceView, Unknown};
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

pub(super) fn fencings(view: &FenceView) -> Vec<Entry> {
    let one = |record: FenceRecord| {
        let FenceRecord { name, method, words, stopped, at, .. } = &record;
        let by = view.domain.nodes().get(&record.by).map_or("?", |node| &node.name);
        let result = match stopped {
            true if method == Proof::Acknowledged.name() => format!("confirmed to be off on {by}"),
            true => format!("fenced by {by}, method {method}"),
            false => format!("{by} FAILED to fence it: {words}"),
        };
        entry(*at, "fencing", &format!("{name} {}: {result}", record.why.text()))
    };
    view.domain.history().iter().map(FenceRecord::with_reason).map(one).collect()
}

fn services(view: &ServiceView) -> impl Iterator<Item = Entry> {
    view.services.events().iter().map(|event| {
        let node = event.node.map(|id| format!(" ({})", view.services.policies().name(id)));
        let why = if api::is_start(event) { String::new() } else { format!(": {}", event.why) };
        let text = format!("{} {}{}{why}", event.service, event.state, node.unwrap_or_default());
        entry(event.at, "service", &text)
    })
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
        let nodes = &facts.picture.nodes;
        let members = facts.history.iter();
        let mut entries: Vec<Entry> =
            members.map(|it| entry(it.at, "membership", &history::describe(it, nodes))).collect();
        for (at, text) in config::activations() {
            entries.push(entry(at, "configuration", &text));
        }
        entries.extend(facts.fencing.iter().flat_map(fencings));
        entries.extend(facts.services.iter().flat_map(services));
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
        let findings: Vec<Finding> = managers.into_iter().filter_map(gap).collect();
        finding::print(&findings, self.streams.err)?;
        let lines = lines(&entries, "no events are stored");
        self.show(&json!({ "events": entries, "findings": findings }), lines)
    }
}
