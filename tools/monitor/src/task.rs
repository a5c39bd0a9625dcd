//! Everything that an operator can request on the page: an [`Action`], its opposite, or the
//! maintenance mode.

use std::fmt;

use control::{Goal, Phase, ServiceView};
use health::Service;
use serde::{Deserialize, Serialize};

use crate::action::{Action, Fields, PROGRAM, capitalized};
use crate::state::ClusterState;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Task {
    /// Disable a service or a clone.
    Stop {
        service: String,
    },
    Unstandby {
        node: String,
    },
    Maintenance {
        on: bool,
    },
    #[serde(untagged)]
    Action(Action),
}

impl From<Action> for Task {
    fn from(action: Action) -> Self {
        Self::Action(action)
    }
}

const fn switch(on: bool) -> &'static str {
    if on { "on" } else { "off" }
}

impl Task {
    /// Reads a task from a form or a query.
    pub(crate) fn from_fields(fields: &Fields) -> Option<Self> {
        let text = |name: &str| fields.get(name).filter(|it| !it.is_empty()).cloned();
        Some(match fields.get("do")?.as_str() {
            "stop" => Self::Stop { service: text("service")? },
            "unstandby" => Self::Unstandby { node: text("node")? },
            "maintenance" => Self::Maintenance { on: text("on")?.parse().ok()? },
            _ => Action::from_fields(fields)?.into(),
        })
    }

    /// The fields that [`Self::from_fields`] reads.
    pub(crate) fn fields(&self) -> Vec<(&'static str, String)> {
        let (word, subject) = match self {
            Self::Stop { service } => ("stop", ("service", service.clone())),
            Self::Unstandby { node } => ("unstandby", ("node", node.clone())),
            Self::Maintenance { on } => ("maintenance", ("on", on.to_string())),
            Self::Action(action) => return action.fields(),
        };
        vec![("do", word.to_owned()), subject]
    }

    /// The affected node and service.
    pub(crate) const fn subject(&self) -> (Option<&str>, Option<&str>) {
        match self {
            Self::Stop { service } => (None, Some(service.as_str())),
            Self::Unstandby { node } => (Some(node.as_str()), None),
            Self::Maintenance { .. } => (None, None),
            Self::Action(action) => (action.node(), action.service()),
        }
    }

    /// The program and its arguments.
    pub(crate) fn command(&self) -> (&'static str, Vec<&str>) {
        match self {
            Self::Stop { service } => (PROGRAM, vec!["service", "disable", "--", service]),
            Self::Unstandby { node } => (PROGRAM, vec!["unstandby", "--", node]),
            Self::Maintenance { on } => (PROGRAM, vec!["maintenance", switch(*on)]),
            Self::Action(action) => action.command(),
        }
    }

    /// Text of the button.
    pub(crate) const fn label(&self) -> &'static str {
        match self {
            Self::Stop { .. } => "Stop",
            Self::Unstandby { .. } => "End standby",
            Self::Maintenance { on: true } => "Begin maintenance",
            Self::Maintenance { on: false } => "End maintenance",
            Self::Action(action) => action.label(),
        }
    }

    pub(crate) fn sentence(&self) -> String {
        capitalized(&self.to_string())
    }

    /// The tasks that make sense for a service in its present state.
    pub(crate) fn for_service(view: &ServiceView, service: &Service) -> Vec<Self> {
        let mut tasks: Vec<Self> =
            Action::for_service(view, service).into_iter().map(Self::from).collect();
        // Disabling a failed service would confirm that nothing of it runs.
        let record = view.services.services().get(&service.name);
        let is_enabled = record.is_some_and(|it| it.goal != Goal::Off && it.phase != Phase::Failed);
        if is_enabled && view.acting && !view.services.is_held(&service.name) {
            tasks.push(Self::Stop { service: service.name.clone() });
        }
        tasks
    }

    /// The tasks for a whole clone: those that make sense for one of its instances.
    pub(crate) fn for_clone(view: &ServiceView, name: &str, instances: &[&Service]) -> Vec<Self> {
        let offered: Vec<Self> =
            instances.iter().flat_map(|it| Self::for_service(view, it)).collect();
        let all = |service: &str| {
            let [start, restart, service] = [service; 3].map(str::to_owned);
            [
                Action::Start { service: start }.into(),
                Action::Restart { service: restart }.into(),
                Self::Stop { service },
            ]
        };
        let is_offered = |task: &Self| offered.iter().any(|it| it.label() == task.label());
        // Disabling the clone would confirm that nothing of a failed instance runs.
        let mut records = instances.iter().filter_map(|it| view.services.services().get(&it.name));
        let has_failed = records.any(|it| it.phase == Phase::Failed);
        let is_safe = |task: &Self| !(has_failed && matches!(task, Self::Stop { .. }));
        all(name).into_iter().filter(is_offered).filter(is_safe).collect()
    }

    pub(crate) fn for_node(state: &ClusterState, node: &client::Node) -> Option<Self> {
        Action::for_node(state, node).map(Self::from).or_else(|| {
            let policies = state.services().filter(|view| view.acting)?.services.policies();
            policies.is_standby(node.id).then(|| Self::Unstandby { node: node.name.clone() })
        })
    }

    pub(crate) fn for_cluster(view: &ServiceView) -> Option<Self> {
        view.acting.then(|| Self::Maintenance { on: !view.services.policies().maintenance })
    }

    /// Whether the page offers this task in the present state, with any target.
    pub(crate) fn is_offered(&self, state: &ClusterState) -> bool {
        let nodes = state.picture().into_iter().flat_map(|picture| &picture.nodes);
        let mut offered: Vec<Self> = nodes.filter_map(|node| Self::for_node(state, node)).collect();
        if let Some(view) = state.services() {
            let (services, name) = (view.facts(), self.subject().1.unwrap_or_default());
            let instances = services.iter().filter(|it| it.clone_name() == Some(name));
            offered.extend(Self::for_clone(view, name, &instances.collect::<Vec<_>>()));
            let own = services.iter().filter(|it| it.name == name);
            offered.extend(own.flat_map(|it| Self::for_service(view, it)));
            offered.extend(Self::for_cluster(view));
        }
        offered.iter().any(|it| it.fields() == self.fields())
    }
}

/// For the log and the list of actions.
impl fmt::Display for Task {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Stop { service } => write!(f, "stop {service}"),
            Self::Unstandby { node } => write!(f, "end the standby of {node}"),
            Self::Maintenance { on } => write!(f, "turn maintenance mode {}", switch(*on)),
            Self::Action(action) => action.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use services::machine::{Command, Done, Outcome};

    use super::*;
    use crate::state::tests::services;

    #[test]
    fn a_clone_with_an_instance_that_did_not_stop_has_no_stop_button() {
        let offers_stop = |view: &ServiceView| {
            let tasks = Task::for_clone(view, "clone:web", &Vec::from_iter(&view.facts()));
            tasks.iter().any(|it| matches!(it, Task::Stop { .. }))
        };
        let mut view = services(false);
        let name = view.facts().remove(0).name;
        let mut policies = view.services.policies().clone();
        policies.version += 1;
        policies.services.insert("service:second".to_owned(), policies.services[&name].clone());
        policies.nodes.values_mut().for_each(|it| it.fenced = false);
        view.services.on_command(1, Command::Configure(Box::new(policies), 2));
        assert!(offers_stop(&view));

        for result in [Outcome::Broken(String::new()), Outcome::NotStopped(String::new())] {
            let generation = view.services.services()[&name].generation;
            let done = Done { service: name.clone(), generation, result, at: 3 };
            view.services.on_command(1, Command::Done(done));
        }
        assert_eq!(view.services.services()[&name].phase, Phase::Failed);
        assert!(!offers_stop(&view));
    }
}
