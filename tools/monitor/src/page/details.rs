//! The page of one service or clone: its state, resources, rules, possible nodes and events.
//! The page of the fence devices shares the list of resources.

use control::{ServiceView, checks_text, restarts_text};
use health::picture::is_there;
use health::services::split_instance;
use health::{Service, duration};
use jiff::tz::TimeZone;
use maud::{Markup, html};
use services::is_due_to_start;
use services::policy::{Policy, Recovery};

use super::forms::{back_button, form_page};
use super::operator::{self, Permission};
use super::services::{is_checked, lease, slow_action};
use super::{Layout, LivePage, LocalTime, headline, labelled, standbys};
use crate::action::Action;
use crate::judgement::{self, Judgement, is_unknown};
use crate::state::ClusterState;

const SHOWN_EVENTS: usize = 20;

fn address(name: &str) -> String {
    operator::with_query("service", [("name", name.to_owned())])
}

/// A link to the page of a service. Its type is only shown if it is not the usual one.
pub(super) fn link(name: &str) -> Markup {
    html! { a href=(address(name)) { bdi { (name.strip_prefix("service:").unwrap_or(name)) } } }
}

/// Renders the page. `now` is the Unix time.
///
/// # Errors
/// The page for a service that does not exist, or whose state is unknown.
pub(crate) fn render(
    state: &ClusterState,
    name: &str,
    resources: Option<&[String]>,
    permission: &Permission,
    now: i64,
) -> Result<String, String> {
    let (judgement, zone) = (Judgement::of(state, now), TimeZone::system());
    let (clock, here) = (LocalTime(&zone), address(name));
    let page = |body: Markup| {
        let content = html! {
            (headline(state, &judgement, now, &operator::access(permission, &here, &clock)))
            section #service { h2.name { bdi { (name) } } (body) (back_button()) }
        };
        let title = format!("{} {name}", judgement.headline.severity.sign());
        LivePage { title, layout: Layout::Desk, content }.render(state, now, &clock)
    };
    let parts = Vec::from_iter(judgement.services.iter().filter(|it| is_part(&it.name, name)));
    let Some((view, first)) = state.services().zip(parts.first()) else {
        return Err(page(html! { p { "There is no such service, or its state is unknown." } }));
    };
    let (policies, acts) = (view.services.policies(), permission.may_act(&judgement));
    let clone = policies.clones.get(name).map(|clone| &clone.instance);
    let policy = clone.or(policies.services.get(&first.name));
    Ok(page(html! {
        @for service in &parts {
            @if clone.is_some() { h2 { bdi { (service.name) } } }
            (condition(service, &duration(now - service.since(&judgement.times))))
            (slow_action(view, service, now, &clock))
            (lease(view, service))
            (failures(view, service, now))
            @if acts { (operator::buttons(&Action::for_service(view, service))) }
        }
        @if clone.is_some() && acts {
            h2 { "All instances" }
            (operator::buttons(&Action::for_clone(view, name, &parts)))
        }
        h2 { "Resources" }
        (resource_list(resources, permission, &here))
        @if let Some(policy) = policy { h2 { "Rules" } (rules(view, policy)) }
        @if clone.is_none() { h2 { "Nodes" } (nodes(state, view, &judgement, first)) }
        h2 { "Events" }
        (events(view, name, &clock))
    }))
}

/// Whether `part` is the service with this name, or an instance of the clone with this name.
fn is_part(part: &str, name: &str) -> bool {
    part == name || split_instance(part).is_some_and(|(clone, _)| clone == name)
}

/// For each node, whether it can run the service.
fn nodes(
    state: &ClusterState,
    view: &ServiceView,
    judgement: &Judgement,
    service: &Service,
) -> Markup {
    let absent = |name: &String| {
        state.picture()?.nodes.iter().find(|node| node.name == *name && !is_there(node))
    };
    let has_failed = |name: &String| {
        let mut failed = view.services.failed_starts(&service.name);
        failed.any(|(id, _)| view.services.policies().name(id) == *name)
    };
    let readiness = standbys::readiness(view, judgement, &service.name);
    let readiness = |name: &String| readiness.iter().find(|(node, _)| node == name);
    html! {
        ul #candidates {
            @for (node, why) in view.explain(&service.name).nodes {
                li {
                    bdi { (node) } ": "
                    @if let Some(doubt) = judgement.doubt(&node) { "unknown: " (doubt.what) }
                    @else if let Some(node) = absent(&node) { (judgement.node_state(node).1) }
                    @else if service.owner.as_ref() == Some(&node) { "has it now" }
                    @else if !why.is_empty() { (why) }
                    @else if !view.acting { "cannot run it without quorum" }
                    @else if has_failed(&node) { "its last start there has failed" }
                    @else if let Some((_, readiness)) = readiness(&node) { (readiness) }
                    @else { "can run it" }
                }
            }
        }
    }
}

fn events(view: &ServiceView, name: &str, clock: &LocalTime<'_>) -> Markup {
    let events = view.services.events().iter().rev().filter(|it| is_part(&it.service, name));
    let events = events.filter(|it| !is_due_to_start(&view.services, it));
    let policies = view.services.policies();
    html! {
        ol {
            @for event in events.take(SHOWN_EVENTS) {
                li {
                    (clock.show(i64::try_from(event.at).unwrap_or_default())) " "
                    (event.state)
                    @if let Some(node) = event.node { " (" bdi { (policies.name(node)) } ")" }
                    @if !control::is_start(event) && !event.why.is_empty() { ": " (event.why) }
                }
            }
        }
    }
}

/// Renders the page of the fence devices. `devices` is `None` if they cannot be read.
pub(crate) fn fence_devices(devices: Option<&[String]>, permission: &Permission) -> String {
    let content = html! {
        @if devices.is_some_and(<[String]>::is_empty) {
            p { "No node has a fence device in cluster.conf." }
        } @else if devices.is_none() && !permission.is_operator() {
            p { "Only operators who have logged in can see them." }
        } @else {
            (resource_list(devices, permission, "fencing"))
        }
        (back_button())
    };
    form_page("Fence devices", &content)
}

/// `here` is the relative address of the page.
fn resource_list(resources: Option<&[String]>, permission: &Permission, here: &str) -> Markup {
    html! {
        @if let Some(resources) = resources {
            ul #resources { @for resource in resources { li { bdi { (resource) } } } }
        } @else if *permission == Permission::Visitor {
            p { (operator::log_in_link(here)) " to see its units and other resources." }
        } @else if *permission == Permission::Off {
            p { "Unknown: only root can read them. On a node: cluster service list" }
        } @else {
            p { "Unknown: the configuration cannot be read now." }
        }
    }
}

fn failures(view: &ServiceView, service: &Service, now: i64) -> Markup {
    html! {
        @if let Some(text) = checks_text(view, &service.name) {
            p { "Checks: " @if is_checked(view, service) { (text) } @else { "no current result" } }
        }
        @if let Some(text) = restarts_text(view, &service.name, now) { p { "Restarts: " (text) } }
    }
}

fn condition(service: &Service, lasts: &str) -> Markup {
    html! {
        p {
            strong { (labelled(judgement::severity(service), &service.state)) }
            @if let Some(node) = &service.owner { " on " bdi { (node) } }
            @if !is_unknown(service) { ", for " (lasts) }
            @if service.frozen { ", frozen" }
        }
        @if !service.is_running() { p { "Why: " (service.reason) } }
        @if !service.unanswered.is_empty() { p { "Last check: " (service.unanswered) } }
        @if !service.waits_for.is_empty() { p { "It waits for " (service.waits_for) } }
        @if !service.next.is_empty() { p.remedy { "To do: " (service.next) } }
    }
}

fn rules(view: &ServiceView, policy: &Policy) -> Markup {
    let policies = view.services.policies();
    let recovery = match policy.recovery {
        Recovery::Restart => "restarts on its node, or else on another one",
        Recovery::Relocate => "moves to another node",
        Recovery::Disable => "stays stopped",
        Recovery::RestartDisable => "restarts on its node, or else stays stopped",
    };
    html! {
        ul {
            @if let Some(domain) = policies.domain_of(policy) {
                @let nodes = {
                    let mut ids = Vec::from_iter(&domain.members);
                    ids.sort_by_key(|(_, priority)| **priority);
                    Vec::from_iter(ids.into_iter().map(|(id, _)| policies.name(*id))).join(", ")
                };
                @let rule = if domain.restricted { "Runs only on " } else { "Prefers " };
                li { (rule) bdi { (nodes) } }
            }
            @if let Some(other) = &policy.with { li { "Runs with " (link(other)) } }
            @if let Some(other) = &policy.depend { li { "Needs " (link(other)) } }
            @for other in &policy.apart_from { li { "Runs apart from " (link(other)) } }
            @if policy.exclusive { li { "Shares its node with no other service" } }
            @if !policy.autostart { li { "Starts only on request" } }
            li { "After a failure, it " (recovery) }
        }
    }
}
