//! Items for the other crates of this project. They may change in any release.

/// The condition under which an operator consents to a promotion.
pub const ACCEPT_LOSS: &str = "if you accept that newer writes are lost";
