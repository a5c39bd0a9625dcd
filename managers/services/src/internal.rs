//! Items for the other crates of this project. They may change in every release.

pub use crate::node_agent::fencing::set_fenced_in_vain;
