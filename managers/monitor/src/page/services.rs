//! The services as large tiles, those with a problem first. Without quorum, a note says that the
//! states are old.

use health::{Service, Severity, duration};
use maud::{Markup, html};
use services::shell::control::View;

use super::{LocalTime, labelled, operator};
use crate::action::Action;
use crate::judgement::Judgement;

/// For this many seconds, a service that works shows why it was started.
const NEWS: i64 = 86_400;

pub(super) fn section(
    view: Option<&View>,
    judgement: &Judgement,
    now: i64,
    clock: &LocalTime<'_>,
    acts: bool,
) -> Markup {
    let Some(view) = view.filter(|_| !judgement.services.is_empty()) else {
        return Markup::default();
    };
    let actions = |service| if acts { Action::for_service(view, service) } else { Vec::new() };
    // The headline explains these.
    let explained = judgement.problems.first().map(|it| it.names.as_slice()).unwrap_or_default();
    html! {
        section #services {
            h2 { "Services" }
            @if !view.acting { p { "State when this node was last quorate." } }
            ul.tiles {
                @for service in &judgement.services {
                    @let since = service.since(&judgement.times);
                    @let lasts = html! {
                        time title=(clock.text(since)) { (duration(now - since)) }
                    };
                    @let reason = reason(service, explained, now - since);
                    (tile(service, &lasts, reason, &actions(service)))
                }
            }
        }
    }
}

/// Why the service is in its state, unless the headline explains it, or it has worked for long.
fn reason<'s>(service: &'s Service, explained: &[String], lasts: i64) -> Option<&'s str> {
    match service.severity() {
        Severity::Good => (lasts < NEWS).then_some(&service.reason),
        Severity::Critical | Severity::Warning | Severity::Note => {
            (!explained.contains(&service.name)).then_some(&service.summary)
        }
    }
}

fn tile(service: &Service, lasts: &Markup, reason: Option<&str>, actions: &[Action]) -> Markup {
    let severity = service.severity();
    html! {
        li.tile.(severity.class()) {
            // The type is only shown if it is not the usual one. `clusvcadm` accepts both names.
            h3 { bdi { (service.name.strip_prefix("service:").unwrap_or(&service.name)) } }
            p.state {
                (labelled(severity, &service.state))
                @if service.frozen { " " small { "frozen" } }
            }
            p {
                @if let Some(node) = &service.owner { "on " bdi { (node) } }
                @else if let Some(node) = &service.last_owner { "last on " bdi { (node) } }
                @else { "on no node" }
                ", for " (lasts)
            }
            @if let Some(reason) = reason {
                // The reason of a service that works is history, and no alarm.
                p.why {
                    @if severity == Severity::Good { "Before its start: " } @else { "Why: " }
                    (reason)
                }
            }
            (operator::buttons(actions))
        }
    }
}
