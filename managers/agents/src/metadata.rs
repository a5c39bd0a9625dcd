//! Metadata of fence agents and resource agents: parameters, actions and nesting rules, which an
//! agent prints as XML.
//!
//! Unknown elements and attributes are ignored, because vendors extend the format.

use std::time::Duration;

use serde::Deserialize;
use thiserror::Error;

use crate::call::{Call, run};

/// Timeout of the metadata action.
const METADATA_TIMEOUT: Duration = Duration::from_secs(20);

/// Maximum length of the metadata, in bytes.
const MAX_METADATA: usize = 2 << 20;

/// Parsed metadata of one agent.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
pub struct Metadata {
    #[serde(rename = "@name", default)]
    pub name: String,
    #[serde(rename = "@shortdesc", default)]
    short: String,
    #[serde(rename = "shortdesc", default)]
    shorter: Vec<Text>,
    #[serde(default)]
    parameters: Parameters,
    #[serde(default)]
    actions: Actions,
    #[serde(rename = "special", default)]
    special: Vec<Special>,
}

/// Parameter of an agent.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
pub struct Parameter {
    #[serde(rename = "@name")]
    pub name: String,
    #[serde(rename = "@required", default)]
    required: String,
    /// Old name of the parameter, which is still accepted.
    #[serde(rename = "@obsoletes")]
    pub obsoletes: Option<String>,
    /// `type%attribute`: default value, inherited from an enclosing resource.
    #[serde(rename = "@inherit")]
    pub inherit: Option<String>,
    #[serde(rename = "@primary", default)]
    primary: String,
    #[serde(rename = "@unique", default)]
    unique: String,
    #[serde(rename = "@reconfig", default)]
    reconfig: String,
    #[serde(default)]
    content: Content,
}

/// Action of an agent, with its recommended timeout and interval.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
pub struct Action {
    /// For example `off` or `monitor`.
    #[serde(rename = "@name")]
    pub name: String,
    #[serde(rename = "@automatic", default)]
    automatic: String,
    #[serde(rename = "@on_target", default)]
    on_target: String,
    #[serde(rename = "@timeout", default)]
    timeout: String,
    #[serde(rename = "@interval", default)]
    interval: String,
    #[serde(rename = "@depth", default)]
    depth: String,
}

/// Nesting rule of an rgmanager agent: how one type of child resources is started and stopped.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
pub struct Child {
    /// Type of the child resources.
    #[serde(rename = "@type")]
    pub kind: String,
    #[serde(rename = "@start", default)]
    start: String,
    #[serde(rename = "@stop", default)]
    stop: String,
    #[serde(rename = "@forbid", default)]
    forbid: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
struct Special {
    #[serde(default)]
    attributes: Vec<Traits>,
    #[serde(rename = "child", default)]
    children: Vec<Child>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
struct Traits {
    #[serde(rename = "@maxinstances", default)]
    most: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
struct Parameters {
    #[serde(rename = "parameter", default)]
    list: Vec<Parameter>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
struct Actions {
    #[serde(rename = "action", default)]
    list: Vec<Action>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
struct Content {
    #[serde(rename = "@default")]
    default: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
struct Text {
    #[serde(rename = "$text", default)]
    text: String,
}

#[derive(Debug, Error)]
pub enum MetadataError {
    /// The output is not valid metadata.
    #[error("its metadata cannot be read: {0}")]
    Unreadable(#[from] quick_xml::DeError),
    /// The agent failed, timed out or could not be started; with its output.
    #[error("it gives no metadata: {0}")]
    Silent(String),
}

impl Metadata {
    /// Calls a fence agent with `-o metadata`, as CMAN and Pacemaker do. This needs no device.
    ///
    /// # Errors
    /// The agent is missing, fails, times out, or prints no valid metadata.
    pub async fn ask(agent: &str) -> Result<Self, MetadataError> {
        let arguments = vec!["-o".into(), "metadata".into()];
        Self::answer(Call { arguments, ..Call::new(agent) }).await
    }

    /// Runs a call that prints metadata.
    ///
    /// # Errors
    /// The agent is missing, fails, times out, or prints no valid metadata.
    pub async fn answer(call: Call) -> Result<Self, MetadataError> {
        // `Output` keeps one half for the beginning and one for the end.
        let outcome = run(&Call { limit: METADATA_TIMEOUT, keep: 2 * MAX_METADATA, ..call }).await;
        if outcome.is_success() {
            let text = outcome.stdout.text();
            if text.len() > MAX_METADATA {
                return Err(MetadataError::Silent(format!("more than {MAX_METADATA} bytes")));
            }
            return Self::parse(&text);
        }
        Err(MetadataError::Silent(outcome.full_output()))
    }

    /// Parses the XML that an agent has printed.
    ///
    /// # Errors
    /// The text is not valid metadata.
    pub fn parse(text: &str) -> Result<Self, MetadataError> {
        Ok(quick_xml::de::from_str(text)?)
    }

    /// Short description in one line. Empty if the agent has none.
    #[must_use]
    pub fn purpose(&self) -> &str {
        match self.shorter.first() {
            Some(text) if self.short.is_empty() => text.text.trim(),
            _ => self.short.trim(),
        }
    }

    #[must_use]
    pub fn parameters(&self) -> &[Parameter] {
        &self.parameters.list
    }

    /// Whether the agent has this parameter. Obsolete names count, and dashes equal underscores.
    #[must_use]
    pub fn takes(&self, name: &str) -> bool {
        let plain = |name: &str| name.replace('-', "_");
        let name = plain(name);
        let names = |it: &Parameter| {
            plain(&it.name) == name || it.obsoletes.as_deref().is_some_and(|old| plain(old) == name)
        };
        self.parameters.list.iter().any(names)
    }

    #[must_use]
    pub fn actions(&self) -> &[Action] {
        &self.actions.list
    }

    /// Nesting rules of an rgmanager agent, one for each type of child resources.
    pub fn children(&self) -> impl Iterator<Item = &Child> {
        self.special.iter().flat_map(|special| &special.children)
    }

    /// Maximum number of references to one resource in all services (`maxinstances` of rgmanager).
    /// `None` is unlimited.
    #[must_use]
    pub fn most(&self) -> Option<u32> {
        let traits = self.special.iter().flat_map(|special| &special.attributes);
        traits.filter_map(|it| it.most.trim().parse().ok()).find(|most| *most > 0)
    }

    /// First action with this name. An agent may list several, for example `status` with different
    /// depths.
    #[must_use]
    pub fn action(&self, name: &str) -> Option<&Action> {
        self.actions.list.iter().find(|action| action.name == name)
    }
}

impl Parameter {
    /// Whether the agent fails without this parameter.
    #[must_use]
    pub fn is_required(&self) -> bool {
        is_true(&self.required)
    }

    /// Whether the parameter contains the name of the resource (rgmanager).
    #[must_use]
    pub fn is_primary(&self) -> bool {
        is_true(&self.primary)
    }

    /// Whether each resource needs another value.
    #[must_use]
    pub fn is_unique(&self) -> bool {
        is_true(&self.unique)
    }

    /// Whether the value can change without a restart of the resource.
    #[must_use]
    pub fn is_reconfigurable(&self) -> bool {
        is_true(&self.reconfig)
    }

    #[must_use]
    pub fn default(&self) -> Option<&str> {
        self.content.default.as_deref()
    }
}

impl Child {
    /// Start level: lower levels start first, and `None` starts last.
    #[must_use]
    pub fn start(&self) -> Option<u8> {
        self.start.trim().parse().ok().filter(|level| *level > 0)
    }

    /// Stop level: lower levels stop first, and `None` stops before all levels.
    #[must_use]
    pub fn stop(&self) -> Option<u8> {
        self.stop.trim().parse().ok().filter(|level| *level > 0)
    }

    /// Whether resources of this type must not be nested here.
    #[must_use]
    pub fn is_forbidden(&self) -> bool {
        is_true(&self.forbid)
    }
}

impl Action {
    /// Whether the action runs when a node starts. `on` of agents that cut off storage or networks
    /// does (unfencing).
    #[must_use]
    pub fn is_automatic(&self) -> bool {
        is_true(&self.automatic)
    }

    /// Whether the action must run on the node that it concerns.
    #[must_use]
    pub fn is_on_target(&self) -> bool {
        is_true(&self.on_target)
    }

    /// Recommended timeout.
    #[must_use]
    pub fn timeout(&self) -> Option<Duration> {
        span(&self.timeout)
    }

    /// Recommended interval between two runs.
    #[must_use]
    pub fn interval(&self) -> Option<Duration> {
        span(&self.interval)
    }

    /// Check depth of `monitor` and `status`: higher levels are more thorough and more expensive.
    #[must_use]
    pub fn depth(&self) -> u32 {
        self.depth.trim().parse().unwrap_or(0)
    }
}

fn is_true(text: &str) -> bool {
    matches!(text.trim().to_ascii_lowercase().as_str(), "1" | "yes" | "true" | "on")
}

/// Parses a duration in the format of agents and cluster configurations: `20`, `20s`, `2min`,
/// `500ms`. Numbers without a unit are seconds.
#[must_use]
pub fn span(text: &str) -> Option<Duration> {
    let text = text.trim();
    let unit = text.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(unit);
    let number: u64 = number.parse().ok()?;
    let seconds = |each| number.checked_mul(each).map(Duration::from_secs);
    match unit.trim().to_ascii_lowercase().as_str() {
        "" | "s" | "sec" => seconds(1),
        "ms" | "msec" => Some(Duration::from_millis(number)),
        "us" | "usec" => Some(Duration::from_micros(number)),
        "m" | "min" => seconds(60),
        "h" | "hr" => seconds(3600),
        "d" | "day" | "days" => seconds(86_400),
        "w" => seconds(7 * 86_400),
        "y" => seconds(365 * 86_400),
        _ => None,
    }
}

#[cfg(test)]
mod tests;
