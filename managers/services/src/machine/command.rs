//! Commands of the replicated state machine, encoded as JSON. A receiver ignores unknown fields.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::claims::Holdings;
use super::freezes::Freezes;
use super::leases::Guarded;
use crate::policy::ClusterPolicy;

/// Command that all replicas apply at the same position of the total order. Times are the Unix time
/// of the sender.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// The service manager of the sender joins. It will check which services are already running
    /// there.
    Arrive {
        /// Boot id of the kernel.
        boot: String,
        /// Identifies this membership.
        arrival: u64,
        /// Whether no service manager has run there in this boot before.
        first: bool,
        at: u64,
    },
    /// The service manager of the sender shuts down, and its services must be relocated.
    Leave { at: u64 },
    /// The cluster applies a new configuration.
    Configure(Box<ClusterPolicy>, u64),
    /// All services on a node are proven to have stopped, for example by fencing.
    Off {
        node: u32,
        /// Boot id of the stopped kernel. An empty one stands for a node whose boot was never
        /// announced.
        boot: String,
        /// Evidence as text.
        how: String,
        at: u64,
    },
    /// A job of the sender has finished.
    Done(Done),
    /// Fencing a node failed after one of its services had failed to stop.
    Spared {
        node: u32,
        /// Number of earlier failures.
        spared: u32,
        /// Error messages of the fence devices.
        words: String,
        /// Whether the devices reported success although the node is still running.
        #[serde(default)]
        in_vain: bool,
        at: u64,
    },
    /// The backoff of a service that failed to start on every node has ended.
    Again {
        service: String,
        /// Generation of the service at the start of the backoff.
        #[serde(rename = "turn")]
        generation: u64,
        at: u64,
    },
    /// A health check had no result. This only informs operators.
    Unanswered {
        service: String,
        /// Generation of the service during the check.
        #[serde(rename = "turn")]
        generation: u64,
        /// Reason, or an empty text once a check has a result again.
        words: String,
        /// Whether the check found that the service has stopped: see [`CheckReport`].
        #[serde(default)]
        stopped: bool,
        #[serde(default)]
        at: u64,
    },
    /// The sender may use these resources, although this version of the configuration lacks them.
    Holds { version: u64, holdings: Holdings },
    /// The sender has stored later freezes than those of the state.
    Frozen(Freezes),
    /// The sender has stored that these nodes were lost, and may still run services.
    Lost(BTreeSet<u32>),
    /// No copy of these services can run without a guard.
    Guarded(Guarded),
    /// A node without a working manager cannot have the leases of a service any more.
    Lapsed { service: String, node: u32, generation: u64, at: u64 },
    /// An operator has sent a request.
    Ask(Request),
}

impl Command {
    /// Sets the time of the command.
    #[must_use]
    pub fn at(mut self, clock: u64) -> Self {
        match &mut self {
            Self::Arrive { at, .. }
            | Self::Leave { at }
            | Self::Configure(_, at)
            | Self::Off { at, .. }
            | Self::Done(Done { at, .. })
            | Self::Spared { at, .. }
            | Self::Again { at, .. }
            | Self::Unanswered { at, .. }
            | Self::Lapsed { at, .. }
            | Self::Ask(Request { at, .. }) => *at = clock,
            Self::Holds { .. } | Self::Frozen(_) | Self::Lost(_) | Self::Guarded(_) => {}
        }
        self
    }

    /// Whether only managers with claims can read the command.
    pub(super) const fn needs_claims(&self) -> bool {
        matches!(
            self,
            Self::Holds { .. }
                | Self::Frozen(_)
                | Self::Lost(_)
                | Self::Guarded(_)
                | Self::Lapsed { .. }
                | Self::Ask(Request { wish: Operation::Clear, .. })
        )
    }

    /// The only service that the command can change. `None` if it concerns nodes or the policy.
    pub(crate) fn service(&self) -> Option<&str> {
        match self {
            Self::Ask(Request { wish: Operation::Lock | Operation::Unlock, .. })
            | Self::Arrive { .. }
            | Self::Leave { .. }
            | Self::Configure(..)
            | Self::Off { .. }
            | Self::Holds { .. }
            | Self::Frozen(_)
            | Self::Lost(_)
            | Self::Guarded(_)
            | Self::Spared { .. } => None,
            Self::Done(Done { service, .. })
            | Self::Again { service, .. }
            | Self::Unanswered { service, .. }
            | Self::Lapsed { service, .. }
            | Self::Ask(Request { service, .. }) => Some(service),
        }
    }
}

/// Result of a health check after which the service is left as it is.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct CheckReport {
    /// Why the check had no answer, or which resources have stopped. Empty once the service works.
    pub words: String,
    /// Whether the service has stopped. Without the maintenance mode, it would recover.
    pub stopped: bool,
}

/// Result of a job.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Done {
    pub service: String,
    /// Generation of the service that the job belongs to.
    #[serde(rename = "turn")]
    pub generation: u64,
    pub result: Outcome,
    pub at: u64,
}

/// Result of a job, or of the check for running services.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The check found the service running.
    Runs,
    /// The check found no part of the service running.
    Absent,
    /// Parts of the service may be running, for this reason.
    Partly(String),
    /// The service has started.
    Started,
    /// The service failed to start, with the error of the agent.
    NotStarted(String),
    /// The service has stopped.
    Stopped,
    /// The service failed to stop, with the error of the agent.
    NotStopped(String),
    /// The running service has failed its health check, with the error of the agent.
    Broken(String),
}

/// Unique id of a request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Ticket {
    /// Node that received the request.
    pub node: u32,
    /// Number that is unique on that node.
    pub number: u64,
}

/// Request of an operator.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Request {
    pub ticket: Ticket,
    /// Full name of the service. Empty for requests that concern a node.
    pub service: String,
    pub wish: Operation,
    pub at: u64,
}

/// Operation that an operator requests. The comments name the option of `clusvcadm`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    /// Start the service (`-e`).
    Enable {
        /// Preferred node.
        target: Option<u32>,
        /// Whether the service may start on no other node.
        only: bool,
    },
    /// Stop the service until it is enabled (`-d`).
    Disable,
    /// Stop the service until the membership changes (`-s`).
    Stop,
    /// Restart the service on the same node (`-R`).
    Restart,
    /// Relocate the service to another node (`-r`).
    Relocate { target: Option<u32> },
    /// Live migration, which is not supported (`-M`).
    Migrate,
    /// Restart the non-critical resources that were given up (`-c`).
    Repair,
    /// Suspend the management of the service (`-Z`).
    Freeze,
    /// Resume the management of the service (`-U`).
    Thaw,
    /// Start no services on this node (`-l`).
    Lock,
    /// Allow services to start on this node again (`-u`).
    Unlock,
    /// Forget the failed starts and the restarts of the service.
    Clear,
}

/// Result of a request. Numbers and texts equal those of rgmanager.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Code {
    Success,
    Fail,
    /// The service is in the state `failed`.
    Abort,
    NoService,
    /// Services cannot start now, for example because a node is locked.
    Again,
    /// The service that this one depends on is not running.
    Depend,
    /// The operation is not supported, or not possible in this state.
    Invalid,
    /// The cluster is not quorate.
    Quorum,
    Runs,
    Frozen,
    /// The node is not available.
    Node,
    /// The service may still be running on a failed node that is not fenced yet.
    Fence,
    /// The failover domain does not permit the node.
    Domain,
    /// An exclusive service cannot share the node.
    Exclusive,
    /// The service has failed to relocate, and runs on its previous node.
    Stayed,
    /// Only root may change services.
    Permission,
}

impl Code {
    /// Exit status and text of rgmanager.
    #[must_use]
    pub const fn describe(self) -> (i8, &'static str) {
        match self {
            Self::Success => (0, "Success"),
            Self::Fail => (-1, "Failure"),
            Self::Abort => (-2, "Aborted; service failed"),
            Self::NoService => (-4, "Service does not exist"),
            Self::Again => (-6, "Temporary failure; try again"),
            Self::Depend => (-7, "Operation violates dependency rule"),
            Self::Invalid => (-8, "Invalid operation for resource"),
            Self::Quorum => (-9, "Operation requires quorum"),
            Self::Runs => (-10, "Service is already running"),
            Self::Frozen => (-11, "Failure: Service is frozen"),
            Self::Node => (-12, "Target node dead / nonexistent"),
            Self::Fence => (-13, "Fencing operation pending; try again later"),
            Self::Domain => (-15, "Service not runnable"),
            Self::Exclusive => (-16, "Service not runnable: cannot run exclusive"),
            Self::Stayed => (-17, "Failed; service running on original owner"),
            Self::Permission => (-18, "Permissing denied"),
        }
    }
}

/// Reply to a request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Reply {
    pub ticket: Ticket,
    pub code: Code,
    /// Node where the service is running.
    pub node: Option<u32>,
}
