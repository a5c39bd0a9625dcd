//! Items for the other crates of this workspace. Any release may change them.

#[cfg(feature = "channel")]
pub mod channel;
pub mod file;
#[cfg(target_os = "linux")]
pub mod process;
