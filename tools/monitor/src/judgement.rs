//! Evaluates the health of the cluster with [`health`]. The status page displays the result, and
//! the monitors of other clusters query its summary.

use control::Assessment;
use health::{Code, Headline, Problem, Service, ServiceState, Severity, Times};

use crate::state::ClusterState;
pub(crate) use crate::summary::Summary;

/// The text for a state about which there is no current information.
pub(crate) const UNKNOWN: &str = "unknown";

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Judgement {
    pub headline: Headline,
    /// All problems, the most serious first.
    pub problems: Vec<Problem>,
    /// The services, those with the most serious problem first. Empty if `rgmanager` does not
    /// reply on this node. The state of a service is unknown if that of its node is.
    pub services: Vec<Service>,
    /// When nodes and quorum were lost.
    pub times: Times,
}

impl Judgement {
    /// Evaluates the state at the Unix time `now`.
    #[must_use]
    pub(crate) fn of(state: &ClusterState, now: i64) -> Self {
        let Assessment { headline, problems, services, times, .. } = state.assess(now);
        let mut judgement = Self { headline, problems, services: Vec::new(), times };
        for mut service in services.unwrap_or_default() {
            let doubt = service.owner.as_ref().and_then(|node| judgement.doubt(node));
            if let Some(doubt) = doubt.filter(|_| service.severity() != Severity::Critical) {
                UNKNOWN.clone_into(&mut service.state);
                (service.reason, service.summary) = (doubt.what.clone(), doubt.what.clone());
            }
            judgement.services.push(service);
        }
        judgement.services.sort_by_key(severity);
        judgement
    }

    /// The problem that makes the effect of every action unknown. While a member is silent, safe
    /// messages wait, and an action would run after the next change of membership.
    pub(crate) fn obstacle(&self) -> Option<&Problem> {
        self.problems.iter().find(|it| it.code == Code::DaemonDown || is_silence(it))
    }

    /// Whether the cluster daemon does not reply, so that all states are old.
    pub(crate) fn is_blind(&self) -> bool {
        self.problems.iter().any(|it| it.code == Code::DaemonDown)
    }

    /// Whether this member does not respond.
    pub(crate) fn is_silent(&self, node: &str) -> bool {
        self.problems.iter().any(|it| is_silence(it) && concerns(it, node))
    }

    /// The problem that makes the state of the services on this node unknown.
    pub(crate) fn doubt(&self, node: &str) -> Option<&Problem> {
        self.problems.iter().find(|it| {
            it.code == Code::DaemonDown
                || (is_silence(it) || it.code == Code::RgmanagerHangs) && concerns(it, node)
        })
    }

    /// The state of a node as text, and how serious it is.
    pub(crate) fn node_state(&self, node: &client::Node) -> (Severity, &'static str) {
        if self.is_blind() {
            (Severity::Warning, UNKNOWN)
        } else if self.is_silent(&node.name) {
            (Severity::Warning, "does not respond")
        } else {
            health::node_state(node, &self.problems)
        }
    }
}

/// Whether the problem names nodes that are still listed as members, and do not respond.
const fn is_silence(problem: &Problem) -> bool {
    matches!(problem.code, Code::NodeSilent | Code::QuorumUnconfirmed)
}

fn concerns(problem: &Problem, node: &str) -> bool {
    problem.names.iter().any(|name| name == node)
}

pub(crate) fn is_unknown(service: &Service) -> bool {
    ServiceState::of(&service.state) == ServiceState::Unknown
}

/// Like [`Service::severity`]. A service in an unknown state may still run, so it is a warning.
pub(crate) fn severity(service: &Service) -> Severity {
    if is_unknown(service) { Severity::Warning } else { service.severity() }
}

impl Summary {
    #[must_use]
    pub fn of(state: &ClusterState, now: i64) -> Self {
        Self::with_code(state, now).0
    }

    /// Also returns the code of the problem in the headline.
    pub(crate) fn with_code(state: &ClusterState, now: i64) -> (Self, Option<Code>) {
        let assessment = state.assess(now);
        let Headline { severity, text, since } = assessment.headline.clone();
        let first = assessment.problems.first().filter(|it| it.severity < Severity::Note);
        let summary = Self {
            cluster: state.picture().map_or_else(String::new, |it| it.status.cluster.clone()),
            severity,
            headline: text,
            since,
            remedy: first.map_or_else(String::new, |problem| problem.remedy.clone()),
        };
        (summary, first.map(|problem| problem.code))
    }
}
