//! Items for the other crates of this project. They may change in any release.

pub use services::internal::{CONSENT, accepts_consent, awaits_evidence, is_primary};

pub use crate::power::ignored_trust;
