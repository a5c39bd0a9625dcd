//! Log of `rgmanager`: each state change of a service, with its reason.

use std::collections::BTreeSet;
use std::path::Path;

use runtime::log::{self, LogFile};
use tracing::info;

use super::events::is_start;
use crate::machine::{Event, Service, Services};

/// The log of this daemon.
#[derive(Clone, Debug)]
pub(super) struct Journal;

impl Journal {
    pub(super) fn open(file: &Path) -> Self {
        // Fails only if a program that embeds this manager has a log of its own.
        let file = LogFile { path: file.to_owned(), daemon: "rgmanager" };
        let _ = log::start("services", Some(file));
        Self
    }

    pub(super) fn log(&self, text: &str) {
        info!("{text}");
    }

    /// Logs a message about the node with this id.
    pub(super) fn log_node(&self, node: u32, text: &str) {
        info!(node, "{text}");
    }

    /// Logs a message about a service, after its name.
    pub(super) fn log_service(&self, service: &str, text: &str) {
        info!(service, "{service}: {text}");
    }

    /// Logs the events after number `last`, except those from before the start of this manager.
    /// Returns the number of the newest event.
    pub(super) fn log_events(
        &self,
        before: &Services,
        after: &Services,
        last: u64,
        since: u64,
    ) -> u64 {
        let newest = after.events().back().map_or(0, |event| event.number);
        // After a state transfer from another replica, its event numbers apply.
        let last = if newest < last { 0 } else { last };
        let stored = after.events().iter().filter(|event| event.number > last);
        let dropped = dropped(before, after, last);
        let events: Vec<&Event> =
            dropped.iter().chain(stored).filter(|it| it.at >= since).collect();
        log::in_bulk(&events, |event| {
            info!(service = event.service, node = event.node, "{}", text(after, event));
        });
        newest
    }
}

/// The state stores a limited number of events. If it has dropped some after number `last`, returns
/// the last change of each changed service that has no stored event.
fn dropped(before: &Services, after: &Services, last: u64) -> Vec<Event> {
    if after.events().front().is_none_or(|first| first.number <= last + 1) {
        return Vec::new();
    }
    let stored: BTreeSet<&String> = after.events().iter().map(|event| &event.service).collect();
    let event = |(name, service): (&String, &Service)| {
        let generation = before.services().get(name).map_or(0, |service| service.generation);
        (generation != service.generation && !stored.contains(name)).then(|| Event {
            number: 0,
            at: service.since,
            service: name.clone(),
            state: service.state().0.to_owned(),
            node: service.owner.or(service.last_owner),
            why: service.why.clone(),
        })
    };
    after.services().iter().filter_map(event).collect()
}

/// Formats an event as a log line: `service:www stopping on iscsi1: an operator disabled it`.
pub(crate) fn text(services: &Services, event: &Event) -> String {
    let Event { service, state, node, why, .. } = event;
    let node = node.map_or_else(String::new, |node| {
        let runs =
            ["starting", "started", "changing", "stopping", "failed"].contains(&state.as_str());
        let word = if runs { "on" } else { "(last on" };
        format!(" {word} {}{}", services.policies().name(node), if runs { "" } else { ")" })
    });
    let why = why.replace('\n', "; ");
    if is_start(event) {
        // The reason of a start can be a failure, which has not happened to this start.
        return format!("{service} {state}{node} (cause: {why})");
    }
    format!("{service} {state}{node}: {why}")
}
