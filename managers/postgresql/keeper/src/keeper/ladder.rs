//! Escalation for a standby that answers, and makes no progress although a primary runs.
//!
//! It needs no diagnosis, so an unknown cause cannot leave a copy waiting forever. At each deadline
//! the keeper disconnects the standby, or restarts one that has not come to a new connection. The
//! deadlines double, so that a slow standby succeeds in the end. The last step is a full copy.

use std::time::Duration;

use postgresql::timeline::Lsn;

use crate::observer::sample::Sample;

/// A primary commits once a second.
const FIRST_TIMEOUT: Duration = Duration::from_secs(10);

/// The steps before a full copy. They take ten minutes.
const MAX_STEPS: u32 = 6;

#[derive(Default)]
pub(super) struct Ladder {
    /// The replayed and the received position, as they are now, and at their highest.
    last: [Lsn; 2],
    highest: [Lsn; 2],
    /// Time of the last movement or step.
    since: Duration,
    /// Since the last progress.
    steps: u32,
    was_streaming: bool,
    /// Whether it has made a new connection since the first step. Otherwise a copy would fail too.
    has_connected: bool,
}

impl Ladder {
    /// `goal` is the position of a running primary. A pause by the administrator stops the clock.
    pub(super) fn update(&mut self, now: Duration, sample: Option<&Sample>, goal: Option<Lsn>) {
        let Some((sample, goal)) = sample.filter(|it| !it.is_paused).zip(goal) else {
            self.since = now;
            return;
        };
        let last = [sample.lsn, sample.received.unwrap_or(0)];
        let highest = [0, 1].map(|it| last[it].max(self.highest[it]));
        if highest != self.highest || sample.is_streaming && sample.lsn >= goal {
            *self = Self { last, highest, since: now, ..Self::default() };
        } else if std::mem::replace(&mut self.last, last) != last {
            // After a restart, it replays the same WAL again.
            self.since = now;
        }
        let was_streaming = std::mem::replace(&mut self.was_streaming, sample.is_streaming);
        self.has_connected |= sample.is_streaming && !was_streaming && self.is_stalled();
    }

    pub(super) fn is_due(&self, now: Duration) -> bool {
        now >= self.since + FIRST_TIMEOUT * (1 << self.steps.min(MAX_STEPS))
    }

    /// Counts a disconnection or a restart that was due.
    pub(super) const fn climb(&mut self, now: Duration) {
        (self.since, self.steps) = (now, self.steps.saturating_add(1));
    }

    pub(super) const fn is_stalled(&self) -> bool {
        self.steps > 0
    }

    pub(super) const fn needs_copy(&self) -> bool {
        self.steps >= MAX_STEPS && self.has_connected
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Ladder, Sample};

    /// The seconds of the steps in half an hour, and whether a copy is needed then.
    fn steps(sample_at: impl Fn(u64) -> Sample) -> (Vec<u64>, bool) {
        let (mut ladder, mut steps) = (Ladder::default(), Vec::new());
        for second in 0..1800 {
            let now = Duration::from_secs(second);
            ladder.update(now, Some(&sample_at(second)), Some(1 << 20));
            if ladder.is_due(now) {
                steps.push(second);
                ladder.climb(now);
            }
        }
        (steps, ladder.needs_copy())
    }

    #[test]
    fn only_progress_or_a_pause_ends_the_escalation() {
        let at = |lsn, is_streaming| Sample { lsn, is_streaming, ..Sample::default() };
        let all = vec![10, 30, 70, 150, 310, 630, 1270];
        assert_eq!(steps(|second| at(7, second % 50 == 0)), (all.clone(), true));
        assert_eq!(steps(|second| at(7, second < 12)), (all, false), "the port is cut");
        // Each restart replays the same WAL.
        assert!(steps(|second| if second == 20 { at(1, false) } else { at(7, true) }).1);
        assert_eq!(steps(|second| at(7 + second.saturating_sub(60), true)), (vec![10, 30], false));
        for sample_at in [
            |second| Sample { received: Some(second), ..Sample::default() },
            |_| Sample { is_paused: true, ..Sample::default() },
            |_| Sample { lsn: 1 << 20, is_streaming: true, ..Sample::default() },
        ] {
            assert_eq!(steps(sample_at), (Vec::new(), false));
        }
    }
}
