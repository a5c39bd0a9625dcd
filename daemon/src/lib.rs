//! One cluster node, in two halves: the [`stack`] contains the whole cluster logic and does no I/O,
//! and the [`shell`] does the I/O and contains no cluster logic.
//!
//! The shell passes packets, timeouts and client requests to the stack as events, and executes the
//! actions that the stack returns in one ordered queue. The simulator in `tests/` is another shell
//! around the same stack.
//!
//! The shell needs Linux. Other systems get only the parts that the test kit of the library uses.
#![cfg_attr(not(target_os = "linux"), expect(dead_code, reason = "only the shell uses it"))]

pub mod configuration;
#[cfg(feature = "program")]
pub mod demo;
#[cfg(target_os = "linux")]
pub mod directory;
mod group_notices;
#[cfg(target_os = "linux")]
pub mod ipc;
#[cfg(feature = "program")]
pub mod load;
#[cfg(target_os = "linux")]
pub mod names;
#[cfg(target_os = "linux")]
pub mod net;
#[cfg(target_os = "linux")]
pub mod options;
mod refusals;
pub mod settings;
#[cfg(target_os = "linux")]
pub mod shell;
mod transport;

pub use self::group_notices::notice as group_notice;
pub use self::refusals::refusal_for_program;
pub use self::settings::addresses::split_port;
#[cfg(target_os = "linux")]
pub use self::shell::start::embedded;
pub use stack;
