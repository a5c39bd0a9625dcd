//! Internal: code for the operating system that several programs share. This crate offers nothing
//! to other projects.

#[doc(hidden)]
pub mod internal;
