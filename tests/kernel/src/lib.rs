//! Tests against the drivers of Linux, and a stand-in for its watchdogs.
//!
//! One [`contract`] runs against the [`stand_in`] in the default test run, and against `softdog`
//! and `i6300esb` on the virtual machines of `tests/drivers`. So the stand-in cannot differ from
//! the kernel in a rule that `fenced` relies on.

pub mod contract;
mod fuse;
pub mod stand_in;
