//! Code for the operating system that several programs share: child processes, lock files, the
//! atomic replacement of a file, the state directory, and an encrypted connection.

#[cfg(feature = "channel")]
pub mod channel;
pub mod file;
pub mod paths;
#[cfg(target_os = "linux")]
pub mod process;
