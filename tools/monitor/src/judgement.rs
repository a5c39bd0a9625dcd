//! Evaluates the health of the cluster with [`health`]. The status page displays the result, and
//! the monitors of other clusters query its summary.

use control::Assessment;
use health::{Code, Headline, Problem, Service, Severity, Times};

use crate::state::ClusterState;
pub(crate) use crate::summary::Summary;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Judgement {
    pub headline: Headline,
    /// All problems, the most serious first.
    pub problems: Vec<Problem>,
    /// The services, those with the most serious problem first. Empty if `rgmanager` does not
    /// reply on this node.
    pub services: Vec<Service>,
    /// When nodes and quorum were lost.
    pub times: Times,
}

impl Judgement {
    /// Evaluates the state at the Unix time `now`.
    #[must_use]
    pub(crate) fn of(state: &ClusterState, now: i64) -> Self {
        let Assessment { headline, problems, services, times, .. } = state.assess(now);
        let mut services = services.unwrap_or_default();
        services.sort_by_key(Service::severity);
        Self { headline, problems, services, times }
    }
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
