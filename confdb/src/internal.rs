//! Items for the other crates of this project. They may change in every release.

pub mod witness;

pub use crate::cluster::fencing::limits::{MAX_DEVICES, excess_fencing};
pub use crate::resources::checks::is_check;

/// What the power state "off" of each fence agent means.
pub mod off {
    pub use crate::cluster::fencing::off::{AGENTS, OPTIONS, Off, doubt, of_agent, of_description};
}
