//! The operator's part of the page: log-in and log-out, recent actions with their results, and the
//! buttons for actions. A button leads to a question, so nothing happens by one wrong touch.

use client::picture::Picture;
use form_urlencoded::Serializer;
use health::Severity;
use maud::{Markup, html};

use super::{LocalTime, labelled};
use crate::action::Action;
use crate::action_service::SessionView;
use crate::operators::Record;
use crate::state::ClusterState;

/// Number of actions at the top of the page.
const SHOWN_RECORDS: usize = 5;

/// Permission of a visitor to run actions.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Access {
    /// Root has not enabled actions.
    #[default]
    Off,
    /// The visitor has not logged in.
    Visitor,
    Operator(SessionView),
}

impl Access {
    pub(super) const fn is_operator(&self) -> bool {
        matches!(self, Self::Operator(_))
    }
}

/// Log-in or log-out, in the corner of the headline.
pub(super) fn access(access: &Access, clock: &LocalTime<'_>) -> Markup {
    match access {
        Access::Off => Markup::default(),
        Access::Visitor => html! { nav #access { a href="login" { "Log in" } } },
        Access::Operator(session) => html! {
            form #access method="post" action="logout" {
                button title={ "Session ends " (clock.text(session.ends)) } { "Log out" }
            }
        },
    }
}

/// Nodes to confirm, and recent actions with their results.
pub(super) fn section(access: &Access, state: &ClusterState, clock: &LocalTime<'_>) -> Markup {
    let Access::Operator(session) = access else { return Markup::default() };
    let nodes = state.picture().map(|Picture { nodes, .. }| nodes.as_slice()).unwrap_or_default();
    let lost = nodes.iter().filter_map(|node| Action::for_node(state, node));
    let lost = lost.filter(|action| matches!(action, Action::Confirm { .. }));
    let lost: Vec<Action> = lost.collect();
    if lost.is_empty() && session.records.is_empty() {
        return Markup::default();
    }
    let shown = session.records.iter().take(SHOWN_RECORDS);
    html! {
        section #operator {
            @for action in lost {
                p { a.button href=(address(&action)) { (action.sentence()) } }
            }
            @if !session.records.is_empty() {
                h2 { "Recent actions" }
                ol { @for record in shown { (row(record, clock)) } }
            }
        }
    }
}

/// An action with its result.
fn row(record: &Record, clock: &LocalTime<'_>) -> Markup {
    let Record { at, client, action, result, .. } = record;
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
