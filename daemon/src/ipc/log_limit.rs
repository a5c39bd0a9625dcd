//! Rate limit of log lines that any local user can cause, such as by bad connections.
//!
//! Each kind of line has a limit of its own, so a flood of one kind does not hide the others.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// Maximum number of lines of one kind in a [`PERIOD`].
const MAX_LINES: u64 = 10;

const PERIOD: Duration = Duration::from_secs(600);

/// The limit of one kind of line.
#[derive(Debug)]
pub(super) struct LogLimit(Mutex<Option<Period>>);

#[derive(Clone, Copy, Debug)]
struct Period {
    start: Instant,
    events: u64,
}

impl LogLimit {
    pub(super) const fn new() -> Self {
        Self(Mutex::new(None))
    }

    /// Counts an event. If it may be logged, returns a note for the end of its line.
    pub(super) fn admit(&self) -> Option<String> {
        self.admit_at(Instant::now())
    }

    fn admit_at(&self, now: Instant) -> Option<String> {
        let mut period = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let ended = period.take_if(|period| now.duration_since(period.start) >= PERIOD);
        let skipped = ended.map_or(0, |period| period.events.saturating_sub(MAX_LINES));
        let period = period.get_or_insert(Period { start: now, events: 0 });
        period.events += 1;
        match period.events {
            _ if skipped > 0 => Some(format!(" ({skipped} such lines were not logged)")),
            ..MAX_LINES => Some(String::new()),
            MAX_LINES => Some(" (further such lines are only counted for a while)".to_owned()),
            _ => None,
        }
    }
}

/// Logs a line of the subsystem IPC, with a [`LogLimit`] for this place in the code.
macro_rules! log_limited {
    ($level:ident, $($text:tt)*) => {{
        static LIMIT: $crate::ipc::log_limit::LogLimit = $crate::ipc::log_limit::LogLimit::new();
        if let Some(note) = LIMIT.admit() {
            tracing::$level!(target: "ipc", "{}{note}", format_args!($($text)*));
        }
    }};
}
pub(super) use log_limited;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_is_counted_and_reported_in_the_next_period() {
        let (limit, start) = (LogLimit::new(), Instant::now());
        assert_eq!((0..3000).filter_map(|_| limit.admit_at(start)).count(), 10);
        let note = limit.admit_at(start + PERIOD);
        assert_eq!(note.as_deref(), Some(" (2990 such lines were not logged)"));
        assert_eq!(limit.admit_at(start + PERIOD).as_deref(), Some(""));
    }
}
