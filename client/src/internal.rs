//! Items for the other crates of this project. They may change in every release.

pub use crate::strict::fuzz::strict_message;

/// The strict mode without I/O, for simulations.
pub mod strict {
    pub use crate::strict::core::{Action, Core, Input};
}
