//! Fault injection: deliberate bugs that the simulators must detect. A simulator that misses one of
//! them is not trustworthy.
//!
//! Releases contain none of them. [`planted!`](crate::planted!) is `false` outside of a crate's own
//! tests unless the feature `planted` is enabled, which only the simulator of all managers does.

use std::cell::Cell;

thread_local! {
    static BUG: Cell<Option<&'static str>> = const { Cell::new(None) };
}

/// Activates a bug for the simulations of this thread, or none.
pub fn plant(bug: Option<&'static str>) {
    BUG.set(bug);
}

/// Whether the feature `planted` compiles the bugs into all crates.
pub const EVERYWHERE: bool = cfg!(feature = "planted");

/// Whether a bug is active. Use [`planted!`](crate::planted!) instead.
#[must_use]
pub fn is(bug: &str) -> bool {
    BUG.get() == Some(bug)
}

/// Whether a bug is active in this thread. Always `false` in releases.
#[macro_export]
macro_rules! planted {
    ($bug:ident) => {
        (cfg!(test) || $crate::planted::EVERYWHERE) && $crate::planted::is(stringify!($bug))
    };
}
