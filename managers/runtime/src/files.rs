//! The part of the control socket of `cluster-files` that every user can read.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::control::{Answer, Question};

/// The only request that needs no privileges.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// Return the summary now and after every change.
    Follow,
}

/// A reply to [`Request`].
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    Summary(Summary),
    Refused(String),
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
