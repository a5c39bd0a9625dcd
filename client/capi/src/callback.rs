//! Tracks whether the calling thread is inside a callback of the program. Such a thread cannot
//! dispatch events, so asking it to do that before it sends more would be a deadlock.

use std::cell::Cell;

thread_local! {
    /// Nesting depth, because a callback may dispatch events itself.
    static DEPTH: Cell<u32> = const { Cell::new(0) };
}

/// Marks the current thread as inside a callback while it exists.
pub(crate) struct CallbackGuard(());

impl CallbackGuard {
    pub(crate) fn new() -> Self {
        DEPTH.set(DEPTH.get() + 1);
        Self(())
    }
}

impl Drop for CallbackGuard {
    fn drop(&mut self) {
        DEPTH.set(DEPTH.get() - 1);
    }
}

/// Whether this thread is inside a callback of any of the libraries.
pub(crate) fn is_in_callback() -> bool {
    DEPTH.get() > 0
}
