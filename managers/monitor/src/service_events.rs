//! Turns state changes of services into events. Intermediate states such as stopping and starting
//! cause none.

use health::ServiceState;
use services::machine::{Event as Step, Goal};
use services::shell::control::View;

use crate::event::Event;

/// Number of the last state change.
#[must_use]
pub fn newest(view: &View) -> u64 {
    view.services.events().back().map_or(0, |step| step.number)
}

/// Whether a step only reports that a service which was not running is due to start. Its reason is
/// that of the start, and reads as nonsense after "stopped".
pub(crate) fn is_due_to_start(view: &View, step: &Step) -> bool {
    let is_idle = |it: &Step| {
        matches!(ServiceState::of(&it.state), ServiceState::Stopped | ServiceState::Disabled)
    };
    let own = || view.services.events().iter().filter(|it| it.service == step.service);
    // A service that has never run has no node.
    let was_idle = own().rfind(|it| it.number < step.number).map_or(step.node.is_none(), is_idle);
    let starts = || match own().find(|it| it.number > step.number) {
        Some(next) => api::is_start(next) && next.why == step.why,
        None => view.services.services().get(&step.service).is_some_and(|it| it.goal == Goal::Run),
    };
    ServiceState::of(&step.state) == ServiceState::Stopped && was_idle && starts()
}

/// Events after the state change with number `seen`. Lower numbers mean that all managers have
/// restarted and count from the beginning.
#[must_use]
pub fn news(at: i64, seen: u64, view: &View) -> Vec<Event> {
    let seen = if newest(view) < seen { 0 } else { seen };
    let steps = view.services.events().iter().filter(|step| step.number > seen);
    steps
        .filter(|step| !is_due_to_start(view, step))
        .filter_map(|step| event(at, step, view))
        .collect()
}

fn event(at: i64, step: &Step, view: &View) -> Option<Event> {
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
    let text = format!("{} {what}: {}", step.service, step.why);
    Some(Event { at, kind, trouble, nodes: node.into_iter().collect(), text })
}
