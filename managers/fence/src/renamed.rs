//! Names of release 0.3.0, so that its programs still compile. Each module re-exports its part.
//!
//! They are not hidden from the documentation: `cargo-semver-checks` would count that as a removal.

pub(crate) mod domain {
    pub use crate::domain::FenceAttempt as Shooting;
}

pub(crate) mod locks {
    pub use crate::locks::control::ControlRequest as Ask;
}

pub(crate) mod shell {
    pub use crate::shell::control::ControlRequest as Ask;
}

pub(crate) mod watchdog {
    pub use crate::watchdog::control::ControlRequest as Ask;
}
