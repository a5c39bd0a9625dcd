//! Problems that `rgmanager` reports: services that are down, frozen, or without a result of their
//! health checks.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use text::quote;

use crate::code::Code;
use crate::facts::Facts;
use crate::fencing::FencedNode;
use crate::problem::Found;
use crate::remedy::Remedy;
use crate::severity::Severity;
use crate::times::Times;
use crate::wait::Wait;

/// Reason why a node cannot start a service while its manager probes the node.
pub const STILL_CHECKING: &str = "its manager still checks what runs there";

/// Reason why a node cannot start a service before its manager has arrived.
pub const NO_MANAGER: &str = "no resource manager runs there";

/// Prefix in the reason why a node cannot start a service that moves with another one.
const RUNS_WITH: &str = "it runs only with ";

/// Reason why a service that runs on the node of `leader` cannot start on another one.
#[must_use]
pub fn runs_with(leader: &str) -> String {
    format!("{RUNS_WITH}{leader}, which is not there")
}

/// Whether the only reason why a node cannot start a service is that another one has to move there
/// first.
#[must_use]
pub fn moves_with_another(reason: &str) -> bool {
    reason.starts_with(RUNS_WITH)
}

/// Name of the instance of a clone on a node, such as `clone:web@node1`.
#[must_use]
pub fn instance_name(clone: &str, node: &str) -> String {
    format!("{clone}@{node}")
}

/// Splits the name of an instance into its clone and its node. `None` for other services.
#[must_use]
pub fn split_instance(name: &str) -> Option<(&str, &str)> {
    name.rsplit_once('@').filter(|_| name.starts_with("clone:"))
}

/// Prefix in the reason of a stopped service. Problems omit it, since their summary contains it.
const NOT_RUNNING: &str = "not running: ";

/// The state of a service. Reports, events and JSON contain its name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ServiceState {
    /// The nodes probe whether a new service runs.
    Checking,
    Starting,
    Started,
    Stopping,
    Stopped,
    Disabled,
    /// The service has failed or has lost its node, and will start again.
    Recovering,
    /// The service could not be stopped.
    Failed,
    /// A state of a later release.
    Unknown,
}

impl ServiceState {
    /// The state with this name in `clustat`.
    #[must_use]
    pub fn of(name: &str) -> Self {
        match name {
            "checking" => Self::Checking,
            "starting" => Self::Starting,
            "started" => Self::Started,
            "stopping" => Self::Stopping,
            "stopped" => Self::Stopped,
            "disabled" => Self::Disabled,
            "recovering" => Self::Recovering,
            "failed" => Self::Failed,
            _ => Self::Unknown,
        }
    }
}

/// A service, as `clustat --json` lists it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Service {
    /// Name with its type, such as `service:www`.
    pub name: String,
    /// Name of the state in `clustat`.
    pub state: String,
    /// The service should run.
    pub wanted: bool,
    /// Node where the service is starting, running or stopping.
    pub owner: Option<String>,
    /// The previous node.
    pub last_owner: Option<String>,
    /// Time of the last state change, Unix time.
    pub since: i64,
    /// Reason for the last state change.
    pub reason: String,
    /// Condition that the service waits for; empty if there is none.
    pub waits_for: String,
    /// Command that an operator should run next; empty if none is needed.
    pub next: String,
    /// State and reason in one line, with the command that resolves it.
    pub summary: String,
    /// An operator has frozen the service.
    pub frozen: bool,
    /// Why the last check gave no result, or which resources it found stopped; empty if the service
    /// works.
    pub unanswered: String,
    /// Time of the first such check, Unix time.
    pub unanswered_since: i64,
    /// That check found that the service has stopped. It is left alone during the maintenance.
    pub stopped: bool,
}

impl Service {
    #[must_use]
    pub fn is_running(&self) -> bool {
        ServiceState::of(&self.state) == ServiceState::Started
    }

    /// The clone of which this is an instance.
    #[must_use]
    pub fn clone_name(&self) -> Option<&str> {
        split_instance(&self.name).map(|(clone, _)| clone)
    }

    /// Severity of the state. A service that an operator has stopped is a [`Severity::Note`].
    #[must_use]
    pub fn severity(&self) -> Severity {
        let code = self.code().map(Code::severity);
        code.unwrap_or(if self.is_running() { Severity::Good } else { Severity::Note })
    }

    /// Start of the current state, Unix time. A loss of the node or of quorum does not change the
    /// recorded state, but interrupts the service, so it counts as the start.
    #[must_use]
    pub fn since(&self, times: &Times) -> i64 {
        if self.is_running() || self.owner.is_some() {
            return self.since;
        }
        let lost = self.last_owner.as_ref().and_then(|owner| times.of_node(owner));
        let quorum =
            times.quorum.filter(|_| ServiceState::of(&self.state) == ServiceState::Stopped);
        [Some(self.since), lost, quorum].into_iter().flatten().max().unwrap_or_default()
    }

    /// Describes a service that needs an operator, in one line with the recommended command.
    /// `maintenance` is the mode of the cluster.
    #[must_use]
    pub fn hint(&self, maintenance: bool) -> Option<String> {
        let Self { name, unanswered, summary, .. } = self;
        if !unanswered.is_empty() {
            let what = if maintenance {
                "is left as it is during the maintenance"
            } else {
                "is left running, but a check had no answer"
            };
            return Some(format!("{name} {what}: {unanswered}"));
        }
        let code = self.code()?;
        let waits = code != Code::ServiceChanging && !self.next.is_empty();
        (waits || code == Code::ServiceMisplaced).then(|| format!("{name}: {summary}"))
    }

    fn code(&self) -> Option<Code> {
        use ServiceState::{
            Checking, Disabled, Failed, Recovering, Started, Starting, Stopped, Stopping, Unknown,
        };
        match ServiceState::of(&self.state) {
            Failed => Some(Code::ServiceFailed),
            Started if self.frozen => Some(Code::ServiceFrozen),
            Started if !self.unanswered.is_empty() && self.stopped => {
                Some(Code::ServiceUnrecovered)
            }
            Started if !self.unanswered.is_empty() => Some(Code::ServiceUnchecked),
            // The manager of its node has gone.
            Started if !self.next.is_empty() => Some(Code::ServiceUnwatched),
            // The configuration forbids its node, and no other node can run it.
            Started if !self.waits_for.is_empty() => Some(Code::ServiceMisplaced),
            Started | Disabled => None,
            // It may run until its stop has ended, whatever its goal is.
            Stopping => Some(Code::ServiceChanging),
            _ if !self.wanted => None,
            Starting | Checking => Some(Code::ServiceChanging),
            Stopped | Recovering | Unknown => Some(Code::ServiceDown),
        }
    }
}

/// The problem of a service, if there is one.
pub(crate) fn problem(
    service: &Service,
    wait: &Wait,
    facts: &Facts<'_>,
    times: &Times,
) -> Option<(Code, Found)> {
    let code = service.code()?;
    let Service { state, owner, unanswered, next, .. } = service;
    let waits = &wait.event;
    let condition = wait.precondition.map(|it| it.to_string()).unwrap_or_default();
    let reason = service.reason.strip_prefix(NOT_RUNNING).unwrap_or(&service.reason);
    let mut why = reason.replace('\n', "; ");
    let mut remedy = command(&condition, next);
    let is_awaited = |node: &&FencedNode| wait.remedy == Some(Remedy::Confirm(node.name.clone()));
    let lost = facts.fencing.into_iter().flatten().filter(|_| !next.is_empty()).find(is_awaited);
    if remedy.is_empty() && matches!(code, Code::ServiceDown | Code::ServiceUnrecovered) {
        remedy = general_remedy(service, facts);
    }
    if let Some(pending) = lost.and_then(FencedNode::pending_fencing) {
        (why, remedy) = (format!("{why}; {pending}"), String::new());
    } else if !waits.is_empty() {
        why = format!("{why}; it waits for {waits}");
    }
    let mut found = Found {
        name: service.name.clone(),
        predicate: "is not running".to_owned(),
        why,
        remedy,
        // A new service has no time yet.
        since: Some(service.since(times)).filter(|since| *since > 0),
    };
    if code == Code::ServiceFailed {
        let owner = owner.as_deref().unwrap_or("its node");
        let condition = format!("once you have made sure that nothing of it runs on {owner}");
        found.predicate = format!("could not be stopped, and may still run on {owner}");
        found.why = reason.replace('\n', "; ");
        found.remedy = command(&condition, next);
    } else if code == Code::ServiceFrozen {
        found.predicate = "is frozen".to_owned();
        found.why = "an operator froze it: it is neither checked nor recovered".to_owned();
    } else if code == Code::ServiceUnwatched {
        found.predicate = "runs unwatched".to_owned();
        found.why = format!("it waits for {waits}");
    } else if matches!(code, Code::ServiceUnchecked | Code::ServiceUnrecovered) {
        found.predicate = "runs, but checks give no result".to_owned();
        found.why = unanswered.replace('\n', "; ");
        found.since = Some(service.unanswered_since).filter(|since| *since > 0);
        if code == Code::ServiceUnrecovered {
            found.predicate = "is not running".to_owned();
            found.why = format!("{}; it is left alone during the maintenance", found.why);
        }
    } else if code == Code::ServiceMisplaced {
        let owner = owner.as_deref().unwrap_or("its node");
        found.predicate = format!("runs on {owner}, which the configuration forbids");
        found.why = "it moves as soon as another node can run it".to_owned();
        found.since = None;
    } else if code == Code::ServiceChanging {
        found.predicate = format!("is {state}");
    }
    Some((code, found))
}

/// The remedy for a service that is down, if `rgmanager` names no command. Without quorum, that
/// problem has the remedy.
fn general_remedy(service: &Service, facts: &Facts<'_>) -> String {
    if facts.picture.is_none_or(|it| !it.status.quorum.quorate) {
        String::new()
    } else if facts.maintenance {
        format!("to let the cluster recover it: {}", Remedy::EndMaintenance)
    } else {
        format!("find the cause with: cluster service show {}", quote(&service.name))
    }
}

/// The numbers of running services and of all. The instances of a clone and its primary count as
/// one service, which runs if the primary does, or else any instance.
pub(crate) fn count(services: &[Service]) -> (usize, usize) {
    let mut running: BTreeMap<String, bool> = BTreeMap::new();
    for instance in services {
        if let Some(clone) = instance.clone_name() {
            let primary = clone.replacen("clone:", "service:", 1);
            *running.entry(primary).or_default() |= instance.is_running();
        }
    }
    let plain = services.iter().filter(|it| it.clone_name().is_none());
    running.extend(plain.map(|it| (it.name.clone(), it.is_running())));
    (running.values().filter(|runs| **runs).count(), running.len())
}

/// The problem of a cluster whose services are all disabled or stopped. It may be intended, but
/// such a cluster serves nobody.
pub(crate) fn none_runs(services: &[Service]) -> Option<(Code, Found)> {
    let first = services.first().filter(|_| services.iter().all(|it| !it.is_running()))?;
    let found = Found {
        predicate: format!("0 of {} services run", count(services).1),
        why: "they are disabled or stopped".to_owned(),
        remedy: command("to start the first one", &first.next),
        ..Found::default()
    };
    services.iter().all(|it| it.code().is_none()).then_some((Code::NoServiceRuns, found))
}

fn command(condition: &str, next: &str) -> String {
    match (condition, next) {
        (_, "") => String::new(),
        ("", next) => next.to_owned(),
        (condition, next) => format!("{condition}: {next}"),
    }
}
