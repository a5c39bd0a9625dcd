//! The health of a cluster, as monitors exchange it.

use health::Severity;
use serde::{Deserialize, Serialize};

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

/// Another cluster at the last query.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OtherCluster {
    /// Address of the monitor that has replied, else of the first one.
    pub address: String,
    /// The reply, or why there is none.
    pub summary: Result<Summary, String>,
}
