//! Items for the other crates of this project. They may change in any release.

use crate::Runner;
pub use crate::check::{Check, CheckResult, checks_of};
pub use crate::runner::shared::{Primary, Shared, Vetoes};

/// The state that the services of a runner share.
#[must_use]
pub fn shared(runner: &Runner) -> &Shared {
    &runner.shared
}
