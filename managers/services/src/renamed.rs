//! Names of release 0.3.0, so that its programs still compile. Each module re-exports its part.
//!
//! They are not hidden from the documentation: `cargo-semver-checks` would count that as a removal.

pub(crate) mod machine {
    pub use crate::machine::Operation as Wish;
}

pub(crate) mod shell {
    pub use crate::shell::control::ControlRequest as Ask;
}
