//! Token pacing: finds the minimum rotation time of a busy ring that gives the best throughput.
//!
//! Each rotation costs every member a few wakeups and system calls, even if it carries little.
//! Daemons run with real-time priority. A token that never rests can take the processor from the
//! applications, which then have few messages to send. So the representative delays the token, and
//! measures the effect on the throughput by trials. A longer rotation time is kept if the
//! throughput stays the same. A shorter one is kept only if the throughput improves. Applications
//! that wait for their own message before they send the next one become slower with any delay,
//! which the next measurement shows.
//!
//! Rotations without frames are never delayed. The delay is at most four fifths of the token
//! retransmission timeout, so that a resting token is not taken for a lost one.

use core::time::Duration;

use crate::ids::Seq;
use crate::instant::Instant;

/// Rotation times to try, as multiples of the retransmission timeout divided by `PARTS`.
const STEPS: [u32; 6] = [0, 1, 2, 4, 8, 16];
const PARTS: u32 = 20;

/// Highest index that is kept at equal throughput. Longer rotation times must improve it.
///
/// On three nodes, a token without a delay costs a third of the throughput. One step less halves
/// the latency, but needs more processor time and carries 17 % fewer small messages. Two steps more
/// gain 15 %, but every message waits longer.
const MAX_FREE_STEP: usize = 3;

/// On large rings a longer delay is allowed: up to this many rotations without a delay.
const MAX_REST_ROUNDS: u32 = 4;

/// The ring is idle if less than one in this many rotations carries a frame.
const IDLE_ROUNDS: u32 = 8;

/// Minimum duration of a measurement.
const SAMPLE_TIME: Duration = Duration::from_millis(20);

/// Minimum number of rotations in a measurement.
const SAMPLE_ROUNDS: u32 = 16;

/// Maximum number of measurements between two trials, since trials cost throughput.
const MAX_TRIAL_WAIT: u32 = 32;

/// State of the search. The first measurement starts with the second visit of the token.
#[derive(Debug)]
pub(crate) struct Pacing {
    /// Minimum timeout of token retransmissions.
    retransmit: Duration,
    /// Index of the current rotation time in `STEPS`.
    step: usize,
    trial: Option<Trial>,
    /// Measurements until the next trial, and between the following two.
    due: u32,
    wait: u32,
    /// Whether the next trial uses a longer rotation time.
    upwards: bool,
    sample: Option<Sample>,
    /// When the token was last passed on.
    sent_at: Option<Instant>,
}

/// A trial of another rotation time.
#[derive(Clone, Copy, Debug)]
struct Trial {
    from: usize,
    /// Throughput in bytes per second that is needed to keep it.
    required: u64,
}

/// Values at the start of a measurement, and sums since.
#[derive(Clone, Copy, Debug)]
struct Sample {
    began: Instant,
    first: Seq,
    last: Seq,
    rounds: u32,
    /// Total time that the token spent at other members.
    in_transit: Duration,
    /// Bytes delivered before the measurement.
    bytes: u64,
}

impl Pacing {
    /// `retransmit` is the minimum timeout of token retransmissions.
    pub(crate) fn new(retransmit: Duration) -> Self {
        Self {
            retransmit,
            step: 0,
            trial: None,
            due: 1,
            wait: 1,
            upwards: true,
            sample: None,
            sent_at: None,
        }
    }

    /// Changes the retransmission timeout at runtime.
    pub(crate) fn retune(&mut self, retransmit: Duration) {
        self.retransmit = retransmit;
    }

    /// Current minimum rotation time.
    pub(crate) fn period(&self) -> Duration {
        self.retransmit / PARTS * STEPS[self.step]
    }

    /// Called when the token arrives with `seq`. `bytes` is the total size of delivered messages.
    /// Returns the time until which the token rests, if it does.
    pub(crate) fn rest_until(&mut self, now: Instant, seq: Seq, bytes: u64) -> Option<Instant> {
        let begin = Sample {
            began: now,
            first: seq,
            last: seq,
            rounds: 0,
            in_transit: Duration::ZERO,
            bytes,
        };
        let sample = self.sample.get_or_insert(begin);
        let carried = seq.distance_from(sample.last);
        sample.last = seq;
        sample.rounds += 1;
        sample.in_transit += self.sent_at.map_or(Duration::ZERO, |sent_at| now.since(sent_at));
        let sample = *sample;
        let length = now.since(sample.began);
        if length >= SAMPLE_TIME && sample.rounds >= SAMPLE_ROUNDS {
            self.sample = Some(begin);
            let rate = per_second(bytes.saturating_sub(sample.bytes), length);
            self.evaluate(&sample, length, seq.distance_from(sample.first), rate);
        }
        let at = self.sent_at? + self.period();
        (carried > 0 && at > now).then_some(at)
    }

    /// Called when the token is passed on.
    pub(crate) const fn pass(&mut self, now: Instant) {
        self.sent_at = Some(now);
    }

    /// Evaluates a finished measurement by its duration, frames and throughput.
    fn evaluate(&mut self, sample: &Sample, length: Duration, frames: u32, rate: u64) {
        let &Sample { rounds, in_transit, .. } = sample;
        let sparse = frames < rounds;
        if sparse && (length / rounds >= self.retransmit || frames < rounds / IDLE_ROUNDS) {
            // The ring is not busy.
            (self.step, self.trial, self.due, self.wait) = (0, None, 1, 1);
        } else if let Some(trial) = self.trial.take() {
            self.decide(trial, rate);
        } else if self.due > 1 {
            self.due -= 1;
        } else {
            self.attempt(in_transit / rounds, sparse, rate);
        }
    }

    /// Starts a trial of the next longer or shorter rotation time. `round` is the duration of a
    /// rotation without delay. Measurements vary, so a longer time is kept if it costs less than a
    /// tenth of the throughput. A shorter time must improve the throughput, and so must a very long
    /// one, repeatedly.
    fn attempt(&mut self, round: Duration, sparse: bool, rate: u64) {
        let (from, unit) = (self.step, self.retransmit / PARTS);
        let fits = |step: &u32| unit * *step <= MAX_REST_ROUNDS * round;
        let last = STEPS.iter().rposition(fits).unwrap_or_default().max(MAX_FREE_STEP);
        self.upwards = sparse || if self.upwards { from < last } else { from == 0 };
        let tenths = if sparse {
            // There is little to send, or applications do not get the processor to send it.
            self.step = last;
            12
        } else if self.upwards {
            self.step = from + 1;
            if self.step <= MAX_FREE_STEP { 9 } else { 11 }
        } else {
            self.step = from - 1;
            if from > MAX_FREE_STEP { 9 } else { 11 }
        };
        self.trial = Some(Trial { from, required: rate.saturating_mul(tenths) / 10 });
    }

    /// Keeps the rotation time of the trial, or returns to the previous one.
    fn decide(&mut self, trial: Trial, rate: u64) {
        if rate >= trial.required {
            self.wait = 1;
        } else {
            self.step = trial.from;
            self.upwards = !self.upwards;
            self.wait = (2 * self.wait).min(MAX_TRIAL_WAIT);
        }
        self.due = self.wait;
    }
}

fn per_second(bytes: u64, length: Duration) -> u64 {
    let nanos = length.as_nanos().max(1);
    u64::try_from(u128::from(bytes) * 1_000_000_000 / nanos).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
