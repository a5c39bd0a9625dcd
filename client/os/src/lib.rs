//! Code for the operating system that several programs share: child processes, lock files, the
//! atomic replacement of a file, and an encrypted connection.

#[cfg(feature = "channel")]
pub mod channel;
pub mod file;
#[cfg(target_os = "linux")]
pub mod process;
