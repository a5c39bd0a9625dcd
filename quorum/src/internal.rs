//! Internal: parts of this crate that other crates of the workspace use. They are not offered to
//! other projects.

pub mod witness;

/// Confirmations of a new tie-breaker node, which keep it from deciding beside the old one.
pub mod handover {
    pub use crate::quorum::handover::{begin, on_selection, selection};
}
