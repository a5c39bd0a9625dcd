//! Names of release 0.3.0, so that its programs still compile. Each module re-exports its part.
//!
//! They are not hidden from the documentation: `cargo-semver-checks` would count that as a removal.

pub(crate) mod control {
    pub use crate::control::Request as Ask;
}
