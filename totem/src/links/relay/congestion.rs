//! Detects that packets take longer than a path check, as between daemons that lack processor time.
//!
//! The check then takes slow paths for broken ones, with another result each time. Further checks
//! and floods would add to the delay, until no ring forms.

use core::time::Duration;

use crate::ids::NodeId;
use crate::instant::Instant;

/// A hello that is more checks behind comes from a node that has not taken part in them.
const MAX_CHECKS_BEHIND: u64 = 4;

/// Number of checks with late hellos that show congestion. The end of a partition causes one.
const SLOW_CHECKS: u32 = 2;

/// Congestion has ended if there was no such check for this long.
const DURATION: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Congestion {
    /// The last check in which a late hello arrived, and the sender of the first one.
    first_late: Option<(u64, NodeId)>,
    /// The last check in which those of two nodes did, and when. A single node may just be deaf.
    last_slow: Option<(u64, Instant)>,
    /// Number of such checks without a pause of [`DURATION`].
    slow_checks: u32,
}

impl Congestion {
    pub(super) const fn new() -> Self {
        Self { first_late: None, last_slow: None, slow_checks: 0 }
    }

    /// The hello of the earlier check `number` has arrived during the check `current`.
    pub(super) fn note_late(&mut self, now: Instant, from: NodeId, number: u64, current: u64) {
        let is_counted = self.last_slow.is_some_and(|(check, _)| check == current);
        if is_counted || current.saturating_sub(number) > MAX_CHECKS_BEHIND {
            return;
        }
        self.first_late.take_if(|(check, _)| *check != current);
        if self.first_late.get_or_insert((current, from)).1 != from {
            let before = if self.is_recent(now) { self.slow_checks } else { 0 };
            (self.slow_checks, self.last_slow) = (before.saturating_add(1), Some((current, now)));
        }
    }

    pub(super) fn is_present(&self, now: Instant) -> bool {
        self.slow_checks >= SLOW_CHECKS && self.is_recent(now)
    }

    fn is_recent(&self, now: Instant) -> bool {
        self.last_slow.is_some_and(|(_, at)| now.since(at) < DURATION)
    }
}
