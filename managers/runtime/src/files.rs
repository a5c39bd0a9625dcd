//! The part of the control socket of `cluster-files` that other programs use.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::control::{Answer, Question};

/// Time that [`Request::AcceptLoss`] waits for the quorum, the register and the other nodes.
pub const CONSENT_TIMEOUT: Duration = Duration::from_secs(30);

/// A request. Only root may send others than [`Request::Follow`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// Return the summary now and after every change.
    Follow,
    /// Return the versions that a consent would keep.
    Kept,
    /// Give each group that waits its version from this reply to [`Request::Kept`].
    AcceptLoss(Vec<Kept>),
}

/// A reply to [`Request`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    Summary(Summary),
    Kept(Vec<Kept>),
    Done,
    Refused(String),
}

/// The version of a group that `cluster accept-loss` keeps.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Kept {
    /// `host:NODE` for the copies of the files of a host.
    pub group: String,
    /// 0 if no present node has a version.
    pub version: u64,
    pub digest: String,
    /// Name of a node that has the version.
    pub node: String,
    /// The group is known to wait. Without quorum, that is unknown.
    pub needs_consent: bool,
}

/// The groups of a node by name.
pub type Summary = BTreeMap<String, GroupSummary>;

/// State of a group of files.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupSummary {
    /// Number of files that were edited on this node since the last version.
    pub edited: usize,
    /// This node has installed the agreed version.
    pub is_current: bool,
    /// Names of nodes, each with a problem as a text that follows the name.
    pub problems: Vec<(String, String)>,
    /// Number of edited files by the name of the node.
    pub edits: BTreeMap<String, usize>,
}

impl Question for Request {
    type Answer = Reply;
    const DAEMON: &'static str = "cluster-files";
    const SOCKET: &'static str = "files.sock";
}

impl Answer for Reply {
    type View = Self;

    fn refused(why: String) -> Self {
        Self::Refused(why)
    }

    fn view(view: Self) -> Self {
        view
    }

    fn followed(self) -> Result<tokio::sync::watch::Receiver<Self>, Self> {
        Err(self)
    }
}
