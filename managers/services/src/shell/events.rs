//! The events of the services for `cluster log`, including the resource behind each fencing.

use fence::internal::{LogEntry, added};
use health::ServiceState;

use crate::machine::{Event, LocalState, Services};

/// The entry of `cluster log` for an event.
#[must_use]
pub fn log_entry(services: &Services, event: &Event) -> LogEntry {
    let node = event.node.map(|id| format!(" ({})", services.policies().name(id)));
    // The reason of a start is still that of the last stop.
    let state = ServiceState::of(&event.state);
    let is_start = matches!(state, ServiceState::Starting | ServiceState::Started);
    let why = if is_start { String::new() } else { format!(": {}", event.why) };
    let text = format!("{} {}{}{why}", event.service, event.state, node.unwrap_or_default());
    LogEntry::new(event.at, event.number, false, &text)
}

/// The service, the resource and the error for which a node must be fenced.
pub(super) fn fencing_cause(services: &Services, node: u32) -> Option<String> {
    let name = services.condemned(node)?;
    let LocalState::Stuck(words) = services.services().get(name)?.owner_state()? else {
        return None;
    };
    Some(format!("{name}: {words}"))
}

/// The entries for a change of the state at the Unix time `now`.
pub(super) fn entries(before: &Services, after: &Services, now: u64) -> Vec<LogEntry> {
    let events = added(before.events(), after.events()).map(|event| log_entry(after, event));
    let fencing = |node: &u32| {
        let cause = fencing_cause(after, *node).filter(|_| before.condemned(*node).is_none())?;
        let node = after.policies().name(*node);
        let text = format!("{node} must be fenced, because a resource did not stop: {cause}");
        Some(LogEntry::new(now, 0, true, &text))
    };
    events.chain(after.nodes().keys().filter_map(fencing)).collect()
}
