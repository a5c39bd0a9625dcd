//! Plans the steps that set up a cluster or change its nodes, from the reports of the hosts.
//!
//! Planning is pure. Steps that have been done before are left out, so running an interrupted
//! command again completes it. A foreign configuration is replaced only with `--overwrite`.

pub(super) mod change;
pub(super) mod config;
pub(super) mod join;
pub(super) mod setup;
pub(super) mod witness;

use std::fmt;

use serde::{Serialize, Serializer};

use super::host_report::Host;
use super::redact;

/// Seconds.
pub(super) const STEP_TIMEOUT: u32 = 120;

/// Seconds.
const MEMBERSHIP_TIMEOUT: u32 = 90;

/// File modes. The configuration may contain passwords.
pub(super) const KEY_MODE: u32 = 0o400;
pub(super) const CONF_MODE: u32 = 0o640;

/// Steps in stages. The steps of a stage run in parallel.
pub(super) type Stages = Vec<Vec<HostTask>>;

/// A step on one host.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub(super) struct HostTask {
    #[serde(rename = "on")]
    pub(super) host: String,
    #[serde(flatten)]
    pub(super) action: Action,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Action {
    /// Run a shell command.
    Run(String),
    /// Run a shell command that waits, or that is not expected to change anything.
    #[serde(rename = "run")]
    Ensure(String),
    /// Run a shell command that is too long to print.
    Script {
        purpose: String,
        #[serde(skip)]
        line: String,
    },
    /// Write a file. An existing one gets the suffix `.old`.
    Write {
        path: String,
        mode: u32,
        #[serde(serialize_with = "without_secrets")]
        text: String,
    },
    /// Write a file with the content of a file on another host.
    Copy {
        from: String,
        /// Path on the other host.
        source: String,
        path: String,
        mode: u32,
    },
}

fn without_secrets<S: Serializer>(text: &str, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&redact::any_text(text))
}

impl HostTask {
    pub(super) fn run(host: &str, line: impl Into<String>) -> Self {
        Self { host: host.to_owned(), action: Action::Run(line.into()) }
    }

    pub(super) fn ensure(host: &str, line: impl Into<String>) -> Self {
        Self { host: host.to_owned(), action: Action::Ensure(line.into()) }
    }

    pub(super) fn copy(host: &str, from: &str, source: &str, path: &str, mode: u32) -> Self {
        let [from, source, path] = [from, source, path].map(str::to_owned);
        Self { host: host.to_owned(), action: Action::Copy { from, source, path, mode } }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Run(line) | Self::Ensure(line) => f.write_str(line),
            Self::Script { purpose, .. } => f.write_str(purpose),
            Self::Write { path, mode, text } => {
                write!(f, "write {path}, mode {mode:o}:")?;
                redact::any_text(text).lines().try_for_each(|line| write!(f, "\n    {line}"))
            }
            Self::Copy { from, source, path, mode } if source == path => {
                write!(f, "write {path}, mode {mode:o}, as on {from}")
            }
            Self::Copy { from, source, path, mode } => {
                write!(f, "write {path}, mode {mode:o}, as {source} on {from}")
            }
        }
    }
}

/// One line per action, with all hosts that run it.
pub(super) fn lines(stage: &[HostTask]) -> Vec<String> {
    let mut groups: Vec<(Vec<&str>, &Action)> = Vec::new();
    for HostTask { host, action } in stage {
        match groups.iter_mut().find(|(_, known)| *known == action) {
            Some((hosts, _)) => hosts.push(host),
            None => groups.push((vec![host], action)),
        }
    }
    groups.into_iter().map(|(hosts, action)| format!("{}: {action}", hosts.join(" "))).collect()
}

/// Quotes a word for a step. Commands for the user need [`text::quote`].
pub(super) fn shell_quote(text: &str) -> String {
    text::quote_for_script(text).into_owned()
}

/// Waits on the node `at` until the `hosts` are members.
fn wait_without_quorum(at: &str, hosts: &[&Host]) -> HostTask {
    let names: String = hosts.iter().map(|it| format!(" {}", shell_quote(&it.name))).collect();
    HostTask::ensure(at, format!("cluster wait -t {MEMBERSHIP_TIMEOUT} --without-quorum --{names}"))
}

/// Waits on the hosts `at` until all `nodes` are members and the cluster is quorate.
pub(super) fn wait_for_members(at: &[String], nodes: &[String], witness: bool) -> Vec<HostTask> {
    let names: String = nodes.iter().map(|node| format!(" {}", shell_quote(node))).collect();
    let witness = if witness { " --witness" } else { "" };
    let line = format!("cluster wait -t {MEMBERSHIP_TIMEOUT}{witness} --{names}");
    at.iter().map(|host| HostTask::ensure(host, line.clone())).collect()
}

#[cfg(test)]
pub(super) mod tests;
