//! The services as large tiles, those with a problem first. A clone has one tile, after the other
//! services, and a promotable one shares it with its primary. Without quorum, a note says that
//! only this side is known.

use std::collections::BTreeMap;

use control::{CheckOutcome, action_text, restarts_text};
use health::{Service, Severity, duration};
use maud::{Markup, html};
use services::shell::control::ServiceView;

use super::{LocalTime, details, labelled, operator, standbys};
use crate::action::Action;
use crate::judgement::{self, Judgement, is_unknown};

/// For this many seconds, a service that works shows why it was last stopped or moved.
const NEWS: i64 = 86_400;

pub(super) fn section(
    view: Option<&ServiceView>,
    judgement: &Judgement,
    now: i64,
    clock: &LocalTime<'_>,
    acts: bool,
) -> Markup {
    let Some(view) = view.filter(|_| !judgement.services.is_empty()) else {
        return Markup::default();
    };
    // The headline explains these.
    let explained = judgement.problems.first().map(|it| it.names.as_slice()).unwrap_or_default();
    let offered = |actions: Vec<Action>| if acts { actions } else { Vec::new() };
    let (mut tiles, mut clones) = (Vec::new(), BTreeMap::<&str, Vec<&Service>>::new());
    for service in &judgement.services {
        if let Some(clone) = service.clone_name() {
            clones.entry(clone).or_default().push(service);
        }
    }
    for service in judgement.services.iter().filter(|it| it.clone_name().is_none()) {
        let since = service.since(&judgement.times);
        let lasts = html! { time title=(clock.text(since)) { (duration(now - since)) } };
        let (reason, actions) =
            (reason(service, explained, now - since), Action::for_service(view, service));
        let (mut severity, failures) = failures(view, service, now);
        let short = service.name.strip_prefix("service:");
        let clone = short.filter(|_| view.services.is_primary(&service.name));
        let clone = clone.and_then(|it| clones.remove_entry(format!("clone:{it}").as_str()));
        let roles = clone.map(|(name, instances)| roles(view, service, name, &instances, now));
        let (of_instances, roles) = roles.unwrap_or((Severity::Good, Markup::default()));
        severity = severity.min(of_instances);
        let (of_standbys, standbys) = standbys::lines(view, judgement, &service.name);
        severity = severity.min(of_standbys);
        let action = slow_action(view, service, now, clock);
        let addresses = view.services.addresses(&service.name);
        let footer = html! {
            @if !addresses.is_empty() { p.addresses { bdi { (addresses.join(", ")) } } }
            (action) (roles) (failures) (standbys) (operator::buttons(&offered(actions)))
        };
        tiles.push((severity, tile(service, severity, &lasts, reason.as_deref(), &footer)));
    }
    for (name, instances) in &clones {
        let footer = html! {
            @for instance in instances { (slow_action(view, instance, now, clock)) }
            (operator::buttons(&offered(Action::for_clone(view, name, instances))))
        };
        tiles.extend(clone_tile(view, name, instances, now, &footer));
    }
    tiles.sort_by_key(|(severity, _)| *severity);
    html! {
        section #services {
            h2 { "Services" }
            @if !view.acting {
                p { "rgmanager has no quorum here, and does not know what runs elsewhere." }
            }
            ul.tiles { @for (_, tile) in tiles { (tile) } }
            (operator::buttons(&offered(Vec::from_iter(Action::for_cluster(view)))))
        }
    }
}

/// The primary and the secondaries of a promotable clone, with their severity.
fn roles(
    view: &ServiceView,
    primary: &Service,
    clone: &str,
    instances: &[&Service],
    now: i64,
) -> (Severity, Markup) {
    let running = instances.iter().filter(|it| it.is_running() && it.owner != primary.owner);
    let secondaries: Vec<&str> = running.filter_map(|it| it.owner.as_deref()).collect();
    let is_alone = primary.is_running() && secondaries.is_empty();
    let due = instances.iter().filter(|it| !view.services.is_due_later(&it.name));
    let worst = due.map(|it| (failures(view, it, now), it)).min_by_key(|(it, _)| it.0);
    let severity = worst.as_ref().map_or(Severity::Good, |(it, _)| it.0);
    let lines = html! {
        p {
            @if let Some(node) = primary.owner.as_ref().filter(|_| primary.is_running()) {
                "primary: " bdi { (node) } "; "
            } @else if is_unknown(primary) {
                "primary unknown; "
            } @else {
                "no primary; "
            }
            @if secondaries.is_empty() { "no secondary" }
            @else { "secondary: " bdi { (secondaries.join(", ")) } }
            " (" (details::link(clone)) ")"
        }
        @if let Some(((_, failures), instance)) = worst {
            @if instance.severity() != Severity::Good {
                p.why { bdi { (instance.name) } ": " (instance.summary) }
            }
            (failures)
        }
    };
    (if is_alone { severity.min(Severity::Warning) } else { severity }, lines)
}

/// The tile of a clone, with its severity. The instances with a problem come first.
fn clone_tile(
    view: &ServiceView,
    name: &str,
    instances: &[&Service],
    now: i64,
    footer: &Markup,
) -> Option<(Severity, Markup)> {
    let running = instances.iter().filter(|it| it.is_running());
    let nodes: Vec<&str> = running.filter_map(|it| it.owner.as_deref()).collect();
    // An instance on a node that is down or in standby is no problem of the clone.
    let due = instances.iter().filter(|it| !view.services.is_due_later(&it.name));
    let worst = due.min_by_key(|it| failures(view, it, now).0).or(instances.first())?;
    let (severity, failures) = failures(view, worst, now);
    let tile = html! {
        li.tile.(severity.class()) {
            h3 { (details::link(name)) }
            p.state { (labelled(severity, &format!("{} of {} run", nodes.len(), instances.len()))) }
            p { @if nodes.is_empty() { "on no node" } @else { "on " bdi { (nodes.join(", ")) } } }
            @if severity != Severity::Good { p.why { bdi { (worst.name) } ": " (worst.summary) } }
            (failures)
            (footer)
        }
    };
    Some((severity, tile))
}

/// The severity of a service including its health checks and restarts, and the lines about these.
fn failures(view: &ServiceView, service: &Service, now: i64) -> (Severity, Markup) {
    let restarts = view.services.recent_restarts(&service.name, now).unwrap_or_default();
    let verdict = view.services.check_verdict(&service.name).filter(|_| is_checked(view, service));
    let loops = service.wanted && restarts.crash_loop.is_some();
    let (severity, why) = match verdict {
        Some(CheckOutcome::Fails(why)) => (Severity::Critical, Some(why)),
        Some(CheckOutcome::Unknown(why)) => (Severity::Warning, Some(why)),
        Some(CheckOutcome::Passes | CheckOutcome::Pending) | None if loops => {
            (Severity::Warning, None)
        }
        Some(CheckOutcome::Pending) => (Severity::Note, Some("no result yet".to_owned())),
        Some(CheckOutcome::Passes) | None => (Severity::Good, None),
    };
    let lines = html! {
        (lease(view, service))
        @if let Some(why) = why { p.why { "Check: " (why) } }
        @if let Some(text) = restarts_text(view, &service.name, now) {
            p.why { "Restarts: " (text) }
        }
    };
    (severity.min(judgement::severity(service)), lines)
}

/// The state of the lease, if the service has one.
pub(super) fn lease(view: &ServiceView, service: &Service) -> Markup {
    let text = view.services.describe_lease(&service.name);
    html! { @if let Some(text) = text { p.lease { "Lease: " (text) } } }
}

/// The action that delays the service, and when it times out.
pub(super) fn slow_action(
    view: &ServiceView,
    service: &Service,
    now: i64,
    clock: &LocalTime<'_>,
) -> Markup {
    let text = action_text(view, &service.name, now).filter(|_| !is_unknown(service));
    html! {
        @if let Some((text, (_, deadline))) = text.zip(view.services.slow_action(&service.name)) {
            p.action {
                "Waits for " (text)
                " (at " (clock.show(i64::try_from(deadline).unwrap_or_default())) ")"
            }
        }
    }
}

/// Whether the last result of the health checks of a service is still valid.
pub(super) fn is_checked(view: &ServiceView, service: &Service) -> bool {
    view.acting && service.is_running()
}

/// Why the service is in its state, unless the headline explains it. The reason of a service that
/// works is history: it is left out after a first start, and when it is old.
fn reason(service: &Service, explained: &[String], lasts: i64) -> Option<String> {
    match service.severity() {
        Severity::Good => (lasts < NEWS && service.last_owner.is_some())
            .then(|| format!("Last change: {}", service.reason)),
        Severity::Critical | Severity::Warning | Severity::Note => {
            (!explained.contains(&service.name)).then(|| format!("Why: {}", service.summary))
        }
    }
}

fn tile(
    service: &Service,
    severity: Severity,
    lasts: &Markup,
    reason: Option<&str>,
    footer: &Markup,
) -> Markup {
    html! {
        li.tile.(severity.class()) {
            h3 { (details::link(&service.name)) }
            p.state {
                (labelled(severity, &service.state))
                @if service.frozen { " " small { "frozen" } }
            }
            p {
                @if let Some(node) = &service.owner { "on " bdi { (node) } }
                @else if let Some(node) = &service.last_owner { "last on " bdi { (node) } }
                @else { "on no node" }
                @if !is_unknown(service) { ", for " (lasts) }
            }
            @if let Some(reason) = reason { p.why { (reason) } }
            (footer)
        }
    }
}
