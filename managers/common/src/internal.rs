//! Items for the other crates of this project. They may change in every release.

pub mod copies;
pub mod witness;
