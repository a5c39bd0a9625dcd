//! Evaluates the health of the cluster with [`health`]. The status page displays the result, and
//! the monitors of other clusters query its summary.

use api::{Assessment, Sources, Unknown};
use health::{Headline, Problem, Service, Severity, Times};
use serde::{Deserialize, Serialize};

use crate::state::ClusterState;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Judgement {
    pub headline: Headline,
    /// All problems, the most serious first.
    pub problems: Vec<Problem>,
    /// The services, those with the most serious problem first. Empty if `rgmanager` does not run
    /// on this node.
    pub services: Vec<Service>,
    /// When nodes and quorum were lost.
    pub times: Times,
}

impl Judgement {
    /// Evaluates the state at the Unix time `now`.
    #[must_use]
    pub fn of(state: &ClusterState, now: i64) -> Self {
        let modes = state.services().map(api::facts::modes).unwrap_or_default();
        let sources = Sources {
            away: state.away().map(|away| (away.why.as_str(), Some(away.since))),
            picture: state.picture(),
            history: state.history(),
            required: state.required(),
            modes: &modes,
            fencing: state.fencing().ok_or(&Unknown::NotRunning),
            services: state.services().ok_or(&Unknown::NotRunning),
        };
        let Assessment { headline, problems, services, times, .. } =
            Assessment::with(&sources, &state.file_problems, now);
        let mut services = services.unwrap_or_default();
        services.sort_by_key(Service::severity);
        Self { headline, problems, services, times }
    }
}

/// Summary of the health of a cluster, served at `/status.json`. Missing fields get their default,
/// because the monitors of other clusters may have another release.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Summary {
    /// Name of the cluster; empty if the monitor has never reached its cluster daemon.
    #[serde(default)]
    pub cluster: String,
    pub severity: Severity,
    pub headline: String,
    /// Start of the most serious problem, Unix time.
    #[serde(default)]
    pub since: Option<i64>,
    /// Recommended action for the most serious problem.
    #[serde(default)]
    pub remedy: String,
}

impl Summary {
    #[must_use]
    pub fn of(state: &ClusterState, now: i64) -> Self {
        let Judgement { headline, problems, .. } = Judgement::of(state, now);
        let Headline { severity, text, since } = headline;
        let first = problems.into_iter().find(|problem| problem.what == text);
        Self {
            cluster: state.picture().map_or_else(String::new, |it| it.status.cluster.clone()),
            severity,
            headline: text,
            since,
            remedy: first.map_or_else(String::new, |problem| problem.remedy),
        }
    }
}
