//! Items for the other crates of this project. They may change in every release.

pub use crate::strict::fuzz::strict_message;

/// Whether the last event has others that belong to it. A view follows its late messages this way.
#[must_use]
pub fn has_queued_events(strict: &crate::strict::Strict) -> bool {
    !strict.events.is_empty()
}

/// The strict mode without I/O, for simulations.
pub mod strict {
    pub use crate::strict::core::{Action, Core, Input};
}
