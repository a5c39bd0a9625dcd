//! Names of release 0.3.0, so that its programs still compile. Each module re-exports its part.

pub(crate) mod control {
    pub use crate::control::Request as Ask;
}
