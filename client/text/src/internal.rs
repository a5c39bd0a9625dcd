//! Items for the other crates of this workspace. Any release may change them.

pub mod password;
pub mod secrets;
