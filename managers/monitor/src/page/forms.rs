//! Pages with a form: the log-in, and the question before each action. They need no script, and do
//! not refresh themselves while somebody reads them.

use api::Operation;
use api::forecast::{Change, EffectKind, forecast};
use maud::{DOCTYPE, Markup, html};
use services::shell::control::View as ServiceView;

use crate::action::{Action, targets};
use crate::state::ClusterState;

/// A page with this title and content.
fn form_page(title: &str, content: &Markup) -> String {
    let markup = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) }
                link rel="stylesheet" href="page.css";
            }
            body.question { main { h1 { bdi { (title) } } (content) } }
        }
    };
    markup.into_string()
}

/// The log-in. `refusal` is the reason why the last attempt failed.
#[must_use]
pub fn login(cluster: &str, refusal: Option<&str>) -> String {
    let content = html! {
        @if let Some(refusal) = refusal { p.refusal role="alert" { (refusal) } }
        form method="post" action="login" {
            // For password managers, which store a name with each password.
            input type="text" name="username" autocomplete="username" value="operator" hidden;
            label for="password" { "Password" }
            input #password type="password" name="password" autocomplete="current-password"
                required autofocus;
            button { "Log in" }
            a href="./" { "Cancel" }
        }
        p { small { "Root sets it with: cluster-monitor password" } }
    };
    form_page(&format!("Log in to {cluster}"), &content)
}

/// A text instead of a form, for example the reason of a refusal.
#[must_use]
pub fn message(title: &str, text: &str) -> String {
    let content = html! {
        p.output role="alert" { (text) }
        p { a.button href="./" { "Back to the cluster" } }
    };
    form_page(title, &content)
}

/// The question before an action.
#[must_use]
pub fn question(state: &ClusterState, action: &Action) -> String {
    let content = html! {
        (consequences(state, action))
        form method="post" action="act" {
            @for (name, value) in action.fields() { input type="hidden" name=(name) value=(value); }
            (choice(state, action))
            button { (action.sentence()) }
            a href="./" { "Cancel" }
        }
    };
    form_page(&format!("{}?", action.sentence()), &content)
}

/// The services as [`health`] judges them.
fn facts(state: &ClusterState) -> Vec<health::Service> {
    state.services().map(ServiceView::facts).unwrap_or_default()
}

/// The effect of a change on each service, as `cluster` predicts it.
fn effects(state: &ClusterState, change: Option<Change>) -> Markup {
    let Some((view, change)) = state.services().zip(change) else {
        return html! { p.refusal { "The effect on the services is unknown." } };
    };
    let effects = forecast(view, &[change]).effects;
    html! {
        @if effects.is_empty() { p { "No service stops or moves now." } }
        @for effect in effects {
            p.refusal[matches!(effect.kind, EffectKind::Stranded(_))] { bdi { (effect) } "." }
        }
    }
}

fn consequences(state: &ClusterState, action: &Action) -> Markup {
    let all = facts(state);
    let operate = |service: &String, operation| Some(Change::Operate(service.clone(), operation));
    match action {
        Action::Move { service, .. } => html! {
            p { "With the best other node:" }
            (effects(state, operate(service, Operation::Relocate { target: None })))
        },
        Action::Restart { service } => effects(state, operate(service, Operation::Restart)),
        Action::Start { service } => html! {
            @for known in all.iter().filter(|it| it.name == *service) {
                p { "It is " (known.state) ": " (known.reason) }
            }
            p { "It starts on the best node of its failover domain." }
        },
        Action::Standby { node } => {
            let mut nodes = state.picture().into_iter().flat_map(|picture| &picture.nodes);
            let change = nodes.find(|it| it.name == *node).map(|it| Change::Standby(it.id, true));
            html! {
                (effects(state, change))
                p { "None starts there until somebody runs: cluster unstandby " bdi { (node) } }
            }
        }
        Action::Confirm { node, .. } => html! {
            p.refusal {
                "Only if you have made sure that the machine is really off: its power is cut, or "
                "somebody has seen it."
            }
            p {
                "Other nodes then start the services of " bdi { (node) } ". If it still runs, both "
                "write to the same data and destroy it. That it does not answer proves nothing."
            }
        },
    }
}

/// Form fields of an action: a selection, or a checkbox that confirms it.
fn choice(state: &ClusterState, action: &Action) -> Markup {
    match action {
        Action::Move { service, .. } => {
            let facts = facts(state);
            let known = state.services().zip(facts.iter().find(|it| it.name == *service));
            let nodes = known.map(|(view, service)| targets(view, service)).unwrap_or_default();
            html! {
                label for="to" { "To" }
                select #to name="to" {
                    option value="" { "the best other node" }
                    @for node in nodes { option value=(node) { (node) } }
                }
            }
        }
        Action::Confirm { node, .. } => html! {
            label.sure {
                input type="checkbox" name="sure" value="yes" required;
                span { "I have made sure that " bdi { (node) } " is off" }
            }
        },
        Action::Restart { .. } | Action::Start { .. } | Action::Standby { .. } => Markup::default(),
    }
}
