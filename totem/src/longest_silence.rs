//! Measures how close members have come to their removal: the longest silence that a ring survived.
//!
//! This needs no packets of its own. A running member passes the token to its successor, or
//! retransmits it at least every eighth of the token timeout, also while the ring waits for another
//! member. It probes a successor that the token bypasses. So each member measures the time between
//! two tokens or probes of its predecessor, without its own pauses. Up to a quarter of the token
//! timeout, the cause may still be another member.

use alloc::collections::BTreeMap;
use core::time::Duration;

use crate::ids::{NodeId, RingId};
use crate::instant::Instant;
use crate::pause::ClockReading;
use crate::phase::Phase;
use crate::ring::Ring;

/// A silence is forgotten after one to two of these periods. A week covers regular backups.
const PERIOD: Duration = Duration::from_secs(7 * 86_400);

#[derive(Debug, Default)]
pub(crate) struct LongestSilences {
    /// The ring of the last token, the predecessor on it, and the arrival.
    last: Option<(RingId, NodeId, ClockReading)>,
    current: BTreeMap<NodeId, Duration>,
    previous: BTreeMap<NodeId, Duration>,
    period_began: Instant,
}

impl LongestSilences {
    fn record(&mut self, now: Instant, node: NodeId, silence: Duration) {
        if now.since(self.period_began) >= PERIOD {
            (self.previous, self.period_began) = (core::mem::take(&mut self.current), now);
        }
        let longest = self.current.entry(node).or_default();
        *longest = silence.max(*longest);
    }
}

impl Ring {
    /// Called for each token and each probe that arrives, including retransmissions.
    pub(crate) fn measure_silence(&mut self, now: Instant, from: NodeId) {
        let Some(Phase::Operational(phase)) = &self.phase else { return };
        let (ring, arrival) = (phase.ring(), ClockReading { at: now, paused: self.local.paused });
        let last = self.longest_silences.last.filter(|(it, ..)| *it == ring);
        let (_, predecessor, before) =
            last.unwrap_or_else(|| (ring, phase.state.predecessor(self.local.me()), arrival));
        if from == predecessor {
            let own_pause = arrival.paused.saturating_sub(before.paused);
            self.longest_silences.record(now, from, now.since(before.at).saturating_sub(own_pause));
            self.longest_silences.last = Some((ring, from, arrival));
        }
    }

    /// The longest silence of each node that has been the predecessor of this one, in the last one
    /// to two weeks. A silence that has ended the ring does not count.
    #[must_use]
    pub fn longest_silences(&self) -> BTreeMap<NodeId, Duration> {
        let mut all = self.longest_silences.previous.clone();
        for (&node, &silence) in &self.longest_silences.current {
            all.entry(node).and_modify(|it| *it = silence.max(*it)).or_insert(silence);
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silence_is_forgotten_after_the_next_period() {
        let (mut silences, node) = (LongestSilences::default(), NodeId::new(1).unwrap());
        let [short, long] = [1, 3].map(Duration::from_secs);
        let mut stored = |periods: u32, silence| {
            silences.record(Instant::default() + PERIOD * periods, node, silence);
            silences.previous.values().chain(silences.current.values()).copied().max()
        };
        assert_eq!(stored(0, long), Some(long));
        assert_eq!(stored(1, short), Some(long));
        assert_eq!(stored(2, short), Some(short));
    }
}
