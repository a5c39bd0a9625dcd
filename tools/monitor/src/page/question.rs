//! The question before an action: its predicted effect, and the form that confirms it.
//!
//! The form contains a digest of the effect. The server builds the question again when the form
//! arrives, and runs the action only if the digest is still the same.

use control::forecast::{Change, EffectKind, Forecast, forecast};
use control::{Operation, Phase};
use form_urlencoded::Serializer;
use maud::{Markup, html};
use ring::digest::{SHA256, digest};
use services::shell::control::ServiceView;

use super::forms::{back_button, form_page};
use super::operator;
use crate::action::{Action, targets};
use crate::judgement::Judgement;
use crate::state::ClusterState;

/// The field of a form that contains its hidden fields, encoded as a query.
pub(crate) const ENCODED_FIELDS: &str = "fields";

/// The field with the digest of the effect that was shown.
pub(crate) const EFFECT: &str = "effect";

/// The field that tells a repeated form from the answer to another question.
pub(crate) const QUESTION_ID: &str = "question";

/// An action with its effect in one state of the cluster.
pub(crate) struct Question {
    /// A possible move always names its target.
    pub(crate) action: Action,
    effect: Markup,
    /// Why the action is not possible.
    refusal: Option<String>,
    /// Moves of the same service to the other nodes.
    alternatives: Vec<Action>,
}

impl Question {
    /// `now` is the Unix time.
    pub(crate) fn new(state: &ClusterState, action: Action, now: i64) -> Self {
        let judgement = Judgement::of(state, now);
        let changed = || "the state of the cluster has changed".to_owned();
        let obstacle = judgement.obstacle().map(|problem| problem.what.clone());
        let refusal = obstacle.or_else(|| (!action.is_offered(state)).then(changed));
        if refusal.is_some() {
            return Self { action, effect: Markup::default(), refusal, alternatives: Vec::new() };
        }
        let Some(view) = state.services() else {
            let unknown = html! { p.refusal { "The effect on the services is unknown." } };
            let effect = consequences(&judgement, &action, unknown);
            return Self { action, effect, refusal, alternatives: Vec::new() };
        };
        let action = with_target(view, action);
        let predicted = forecast(view, &changes(view, &action));
        Self {
            effect: consequences(&judgement, &action, effects(&predicted, &action)),
            refusal: predicted_refusal(&predicted, &action),
            alternatives: alternatives(view, &judgement, &action),
            action,
        }
    }

    fn digest(&self) -> String {
        const_hex::encode(digest(&SHA256, self.effect.0.as_bytes()))
    }

    /// Whether the action is possible, and has the effect with this digest.
    pub(crate) fn has_effect(&self, shown: &str) -> bool {
        self.refusal.is_none() && self.digest() == shown
    }

    /// Renders the page. `id` differs for each page, and `notice` precedes the effect.
    pub(crate) fn render(&self, id: i64, notice: Option<&str>) -> String {
        let content = html! {
            @if let Some(notice) = notice { p.refusal role="alert" { (notice) } }
            (self.effect)
            @if let Some(why) = &self.refusal {
                p.refusal { "This is not possible now: " (why) "." }
                (back_button())
            } @else {
                (self.form(id))
            }
            @if !self.alternatives.is_empty() {
                h2 { "Other nodes" }
                ul #alternatives {
                    @for other in &self.alternatives {
                        li { a href=(operator::address(other)) { bdi { (other.sentence()) } } }
                    }
                }
            }
        };
        form_page(&format!("{}?", self.action.sentence()), &content)
    }

    fn form(&self, id: i64) -> Markup {
        let own = [(EFFECT, self.digest()), (QUESTION_ID, id.to_string())];
        let fields = self.action.fields().into_iter().chain(own);
        let encoded = Serializer::new(String::new()).extend_pairs(fields).finish();
        html! {
            form method="post" action="act" {
                // A browser would change the line breaks in the value of a field.
                input type="hidden" name=(ENCODED_FIELDS) value=(encoded);
                @if let Action::Confirm { node, .. } = &self.action {
                    label.sure {
                        input type="checkbox" name="sure" value="yes" required;
                        span { "I have made sure that " bdi { (node) } " is off" }
                    }
                }
                button { (self.action.sentence()) }
                a href="./" { "Cancel" }
            }
        }
    }
}

/// Gives a move the target that the cluster would choose now, so that it cannot choose another one
/// later.
fn with_target(view: &ServiceView, action: Action) -> Action {
    let Action::Move { service, to: None } = &action else { return action };
    let effects = forecast(view, &changes(view, &action)).effects;
    let own = effects.into_iter().find(|it| it.service == *service).map(|it| it.kind);
    let Some(EffectKind::Moves(node)) = own else { return action };
    Action::Move { service: service.clone(), to: Some(node) }
}

fn alternatives(view: &ServiceView, judgement: &Judgement, action: &Action) -> Vec<Action> {
    let Action::Move { service, .. } = action else { return Vec::new() };
    let own = judgement.services.iter().filter(|it| it.name == *service);
    let nodes = own.flat_map(|it| targets(view, it));
    let moves = nodes.map(|node| Action::Move { service: service.clone(), to: Some(node) });
    moves.filter(|other| other != action).collect()
}

/// The changes that `cluster` passes to its gate for an action.
fn changes(view: &ServiceView, action: &Action) -> Vec<Change> {
    let services = &view.services;
    let operate = |name: &String, operation| {
        let is_needed = |phase| operation != Operation::Restart || phase == Phase::Started;
        let mut parts =
            Vec::from_iter(services.instances(name).filter(|(_, it)| is_needed(it.phase)));
        parts.extend(services.services().get_key_value(name));
        // The instance with the primary restarts last.
        let primary = services.primary_of(name).filter(|_| operation == Operation::Restart);
        let owner = primary.and_then(|it| services.services().get(it)?.owner);
        parts.sort_by_key(|(_, it)| owner.is_some() && it.owner == owner);
        parts.into_iter().map(|(name, _)| Change::Operate(name.clone(), operation)).collect()
    };
    let id = |name: &String| {
        let mut all = services.policies().nodes.iter();
        all.find(|(_, node)| node.name == *name).map(|(id, _)| *id)
    };
    match action {
        Action::Move { service, to } => {
            operate(service, Operation::Relocate { target: to.as_ref().and_then(id) })
        }
        Action::Restart { service } => operate(service, Operation::Restart),
        Action::Start { service } => {
            operate(service, Operation::Enable { target: None, only: false })
        }
        Action::Stop { service } => operate(service, Operation::Disable),
        Action::Standby { node } => Vec::from_iter(id(node).map(|id| Change::Standby(id, true))),
        Action::Unstandby { node } => Vec::from_iter(id(node).map(|id| Change::Standby(id, false))),
        Action::Confirm { node, .. } => Vec::from_iter(id(node).map(Change::Fence)),
        Action::Maintenance { on } => vec![Change::Maintenance(*on)],
    }
}

/// The services that stay on a node although it is put in standby.
fn staying(predicted: &Forecast, action: &Action) -> Vec<health::Service> {
    let Action::Standby { node } = action else { return Vec::new() };
    predicted.after.facts().into_iter().filter(|it| it.owner.as_ref() == Some(node)).collect()
}

/// Why the gate of `cluster` would refuse the action. The page cannot override the gate.
fn predicted_refusal(predicted: &Forecast, action: &Action) -> Option<String> {
    let may_strand = match action {
        // These are the ways out of trouble, which the gate never refuses.
        Action::Unstandby { .. } | Action::Maintenance { .. } | Action::Confirm { .. } => {
            return None;
        }
        Action::Stop { .. } => true,
        Action::Move { .. }
        | Action::Restart { .. }
        | Action::Start { .. }
        | Action::Standby { .. } => false,
    };
    let services = &predicted.after.services;
    if let Some(id) = services.unresponsive().iter().next() {
        return Some(format!("rgmanager does not answer on {}", services.policies().name(*id)));
    }
    if let Some((service, code)) = &predicted.refusal {
        return Some(format!("rgmanager would answer \"{}\" for {service}", code.describe().1));
    }
    if let Some(effect) = predicted.stranded().find(|_| !may_strand) {
        return Some(format!("{} would stop", effect.service));
    }
    let is_stuck = |it: &health::Service| {
        let record = services.services().get(&it.name);
        record.is_some_and(|it| it.frozen || it.phase == Phase::Failed)
    };
    let stuck = staying(predicted, action).into_iter().find(is_stuck);
    stuck.filter(|_| !services.policies().maintenance).map(|it| format!("{} would stay", it.name))
}

/// The effect of an action on each service, as `cluster` predicts it.
fn effects(predicted: &Forecast, action: &Action) -> Markup {
    let is_deferred = predicted.after.services.policies().maintenance;
    let staying = staying(predicted, action);
    html! {
        @if predicted.effects.is_empty() && staying.is_empty() && predicted.refusal.is_none() {
            p { "No service starts, stops or moves now." }
        }
        @for effect in &predicted.effects {
            p.refusal[matches!(effect.kind, EffectKind::Stranded(_))] { bdi { (effect) } "." }
        }
        @for service in staying {
            p.refusal {
                bdi { (service.name) }
                @if is_deferred { " stays there until the maintenance mode ends." }
                @else if service.frozen { " is frozen, and cannot leave it." }
                @else { " cannot leave it now." }
            }
        }
    }
}

/// Surrounds the `effects` on the services with the explanation of the action.
fn consequences(judgement: &Judgement, action: &Action, effects: Markup) -> Markup {
    match action {
        Action::Move { .. } | Action::Restart { .. } | Action::Unstandby { .. } => effects,
        Action::Start { service } => html! {
            @for known in judgement.services.iter().filter(|it| it.name == *service) {
                p { "It is " (known.state) ": " (known.summary) }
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
