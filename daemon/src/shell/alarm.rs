//! High-resolution timer for the deadlines of the ring, based on `timerfd`. The timers of the tokio
//! runtime have a resolution of one millisecond, which is too coarse: a lost token is retransmitted
//! after two.
//!
//! A busy ring postpones its deadline with every token. To save a system call each time, a deadline
//! that moves by less than `FAR` is passed to the kernel only after the old one has expired. The
//! alarm then wakes early, never late. A deadline that moves farther is passed on at once, so that
//! an idle ring does not wake for an old one.

use std::io;
use std::os::fd::OwnedFd;
use std::time::Duration;

use rustix::io::Errno;
use rustix::time::{
    Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec, timerfd_create,
    timerfd_settime,
};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use totem::Instant;

/// Deadlines postponed by more than this are passed to the kernel at once.
const FAR: Duration = Duration::from_millis(5);

/// A kernel timer (`timerfd`) on the clock of [`super::clock::Clock`].
#[derive(Debug)]
pub(super) struct Alarm {
    timer: AsyncFd<OwnedFd>,
    wanted: Option<Instant>,
    armed: Option<Instant>,
}

impl Alarm {
    /// Creates an alarm that is not set. Must be called inside a tokio runtime.
    ///
    /// # Errors
    /// The kernel cannot create a timer.
    pub(super) fn new() -> io::Result<Self> {
        let flags = TimerfdFlags::NONBLOCK | TimerfdFlags::CLOEXEC;
        let timer = timerfd_create(TimerfdClockId::Boottime, flags)?;
        #[expect(
            deprecated,
            reason = "the replacement is unsafe, for descriptors that may be closed or replaced \
                      while watched; an `OwnedFd` cannot"
        )]
        let timer = AsyncFd::with_interest(timer, Interest::READABLE)?;
        Ok(Self { timer, wanted: None, armed: None })
    }

    /// Sets the deadline of [`Alarm::due`]. With `None` it never returns.
    pub(super) fn set(&mut self, wanted: Option<Instant>) {
        self.wanted = wanted;
    }

    /// Whether the deadline has passed at `now`.
    #[must_use]
    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.wanted.is_some_and(|wanted| wanted <= now)
    }

    /// Time left until the deadline.
    #[must_use]
    pub(super) fn left(&self, now: Instant) -> Option<Duration> {
        self.wanted.map(|wanted| wanted.since(now))
    }

    /// Returns at the deadline or slightly before it. Cancel safe.
    pub(super) async fn due(&mut self) {
        let Some(wanted) = self.wanted else { return std::future::pending().await };
        let stale = self.armed.is_none_or(|armed| wanted < armed || wanted > armed + FAR);
        if stale && self.arm(wanted).is_err() {
            // The kernel has refused the timer, so no event reports the deadline. The caller checks
            // it every millisecond instead. This was never observed.
            tokio::time::sleep(Duration::from_millis(1)).await;
            return;
        }
        match self.timer.readable().await {
            Ok(mut guard) => {
                let mut count = [0; 8];
                match rustix::io::read(guard.get_inner(), &mut count) {
                    Err(Errno::AGAIN) => guard.clear_ready(),
                    Ok(_) | Err(_) => {
                        self.armed = None;
                        guard.clear_ready();
                    }
                }
            }
            Err(_) => self.armed = None,
        }
    }

    fn arm(&mut self, at: Instant) -> io::Result<()> {
        let second = 1_000_000_000;
        // A value of zero would disarm the timer.
        let nanos = at.as_nanos().max(1);
        let to_i64 = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
        let value = Timespec { tv_sec: to_i64(nanos / second), tv_nsec: to_i64(nanos % second) };
        let interval = Timespec { tv_sec: 0, tv_nsec: 0 };
        let new = Itimerspec { it_interval: interval, it_value: value };
        timerfd_settime(self.timer.get_ref(), TimerfdTimerFlags::ABSTIME, &new)?;
        self.armed = Some(at);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
