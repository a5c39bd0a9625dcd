//! Panic guard between C and Rust. Every entry point runs inside of it, because a panic must not
//! unwind into C code.

use std::ffi::c_int;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::cancel::{self, CancelDisabled};
use crate::error::{Cs, OK};

/// Runs the body of an entry point, and converts its result to a `cs_error_t`.
pub(crate) fn entry(body: impl FnOnce() -> Result<(), Cs>) -> c_int {
    code(guard(body))
}

/// Converts a result to a `cs_error_t`.
pub(crate) const fn code(result: Result<(), Cs>) -> c_int {
    match result {
        Ok(()) => OK,
        Err(error) => error.code(),
    }
}

/// Runs a function, and turns a panic into an error. Its data stays usable, because all locks
/// ignore poisoning.
pub(crate) fn guard<T>(body: impl FnOnce() -> Result<T, Cs>) -> Result<T, Cs> {
    catch_panic(body).unwrap_or(Err(Cs::Library))
}

/// Runs a function, and returns `None` if it panics. A thread that was cancelled before ends here.
/// During the function, cancellation is disabled.
pub(crate) fn catch_panic<T>(body: impl FnOnce() -> T) -> Option<T> {
    cancel::test_cancel();
    let _kept = CancelDisabled::new();
    catch_unwind(AssertUnwindSafe(body)).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_is_an_error_of_the_library() {
        std::panic::set_hook(Box::new(|_| {}));
        assert_eq!(entry(|| panic!("inside")), 2);
        let _ = std::panic::take_hook();
        assert_eq!(entry(|| Ok(())), 1);
        assert_eq!(entry(|| Err(Cs::BadHandle)), 9);
    }
}
