//! The operator's part of the page: log-in and log-out, recent actions with their results, and the
//! buttons for actions. A button leads to a question, so nothing happens by one wrong touch.

use form_urlencoded::Serializer;
use health::Severity;
use health::picture::Picture;
use maud::{Markup, html};

use super::forms::NEXT;
use super::{LocalTime, labelled};
use crate::action::Action;
use crate::action_service::Session;
use crate::judgement::Judgement;
use crate::operators::Entry;
use crate::state::ClusterState;

/// Time for which a success stays below the headline, seconds. Its text soon becomes outdated.
const SUCCESS_SHOWN: i64 = 30;

/// The same for a failure.
const FAILURE_SHOWN: i64 = 300;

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

    /// Whether the page has buttons for actions.
    pub(super) fn may_act(&self, judgement: &Judgement) -> bool {
        self.is_operator() && judgement.obstacle().is_none()
    }
}

/// Log-in or log-out, in the corner of the headline. `here` is the relative address of the page.
pub(super) fn access(access: &Permission, here: &str, clock: &LocalTime<'_>) -> Markup {
    match access {
        Permission::Off => Markup::default(),
        Permission::Visitor => html! { nav #access { (log_in_link(here)) } },
        Permission::Operator(session) => html! {
            form #access method="post" action="logout" {
                button title={ "Session ends " (clock.text(session.ends)) } { "Log out" }
            }
        },
    }
}

/// A link to the log-in, which then leads to the relative address `next`.
pub(super) fn log_in_link(next: &str) -> Markup {
    html! { a href=(with_query("login", [(NEXT, next.to_owned())])) { "Log in" } }
}

/// Whether an action runs, or has just ended.
fn is_news(record: &Entry, now: i64) -> bool {
    let limit = |success| if success { SUCCESS_SHOWN } else { FAILURE_SHOWN };
    record.result.as_ref().is_none_or(|result| now - record.at < limit(result.success))
}

/// Nodes to confirm, the actions that run, and recent results.
pub(super) fn section(
    access: &Permission,
    state: &ClusterState,
    judgement: &Judgement,
    now: i64,
    clock: &LocalTime<'_>,
) -> Markup {
    let Permission::Operator(session) = access else { return Markup::default() };
    let obstacle = judgement.obstacle();
    let nodes = state.picture().map(|Picture { nodes, .. }| nodes.as_slice()).unwrap_or_default();
    let mut lost = Vec::from_iter(nodes.iter().filter_map(|node| Action::for_node(state, node)));
    lost.retain(|it| matches!(it, Action::Confirm { .. }) && obstacle.is_none());
    let (news, _) = split(session, now);
    if lost.is_empty() && news.is_empty() && obstacle.is_none() {
        return Markup::default();
    }
    html! {
        section #operator {
            @if let Some(obstacle) = obstacle {
                p { "No action is possible while " (obstacle.what) "." }
            }
            @for action in lost {
                p { a.button href=(address(&action)) { (action.sentence()) } }
            }
            @if !news.is_empty() { ol { @for record in news { (row(record, clock)) } } }
        }
    }
}

/// The actions that are no longer shown below the headline.
pub(super) fn history(access: &Permission, now: i64, clock: &LocalTime<'_>) -> Markup {
    let Permission::Operator(session) = access else { return Markup::default() };
    let (_, earlier) = split(session, now);
    html! {
        @if !earlier.is_empty() {
            details #earlier {
                summary { "Earlier actions" }
                ol { @for record in earlier { (row(record, clock)) } }
            }
        }
    }
}

/// The actions below the headline, and the others. A later success hides an earlier one, so that
/// the services stay in view.
fn split(session: &Session, now: i64) -> (Vec<&Entry>, Vec<&Entry>) {
    let has_succeeded = |it: &Entry| it.result.as_ref().is_some_and(|result| result.success);
    let successes = session.records.iter().filter(|it| has_succeeded(it));
    let latest = successes.map(|it| (it.at, it.number)).max();
    let is_hidden = |it: &Entry| has_succeeded(it) && Some((it.at, it.number)) != latest;
    session.records.iter().partition(|it| is_news(it, now) && !is_hidden(it))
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
            strong { bdi { (action.sentence()) } } ": " (labelled(severity, state)) " "
            small { (clock.show(*at)) ", by " bdi { (client) } }
            @if !text.is_empty() { p.output { (text) } }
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
pub(crate) fn address(action: &Action) -> String {
    with_query("act", action.fields())
}

pub(super) fn with_query(
    path: &str,
    fields: impl IntoIterator<Item = (&'static str, String)>,
) -> String {
    format!("{path}?{}", Serializer::new(String::new()).extend_pairs(fields).finish())
}
