//! Internal: parts of this crate that other crates of the workspace use. They are not offered to
//! other projects.

pub mod witness;
