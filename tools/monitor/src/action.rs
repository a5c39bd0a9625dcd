//! The actions that the page offers to an operator, and the commands that run them.
//!
//! An action runs `cluster`, as an operator does in a shell, so it passes the same gate. Names are
//! passed as separate arguments, and no shell is involved.

use std::collections::BTreeMap;
use std::fmt;

use control::{Goal, Phase};
use health::{Remedy, Service};
use serde::{Deserialize, Serialize};
use services::shell::control::ServiceView;

use crate::state::ClusterState;

const PROGRAM: &str = "cluster";

/// Fields of a form or of a query.
pub(crate) type Fields = BTreeMap<String, String>;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Move a service to a node; to the best other one if there is no name.
    Move { service: String, to: Option<String> },
    /// Restart a service on its node.
    Restart { service: String },
    /// Start a service that is disabled or has failed.
    Start { service: String },
    /// Disable a service or a clone.
    Stop { service: String },
    /// Move all services away from a node, and let none start there.
    Standby { node: String },
    /// Let services run on a node again.
    Unstandby { node: String },
    /// Begin or end the maintenance mode.
    Maintenance { on: bool },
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
            "stop" => Self::Stop { service: service? },
            "standby" => Self::Standby { node: node? },
            "unstandby" => Self::Unstandby { node: node? },
            "maintenance" => Self::Maintenance { on: text("on")?.parse().ok()? },
            "confirm" => {
                Self::Confirm { node: node?, incarnation: text("incarnation")?.parse().ok()? }
            }
            _ => return None,
        })
    }

    /// The fields that [`Self::from_fields`] reads.
    #[must_use]
    pub fn fields(&self) -> Vec<(&'static str, String)> {
        let (word, subject) = match self {
            Self::Move { service, .. } => ("move", ("service", service.clone())),
            Self::Restart { service } => ("restart", ("service", service.clone())),
            Self::Start { service } => ("start", ("service", service.clone())),
            Self::Stop { service } => ("stop", ("service", service.clone())),
            Self::Standby { node } => ("standby", ("node", node.clone())),
            Self::Unstandby { node } => ("unstandby", ("node", node.clone())),
            Self::Maintenance { on } => ("maintenance", ("on", on.to_string())),
            Self::Confirm { node, .. } => ("confirm", ("node", node.clone())),
        };
        let mut fields = vec![("do", word.to_owned()), subject];
        if let Self::Confirm { incarnation, .. } = self {
            fields.push(("incarnation", incarnation.to_string()));
        }
        if let Self::Move { to: Some(node), .. } = self {
            fields.push(("to", node.clone()));
        }
        fields
    }

    /// The affected node and service.
    pub const fn subject(&self) -> (Option<&str>, Option<&str>) {
        match self {
            Self::Move { service, .. }
            | Self::Restart { service }
            | Self::Start { service }
            | Self::Stop { service } => (None, Some(service.as_str())),
            Self::Standby { node } | Self::Unstandby { node } | Self::Confirm { node, .. } => {
                (Some(node.as_str()), None)
            }
            Self::Maintenance { .. } => (None, None),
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
            Self::Stop { service } => vec!["service", "disable", "--", service],
            Self::Standby { node } => vec!["standby", "--", node],
            Self::Unstandby { node } => vec!["unstandby", "--", node],
            Self::Maintenance { on } => vec!["maintenance", switch(*on)],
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
            Self::Stop { .. } => "Stop",
            Self::Standby { .. } => "Standby",
            Self::Unstandby { .. } => "End standby",
            Self::Maintenance { on: true } => "Begin maintenance",
            Self::Maintenance { on: false } => "End maintenance",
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
    pub fn for_service(view: &ServiceView, service: &Service) -> Vec<Self> {
        let name = || service.name.clone();
        if !view.acting || view.services.is_held(&service.name) {
            return Vec::new();
        }
        let mut actions = Vec::new();
        let remedy = view.services.remedy(&service.name, &view.members);
        if [Remedy::Enable(name()), Remedy::Recover(name())].map(Some).contains(&remedy) {
            actions.push(Self::Start { service: name() });
        } else if service.is_running() {
            if !targets(view, service).is_empty() {
                actions.push(Self::Move { service: name(), to: None });
            }
            actions.push(Self::Restart { service: name() });
        }
        // Disabling a failed service would confirm that nothing of it runs.
        let record = view.services.services().get(&service.name);
        if record.is_some_and(|it| it.goal != Goal::Off && it.phase != Phase::Failed) {
            actions.push(Self::Stop { service: name() });
        }
        actions
    }

    /// The actions for a whole clone: those that make sense for one of its instances.
    pub fn for_clone(view: &ServiceView, name: &str, instances: &[&Service]) -> Vec<Self> {
        let offered: Vec<Self> =
            instances.iter().flat_map(|it| Self::for_service(view, it)).collect();
        let all = |service: &str| {
            let [start, restart, service] = [service; 3].map(str::to_owned);
            [
                Self::Start { service: start },
                Self::Restart { service: restart },
                Self::Stop { service },
            ]
        };
        let is_offered = |action: &Self| offered.iter().any(|it| it.label() == action.label());
        // Disabling the clone would confirm that nothing of a failed instance runs.
        let mut records = instances.iter().filter_map(|it| view.services.services().get(&it.name));
        let has_failed = records.any(|it| it.phase == Phase::Failed);
        let is_safe = |action: &Self| !(has_failed && matches!(action, Self::Stop { .. }));
        all(name).into_iter().filter(is_offered).filter(is_safe).collect()
    }

    /// The action that makes sense for a node in its present state.
    #[must_use]
    pub fn for_node(state: &ClusterState, node: &client::Node) -> Option<Self> {
        let (name, is_member) = (node.name.clone(), health::picture::is_there(node));
        if !is_member && let Some(confirmation) = Self::for_lost_node(state, node) {
            return Some(confirmation);
        }
        let policies = state.services().filter(|view| view.acting)?.services.policies();
        if policies.nodes.get(&node.id)?.standby {
            Some(Self::Unstandby { node: name })
        } else {
            is_member.then_some(Self::Standby { node: name })
        }
    }

    /// The confirmation that a node is off, if the cluster waits for it.
    fn for_lost_node(state: &ClusterState, node: &client::Node) -> Option<Self> {
        let name = || node.name.clone();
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

    pub fn for_cluster(view: &ServiceView) -> Option<Self> {
        view.acting.then(|| Self::Maintenance { on: !view.services.policies().maintenance })
    }

    /// Whether the page offers this action in the present state.
    pub fn is_offered(&self, state: &ClusterState) -> bool {
        let nodes = state.picture().into_iter().flat_map(|picture| &picture.nodes);
        let mut offered: Vec<Self> = nodes.filter_map(|node| Self::for_node(state, node)).collect();
        if let Some(view) = state.services() {
            let (services, name) = (view.facts(), self.subject().1.unwrap_or_default());
            let instances = services.iter().filter(|it| it.clone_name() == Some(name));
            offered.extend(Self::for_clone(view, name, &instances.collect::<Vec<_>>()));
            let own = services.iter().filter(|it| it.name == name);
            offered.extend(own.flat_map(|it| Self::for_service(view, it)));
            if offered.contains(&Self::Move { service: name.to_owned(), to: None }) {
                let own = services.iter().filter(|it| it.name == name);
                let to = |node| Self::Move { service: name.to_owned(), to: Some(node) };
                offered.extend(own.flat_map(|it| targets(view, it)).map(to));
            }
            offered.extend(Self::for_cluster(view));
        }
        offered.contains(self)
    }
}

const fn switch(on: bool) -> &'static str {
    if on { "on" } else { "off" }
}

fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(letters).collect()
}

/// Names of the other nodes that can run the service now.
#[must_use]
pub(crate) fn targets(view: &ServiceView, service: &Service) -> Vec<String> {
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
            Self::Stop { service } => write!(f, "stop {service}"),
            Self::Standby { node } => write!(f, "put {node} in standby"),
            Self::Unstandby { node } => write!(f, "end the standby of {node}"),
            Self::Maintenance { on } => write!(f, "turn maintenance mode {}", switch(*on)),
            Self::Confirm { node, .. } => write!(f, "confirm that {node} is off"),
        }
    }
}

#[cfg(test)]
mod tests;
