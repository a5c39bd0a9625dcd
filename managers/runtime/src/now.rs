//! Current time, as the state machines of the managers receive it.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Current time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Now {
    /// Time since a start that the caller has chosen. All delays use it.
    pub elapsed: Duration,
    /// Unix time in seconds, for display only: the clock of a host may jump.
    pub unix: u64,
}

impl Now {
    /// Reads both clocks.
    #[must_use]
    pub fn since(start: Instant) -> Self {
        Self { elapsed: start.elapsed(), unix: unix_time() }
    }
}

/// Returns the Unix time in seconds.
#[must_use]
pub fn unix_time() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |span| span.as_secs())
}
