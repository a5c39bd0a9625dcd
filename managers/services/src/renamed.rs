//! Names of release 0.3.0, so that its programs still compile. Each module re-exports its part.

#[doc(hidden)]
pub(crate) mod machine {
    pub use crate::machine::Operation as Wish;
}

#[doc(hidden)]
pub(crate) mod shell {
    pub use crate::shell::control::ControlRequest as Ask;
}
