//! The operator's part of the page: log-in and log-out, recent actions with their results, and the
//! buttons for actions. A button leads to a question, so nothing happens by one wrong touch.

use form_urlencoded::Serializer;
use health::Severity;
use health::picture::Picture;
use maud::{Markup, html};

use super::{LocalTime, labelled};
use crate::action::Action;
use crate::action_service::Session;
use crate::operators::Entry;
use crate::state::ClusterState;

/// Number of listed actions. Only the latest one is open, so that the services stay in view.
const SHOWN_RECORDS: usize = 5;

/// Permission of a visitor to run actions.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) enum Permission {
    /// Root has not enabled actions.
    #[default]
    Off,
    /// The visitor has not logged in.
    Visitor,
    Operator(Session),
}

impl Permission {
    pub(super) const fn is_operator(&self) -> bool {
        matches!(self, Self::Operator(_))
    }
}

/// Log-in or log-out, in the corner of the headline.
pub(super) fn access(access: &Permission, clock: &LocalTime<'_>) -> Markup {
    match access {
        Permission::Off => Markup::default(),
        Permission::Visitor => html! { nav #access { a href="login" { "Log in" } } },
        Permission::Operator(session) => html! {
            form #access method="post" action="logout" {
                button title={ "Session ends " (clock.text(session.ends)) } { "Log out" }
            }
        },
    }
}

/// Nodes to confirm, and recent actions with their results.
pub(super) fn section(access: &Permission, state: &ClusterState, clock: &LocalTime<'_>) -> Markup {
    let Permission::Operator(session) = access else { return Markup::default() };
    let nodes = state.picture().map(|Picture { nodes, .. }| nodes.as_slice()).unwrap_or_default();
    let lost = nodes.iter().filter_map(|node| Action::for_node(state, node));
    let lost: Vec<Action> = lost.filter(|it| matches!(it, Action::Confirm { .. })).collect();
    if lost.is_empty() && session.records.is_empty() {
        return Markup::default();
    }
    let (latest, earlier) = session.records.split_at(session.records.len().min(1));
    html! {
        section #operator {
            @for action in lost {
                p { a.button href=(address(&action)) { (action.sentence()) } }
            }
            @if !session.records.is_empty() {
                ol { @for record in latest { (row(record, clock)) } }
            }
            @if !earlier.is_empty() {
                details #earlier {
                    summary { "Earlier actions" }
                    @let shown = earlier.iter().take(SHOWN_RECORDS - 1);
                    ol { @for record in shown { (row(record, clock)) } }
                }
            }
        }
    }
}

/// An action with its result.
fn row(record: &Entry, clock: &LocalTime<'_>) -> Markup {
    let Entry { at, client, action, result, .. } = record;
    let (severity, state, text) = match result {
        None => (Severity::Note, "running", ""),
        Some(it) if it.success => (Severity::Good, "done", it.text.lines().last().unwrap_or("")),
        Some(it) => (Severity::Critical, "FAILED", it.text.as_str()),
    };
    html! {
        li {
            strong { bdi { (action.sentence()) } } ": " (labelled(severity, state))
            @if !text.is_empty() { p.output { (text) } }
            p { small { (clock.show(*at)) ", by " bdi { (client) } } }
        }
    }
}

/// Buttons that lead to the questions of these actions.
pub(super) fn buttons(actions: &[Action]) -> Markup {
    html! {
        @if !actions.is_empty() {
            p.actions {
                @for action in actions {
                    a.button href=(address(action)) aria-label=(action.sentence()) {
                        (action.label())
                    } " "
                }
            }
        }
    }
}

/// Address of the question, relative to the page.
fn address(action: &Action) -> String {
    let path = "act?";
    Serializer::for_suffix(path.to_owned(), path.len()).extend_pairs(action.fields()).finish()
}
