//! Client interface for configuration versions: requests, replies and errors of a reload.
//!
//! Every error message names both sides of a mismatch, such as the version found and the version in
//! use, so that the operator knows what to do next.

use core::fmt;
use std::sync::Arc;

use confdb::diff::Difference;
use confdb::replica::version::{number, shown};
use confdb::{Problem, Severity};

/// Maximum number of unsafe settings that a refusal lists.
const MAX_HAZARDS_SHOWN: usize = 16;

/// Options of a reload request.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Wanted {
    /// Minimum version to accept.
    pub least: u64,
    /// Only report what would change.
    pub dry_run: bool,
    /// Reload even if the members lose quorum by it or have none, or if it adds unsafe settings.
    pub force: bool,
}

/// The configuration that a node uses. Its file may have changed since it was read.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Running {
    pub version: u64,
    /// Text of the configuration, identical on all nodes; empty if there is none.
    pub text: Arc<[u8]>,
    /// Name of this node.
    pub node: String,
    /// Id of the cluster.
    pub cluster_id: u16,
}

/// Result of a successful reload or dry run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Reloaded {
    pub version: u64,
    /// Warnings about probable mistakes in the configuration.
    pub warnings: Vec<String>,
    /// Why the new configuration is not in this node's file yet; `None` if it is.
    pub unwritten: Option<String>,
    /// Changes that the reload would make; only set by a dry run.
    pub difference: Option<Box<Difference>>,
    /// Text that would be in use; empty unless this was a dry run.
    pub text: Vec<u8>,
}

/// Reasons why a reload failed. No node has changed its configuration, except possibly after
/// [`NotReloaded::Undecided`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NotReloaded {
    /// The configuration could not be read.
    Unreadable(String),
    /// The configuration is invalid. The list contains all problems.
    Invalid(Vec<Problem>),
    /// The configuration adds these unsafe settings.
    Unsafe(Vec<Problem>),
    /// The configuration is older than the requested version.
    NotYet {
        found: u64,
        /// Minimum version requested.
        wanted: u64,
    },
    /// The configuration is not newer than the one in use.
    NotNewer {
        found: u64,
        /// Version that the cluster uses.
        running: u64,
    },
    /// The cluster uses this configuration already.
    Unchanged,
    /// The configuration changes settings that cannot change while the cluster is running.
    Restart(String),
    /// The configuration is too long, or empty.
    Size {
        /// Size of the configuration in bytes.
        size: usize,
        /// Maximum size in bytes that all members accept.
        most: usize,
    },
    /// This node is not quorate.
    NotQuorate,
    /// With the new votes, the members would lose quorum, or another partition could be quorate
    /// too. The text lists the votes and the possible solutions.
    CostsQuorum(String),
    /// This node does not use the configuration of the cluster.
    NotCurrent,
    /// Another change is in progress.
    Busy {
        /// Version that is being introduced.
        version: u64,
        /// Id of the node that proposed the change.
        by: u32,
    },
    /// This version was accepted before, and may be in force on nodes that are not members now.
    Contradicts(u64),
    /// A node rejected the configuration.
    Refused {
        /// Id of the node.
        node: u32,
        /// Reason reported by the node.
        reason: String,
    },
    /// This node has not joined the cluster since it was started.
    NotJoined,
    /// Membership or votes changed before all nodes had accepted.
    Interrupted,
    /// A node was lost during the commit, so the outcome is unknown.
    Undecided,
}

impl fmt::Display for NotReloaded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreadable(why) | Self::Restart(why) | Self::CostsQuorum(why) => f.write_str(why),
            Self::Invalid(problems) => f.write_str(&errors(problems)),
            Self::Unsafe(added) => f.write_str(&hazards(added)),
            Self::NotYet { found, wanted } => {
                write!(f, "the configuration has version {found}, {wanted} is wanted")
            }
            Self::NotNewer { found, running } => write!(
                f,
                "the configuration has version {found}, the cluster runs with {running}: raise \
                 config_version above {running}"
            ),
            Self::Unchanged => f.write_str("the cluster uses this configuration already"),
            Self::Size { size: 0, .. } => f.write_str("the configuration is empty"),
            Self::Size { size, most } => {
                write!(f, "the configuration has {size} bytes, at most {most} are allowed")
            }
            Self::NotQuorate => f.write_str(
                "this side of the cluster is not quorate: start more nodes first, or, if all other \
                 nodes are off for certain, force it with cman_tool version -r -f",
            ),
            Self::NotCurrent => f.write_str(
                "this node does not have the configuration of the cluster: ask a node that does",
            ),
            Self::Busy { version, by } => {
                let version = shown(*version);
                write!(f, "version {version} by node {by} is under way: try again")
            }
            Self::Contradicts(version) => write!(
                f,
                "version {} was accepted before, and absent nodes may use it: raise config_version \
                 above {}",
                shown(*version),
                number(*version)
            ),
            Self::Refused { node, reason } => write!(f, "node {node} refuses: {reason}"),
            Self::NotJoined => f.write_str(
                "this node has not joined the cluster yet: do it on a member, which also sends \
                 this node the new configuration when it joins",
            ),
            Self::Interrupted => f.write_str(
                "members or votes changed before all nodes had accepted; nothing was changed: try \
                 again",
            ),
            Self::Undecided => f.write_str(
                "nodes were lost during the commit, and may use the old or the new version: check \
                 it when they return",
            ),
        }
    }
}

/// Formats the errors among these problems, one per line.
pub(in super::super) fn errors(problems: &[Problem]) -> String {
    let errors = problems.iter().filter(|problem| problem.severity == Severity::Error);
    let lines: Vec<String> = errors.map(Problem::to_string).collect();
    lines.join("\n")
}

/// Formats the refusal of these unsafe settings, one per line.
fn hazards(added: &[Problem]) -> String {
    let line = |problem: &Problem| match &problem.expected {
        Some(expected) => format!("\n{problem}; expected: {expected}"),
        None => format!("\n{problem}"),
    };
    let lines: String = added.iter().take(MAX_HAZARDS_SHOWN).map(line).collect();
    format!("this version adds unsafe settings:{lines}")
}
