//! Records of the replicated state: one for each node, and one for each service with its owner and
//! phase.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::command::Ticket;

/// Maximum number of nodes that are fenced because of one service, each for another reason, until
/// an operator enables the service again.
const MAX_BLAMED: usize = 3;

/// State of a node, as reported by its service manager and the fence domain.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Node {
    /// Boot id of the kernel at the last arrival of its manager. Empty if no manager has arrived
    /// yet.
    pub boot: String,
    /// Identifies the last arrival of its manager.
    pub arrival: u64,
    /// Whether its manager participates.
    pub here: bool,
    /// Why no service can still be running on the node, for example because it was fenced. `None`
    /// without such a proof.
    pub off: Option<String>,
    /// Whether its manager is shutting down and relocating its services.
    pub leaving: bool,
    /// Whether an operator has locked the node, so that no service starts there.
    pub locked: bool,
    /// Number of failed attempts to fence the node after a failed stop.
    pub spared: u32,
    /// Output of the fence devices at the last failed attempt.
    pub words: String,
    /// Node that was chosen to fence this one because a service failed to stop.
    pub fencer: Option<u32>,
    /// Previous `fencer`, whose manager has gone. Its fence agents may still be running.
    pub former_fencer: Option<u32>,
}

/// Phase in the life cycle of a service.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// Not yet known whether the service is running.
    #[default]
    New,
    /// Not running on any node.
    Idle,
    Starting,
    Started,
    Stopping,
    /// Failed to stop on its owner.
    Failed,
}

/// Intended state of a service.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Goal {
    /// Run on any allowed node.
    #[default]
    Run,
    /// Backoff after no node could start the service. The next attempt follows after a delay, or
    /// when the membership changes.
    Pause,
    /// Stopped by an operator until the membership changes.
    Rest,
    /// Disabled until an operator enables the service.
    Off,
}

/// State of a service on one node. Without an entry, the service may be running there.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LocalState {
    /// Proven that nothing of the service is running.
    Clean,
    Runs,
    /// Parts of the service may be running.
    Remains,
    /// Failed to stop; contains the output of the agent.
    Stuck(String),
}

/// Replicated state of one service.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Service {
    pub phase: Phase,
    pub goal: Goal,
    /// Node where the service is starting, running or stopping.
    pub owner: Option<u32>,
    /// Previous owner.
    pub last_owner: Option<u32>,
    /// Last owner, unless the service was stopped or disabled since. In two-node mode, this node
    /// can start the service without its peer, and a new owner counts only after its start.
    pub holder: Option<u32>,
    /// Generation of the service, incremented with every step. Results for an older one are
    /// ignored.
    #[serde(rename = "turn")]
    pub generation: u64,
    /// State on each node.
    #[serde(rename = "places")]
    pub local_states: BTreeMap<u32, LocalState>,
    /// Nodes whose managers have probed the service.
    pub looked: BTreeSet<u32>,
    /// Node chosen for the next start.
    pub target: Option<u32>,
    /// Node that starts the service only if no other one can.
    pub avoid: Option<u32>,
    /// Nodes that failed to start the service, with the output of the agents.
    pub tried: BTreeMap<u32, String>,
    /// Unix times of the restarts in place, from the clock of the owner.
    pub restarts: Vec<u64>,
    /// Number of restarts since the service was enabled.
    pub count: u32,
    /// Whether an operator has frozen the service, so that no manager changes it.
    pub frozen: bool,
    /// Whether the service ran until now and will continue to run. Its resources, such as the IP
    /// address, are then free for it.
    pub ran: bool,
    /// Whether the service or its node has failed, and the service has not run since.
    pub recovers: bool,
    /// Whether the service might fail back to a node that has joined.
    pub returns: bool,
    /// Whether an operator has confirmed that nothing of the service is running where it failed to
    /// stop.
    pub sure: bool,
    /// Reasons of failed stops that have led to fencing since the service was enabled.
    pub blamed: BTreeSet<String>,
    /// Unix time of the last phase change.
    pub since: u64,
    /// Reason for the last phase change.
    pub why: String,
    /// Why the last check had no answer. The service is left running, and its state is unknown.
    pub unanswered: String,
    /// Unix time of the first such check; 0 if unknown.
    pub unanswered_since: u64,
    /// Whether that check found that the service has stopped. It is left as it is during the
    /// maintenance.
    pub stopped: bool,
    /// Requests that wait for a result.
    pub waiters: Vec<Waiter>,
}

/// A pending request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Waiter {
    pub ticket: Ticket,
    /// Whether the service should run. Otherwise it should stop.
    pub runs: bool,
    /// Node that the service should leave.
    pub leaves: Option<u32>,
}

/// Event in the history of a service.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Event {
    /// Ascending, without gaps.
    pub number: u64,
    /// Unix time, from the clock of the node that reported the event.
    pub at: u64,
    pub service: String,
    /// New state of the service, in the terms of `clustat`.
    pub state: String,
    /// Current or previous owner of the service.
    pub node: Option<u32>,
    pub why: String,
}

impl Service {
    /// State of the service on its owner.
    #[must_use]
    pub fn owner_state(&self) -> Option<&LocalState> {
        self.local_states.get(&self.owner?)
    }

    /// Whether fencing would not help: a node was already fenced for the same reason, or several
    /// nodes for other reasons.
    pub(super) fn has_cost_a_node(&self) -> bool {
        let Some(LocalState::Stuck(words)) = self.owner_state() else { return false };
        self.blamed.len() >= MAX_BLAMED || self.blamed.contains(&super::reason(words))
    }

    /// Makes all managers probe the service, and keeps it from starting until they have.
    pub(super) fn probe_again(&mut self, nodes: &BTreeMap<u32, Node>) {
        for (id, _) in nodes.iter().filter(|(_, node)| node.here) {
            self.looked.remove(id);
            if self.owner != Some(*id) {
                self.local_states.remove(id);
            }
        }
    }

    /// Retries failed stops on nodes other than the owner.
    pub(super) fn retry_stops(&mut self) {
        for (id, state) in &mut self.local_states {
            if Some(*id) != self.owner && matches!(state, LocalState::Stuck(_)) {
                *state = LocalState::Remains;
            }
        }
    }

    /// Stores the result of a check after which the service is left as it is. `words` is empty if
    /// the service works.
    pub(super) fn on_unanswered(&mut self, words: String, stopped: bool, at: u64) {
        if words.is_empty() {
            self.unanswered_since = 0;
        } else if self.unanswered.is_empty() || self.stopped != stopped {
            self.unanswered_since = at;
        }
        (self.unanswered, self.stopped) = (words, stopped);
    }

    /// State in the terms of `clustat`, with its numeric code.
    #[must_use]
    pub const fn state(&self) -> (&'static str, u8) {
        match (self.phase, self.goal) {
            (Phase::New, _) => ("checking", 116),
            (Phase::Idle | Phase::Stopping, Goal::Run) if self.recovers => ("recovering", 118),
            (Phase::Idle, Goal::Off) => ("disabled", 119),
            (Phase::Idle, Goal::Run | Goal::Pause | Goal::Rest) => ("stopped", 110),
            (Phase::Starting, _) => ("starting", 111),
            (Phase::Started, _) => ("started", 112),
            (Phase::Stopping, _) => ("stopping", 113),
            (Phase::Failed, _) => ("failed", 114),
        }
    }
}

#[test]
fn a_problem_of_the_checks_is_dated_by_its_first_report() {
    let mut service = Service::default();
    for (words, stopped, at, since) in
        [("slow", false, 1, 1), ("hangs", false, 2, 1), ("down", true, 3, 3), ("", false, 4, 0)]
    {
        service.on_unanswered(words.to_owned(), stopped, at);
        assert_eq!(service.unanswered_since, since, "{words}");
    }
}
