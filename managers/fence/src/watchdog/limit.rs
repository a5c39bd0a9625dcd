//! Time until a lost node has been reset, and the timeout that a node announces for it.
//!
//! Release 0.3 announces the timeout of the device, a whole number of seconds, and waits for
//! [`announced_limit`]. That is too short, because closing the device restarts the timeout. So
//! later releases announce a longer time, for which this formula is right, and mark it by an odd
//! number of milliseconds. For an unmarked time, they use [`reset_limit`].

use std::time::Duration;

use runtime::planted;

use super::{millis, validity};

/// Timers of the ring that delay the detection of a loss.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(super) struct Timers {
    pub(super) token: Duration,
    /// `pause_grace`; zero without one.
    pub(super) grace: Duration,
}

/// Time from the last sign of a node until its watchdog has reset it. `token` is the token timeout,
/// or `pause_grace` if that is longer.
///
/// The timeout counts twice: a device that is closed just before it expires starts again. A tenth
/// of that, and at least a second, is added for inaccurate clocks.
#[must_use]
pub fn reset_limit(timeout: Duration, token: Duration) -> Duration {
    let expiry = if planted!(CloseIgnored) { timeout } else { timeout * 2 };
    token + validity(timeout) + with_margin(expiry)
}

/// The time that all releases wait for a node that has announced this timeout.
fn announced_limit(announced: Duration, token: Duration) -> Duration {
    token + validity(announced) + with_margin(announced)
}

fn with_margin(time: Duration) -> Duration {
    time + (time / 10).max(Duration::from_secs(1))
}

impl Timers {
    /// Longest time that a node continues in a ring that has lost it.
    fn silence(self) -> Duration {
        if planted!(GraceIgnored) { self.token } else { self.token.max(self.grace) }
    }

    /// Milliseconds to announce for a device with this timeout.
    pub(super) fn announce(self, timeout: Duration) -> u64 {
        // `announced_limit` is at least the token timeout and 1.35 times the announced one.
        let needed = millis(reset_limit(timeout, self.silence()) - self.token);
        ((needed + 1) * 100).div_ceil(135) | 1
    }

    /// Time from the last sign of a node with this announcement until it has been reset.
    pub(super) fn limit(self, announced: u64) -> Duration {
        let time = Duration::from_millis(announced);
        if is_marked(announced) || planted!(LimitOfRelease03) {
            announced_limit(time, self.token)
        } else {
            reset_limit(time, self.silence())
        }
    }

    /// The timeout of the device of a node with this announcement.
    pub(super) fn device_timeout(self, announced: u64) -> Duration {
        let mut timeouts = (1..=announced / 1000).map(Duration::from_secs);
        let found = timeouts.find(|it| is_marked(announced) && self.announce(*it) >= announced);
        found.unwrap_or(Duration::from_millis(announced))
    }
}

const fn is_marked(announced: u64) -> bool {
    announced % 2 == 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_release_waits_for_the_reset_limit_of_an_announcement() {
        for (token, grace) in [(30, 0), (1000, 0), (3000, 15_000), (10_000, 0), (3650, 8030)] {
            let [token, grace] = [token, grace].map(Duration::from_millis);
            let timers = Timers { token, grace };
            for timeout in (1..700).map(Duration::from_secs) {
                let announced = timers.announce(timeout);
                let needed = reset_limit(timeout, token.max(grace));
                let old = announced_limit(Duration::from_millis(announced), token);
                assert!(needed <= old && old < needed + Duration::from_secs(1), "{timeout:?}");
                assert_eq!(timers.limit(announced), old);
                assert_eq!(timers.limit(millis(timeout)), needed, "announced by release 0.3");
                assert_eq!(timers.device_timeout(announced), timeout);
                assert_eq!(timers.device_timeout(millis(timeout)), timeout);
            }
        }
    }
}
