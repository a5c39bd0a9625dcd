//! The events of the services for `cluster log`, including the resource behind each fencing.

use fence::{LogEntry, added};
use health::ServiceState;

use crate::machine::{Event, Goal, LocalState, Services};

pub(super) fn is_start(event: &Event) -> bool {
    matches!(ServiceState::of(&event.state), ServiceState::Starting | ServiceState::Started)
}

/// Whether an event only reports that a service which was not running is due to start. Its reason
/// is that of the start, and reads as nonsense after "stopped".
#[must_use]
pub fn is_due_to_start(services: &Services, event: &Event) -> bool {
    let is_idle = |it: &Event| {
        matches!(ServiceState::of(&it.state), ServiceState::Stopped | ServiceState::Disabled)
    };
    let own = || services.events().iter().filter(|it| it.service == event.service);
    // A service that has never run has no node.
    let was_idle =
        || own().rfind(|it| it.number < event.number).map_or(event.node.is_none(), is_idle);
    let starts = || match own().find(|it| it.number > event.number) {
        Some(next) => is_start(next) && next.why == event.why,
        None => services.services().get(&event.service).is_some_and(|it| it.goal == Goal::Run),
    };
    ServiceState::of(&event.state) == ServiceState::Stopped && was_idle() && starts()
}

/// The entry of `cluster log` for an event; `None` if the service is only due to start.
#[must_use]
pub fn log_entry(services: &Services, event: &Event) -> Option<LogEntry> {
    if is_due_to_start(services, event) {
        return None;
    }
    let node = event.node.map(|id| format!(" ({})", services.policies().name(id)));
    // The reason of a start is still that of the last stop.
    let why = if is_start(event) { String::new() } else { format!(": {}", event.why) };
    let text = format!("{} {}{}{why}", event.service, event.state, node.unwrap_or_default());
    Some(LogEntry::new(event.at, event.number, false, &text))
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
    let events = added(before.events(), after.events()).filter_map(|it| log_entry(after, it));
    let fencing = |node: &u32| {
        let cause = fencing_cause(after, *node).filter(|_| before.condemned(*node).is_none())?;
        let node = after.policies().name(*node);
        let text = format!("{node} must be fenced, because a resource did not stop: {cause}");
        Some(LogEntry::new(now, 0, true, &text))
    };
    events.chain(after.nodes().keys().filter_map(fencing)).collect()
}
