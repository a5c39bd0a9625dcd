//! State of the fence domain for each node (membership, boot, fencing in progress), and records of
//! fencing attempts.

use health::FencedNode;
use runtime::planted;
use serde::{Deserialize, Serialize};

use super::CRASH_GRACE;
use super::evidence::Ended;
use super::ports::Ports;

/// A fencing attempt: one round through the fence methods of a node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct FenceAttempt {
    /// The node to fence.
    pub victim: u32,
    /// The lost incarnation of the node.
    pub incarnation: u64,
    /// Number of failed rounds before this one.
    pub attempt: u32,
}

/// Method name of `fence_node` in the history.
pub const FENCE_NODE: &str = "fence_node";

/// State of a node in the fence domain.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Node {
    pub name: String,
    /// The node has joined the domain, and has to be fenced when it is lost.
    pub joined: bool,
    /// The node was not in the domain when the domain started, and there is no proof since that it
    /// has stopped. The other nodes may have lost the record of its services.
    pub unproven: bool,
    /// The node is a member of the cluster, as last reported.
    pub member: bool,
    /// Number of the period between two stops of the node. 0: the node has never joined.
    pub incarnation: u64,
    /// Boot id of the kernel under which the node joined.
    pub boot: String,
    /// Cost of losing the node, as reported by its managers.
    pub weight: u32,
    /// The weight was reported. Otherwise it is unknown whether services run on the node.
    pub weighed: bool,
    /// The node runs services while its fence daemon is not in the domain. The domain is still
    /// responsible for fencing it.
    pub outside: bool,
    /// Seconds that the node has to rejoin before it is fenced. Its services keep running while its
    /// cluster daemon restarts, after an announcement or a crash. 0: no restart is expected.
    pub restart_grace: u32,
    /// Ended boots of the node's kernel, newest last.
    pub ended: Vec<Ended>,
    /// Set while the node is lost and not proven to have stopped.
    pub victim: Option<Victim>,
    /// Fencing in progress, even if the node has come back since.
    pub work: Option<Work>,
    /// Success that `fence_node` reported while the node was a member. It takes effect when the
    /// cluster loses the node, and is void if the node is seen again before.
    pub stopped: Option<Safe>,
    /// Proof that the node has stopped, up to an incarnation.
    pub safe: Option<Safe>,
    /// Problem found by the last check of the node's fence devices; empty if they work.
    pub trouble: String,
    /// Answers of the devices; `None` before the first check since the domain has started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ports: Option<Ports>,
    /// Whether the node is a virtual machine; `None` until it has reported that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub guest: Option<bool>,
    /// The node has reported that `rgmanager` runs there without services, and no other program
    /// that may rely on fencing. It is fenced late.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub vacant: bool,
}

/// Fencing in progress on a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Work {
    /// The node that calls the agents.
    pub by: u32,
    /// The current fencing attempt.
    pub shooting: FenceAttempt,
    /// Number of the last agent call, from 0.
    pub call: u32,
    pub why: FenceReason,
}

/// A node that has to be fenced.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Victim {
    pub why: FenceReason,
    /// Fence race: the node may be quorate as well and fence this side. Its silence proves nothing.
    pub contest: bool,
    /// Number of failed rounds through all methods.
    pub attempt: u32,
    /// Output of the agents in the last failed round.
    pub words: String,
}

/// Reason why a node has to be fenced.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FenceReason {
    /// The node has not been seen since the domain started, and may still be running.
    #[default]
    Absent,
    /// The node timed out.
    Silent,
    /// The cluster daemon of the node has ended, which proves nothing about the machine.
    Died,
    /// An operator or a program requested it.
    Asked,
}

/// Proof that incarnations of a node have stopped. A proof never becomes untrue.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Safe {
    /// Newest incarnation covered by the proof.
    pub incarnation: u64,
    pub proof: Proof,
    /// The node that provided the proof.
    pub by: u32,
    /// Unix time in seconds, from the clock of that node.
    pub at: u64,
}

/// Reason why a node counts as stopped.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Proof {
    /// A fence agent stopped the node.
    Fenced,
    /// An operator confirmed that the node has stopped.
    Acknowledged,
    /// `fence_node` stopped the node.
    External,
    /// The node left after it had stopped its services.
    Left,
    /// The node has rebooted since.
    Rebooted,
}

/// How a node was last stopped, in the terms of `fence_tool ls -n`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct How(pub &'static str);

/// Record of one fencing attempt.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FenceRecord {
    pub victim: u32,
    pub name: String,
    /// The node that made the attempt.
    pub by: u32,
    pub why: FenceReason,
    /// Whether the attempt succeeded.
    pub stopped: bool,
    /// Name of the fence method.
    pub method: String,
    /// Output of the agents.
    pub words: String,
    /// Unix time of the end in seconds, from the clock of the node that made the attempt.
    pub at: u64,
    /// Duration in milliseconds.
    pub millis: u64,
}

impl Node {
    /// Whether all incarnations of the node are proven to have stopped.
    #[must_use]
    pub fn is_safe(&self) -> bool {
        self.safe_incarnation() >= Some(self.incarnation)
    }

    /// Whether the node is lost without a proof of its stop, or would be if it fell silent now.
    pub(crate) fn needs_proof(&self) -> bool {
        self.victim.is_some() || self.joined && !self.is_safe()
    }

    /// Whether the node has come back and no fencing is in progress, so that its access may be
    /// restored. If both sides of a partition fenced nodes and the state of the other side is in
    /// force, only the node that revoked the access may have a record of it.
    #[must_use]
    pub fn is_back(&self) -> bool {
        self.joined && self.work.is_none() && self.victim.is_none() && !self.is_safe()
    }

    fn safe_incarnation(&self) -> Option<u64> {
        self.safe.as_ref().map(|safe| safe.incarnation)
    }

    /// Records that the cluster daemon of the node has crashed while its kernel runs.
    pub(super) fn expect_restart(&mut self) {
        let grace = u32::try_from(CRASH_GRACE.as_secs()).unwrap_or(u32::MAX);
        if !planted!(CrashIsLoss) {
            self.restart_grace = self.restart_grace.max(grace);
        }
    }

    /// Records the proof that all incarnations up to the present one have stopped.
    pub(super) fn prove(&mut self, proof: Proof, by: u32, at: u64) {
        self.prove_until(self.incarnation, proof, by, at);
    }

    /// Records the proof that all incarnations up to `incarnation` have stopped.
    pub(super) fn prove_until(&mut self, incarnation: u64, proof: Proof, by: u32, at: u64) {
        if self.safe_incarnation() <= Some(incarnation) {
            self.safe = Some(Safe { incarnation, proof, by, at });
        }
        if incarnation >= self.incarnation {
            self.victim = None;
            self.unproven = false;
            self.end_boot(proof, by);
        }
    }

    /// The node as [`health`] judges it. A node that is proven to have stopped is not in the domain
    /// until it returns. It may even have been removed from the cluster.
    pub(super) fn facts(&self) -> FencedNode {
        let victim = self.victim.as_ref();
        FencedNode {
            name: self.name.clone(),
            joined: self.joined && !self.is_safe(),
            lost: victim.map_or_else(String::new, |victim| victim.why.text().to_owned()),
            begun: victim.is_some() && self.work.is_some(),
            failures: victim.map_or(0, |victim| victim.attempt),
            output: victim.map_or_else(String::new, |victim| victim.words.replace('\n', "; ")),
            restart_grace: self.restart_grace,
            outside: self.outside,
            trouble: self.trouble.clone(),
            guest: self.guest == Some(true),
            heard_after_fencing: self.confirmed_stop().is_some(),
        }
    }

    /// Returns how the node was last stopped.
    #[must_use]
    pub fn how(&self) -> How {
        How(match self.safe.as_ref().map(|safe| safe.proof) {
            None | Some(Proof::Left) => "none",
            Some(Proof::Fenced) => "agent",
            Some(Proof::Acknowledged) => "override",
            Some(Proof::External) => "external",
            Some(Proof::Rebooted) => "member",
        })
    }
}

impl FenceRecord {
    /// Returns the record as the history shows it. The domain stores no reason if `fence_node`
    /// began before the node was lost, and all replicas must store the same record.
    #[must_use]
    pub fn with_reason(&self) -> Self {
        let asked = self.method == FENCE_NODE && self.why == FenceReason::default();
        let why = if asked { FenceReason::Asked } else { self.why };
        Self { why, ..self.clone() }
    }
}

impl FenceReason {
    /// Returns the reason as text that follows the name of the node.
    #[must_use]
    pub const fn text(self) -> &'static str {
        match self {
            Self::Absent => "was not there at the start",
            Self::Silent => "fell silent",
            Self::Died => "lost its cluster daemon",
            Self::Asked => "was to be stopped on request",
        }
    }
}

impl Proof {
    /// Returns the name that is used in records.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Fenced => "fenced",
            Self::Acknowledged => "acknowledged",
            Self::External => "external",
            Self::Left => "left",
            Self::Rebooted => "rebooted",
        }
    }
}
