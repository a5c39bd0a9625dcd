//! Commands that nodes send to the fence domain. The encoding is JSON, and a receiver ignores
//! unknown fields.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::ports::Ports;
use super::table::{FenceAttempt, FenceRecord, Proof};

/// A command that all replicas apply at the same position of the total order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// The sender joins the domain.
    Join(Host),
    /// The sender leaves the domain, after it has stopped its services.
    Leave {
        /// Unix time in seconds.
        at: u64,
    },
    /// Cluster membership as seen by the sender.
    Report(Report),
    /// The sender is about to call a fence agent.
    Begin(Call),
    /// The same for an absent node that is no victim, because the register needs a proof.
    Repeat(Call),
    /// The sender has finished a fencing attempt.
    End {
        /// The attempt that the sender had begun.
        shooting: FenceAttempt,
        verdict: RoundResult,
        /// Unix time in seconds.
        at: u64,
        /// Duration in milliseconds.
        millis: u64,
    },
    /// An operator or another program reports that a node has stopped.
    Confirm {
        node: u32,
        /// Source of the report.
        how: Proof,
        /// Unix time in seconds.
        at: u64,
        /// The incarnation that was stopped; the present one if absent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        incarnation: Option<u64>,
    },
    /// A node that was reported as stopped is still a member: the report was wrong.
    Alive { node: u32 },
    /// Services run on a node outside of the domain, or may still run there. The node has to be
    /// fenced when it is lost.
    Guard {
        node: u32,
        /// Boot id of the kernel under which the node's resource manager was last seen; empty if
        /// unknown.
        boot: String,
    },
    /// Result of a check of a node's fence devices.
    Checked {
        node: u32,
        /// Problem that would keep the devices from stopping the node; empty if they work.
        trouble: String,
    },
    /// Power states that the devices of a node have reported.
    Ports {
        node: u32,
        /// Incarnation of the node at the start of the check.
        incarnation: u64,
        ports: Ports,
    },
    /// The sender runs, although these of its ports were reported as off.
    Runs { off: BTreeSet<String> },
    /// Whether the sender is a virtual machine.
    Guest { is_guest: bool },
    /// Whether a node runs nothing that a failover would wait for.
    Vacant { node: u32, is_vacant: bool },
    /// A fencing record that only the sender has, because both sides of a partition fenced nodes.
    Recall(FenceRecord),
    /// Cost of losing the sender.
    Weigh {
        /// Higher values are worse.
        weight: u32,
        /// Whether the weight is known: a resource manager reported it, or none has run since the
        /// node booted.
        #[serde(default)]
        known: bool,
    },
    /// The cluster daemon of the sender restarts while services keep running there.
    Restart {
        /// Seconds for the node to join again before it is fenced; 0 ends the announcement.
        grace: u32,
    },
    /// A lost node cannot return before it has rebooted, because the lock manager of its kernel was
    /// in use.
    NeedsReboot { node: u32 },
}

impl Command {
    /// Returns the command without its timestamp, for comparisons.
    #[must_use]
    pub fn timeless(&self) -> Self {
        let mut same = self.clone();
        match &mut same {
            Self::Join(Host { at, .. })
            | Self::Leave { at }
            | Self::End { at, .. }
            | Self::Confirm { at, .. } => *at = 0,
            Self::Report(_)
            | Self::Begin(_)
            | Self::Repeat(_)
            | Self::Checked { .. }
            | Self::Ports { .. }
            | Self::Runs { .. }
            | Self::Guest { .. }
            | Self::Vacant { .. }
            | Self::Recall(_)
            | Self::Alive { .. }
            | Self::Guard { .. }
            | Self::Weigh { .. }
            | Self::Restart { .. }
            | Self::NeedsReboot { .. } => {}
        }
        same
    }
}

/// A joining node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Host {
    pub name: String,
    /// Boot id of the kernel.
    pub boot: String,
    /// Unix time in seconds.
    pub at: u64,
}

/// Cluster membership as seen by one node.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    /// Ring sequence number.
    pub generation: u64,
    /// All configured nodes.
    pub nodes: Vec<Seen>,
    /// Fence race: the lost nodes may be quorate as well, and may be fencing this side.
    pub contest: bool,
    /// Nodes that are absent at the start count as stopped.
    pub clean_start: bool,
}

/// A node in a report.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Seen {
    pub id: u32,
    pub name: String,
    /// The node is a member of the cluster.
    pub member: bool,
    /// The node timed out, which does not prove that its daemon has ended.
    pub silent: bool,
    /// The node left the cluster cleanly.
    pub left: bool,
}

/// One call of a fence agent.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Call {
    /// The fencing attempt that the call belongs to.
    pub shooting: FenceAttempt,
    /// Number of the call in its round, from 0.
    pub number: u32,
    /// The node has come back, and its access is restored (unfencing).
    pub gives: bool,
}

/// Result of a round.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RoundResult {
    /// Whether a method succeeded.
    pub stopped: bool,
    /// Name of the successful method; empty if none succeeded.
    pub method: String,
    /// Output of the agents.
    pub words: String,
}
