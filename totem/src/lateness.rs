//! Local health awareness (Lifeguard; Dadgar, Phillips and Currey, 2018): a node whose timers fire
//! late sends fewer joins, and waits longer for joins and for the answers to path probes.
//!
//! Otherwise daemons that lack processor time take each other for silent, and their further packets
//! add to the load. The token timeout never changes, and a single pause changes nothing.

use core::time::Duration;

use crate::instant::Instant;

/// A timer that fires this much after its deadline is late.
const THRESHOLD: Duration = Duration::from_millis(50);

/// The factor falls by one in each such time without a late timer.
const DECAY: Duration = Duration::from_secs(1);

const MAX_FACTOR: u32 = 8;

/// Healthy nodes give up on a candidate after eight of their intervals without a join. With jitter
/// and one lost join, a larger factor would exceed that.
pub(crate) const MAX_JOIN_FACTOR: u32 = 3;

/// The recent late timers of this node.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Lateness {
    count: u32,
    /// When `count` last changed.
    changed: Instant,
}

impl Lateness {
    /// Called for each input, with the time since the earliest deadline.
    pub(crate) fn note(&mut self, now: Instant, late: Duration) {
        if late >= THRESHOLD {
            // All inputs until the timer is handled are late for the same reason.
            if now.since(self.changed) >= THRESHOLD {
                *self = Self { count: (self.count + 1).min(MAX_FACTOR), changed: now };
            }
        } else {
            while self.count > 0 && now.since(self.changed) >= DECAY {
                *self = Self { count: self.count - 1, changed: self.changed + DECAY };
            }
        }
    }

    /// The factor for intervals and timeouts: 1 on a healthy node.
    pub(crate) fn factor(self) -> u32 {
        self.count.max(1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_repeated_late_timers_raise_the_factor_and_it_falls_again() {
        let (mut lateness, mut now) = (Lateness::default(), Instant::ORIGIN);
        let mut factor_after = |span, late| {
            now = now + span;
            lateness.note(now, late);
            lateness.factor()
        };
        let pause = Duration::from_secs(5);
        assert_eq!([pause, Duration::ZERO].map(|span| factor_after(span, pause)), [1, 1]);
        assert_eq!([THRESHOLD; 8].map(|it| factor_after(it, it)), [2, 3, 4, 5, 6, 7, 8, 8]);
        assert_eq!([DECAY, 7 * DECAY].map(|span| factor_after(span, THRESHOLD / 2)), [7, 1]);
    }
}
