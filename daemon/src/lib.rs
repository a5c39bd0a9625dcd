//! One cluster node, in two halves: the [`stack`] contains the whole cluster logic and does no I/O,
//! and the [`shell`] does the I/O and contains no cluster logic.
//!
//! The shell passes packets, timeouts and client requests to the stack as events, and executes the
//! actions that the stack returns in one ordered queue. The simulator in `tests/` is another shell
//! around the same stack.

#[cfg(feature = "program")]
pub mod demo;
pub mod directory;
#[doc(hidden)]
pub mod internal;
pub mod ipc;
#[cfg(feature = "program")]
pub mod load;
pub mod names;
pub mod net;
pub mod options;
pub mod settings;
pub mod shell;

pub use stack;
