//! Time limits of an outage.
//!
//! The speed of an emulated processor varies by a factor of two and more. So the fencing and the
//! recovery may each take their nominal time, plus the time that a fence query and a mount have
//! just taken without a failure.

use std::time::Duration;

use super::outage::Outage;

/// Nominal time from the proof that a host has stopped until the other one gets its lock.
const RECOVERY: Duration = Duration::from_secs(3);

/// Maximum extension of the recovery: the time of a query and a mount on the slowest idle machine.
/// Without it, a daemon that takes the processor would extend its own limit.
const MAX_EXTENSION: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    /// From the outage until the other machine continues.
    pub(super) pause: Duration,
    /// From the fencing until then. `None` if the test cannot see the time of the proof.
    recovery: Option<Duration>,
}

impl Limits {
    /// `usual` is the time of a fence query and a mount without a failure.
    pub(super) fn of(outage: Outage, usual: Duration) -> Self {
        let fencing = if outage.is_clean() { Duration::ZERO } else { outage.detection() + usual };
        let recovery = RECOVERY + usual.min(MAX_EXTENSION);
        // `sbd` proves later than the reset that the machine has stopped.
        Self { pause: fencing + recovery, recovery: (outage != Outage::Sbd).then_some(recovery) }
    }

    /// Whether the other machine has continued in time. Both times count from the outage.
    pub(super) fn are_met(self, fenced: Option<Duration>, pause: Duration) -> bool {
        let deadline = fenced.zip(self.recovery).map(|(fenced, recovery)| fenced + recovery);
        pause <= self.pause && deadline.is_none_or(|deadline| pause <= deadline)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::{Limits, Outage};

    /// All times are seconds. The work without a failure takes one.
    fn is_in_time(outage: Outage, fenced: Option<u64>, pause: u64) -> bool {
        let limits = Limits::of(outage, Duration::from_secs(1));
        limits.are_met(fenced.map(Duration::from_secs), Duration::from_secs(pause))
    }

    #[test]
    fn early_fencing_does_not_excuse_a_slow_recovery() {
        assert!(is_in_time(Outage::Power, Some(10), 14));
        assert!(!is_in_time(Outage::Power, Some(10), 15));
    }

    #[test]
    fn slow_work_without_a_failure_does_not_excuse_any_recovery() {
        let seconds = Duration::from_secs;
        let limits = Limits::of(Outage::Power, seconds(60));
        assert!(limits.are_met(Some(seconds(30)), seconds(43)));
        assert!(!limits.are_met(Some(seconds(30)), seconds(44)));
    }

    #[test]
    fn late_fencing_does_not_extend_the_pause() {
        assert!(is_in_time(Outage::Power, Some(27), 28));
        assert!(!is_in_time(Outage::Power, Some(28), 29));
    }

    #[test]
    fn the_reset_by_sbd_does_not_start_the_recovery() {
        assert!(is_in_time(Outage::Sbd, Some(25), 48));
        assert!(!is_in_time(Outage::Sbd, Some(25), 49));
    }

    #[test]
    fn a_clean_leave_gets_no_time_for_fencing() {
        assert!(is_in_time(Outage::Stop, None, 4));
        assert!(!is_in_time(Outage::Stop, None, 5));
    }
}
