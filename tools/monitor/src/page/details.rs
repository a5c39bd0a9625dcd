//! The page of one service or clone: its state, resources, rules, possible nodes and events.
//! The page of the fence devices shares the list of resources.

use control::{ServiceView, checks_text, restarts_text};
use form_urlencoded::Serializer;
use health::services::split_instance;
use health::{Service, duration};
use jiff::tz::TimeZone;
use maud::{Markup, html};
use services::is_due_to_start;
use services::policy::{Policy, Recovery};

use super::forms::form_page;
use super::operator::{self, Permission};
use super::{LocalTime, labelled};
use crate::action::Action;
use crate::judgement::Judgement;
use crate::state::ClusterState;

const SHOWN_EVENTS: usize = 20;

/// A link to the page of a service. Its type is only shown if it is not the usual one.
pub(super) fn link(name: &str) -> Markup {
    let path = "service?";
    let address =
        Serializer::for_suffix(path.to_owned(), path.len()).append_pair("name", name).finish();
    html! { a href=(address) { bdi { (name.strip_prefix("service:").unwrap_or(name)) } } }
}

/// Renders the page; `None` if there is no such service. `now` is the Unix time.
pub(crate) fn render(
    state: &ClusterState,
    name: &str,
    resources: Option<&[String]>,
    permission: &Permission,
    now: i64,
) -> Option<String> {
    let (view, judgement, zone) =
        (state.services()?, Judgement::of(state, now), TimeZone::system());
    let is_part = |part: &str| part == name || split_instance(part).is_some_and(|it| it.0 == name);
    let parts: Vec<&Service> = judgement.services.iter().filter(|it| is_part(&it.name)).collect();
    let (first, policies) = (parts.first()?, view.services.policies());
    let clone = policies.clones.get(name).map(|clone| &clone.instance);
    let policy = clone.or(policies.services.get(&first.name));
    let events = view.services.events().iter().rev().filter(|it| is_part(&it.service));
    let events = events.filter(|it| !is_due_to_start(&view.services, it));
    let content = html! {
        @for service in &parts {
            @if clone.is_some() { h2 { bdi { (service.name) } } }
            (condition(service, &duration(now - service.since(&judgement.times))))
            (failures(view, &service.name, now))
            @if permission.is_operator() {
                (operator::buttons(&Action::for_service(view, service)))
            }
        }
        @if clone.is_some() && permission.is_operator() {
            h2 { "All instances" }
            (operator::buttons(&Action::for_clone(view, name, &parts)))
        }
        h2 { "Resources" }
        (resource_list(resources, permission))
        @if let Some(policy) = policy { h2 { "Rules" } (rules(view, policy)) }
        @if clone.is_none() {
            h2 { "Nodes" }
            ul {
                @for (node, why) in view.explain(name).nodes {
                    li {
                        bdi { (node) } ": "
                        @if first.owner.as_ref() == Some(&node) { "has it now" }
                        @else if why.is_empty() { "can run it" }
                        @else { (why) }
                    }
                }
            }
        }
        h2 { "Events" }
        ol {
            @for event in events.take(SHOWN_EVENTS) {
                li {
                    (LocalTime(&zone).show(i64::try_from(event.at).unwrap_or_default())) " "
                    (event.state)
                    @if let Some(node) = event.node { " (" bdi { (policies.name(node)) } ")" }
                    @if !control::is_start(event) && !event.why.is_empty() { ": " (event.why) }
                }
            }
        }
        p { a.button href="./" { "Back to the cluster" } }
    };
    Some(form_page(name, &content))
}

/// Renders the page of the fence devices. `devices` is `None` if they cannot be read.
pub(crate) fn fence_devices(devices: Option<&[String]>, permission: &Permission) -> String {
    let content = html! {
        @if devices.is_some_and(<[String]>::is_empty) {
            p { "No node has a fence device in cluster.conf." }
        } @else if devices.is_none() && !permission.is_operator() {
            p { "Only operators who have logged in can see them." }
        } @else {
            (resource_list(devices, permission))
        }
        p { a.button href="./" { "Back to the cluster" } }
    };
    form_page("Fence devices", &content)
}

fn resource_list(resources: Option<&[String]>, permission: &Permission) -> Markup {
    html! {
        @if let Some(resources) = resources {
            ul #resources { @for resource in resources { li { bdi { (resource) } } } }
        } @else if *permission == Permission::Visitor {
            p { a href="login" { "Log in" } " to see its units and other resources." }
        } @else if *permission == Permission::Off {
            p { "Unknown: only root can read them. On a node: cluster service list" }
        } @else {
            p { "Unknown: the configuration cannot be read now." }
        }
    }
}

fn failures(view: &ServiceView, name: &str, now: i64) -> Markup {
    html! {
        @if let Some(text) = checks_text(view, name) { p { "Checks: " (text) } }
        @if let Some(text) = restarts_text(view, name, now) { p { "Restarts: " (text) } }
    }
}

fn condition(service: &Service, lasts: &str) -> Markup {
    html! {
        p {
            strong { (labelled(service.severity(), &service.state)) }
            @if let Some(node) = &service.owner { " on " bdi { (node) } }
            ", for " (lasts)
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
