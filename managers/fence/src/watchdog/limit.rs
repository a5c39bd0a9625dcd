//! Time until a lost node has been reset, and the timeout that a node announces for it.
//!
//! The other nodes wait for [`announced_limit`] of the announced time. For the timeout of the
//! device, that would be too short, because closing the device restarts the timeout. So a node
//! announces a longer time, for which they wait at least [`reset_limit`]. An odd number of
//! milliseconds marks such a time, and no other announcement proves a reset.

use std::time::Duration;

use runtime::planted;

use super::{millis, validity};

/// Timers of the ring that delay the detection of a loss.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Timers {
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

/// The time to wait for a node that has announced this timeout.
fn announced_limit(announced: Duration, token: Duration) -> Duration {
    token + validity(announced) + with_margin(announced)
}

fn with_margin(time: Duration) -> Duration {
    time + (time / 10).max(Duration::from_secs(1))
}

impl Timers {
    /// Timers of a configuration that cannot be read.
    const DEFAULT: Self = Self { token: Duration::from_secs(10), grace: Duration::ZERO };

    /// Reads the text of a configuration.
    pub(crate) fn read(text: &[u8]) -> Self {
        let read = confdb::load::configuration("cluster.conf", text);
        let timers = read.map(|read| read.cluster.ring.timers);
        timers.map_or(Self::DEFAULT, |it| Self { token: it.token, grace: it.grace })
    }

    /// Longest time that a node continues in a ring that has lost it.
    pub(crate) fn silence(self) -> Duration {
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
        announced_limit(Duration::from_millis(announced), self.token)
    }

    /// Time from the failure of a node with this announcement to the proof. The wait for its
    /// watchdog begins when the ring has lost it.
    pub(super) fn failover(self, announced: u64) -> Duration {
        self.silence() + self.limit(announced)
    }

    /// The timeout of the device of a node with this announcement.
    pub(super) fn device_timeout(self, announced: u64) -> Duration {
        let mut timeouts = (1..=announced / 1000).map(Duration::from_secs);
        let found = timeouts.find(|it| self.announce(*it) >= announced);
        found.unwrap_or(Duration::from_millis(announced))
    }
}

pub(super) const fn is_marked(announced: u64) -> bool {
    announced % 2 == 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_other_nodes_wait_for_the_reset_limit_of_an_announcement() {
        for (token, grace) in [(30, 0), (1000, 0), (3000, 15_000), (10_000, 0), (3650, 8030)] {
            let [token, grace] = [token, grace].map(Duration::from_millis);
            let timers = Timers { token, grace };
            for timeout in (1..700).map(Duration::from_secs) {
                let announced = timers.announce(timeout);
                let needed = reset_limit(timeout, token.max(grace));
                let limit = timers.limit(announced);
                assert!(needed <= limit && limit < needed + Duration::from_secs(1), "{timeout:?}");
                assert_eq!(timers.device_timeout(announced), timeout);
            }
        }
    }
}
