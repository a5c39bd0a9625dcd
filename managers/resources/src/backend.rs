//! Maps resources to their backends: the agent, init script or systemd unit that starts, stops and
//! checks a resource, and its parameters.
//!
//! The table in [`confdb::resources`] contains the mapping. This module computes the parameters
//! that depend on several attributes. An unsupported resource becomes [`ResourceBackend::Missing`]
//! with a hint for the operator.

mod disks;
pub mod local;
pub mod ocf;
mod servers;

use std::path::PathBuf;
use std::time::Duration;

use confdb::resources::{self, Backend, Effect, Parameters, ResourceType};

use crate::types::{Action, Type, Types};

/// Backend of a resource.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ResourceBackend {
    /// None: the resource only groups others.
    Nothing,
    /// OCF resource agent.
    Ocf {
        agent: String,
        /// Parameters, passed as `OCF_RESKEY_` variables.
        parameters: Vec<(String, String)>,
    },
    /// Path of an init script.
    Script(PathBuf),
    /// Name of a systemd unit.
    Unit(String),
    /// The primary of a database, which its keeper runs.
    Database(postgresql::Instance),
    /// Path of a custom rgmanager agent. It receives all attributes.
    Own(PathBuf),
    /// The resource cannot be started. Contains the reason and a hint for the operator.
    Missing(String),
}

/// Attributes of a resource by name, without empty values.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Attributes(pub Vec<(String, String)>);

impl Attributes {
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&str> {
        let found = self.0.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| value.as_str())
    }

    /// Whether the attribute is a true value, such as `yes` or `1`.
    #[must_use]
    pub fn is_yes(&self, name: &str) -> bool {
        self.get(name).and_then(confdb::boolean::parse_bool) == Some(true)
    }

    /// Converts the attributes to parameters of the agent.
    fn parameters(&self, kind: &ResourceType) -> Vec<(String, String)> {
        let given = kind.attributes.iter().filter_map(|it| match it.effect {
            Effect::Parameter(parameter) => Some(pair(parameter, self.get(it.name)?)),
            Effect::Manager | Effect::Timeout(_) | Effect::Ignored { .. } => None,
        });
        given.collect()
    }
}

fn pair(name: &str, value: impl Into<String>) -> (String, String) {
    (name.to_owned(), value.into())
}

/// Determines the backend of a resource.
pub(crate) fn find(kind: &Type, name: &str, given: &Attributes) -> ResourceBackend {
    if let Some(program) = &kind.program {
        return ResourceBackend::Own(program.clone());
    }
    let Some(known) = resources::find(&kind.name) else {
        return ResourceBackend::Missing(format!("there is no agent for {}", kind.name));
    };
    match known.backend {
        Backend::Group => ResourceBackend::Nothing,
        Backend::Script => ResourceBackend::Script(given.get("file").unwrap_or_default().into()),
        Backend::Unit => ResourceBackend::Unit(unit(name)),
        Backend::Keeper if given.get("min_copies").is_some_and(|it| !["1", "2"].contains(&it)) => {
            ResourceBackend::Missing("min_copies can be 1 or 2".to_owned())
        }
        Backend::Keeper => match name.parse() {
            Ok(instance) => ResourceBackend::Database(instance),
            Err(why) => ResourceBackend::Missing(why.to_string()),
        },
        Backend::Unsupported(why) => ResourceBackend::Missing(why.to_owned()),
        Backend::Agent(agent, parameters) => agent_backend(known, agent, parameters, name, given),
        Backend::Server(_, Some((agent, parameters))) if !given.parameters(known).is_empty() => {
            agent_backend(known, agent, parameters, name, given)
        }
        Backend::Server(script, _) => {
            ResourceBackend::Script(format!("/etc/init.d/{script}").into())
        }
    }
}

fn agent_backend(
    kind: &ResourceType,
    agent: &str,
    usual: Parameters,
    name: &str,
    given: &Attributes,
) -> ResourceBackend {
    let mut parameters = match kind.name {
        "ip" => address(given),
        "vm" => servers::machine(name, given),
        other => disks::computed(other, given)
            .or_else(|| servers::computed(other, name, given))
            .unwrap_or_default(),
    };
    parameters.extend(given.parameters(kind));
    for (name, value) in usual {
        if parameters.iter().all(|(known, _)| known != name) {
            parameters.push(pair(name, *value));
        }
    }
    ResourceBackend::Ocf { agent: agent.to_owned(), parameters }
}

/// Increases the timeouts of actions according to attributes such as `shutdown_wait`.
pub(crate) fn raise_timeouts(kind: &str, given: &Attributes, actions: &mut [Action]) {
    /// Time for the work of the agent before and after the wait.
    const MARGIN: Duration = Duration::from_secs(30);
    for it in resources::find(kind).map_or(&[][..], |kind| kind.attributes) {
        let Effect::Timeout(name) = it.effect else { continue };
        let seconds = given.get(it.name).and_then(|text| text.parse().ok()).unwrap_or(0);
        let least = Duration::from_secs(seconds) + MARGIN;
        for action in actions.iter_mut().filter(|action| seconds > 0 && action.name == name) {
            action.limit = action.limit.max(least);
        }
    }
}

/// Appends `.service` to a unit name without a suffix, like `systemctl`.
fn unit(name: &str) -> String {
    let known = [".service", ".target", ".mount", ".socket", ".timer", ".path", ".slice", ".swap"];
    let has = known.iter().any(|suffix| name.ends_with(suffix));
    if has { name.to_owned() } else { format!("{name}.service") }
}

fn address(given: &Attributes) -> Vec<(String, String)> {
    let address = given.get("address").unwrap_or_default();
    let (ip, prefix) = match address.split_once('/') {
        Some((ip, prefix)) => (ip, Some(prefix)),
        None => (address, None),
    };
    let mut parameters = vec![pair("ip", ip.trim())];
    parameters.extend(prefix.map(|prefix| pair("cidr_netmask", prefix.trim())));
    // Duplicate address detection, which rgmanager always does. It takes two seconds.
    if given.get("run_arping").and_then(confdb::boolean::parse_bool) != Some(false) {
        parameters.push(pair("run_arping", "true"));
    }
    parameters
}

/// Backend of an `<ocf>` element, which names its agent.
pub(crate) fn agent(types: &Types, agent: &str, given: &Attributes) -> ResourceBackend {
    match types.agent(agent) {
        Err(Some(why)) => ResourceBackend::Missing(why.to_owned()),
        Ok(_) | Err(None) => {
            let own = |(name, _): &&(String, String)| {
                let takes = types.agent(agent).is_ok_and(|metadata| metadata.takes(name));
                name != "type" && (name != "name" || takes)
            };
            let parameters = given.0.iter().filter(own).cloned().collect();
            ResourceBackend::Ocf { agent: agent.to_owned(), parameters }
        }
    }
}

#[cfg(test)]
mod tests;
