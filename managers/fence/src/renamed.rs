//! Names of release 0.3.0, so that its programs still compile. Each module re-exports its part.

#[doc(hidden)]
pub(crate) mod domain {
    pub use crate::domain::FenceAttempt as Shooting;
}

#[doc(hidden)]
pub(crate) mod locks {
    pub use crate::locks::control::ControlRequest as Ask;
}

#[doc(hidden)]
pub(crate) mod shell {
    pub use crate::shell::control::ControlRequest as Ask;
}

#[doc(hidden)]
pub(crate) mod watchdog {
    pub use crate::watchdog::control::ControlRequest as Ask;
}
