//! The control socket of `cluster-witness vote`, the only program of a node that accesses the
//! witness. `quorum::witness` explains topics, claims and permits.

use std::collections::BTreeMap;

use client::faults::{Fault, FaultKind};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::control;

/// The topic of the vote.
pub const VOTE: &str = "vote";

/// The identity of the copy on each node, by node id.
pub type Copies = BTreeMap<u32, u64>;

/// A request to make these copies the current ones.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Claim {
    /// Rises whenever the side of a copy loses another copy.
    pub term: u64,
    pub copies: Copies,
}

/// A request. Only root may send those that change something, and `Probe`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Request {
    /// Returns the view.
    Status,
    /// Returns the view, and then each change.
    Follow,
    /// Returns the view after a new access to the witness.
    Probe,
    /// Replaces the claim for a topic other than [`VOTE`], and returns the view. Claims end with
    /// the program.
    Claim { topic: String, claim: Claim },
    /// Ends the claim for a topic other than [`VOTE`], and returns the view. The topic leaves the
    /// record.
    Release { topic: String },
    /// Lets this claim create its topic, if it is the present one and the topic is missing. Returns
    /// the view.
    Create { topic: String, claim: Claim },
    /// Lets the present claim win, whatever the record says. Returns the view once it is granted,
    /// or withdraws the consent and refuses.
    AcceptLoss { topic: String },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    View(WitnessView),
    Refused(String),
    #[serde(skip)]
    Follow(watch::Receiver<WitnessView>),
}

/// The witness as one node sees it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct WitnessView {
    /// `None` while the configuration has no witness.
    pub url: Option<String>,
    pub health: Health,
    /// Whether this node gives the vote of the witness to its ring.
    pub votes: bool,
    /// Whether the record has the present key of the cluster, and no earlier key is accepted.
    pub is_key_current: bool,
    /// The identities of this node, and of the members that have announced theirs. A wiped or
    /// restored node has a new one, so each copy must derive its identity from it.
    pub identities: Copies,
    /// The claims of this node, by topic.
    pub claims: BTreeMap<String, ClaimState>,
    /// The topics of the last record that this node has read or written.
    pub recorded: BTreeMap<String, Claim>,
    /// The URLs of former witnesses whose record this node has not emptied yet.
    #[serde(default)]
    pub former: Vec<String>,
}

impl WitnessView {
    /// The report for the other nodes; `None` without a witness.
    #[must_use]
    pub fn faults(&self) -> Option<Vec<Fault>> {
        self.url.as_ref()?;
        let is_well = self.health == Health::Working && self.votes;
        let health = serde_json::to_string(&self.health).ok().filter(|_| !is_well);
        Some(Vec::from_iter(health.map(|it| Fault::new(FaultKind::Witness, &it))))
    }
}

/// The result of the last access to the witness. Each text is a reason for people.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Health {
    #[default]
    Unknown,
    Working,
    /// The witness is slow, gone or full.
    Unavailable(String),
    /// The credentials are missing or refused.
    Denied(String),
    /// The record has another key, or is damaged.
    Foreign,
    /// The node with this id has reached another store at the same address. Nothing is written.
    Split(u32),
}

impl Health {
    /// Reads a fault of [`WitnessView::faults`]. A node that reports `Working` does not vote.
    #[must_use]
    pub fn of_fault(fault: &Fault) -> Self {
        serde_json::from_str(&fault.detail).unwrap_or_default()
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClaimState {
    pub claim: Claim,
    pub standing: Standing,
    /// A read has found that the topic is missing. A grant outlasts that.
    pub is_missing: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Standing {
    Pending,
    Granted,
    /// This copy has missed something. These are the current ones.
    Outdated(Copies),
    /// The record has a higher term.
    Superseded,
    /// The witness has no valid record of the topic.
    Missing,
}

impl control::Question for Request {
    type Answer = Reply;
    const DAEMON: &'static str = "cluster-witness";
    const SOCKET: &'static str = "witness.sock";
}

impl control::Answer for Reply {
    type View = WitnessView;

    fn refused(why: String) -> Self {
        Self::Refused(why)
    }

    fn view(view: WitnessView) -> Self {
        Self::View(view)
    }

    fn followed(self) -> Result<watch::Receiver<WitnessView>, Self> {
        if let Self::Follow(views) = self { Ok(views) } else { Err(self) }
    }
}
