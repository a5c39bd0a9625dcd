//! Names of release 0.3.0, so that its programs still compile. Each module re-exports its part.

#[doc(hidden)]
pub(crate) mod cman {
    pub use crate::cman::PeerPath as Way;
}
