//! The actions that the page offers to an operator, and the commands that run them.
//!
//! An action runs `cluster`, as an operator does in a shell, so it passes the same gate. Names are
//! passed as separate arguments, and no shell is involved. [`crate::task`] has further actions.

use std::collections::BTreeMap;
use std::fmt;

use health::Remedy;
use serde::{Deserialize, Serialize};
use services::shell::control::ServiceView;

use crate::state::ClusterState;

pub(crate) const PROGRAM: &str = "cluster";

/// Fields of a form or of a query.
pub type Fields = BTreeMap<String, String>;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Move a service to a node; to the best other one if there is no name.
    Move { service: String, to: Option<String> },
    /// Restart a service on its node.
    Restart { service: String },
    /// Start a service that is disabled or has failed.
    Start { service: String },
    /// Move all services away from a node, and let none start there.
    Standby { node: String },
    /// Confirm that a lost node is off. The incarnation tells this loss from later ones.
    Confirm { node: String, incarnation: u64 },
}

impl Action {
    /// Reads an action from a form or a query.
    #[must_use]
    pub fn from_fields(fields: &Fields) -> Option<Self> {
        let text = |name: &str| fields.get(name).filter(|it| !it.is_empty()).cloned();
        let (service, node) = (text("service"), text("node"));
        Some(match fields.get("do")?.as_str() {
            "move" => Self::Move { service: service?, to: text("to") },
            "restart" => Self::Restart { service: service? },
            "start" => Self::Start { service: service? },
            "standby" => Self::Standby { node: node? },
            "confirm" => {
                Self::Confirm { node: node?, incarnation: text("incarnation")?.parse().ok()? }
            }
            _ => return None,
        })
    }

    /// The fields that [`Self::from_fields`] reads. The target of a move is not among them.
    #[must_use]
    pub fn fields(&self) -> Vec<(&'static str, String)> {
        let (word, subject) = match self {
            Self::Move { service, .. } => ("move", ("service", service)),
            Self::Restart { service } => ("restart", ("service", service)),
            Self::Start { service } => ("start", ("service", service)),
            Self::Standby { node } => ("standby", ("node", node)),
            Self::Confirm { node, .. } => ("confirm", ("node", node)),
        };
        let mut fields = vec![("do", word.to_owned()), (subject.0, subject.1.clone())];
        if let Self::Confirm { incarnation, .. } = self {
            fields.push(("incarnation", incarnation.to_string()));
        }
        fields
    }

    /// The affected node.
    #[must_use]
    pub const fn node(&self) -> Option<&str> {
        match self {
            Self::Standby { node } | Self::Confirm { node, .. } => Some(node.as_str()),
            Self::Move { .. } | Self::Restart { .. } | Self::Start { .. } => None,
        }
    }

    /// The affected service.
    #[must_use]
    pub const fn service(&self) -> Option<&str> {
        match self {
            Self::Move { service, .. } | Self::Restart { service } | Self::Start { service } => {
                Some(service.as_str())
            }
            Self::Standby { .. } | Self::Confirm { .. } => None,
        }
    }

    /// The program and its arguments.
    #[must_use]
    pub fn command(&self) -> (&'static str, Vec<&str>) {
        // After `--`, a name that begins with a hyphen is no option.
        let arguments = match self {
            Self::Move { service, to } => {
                ["service", "move", "--", service].into_iter().chain(to.as_deref()).collect()
            }
            Self::Restart { service } => vec!["service", "restart", "--", service],
            Self::Start { service } => vec!["service", "enable", "--", service],
            Self::Standby { node } => vec!["standby", "--", node],
            Self::Confirm { node, .. } => vec!["fence", "confirm", "--", node],
        };
        (PROGRAM, arguments)
    }

    /// Text of the button.
    #[must_use]
    pub const fn label(&self) -> &'static str {
        match self {
            Self::Move { .. } => "Move",
            Self::Restart { .. } => "Restart",
            Self::Start { .. } => "Start",
            Self::Standby { .. } => "Standby",
            Self::Confirm { .. } => "Confirm that it is off",
        }
    }

    /// The action as a title or a button: `Restart service:www`.
    #[must_use]
    pub fn sentence(&self) -> String {
        capitalized(&self.to_string())
    }

    /// The actions that make sense for a service in its present state.
    #[must_use]
    pub fn for_service(view: &ServiceView, service: &health::Service) -> Vec<Self> {
        let name = || service.name.clone();
        if !view.acting || view.services.is_held(&service.name) {
            return Vec::new();
        }
        let remedy = view.services.remedy(&service.name, &view.members);
        if [Remedy::Enable(name()), Remedy::Recover(name())].map(Some).contains(&remedy) {
            return vec![Self::Start { service: name() }];
        }
        if !service.is_running() {
            return Vec::new();
        }
        let restart = Self::Restart { service: name() };
        if targets(view, service).is_empty() {
            return vec![restart];
        }
        vec![Self::Move { service: name(), to: None }, restart]
    }

    /// The action that makes sense for a node in its present state.
    #[must_use]
    pub fn for_node(state: &ClusterState, node: &client::Node) -> Option<Self> {
        let name = || node.name.clone();
        if client::picture::is_there(node) {
            let view = state.services().filter(|view| view.acting)?;
            let policy = view.services.policies().nodes.get(&node.id)?;
            return (!policy.standby).then(|| Self::Standby { node: name() });
        }
        let known = state.fencing()?.domain.nodes().get(&node.id).filter(|it| !it.member)?;
        let has_failed = known.victim.as_ref().is_some_and(|victim| victim.attempt > 0);
        let confirm = Some(Remedy::Confirm(name()));
        let is_awaited = || {
            state.services().is_some_and(|ServiceView { services, members, .. }| {
                services.services().keys().any(|it| services.remedy(it, members) == confirm)
            })
        };
        (has_failed || is_awaited())
            .then(|| Self::Confirm { node: name(), incarnation: known.incarnation })
    }

    /// Whether the page offers this action in the present state, with any target.
    #[must_use]
    pub fn is_offered(&self, state: &ClusterState) -> bool {
        let same = |other: &Self| self.fields() == other.fields();
        let services = state.services().is_some_and(|view| {
            view.facts().iter().any(|it| Self::for_service(view, it).iter().any(same))
        });
        let nodes = state.picture().map(|picture| picture.nodes.as_slice()).unwrap_or_default();
        services || nodes.iter().filter_map(|node| Self::for_node(state, node)).any(|it| same(&it))
    }
}

pub(crate) fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(letters).collect()
}

/// Names of the other nodes that can run the service now.
#[must_use]
pub fn targets(view: &ServiceView, service: &health::Service) -> Vec<String> {
    let nodes = view.explain(&service.name).nodes.into_iter();
    let others = nodes.filter(|(node, why)| why.is_empty() && service.owner.as_ref() != Some(node));
    others.map(|(node, _)| node).collect()
}

/// For the log and the list of actions.
impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Move { service, to: None } => write!(f, "move {service}"),
            Self::Move { service, to: Some(node) } => write!(f, "move {service} to {node}"),
            Self::Restart { service } => write!(f, "restart {service}"),
            Self::Start { service } => write!(f, "start {service}"),
            Self::Standby { node } => write!(f, "put {node} in standby"),
            Self::Confirm { node, .. } => write!(f, "confirm that {node} is off"),
        }
    }
}

#[cfg(test)]
mod tests;
