//! Protocol between `fenced` and `cluster-lock`: JSON lines on a socket of its own.

use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::table::Request;

/// Name of the socket in the run directory of the cluster daemon.
pub(super) const SOCKET: &str = "locks.sock";

/// A request to `fenced`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ControlRequest {
    /// Return all holders and waiting requests.
    List,
    /// Request a lock. The replies are [`Answer::State`], now and after every change. The request
    /// is cancelled when the connection is closed before the grant. After the grant, the lock is
    /// released when the command has ended. After a restart of `fenced`, the same request continues
    /// the previous one.
    Lock(Request),
    /// Release a lock whose command has ended, or cancel a request. The reply is sent when all
    /// nodes have received it.
    Unlock { id: String },
}

/// A reply of `fenced`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// All holders and waiting requests.
    List(Box<List>),
    /// State of a request.
    State(State),
    /// The lock is released.
    Done,
    /// The request was refused, for this reason.
    Refused(String),
    /// Used only inside of the daemon: the state of a request, now and after every change.
    #[serde(skip)]
    Follow(watch::Receiver<State>),
}

/// State of a request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum State {
    /// The other nodes have not received the request yet.
    Pending,
    /// The lock cannot be granted now, for this reason.
    Waiting(String),
    /// The lock is held, with this number.
    Granted(u64),
    /// The lock is lost, for this reason. The command has to end.
    Lost(String),
}

/// Holders and waiting requests, as one node sees them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct List {
    pub locks: Vec<Line>,
    /// Reasons why no lock can be granted now.
    pub obstacles: Vec<String>,
    /// Nodes whose locks could not be released if they were lost.
    pub warnings: Vec<String>,
}

/// One holder or waiting request.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Line {
    /// Name of the lock.
    pub name: String,
    /// Name of the node.
    pub node: String,
    /// `exclusive` or `shared`.
    pub mode: String,
    /// Number of the grant; absent while the request waits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    /// Unix time of the request in seconds.
    pub since: u64,
    pub command: String,
}

/// A request on its way to the lock service.
pub(super) type PendingRequest = runtime::control::PendingRequest<ControlRequest>;

/// Client side of a control connection.
pub type Asker = runtime::control::Asker<ControlRequest>;

impl runtime::control::Question for ControlRequest {
    type Answer = Answer;
    const DAEMON: &'static str = "fenced";
    const SOCKET: &'static str = SOCKET;
}

impl runtime::control::Answer for Answer {
    type View = State;

    fn refused(why: String) -> Self {
        Self::Refused(why)
    }

    fn view(view: State) -> Self {
        Self::State(view)
    }

    fn followed(self) -> Result<watch::Receiver<State>, Self> {
        if let Self::Follow(states) = self { Ok(states) } else { Err(self) }
    }
}
