//! Table of the nodes with their services. Those that are down come first. On narrow screens each
//! row becomes a card.

use client::Node;
use fence::shell::control::View;
use health::picture::{Picture, is_there};
use health::{Service, Severity};
use maud::{Markup, html};

use super::{LocalTime, details, labelled, operator};
use crate::action::Action;
use crate::judgement::{Judgement, UNKNOWN};
use crate::state::ClusterState;

pub(super) fn section(
    state: &ClusterState,
    judgement: &Judgement,
    clock: &LocalTime<'_>,
    acts: bool,
) -> Markup {
    let Some(picture) = state.picture() else { return Markup::default() };
    let (view, services) = (state.fencing(), &judgement.services);
    let action = |node| if acts { Action::for_node(state, node) } else { None };
    let has_paths = !picture.status.ways.is_empty();
    let mut nodes: Vec<&Node> = picture.nodes.iter().collect();
    nodes.sort_by_key(|node| judgement.node_state(node).0);
    html! {
        section #nodes {
            h2 { "Nodes" }
            table.cards {
                thead {
                    tr {
                        th scope="col" { "Node" }
                        th scope="col" { "State" }
                        @if !services.is_empty() { th scope="col" { "Services" } }
                        th scope="col" { "Votes" }
                        th scope="col" { "Member since" }
                        @if has_paths { th scope="col" { "Packets" } }
                        @if view.is_some() { th scope="col" { "Fencing" } }
                        th scope="col" { "Address" }
                        @if acts { th scope="col" { "Action" } }
                    }
                }
                tbody {
                    @for node in nodes {
                        tr {
                            (identity(node, picture, judgement))
                            @if !services.is_empty() {
                                td data-label="Services" { div { (hosted(node, state, services)) } }
                            }
                            (cells(node, picture, judgement, view, clock))
                            @if acts {
                                td data-label="Action" {
                                    @match action(node) {
                                        Some(action) => (operator::buttons(&[action])),
                                        None => "\u{2013}",
                                    }
                                }
                            }
                        }
                    }
                }
            }
            @if acts { p { a href="fencing" { "Fence devices" } } }
        }
    }
}

fn identity(node: &Node, picture: &Picture, judgement: &Judgement) -> Markup {
    let own = node.id == picture.status.me.id;
    let (severity, state) = judgement.node_state(node);
    html! {
        th scope="row" {
            bdi { (node.name) } " " small { "id " (node.id) @if own { ", this node" } }
        }
        td data-label="State" { (labelled(severity, state)) }
    }
}

/// The services on a node.
fn hosted(node: &Node, state: &ClusterState, services: &[Service]) -> Markup {
    let own: Vec<&Service> =
        services.iter().filter(|it| it.owner.as_ref() == Some(&node.name)).collect();
    let is_standby = state.services().is_some_and(|it| it.services.policies().is_standby(node.id));
    html! {
        @if is_standby { (labelled(Severity::Note, "in standby")) " " }
        @else if own.is_empty() { "\u{2013}" }
        @for (place, service) in own.iter().enumerate() {
            @if place > 0 { ", " }
            (details::link(service.clone_name().unwrap_or(&service.name)))
        }
    }
}

fn cells(
    node: &Node,
    picture: &Picture,
    judgement: &Judgement,
    view: Option<&View>,
    clock: &LocalTime<'_>,
) -> Markup {
    html! {
        td data-label="Votes" { (node.votes) }
        td data-label="Member since" {
            @match judgement.times.member_since(node) {
                Some(since) => (clock.show(since)),
                None => "\u{2013}",
            }
        }
        @if !picture.status.ways.is_empty() {
            td data-label="Packets" { div { (path(node, picture, judgement)) } }
        }
        @if let Some(view) = view { td data-label="Fencing" { (fence(node, view, judgement)) } }
        td data-label="Address" {
            div { @for address in &node.addresses { span.address { (address) } " " } }
        }
    }
}

fn path(node: &Node, picture: &Picture, judgement: &Judgement) -> Markup {
    let Some(path) = picture.way(node.id).filter(|_| is_there(node) && !judgement.is_blind())
    else {
        return html! { "\u{2013}" };
    };
    html! {
        @if path.copies || path.unheard {
            (labelled(Severity::Warning, "by unicast copies: multicast or a port is blocked"))
        } @else if !path.answers || judgement.is_silent(&node.name) {
            (labelled(Severity::Warning, "no reply to the last probe"))
        } @else {
            "direct"
        }
        small { " up to " (path.fits) " bytes" }
    }
}

fn fence(node: &Node, view: &View, judgement: &Judgement) -> Markup {
    let Some(known) = view.domain.nodes().get(&node.id) else { return html! { "\u{2013}" } };
    // Without quorum, the fence domain does not change.
    let is_current = view.acting
        && is_there(node)
        && !view.domain.unresponsive().contains(&node.id)
        && !judgement.is_blind()
        && !judgement.is_silent(&node.name);
    let (severity, words) = match &known.victim {
        _ if view.exempt.contains(&node.name) => (Severity::Note, "not needed with leases"),
        Some(victim) if victim.attempt > 0 => (Severity::Critical, "fencing failed, retrying"),
        Some(_) if known.work.is_some() => (Severity::Warning, "being fenced"),
        Some(_) => (Severity::Warning, "must be fenced"),
        None if known.is_safe() && !(known.joined && known.member) => {
            (Severity::Note, "proven to be off")
        }
        None if !known.trouble.is_empty() => (Severity::Warning, "fencing would fail"),
        None if known.joined && is_current => (Severity::Good, "ready"),
        None if known.joined => (Severity::Warning, UNKNOWN),
        None => (Severity::Warning, "cannot fence others"),
    };
    labelled(severity, words)
}
