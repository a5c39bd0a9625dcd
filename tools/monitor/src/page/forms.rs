//! Pages with a form: the log-in, and the question before each action. They need no script, and do
//! not refresh themselves while somebody reads them.

use control::forecast::{Change, EffectKind, forecast};
use control::{Operation, Phase};
use form_urlencoded::Serializer;
use maud::{DOCTYPE, Markup, html};
use services::shell::control::ServiceView;

use crate::action::{Action, targets};
use crate::state::ClusterState;

/// The field of a form that contains the fields of its action, encoded as a query.
pub(crate) const ENCODED_FIELDS: &str = "fields";

/// A page with this title and content.
pub(super) fn form_page(title: &str, content: &Markup) -> String {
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
pub(crate) fn login(cluster: &str, refusal: Option<&str>) -> String {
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
pub(crate) fn message(title: &str, text: &str) -> String {
    let content = html! {
        p.output role="alert" { (text) }
        p { a.button href="./" { "Back to the cluster" } }
    };
    form_page(title, &content)
}

/// The question before an action.
pub(crate) fn question(state: &ClusterState, action: &Action) -> String {
    let encoded = Serializer::new(String::new()).extend_pairs(action.fields()).finish();
    let content = html! {
        (consequences(state, action))
        form method="post" action="act" {
            // A browser would change the line breaks in the value of a field.
            input type="hidden" name=(ENCODED_FIELDS) value=(encoded);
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

/// The changes that `cluster` passes to its gate for a action.
fn changes(view: &ServiceView, action: &Action) -> Vec<Change> {
    let services = &view.services;
    let operate = |name: &String, operation| {
        let is_needed = |phase| operation != Operation::Restart || phase == Phase::Started;
        let instances = services.instances(name).filter(|(_, it)| is_needed(it.phase));
        let parts = services.services().get_key_value(name).into_iter().chain(instances);
        parts.map(|(name, _)| Change::Operate(name.clone(), operation)).collect()
    };
    let nodes = |name: &String| {
        let all = services.policies().nodes.iter();
        Vec::from_iter(all.filter(|(_, node)| node.name == *name).map(|(id, _)| *id)).into_iter()
    };
    match action {
        Action::Move { service, .. } => operate(service, Operation::Relocate { target: None }),
        Action::Restart { service } => operate(service, Operation::Restart),
        Action::Start { service } => {
            operate(service, Operation::Enable { target: None, only: false })
        }
        Action::Stop { service } => operate(service, Operation::Disable),
        Action::Standby { node } => nodes(node).map(|id| Change::Standby(id, true)).collect(),
        Action::Unstandby { node } => nodes(node).map(|id| Change::Standby(id, false)).collect(),
        Action::Confirm { node, .. } => nodes(node).map(Change::Fence).collect(),
        Action::Maintenance { on } => vec![Change::Maintenance(*on)],
    }
}

/// The effect of a action on each service, as `cluster` predicts it.
fn effects(state: &ClusterState, action: &Action) -> Markup {
    let Some(view) = state.services() else {
        return html! { p.refusal { "The effect on the services is unknown." } };
    };
    let predicted = forecast(view, &changes(view, action));
    let is_guarded =
        matches!(action, Action::Move { .. } | Action::Restart { .. } | Action::Standby { .. });
    let is_refused =
        predicted.refusal.is_some() || is_guarded && predicted.stranded().next().is_some();
    let vacated = if let Action::Standby { node } = action { Some(node) } else { None };
    let mut staying = predicted.after.facts();
    staying.retain(|it| vacated.is_some() && it.owner.as_ref() == vacated);
    html! {
        @if predicted.effects.is_empty() { p { "No service starts, stops or moves now." } }
        @for effect in &predicted.effects {
            p.refusal[matches!(effect.kind, EffectKind::Stranded(_))] { bdi { (effect) } "." }
        }
        @for service in staying { p.refusal { bdi { (service.name) } " cannot leave it now." } }
        @if is_refused { p.refusal { "In this state, the cluster will refuse the action." } }
    }
}

fn consequences(state: &ClusterState, action: &Action) -> Markup {
    let effects = effects(state, action);
    match action {
        Action::Move { .. } => html! { p { "With the best other node:" } (effects) },
        Action::Restart { .. } | Action::Unstandby { .. } => effects,
        Action::Start { service } => html! {
            @for known in facts(state).iter().filter(|it| it.name == *service) {
                p { "It is " (known.state) ": " (known.reason) }
            }
            (effects)
        },
        Action::Stop { .. } => {
            html! { (effects) p { "It stays stopped until somebody starts it." } }
        }
        Action::Standby { .. } => html! {
            (effects)
            p { "No service starts there until somebody ends the standby." }
        },
        Action::Maintenance { on: true } => html! {
            p { "Services keep running, and are still checked." }
            p.refusal { "Until the mode ends, none is restarted or moved, even if its node fails." }
        },
        Action::Maintenance { on: false } => html! {
            p { "The nodes check which services run, and start those that are missing." }
            (effects)
        },
        Action::Confirm { node, .. } => html! {
            p.refusal {
                "Only if you have made sure that the machine is really off: its power is cut, or "
                "somebody has seen it."
            }
            p {
                "Other nodes then start the services of " bdi { (node) } ". If it still runs, both "
                "write to the same data and destroy it. That it does not answer proves nothing."
            }
            (effects)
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
        Action::Restart { .. }
        | Action::Start { .. }
        | Action::Stop { .. }
        | Action::Standby { .. }
        | Action::Unstandby { .. }
        | Action::Maintenance { .. } => Markup::default(),
    }
}
