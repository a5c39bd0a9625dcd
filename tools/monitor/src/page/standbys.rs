//! The readiness of the standby nodes of a service, and the copies of its database.

use control::{Readiness, ServiceView};
use health::Severity;
use maud::{Markup, html};

use crate::judgement::Judgement;

/// The readiness by node. The last result of a node that does not respond is left out.
pub(super) fn readiness(
    view: &ServiceView,
    judgement: &Judgement,
    service: &str,
) -> Vec<(String, Readiness)> {
    let current = |(node, readiness): (String, Readiness)| {
        let is_current = judgement.doubt(&node).is_none();
        (node, if is_current { readiness } else { Readiness::Unknown })
    };
    view.readiness(service).into_iter().map(current).collect()
}

/// The lines for the tile of a service, with their severity. The ready nodes share one.
pub(super) fn lines(
    view: &ServiceView,
    judgement: &Judgement,
    service: &str,
) -> (Severity, Markup) {
    let all = readiness(view, judgement, service);
    let (ready, others): (Vec<_>, Vec<_>) = all.iter().partition(|it| it.1 == Readiness::Ready);
    let fails = others.iter().any(|it| it.1 != Readiness::Unknown);
    let ready = Vec::from_iter(ready.iter().map(|(node, _)| node.as_str()));
    let is_impaired = !control::database_problems(view, service).is_empty();
    let lines = html! {
        @for line in control::copy_lines(view, service) { p.why { "Copy on " bdi { (line) } } }
        @if !ready.is_empty() { p.why { "Standby " bdi { (ready.join(", ")) } ": ready" } }
        @for (node, readiness) in others { p.why { "Standby " bdi { (node) } ": " (readiness) } }
    };
    (if fails || is_impaired { Severity::Warning } else { Severity::Good }, lines)
}
