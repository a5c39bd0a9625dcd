//! Control protocol of `fenced`: requests of tools and other managers, and the replies.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::domain::{Domain, Proof};

/// A request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ControlRequest {
    /// Return the state of the fence domain.
    Domain,
    /// Return the state now and after every change, until either side closes the connection.
    Follow,
    /// Return the last log lines, including debug messages.
    Dump,
    /// Make this node join the domain.
    Join,
    /// Make this node leave the domain. The reply is sent when it has left.
    Leave,
    /// Announce a restart of the cluster daemon of this node while services keep running. The reply
    /// is sent when the domain waits for the node. Refused if the domain would fence the node.
    Restart,
    /// Report that a node has stopped, as confirmed by an operator or achieved by `fence_node`. For
    /// `fence_node`, the reply is sent when the cluster has lost the node ([`Answer::Done`]), or
    /// when the node is found to be still a member ([`Answer::StillMember`]): mostly within
    /// seconds, after a minute at most.
    Confirm {
        node: u32,
        /// Source of the report.
        how: Proof,
        /// The incarnation that was stopped, as returned by [`ControlRequest::Domain`] before; the
        /// present one if absent.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        incarnation: Option<u64>,
    },
    /// Make the domain responsible for a node outside of it where services run, or may still run.
    /// The node has to be fenced when it is lost.
    Guard {
        node: u32,
        /// Boot id of the kernel under which the node's resource manager was last seen; empty if
        /// unknown.
        boot: String,
    },
    /// Fence a lost node without waiting for the restart of its cluster daemon: it cannot return
    /// before it has rebooted.
    NeedsReboot { node: u32 },
    /// Announce that `fence_node` is about to fence a node, so that no other node has to until the
    /// connection is closed. The reply is the state of the domain.
    Fencing { node: u32 },
    /// Report the result of a fencing that was announced with `Fencing`. Refused without that.
    Fenced {
        node: u32,
        /// Reason why the node may still run; absent after a success.
        failure: Option<String>,
    },
    /// Report the result of a check of a node's fence devices.
    Checked {
        node: u32,
        /// Problem that would keep the devices from stopping the node; empty if they work.
        trouble: String,
    },
    /// Set the cost of losing this node.
    Weigh {
        /// Higher values are worse.
        weight: u32,
    },
}

/// A reply.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// State of the domain.
    Domain(Box<View>),
    /// Log lines.
    Dump(String),
    /// The request is completed, or will be.
    Done,
    /// The request was refused, for this reason.
    Refused(String),
    /// `fence_node` succeeded, but the node is still a member of the cluster: the device does not
    /// control it.
    StillMember,
    /// Used only inside of the daemon: the state of the domain, now and after every change. A slow
    /// reader skips intermediate states.
    #[serde(skip)]
    Follow(watch::Receiver<View>),
}

/// The domain as seen by one node.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct View {
    /// Id of the node that replies.
    pub me: u32,
    /// The node is in the domain.
    pub joined: bool,
    /// The node is quorate.
    pub acting: bool,
    /// Replicated state of the domain.
    pub domain: Domain,
    /// The nodes without a fence method, if leases take the place of their fencing.
    pub exempt: BTreeSet<String>,
}

/// A request on its way to the main loop.
pub type PendingRequest = runtime::control::PendingRequest<ControlRequest>;

/// Client side of a control connection.
pub type Asker = runtime::control::Asker<ControlRequest>;

/// Name of the socket in the run directory of the cluster daemon.
pub const SOCKET: &str = "fenced.sock";

impl runtime::control::Question for ControlRequest {
    type Answer = Answer;
    const DAEMON: &'static str = "fenced";
    const SOCKET: &'static str = SOCKET;
}

impl runtime::control::Answer for Answer {
    type View = View;

    fn refused(why: String) -> Self {
        Self::Refused(why)
    }

    fn view(view: View) -> Self {
        Self::Domain(Box::new(view))
    }

    fn followed(self) -> Result<watch::Receiver<View>, Self> {
        if let Self::Follow(views) = self { Ok(views) } else { Err(self) }
    }
}
