//! A rate limit for the log lines that clients can cause.

use std::fmt::Arguments;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use tracing::info;

/// Number of lines in one [`PERIOD`].
const MAX_LINES: u32 = 20;

const PERIOD: Duration = Duration::from_secs(600);

/// The start of the present period, and the number of its events.
static EVENTS: Mutex<Option<(Instant, u32)>> = Mutex::new(None);

pub(super) fn limited(line: Arguments<'_>) {
    let mut events = EVENTS.lock().unwrap_or_else(PoisonError::into_inner);
    events.take_if(|(start, _)| start.elapsed() >= PERIOD);
    let (start, count) = events.get_or_insert_with(|| (Instant::now(), 0));
    *count = count.saturating_add(1);
    if *count <= MAX_LINES {
        info!("{line}");
    } else if *count == MAX_LINES + 1 {
        let rest = PERIOD.saturating_sub(start.elapsed()).as_secs();
        info!("too many events; logging none for {rest} s");
    }
}
