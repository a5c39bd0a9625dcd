//! Names of release 0.3.0, so that its programs still compile. Each module re-exports its part.
//!
//! They are not hidden from the documentation: `cargo-semver-checks` would count that as a removal.

pub(crate) mod cman {
    pub use crate::cman::PeerPath as Way;
}
