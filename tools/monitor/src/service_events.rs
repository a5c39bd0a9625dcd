//! Turns state changes of services into events. Intermediate states such as stopping and starting
//! cause none.

use health::ServiceState;
use services::is_due_to_start;
use services::machine::Event as Step;
use services::shell::control::ServiceView;

use crate::event::Event;

/// Number of the last state change.
#[must_use]
pub(crate) fn newest(view: &ServiceView) -> u64 {
    view.services.events().back().map_or(0, |step| step.number)
}

/// Events after the state change with number `seen`. Lower numbers mean that all managers have
/// restarted and count from the beginning.
#[must_use]
pub(crate) fn news(at: i64, seen: u64, view: &ServiceView) -> Vec<Event> {
    let seen = if newest(view) < seen { 0 } else { seen };
    let steps = view.services.events().iter().filter(|step| step.number > seen);
    steps
        .filter(|step| !is_due_to_start(&view.services, step))
        .filter_map(|step| event(at, step, view))
        .collect()
}

fn event(at: i64, step: &Step, view: &ServiceView) -> Option<Event> {
    let node = step.node.map(|node| view.services.policies().name(node));
    let on = node.as_ref().map_or(String::new(), |node| format!(" on {node}"));
    let (kind, trouble, what) = match ServiceState::of(&step.state) {
        ServiceState::Started => ("service_started", false, format!("started{on}")),
        ServiceState::Stopped | ServiceState::Disabled => {
            ("service_stopped", false, "stopped".to_owned())
        }
        ServiceState::Recovering => {
            ("service_recovering", true, "is not running, recovering".to_owned())
        }
        ServiceState::Failed => {
            ("service_failed", true, "failed, an operator has to act".to_owned())
        }
        ServiceState::Checking
        | ServiceState::Starting
        | ServiceState::Stopping
        | ServiceState::Unknown => return None,
    };
    // The reason of a start is still that of the last stop.
    let why = if control::is_start(step) { String::new() } else { format!(": {}", step.why) };
    let text = format!("{} {what}{why}", step.service);
    Some(Event { at, kind, trouble, nodes: node.into_iter().collect(), text })
}
