//! Rate limit during a bypass: spreads the free part of the window over the time until the removal.
//!
//! Every new frame is kept for the absent member. Writers at full speed would fill the window in a
//! fraction of the token timeout, and then stop. The limit also keeps the catch-up after a short
//! absence short, and with it the wait of safe messages.

use core::time::Duration;

use crate::instant::Instant;

/// One in this many free numbers may be used at once.
const BURST_DIVISOR: u32 = 16;

/// A rotation may use the frames of this much time in advance, so that it is worth its cost.
const ADVANCE: Duration = Duration::from_millis(20);

/// A token bucket for the sequence numbers after the skip frame.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ration {
    began: Instant,
    burst: u32,
    per_frame: Duration,
    used: u32,
}

impl Ration {
    /// `free` numbers must last for `span` from `began`. `used` of them are assigned.
    pub(super) fn new(began: Instant, span: Duration, free: u32, used: u32) -> Self {
        let burst = free / BURST_DIVISOR;
        Self { began, burst, per_frame: span / (free - burst).max(1), used }
    }

    /// From this instant on, the assigned frames are within the limit.
    pub(super) fn due(&self) -> Instant {
        self.began + self.per_frame * self.used.saturating_sub(self.burst)
    }

    /// Frames that one of `members` may assign now. Each gets its share of the advance in any case,
    /// so that a busy one cannot starve those after it.
    pub(super) fn frames(&self, now: Instant, members: usize) -> u32 {
        let share = ADVANCE / u32::try_from(members).unwrap_or(u32::MAX);
        let within = |span: Duration| {
            u32::try_from(span.as_nanos() / self.per_frame.as_nanos().max(1)).unwrap_or(u32::MAX)
        };
        let saved = self.burst.saturating_add(within(now.since(self.began)));
        saved.saturating_sub(self.used).max(within(share)).max(1)
    }
}
