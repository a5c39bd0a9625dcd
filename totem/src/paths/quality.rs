//! Round-trip time and packet loss of a path, for monitoring only.

use core::time::Duration;

/// Each new sample has a weight of 1/16 in the moving average.
const SMOOTHING: u32 = 16;

/// Extremes of the round-trip times that were measured on a path.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct RoundTrips {
    /// The shortest one; zero without a sample.
    pub min: Duration,
    /// The longest one; zero without a sample.
    pub max: Duration,
    /// Number of measurements.
    pub samples: u32,
}

/// Moving averages of round-trip time and loss.
#[derive(Clone, Copy, Debug)]
pub(super) struct Quality {
    round_trip: Option<Duration>,
    loss: u32,
    pub(super) extremes: RoundTrips,
}

impl Quality {
    pub(super) const fn new() -> Self {
        let extremes = RoundTrips { min: Duration::ZERO, max: Duration::ZERO, samples: 0 };
        Self { round_trip: None, loss: 0, extremes }
    }

    /// The first probe of a round was answered after this time.
    pub(super) fn answered(&mut self, after: Duration) {
        let RoundTrips { min, max, samples } = self.extremes;
        let min = if samples == 0 { after } else { min.min(after) };
        self.extremes = RoundTrips { min, max: max.max(after), samples: samples.saturating_add(1) };
        let before = self.round_trip.unwrap_or(after);
        self.round_trip = Some(before - before / SMOOTHING + after / SMOOTHING);
        self.loss -= self.loss.div_ceil(SMOOTHING);
    }

    /// The first probe of a round was not answered.
    pub(super) const fn unanswered(&mut self) {
        self.loss += (1000 - self.loss) / SMOOTHING;
    }

    pub(super) const fn round_trip(&self) -> Option<Duration> {
        self.round_trip
    }

    /// Packet loss in thousandths.
    pub(super) const fn loss(&self) -> u32 {
        self.loss
    }
}
