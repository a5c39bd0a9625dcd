//! Protocol between `fenced` and its fence agent `fenced_watchdog`: JSON lines on a socket of its
//! own.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::watch;

/// Name of the socket in the run directory of the cluster daemon.
pub(super) const SOCKET: &str = "watchdog.sock";

/// A request to `fenced`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ControlRequest {
    /// Reply when the watchdog of this node has reset it. A member is asked to let it expire.
    Stop {
        node: String,
        /// Last boot id of the node that the fence domain has seen; empty if unknown.
        #[serde(default)]
        boot: String,
    },
    /// Reply whether this node has a running watchdog.
    Status { node: String },
    /// Like `Status`, with [`Answer::Times`] as the reply.
    Times { node: String },
}

/// A reply of `fenced`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// The node was stopped, or its watchdog is running. Contains the details.
    Done(String),
    /// The timeout of a running watchdog, and the time from a failure of its node to the proof.
    Times { timeout: Duration, failover: Duration },
    /// The request has failed, for this reason.
    Refused(String),
}

/// A request on its way to the service.
pub(super) type PendingRequest = runtime::control::PendingRequest<ControlRequest>;

/// Client side of a control connection.
pub type Asker = runtime::control::Asker<ControlRequest>;

impl runtime::control::Question for ControlRequest {
    type Answer = Answer;
    const DAEMON: &'static str = "fenced";
    const SOCKET: &'static str = SOCKET;
}

impl runtime::control::Answer for Answer {
    type View = ();

    fn refused(why: String) -> Self {
        Self::Refused(why)
    }

    fn view((): ()) -> Self {
        Self::Done(String::new())
    }

    /// There are no subscriptions.
    fn followed(self) -> Result<watch::Receiver<()>, Self> {
        Err(self)
    }
}
