//! Resource types: attributes, nesting rules, actions and timeouts.
//!
//! The types of rgmanager are built in ([`known`]). Custom agents and OCF agents are queried for
//! their metadata. Only programs that contain the word `meta-data` are executed, because the
//! directory also contains others, and some of those reboot the machine.

mod agent_metadata;
pub mod known;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use agents::Metadata;

pub use self::agent_metadata::Folders;

/// Resource type, such as `ip`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Type {
    /// Name of the configuration element.
    pub name: String,
    pub attributes: Vec<Attribute>,
    /// Nesting rules. Types without a rule may be nested too.
    pub children: Vec<Child>,
    /// Actions with their timeouts.
    pub actions: Vec<Action>,
    /// Maximum number of references to one resource in all services. `None` is unlimited.
    pub most: Option<u32>,
    /// Path of the custom agent, if this is not a built-in type.
    pub program: Option<PathBuf>,
}

/// Attribute of a resource type.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Attribute {
    pub name: String,
    /// Default value.
    pub preset: Option<String>,
    /// `type%attribute` or `attribute`: default value, inherited from an ancestor.
    pub inherit: Option<String>,
    /// Whether the attribute contains the name of the resource.
    pub primary: bool,
    /// Whether each resource of the type needs another value.
    pub unique: bool,
    pub required: bool,
    /// Whether the value can change without a restart of the resource.
    pub reconfig: bool,
}

/// Nesting rule for one type of child resources.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Child {
    /// Type of the child resources.
    pub kind: String,
    /// Start level: lower levels start first, and `None` starts last.
    pub start: Option<u8>,
    /// Stop level: lower levels stop first, and `None` stops before all levels.
    pub stop: Option<u8>,
    /// Whether resources of this type must not be nested here.
    pub forbidden: bool,
}

/// Action of a resource type.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Action {
    /// For example `start`, `stop`, `status`, `recover` or `reconfig`.
    pub name: String,
    /// Check level of `status`: higher levels are more thorough.
    pub depth: u32,
    /// Interval of a `status` check. Zero disables it.
    pub interval: Duration,
    /// Timeout.
    pub limit: Duration,
}

/// All resource types that are available on this host.
#[derive(Clone, Debug)]
pub struct Types {
    types: BTreeMap<String, Type>,
    /// Metadata of OCF agents by `provider:type`, or the error of the query.
    agents: BTreeMap<String, Result<Metadata, String>>,
    /// Modification times of the programs that were queried.
    queried: BTreeMap<PathBuf, SystemTime>,
}

impl Default for Types {
    fn default() -> Self {
        Self::new()
    }
}

impl Types {
    /// Creates the built-in types of rgmanager. [`Types::learn`] adds those of this host.
    #[must_use]
    pub fn new() -> Self {
        let types = known::types().map(|it| (it.name.clone(), it)).collect();
        Self { types, agents: BTreeMap::new(), queried: BTreeMap::new() }
    }

    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Type> {
        self.types.get(name)
    }

    /// All types, sorted by name.
    pub fn all(&self) -> impl Iterator<Item = &Type> {
        self.types.values()
    }

    /// Metadata of the OCF agent `provider:type`.
    ///
    /// # Errors
    /// The error of the query, or `None` if the agent was not queried.
    pub fn agent(&self, name: &str) -> Result<&Metadata, Option<&str>> {
        match self.agents.get(name) {
            Some(Ok(metadata)) => Ok(metadata),
            Some(Err(why)) => Err(Some(why)),
            None => Err(None),
        }
    }
}

impl Type {
    /// Converts the metadata of a custom rgmanager agent.
    #[must_use]
    pub fn of_agent(metadata: &Metadata, program: PathBuf) -> Self {
        let attributes = metadata.parameters().iter().map(|it| Attribute {
            name: it.name.clone(),
            preset: it.default().filter(|value| !value.is_empty()).map(str::to_owned),
            inherit: it.inherit.clone(),
            primary: it.is_primary(),
            unique: it.is_unique(),
            required: it.is_required(),
            reconfig: it.is_reconfigurable(),
        });
        let children = metadata.children().map(|it| Child {
            kind: it.kind.clone(),
            start: it.start(),
            stop: it.stop(),
            forbidden: it.is_forbidden(),
        });
        Self {
            name: metadata.name.clone(),
            attributes: attributes.collect(),
            children: children.collect(),
            actions: actions(metadata),
            most: metadata.most(),
            program: Some(program),
        }
    }

    /// Name of the attribute that contains the name of the resource.
    #[must_use]
    pub fn primary(&self) -> &str {
        let primary = self.attributes.iter().find(|attribute| attribute.primary);
        primary.map_or("name", |attribute| attribute.name.as_str())
    }

    /// Nesting rule for a type of child resources.
    #[must_use]
    pub fn child(&self, kind: &str) -> Option<&Child> {
        self.children.iter().find(|child| child.kind == kind)
    }
}

/// Converts the actions of an agent to the names of rgmanager: `monitor` becomes `status`.
#[must_use]
pub fn actions(metadata: &Metadata) -> Vec<Action> {
    let mut actions: Vec<Action> = Vec::new();
    for it in metadata.actions() {
        let name = if it.name == "monitor" { "status" } else { &it.name };
        if !["start", "stop", "status", "recover", "reconfig", "promote", "demote"].contains(&name)
        {
            continue;
        }
        let known = |action: &Action| action.name == name && action.depth == it.depth();
        if actions.iter().any(known) {
            continue;
        }
        actions.push(Action {
            name: name.to_owned(),
            depth: it.depth(),
            interval: it.interval().unwrap_or(Duration::ZERO),
            limit: it.timeout().filter(|it| !it.is_zero()).unwrap_or_else(|| usual(name)),
        });
    }
    actions
}

/// Default timeout of an action. There is no unlimited action, because a hanging agent would block
/// the service forever.
#[must_use]
pub fn usual(action: &str) -> Duration {
    Duration::from_secs(match action {
        "start" | "promote" => 300,
        "stop" | "demote" => 120,
        _ => 60,
    })
}

#[cfg(test)]
mod tests;
