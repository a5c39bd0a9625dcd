//! Items for the other crates of this project. They may change in any release.

pub use common::internal::witness as vote;
pub use common::replica::common_rules;
pub use fence::internal::{FENCING_LOG, LogEntry, SERVICE_LOG, read_events};
pub use fence::tools::HostPaths;
use health::internal::CodedProblem;
pub use services::internal::{
    CONSENT, Caveat, Verdict, accepts_consent, addresses, after_all_jobs, awaits_evidence, caveat,
    caveat_of_copies, check_verdict, is_primary, log_entry, may_change, primary_of,
    recent_restarts, stray, unsettled,
};
pub use services::machine::{Job, LocalState};

pub use crate::failures::{checks_text, missing_part_problem, restarts_text, stray_problem};
pub use crate::power::ignored_trust;
pub use crate::resource_lists::{fence_device_lines, resource_lines, resource_lists};
pub use crate::witness::{Witness, ask_witness, witness};
use crate::{Assessment, Facts, Sources};

/// The problems of an assessment, with their codes.
#[must_use]
pub fn problems(assessment: &Assessment) -> &[CodedProblem] {
    &assessment.coded
}

/// Like [`Assessment::of`], with the results of [`pacemaker_nodes`] and [`witness_of`].
#[must_use]
pub fn assess(
    sources: &Sources<'_>,
    pacemaker: &[String],
    witness: Option<&Witness>,
    now: i64,
) -> Assessment {
    Assessment::beside(sources, pacemaker, witness, now)
}

/// The names of the members that run Pacemaker.
#[must_use]
pub fn pacemaker_nodes(facts: &Facts) -> &[String] {
    &facts.pacemaker
}

/// The witness; `None` if the configuration has none.
#[must_use]
pub const fn witness_of(facts: &Facts) -> Option<&Witness> {
    facts.witness.as_ref()
}
