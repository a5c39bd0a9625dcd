//! Support for `pthread_cancel` in blocking calls.
//!
//! Cancellation unwinds the stack of the thread. If it reaches a `catch_unwind`, the process
//! aborts. So a thread can be cancelled only at the start of a call, and while it waits outside of
//! the panic guard of [`crate::entry`]. In between, cancellation is disabled.
//!
//! All calls that may block for long wait in [`wait_readable`].

use std::ffi::c_int;
use std::time::Duration;

/// `PTHREAD_CANCEL_ENABLE` of `<pthread.h>`.
const ENABLED: c_int = 0;

/// `PTHREAD_CANCEL_DISABLE`.
const DISABLED: c_int = 1;

unsafe extern "C-unwind" {
    /// `poll` of the C library. The declaration in `libc` does not allow unwinding, which a
    /// cancelled thread does. The other link name avoids a conflict, because two declarations of
    /// one name are merged into the stricter one.
    #[link_name = "__poll"]
    fn poll(fds: *mut libc::pollfd, count: libc::nfds_t, timeout: c_int) -> c_int;

    /// Missing in `libc`.
    fn pthread_testcancel();
}

unsafe extern "C" {
    /// Missing in `libc`.
    fn pthread_setcancelstate(state: c_int, before: *mut c_int) -> c_int;
}

/// Cancellation point: ends this thread if it was cancelled and cancellation is enabled.
pub(crate) fn test_cancel() {
    // SAFETY: no arguments. Unwinding passes through frames of this library, which release their
    // resources, and those of the program.
    unsafe { pthread_testcancel() };
}

/// Waits until a descriptor is readable or closed by the peer. Returns false if a signal arrived
/// first. This is a cancellation point.
pub(crate) fn wait_readable(fd: c_int) -> bool {
    let mut wanted = libc::pollfd { fd, events: libc::POLLIN, revents: 0 };
    // SAFETY: the array has one entry.
    unsafe { poll(&raw mut wanted, 1, -1) > 0 }
}

/// Sleeps, possibly shorter than `span`. This is a cancellation point.
pub(crate) fn sleep(span: Duration) {
    let millis = c_int::try_from(span.as_millis()).unwrap_or(c_int::MAX);
    // SAFETY: the array is empty.
    unsafe { poll(std::ptr::null_mut(), 0, millis) };
}

/// Disables cancellation of the current thread while it exists.
pub(crate) struct CancelDisabled {
    before: c_int,
}

impl CancelDisabled {
    pub(crate) fn new() -> Self {
        let mut before = ENABLED;
        // SAFETY: `before` is valid for writing.
        unsafe { pthread_setcancelstate(DISABLED, &raw mut before) };
        Self { before }
    }
}

impl Drop for CancelDisabled {
    fn drop(&mut self) {
        // SAFETY: `before` is valid for writing. Enabling cancellation does not cancel the thread
        // here.
        unsafe { pthread_setcancelstate(self.before, &raw mut self.before) };
    }
}
