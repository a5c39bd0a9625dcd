//! Prerequisites of a test, such as root or a package. This is the only way to skip a test.

use std::fmt::Display;
use std::io::{self, Write};

/// Set by `tests/run` in CI and with `--all`, where a skipped test would count as a pass.
const NO_SKIPS: &str = "CLUSTER_NO_SKIPS";

/// Returns `is_met`. If it is false, prints that the test is skipped; the test then returns.
/// `remedy` names the missing thing, and how to get it.
///
/// # Panics
/// If the prerequisite is not met, and `CLUSTER_NO_SKIPS` is set.
#[must_use]
#[track_caller]
pub fn need(is_met: bool, remedy: impl Display) -> bool {
    if !is_met {
        assert!(std::env::var_os(NO_SKIPS).is_none(), "this test cannot run: {remedy}");
        let thread = std::thread::current();
        // The test harness captures `eprintln!`, and hides it if the test passes.
        let _ = writeln!(io::stderr(), "SKIPPED {}: {remedy}", thread.name().unwrap_or("a test"));
    }
    is_met
}

/// The same as [`need`] for a prerequisite that has a value. The error is the remedy.
#[must_use]
#[track_caller]
pub fn need_ok<T>(result: Result<T, impl Display>) -> Option<T> {
    if let Err(remedy) = &result {
        let _ = need(false, remedy);
    }
    result.ok()
}
