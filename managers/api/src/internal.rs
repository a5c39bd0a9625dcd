//! Items for the other crates of this project. They may change in every release.

pub use crate::power::ignored_trust;
