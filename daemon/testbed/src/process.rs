//! Child process that is killed and reaped when its owner is dropped.

pub use os::process::{Process, kill, own_executable};
