//! Items for the other crates of this project. They may change in every release.

pub mod copies;
pub mod witness;

/// The rules of [`crate::replica`] without I/O, for simulations.
pub mod replica {
    pub use crate::replica::heartbeat::Pulse;
    pub use crate::replica::rules::{Action, Replica, Snapshot, encode, options};
}
