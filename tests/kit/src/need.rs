//! Prerequisites of a test, such as root or a package. A test that has one is marked `#[ignore]`
//! with that reason, and fails if it is run without it. So no test passes without having run.

use std::fmt::Display;

/// Fails the test unless `is_met`. `remedy` names the missing thing, and how to get it.
#[track_caller]
pub fn need(is_met: bool, remedy: impl Display) {
    assert!(is_met, "this test cannot run: {remedy}");
}

/// The same as [`need`] for a prerequisite that has a value. The error is the remedy.
#[track_caller]
pub fn need_ok<T>(result: Result<T, impl Display>) -> T {
    match result {
        Ok(value) => value,
        Err(remedy) => panic!("this test cannot run: {remedy}"),
    }
}
