//! Items for the other crates of this project. They may change in any release.

pub use common::replica::common_rules;
pub use fence::internal::{FENCING_LOG, LogEntry, SERVICE_LOG, read_events};
pub use fence::tools::HostPaths;
pub use services::internal::{
    CONSENT, Verdict, accepts_consent, awaits_evidence, check_verdict, is_primary, log_entry,
    primary_of, recent_restarts, unsettled,
};

pub use crate::failures::{checks_text, restarts_text};
pub use crate::power::ignored_trust;
