//! Postpones probe rounds while a large cluster changes its membership.
//!
//! A round of all nodes takes five packets for each pair of them. Together with the joins, this can
//! overload the nodes. Late answers then look like lost multicast, and the unicast copies add more
//! load (congestion collapse). So a round waits until the joins have ended, and the nodes begin
//! their rounds one after the other.
//!
//! Only joins that arrive by multicast count. Without multicast, no ring forms before a round.

use core::time::Duration;

use super::Paths;
use crate::instant::Instant;

/// Delay after the last join for each node with a lower id.
const STAGGER: Duration = Duration::from_millis(50);

/// Joins postpone rounds for at most this time per peer. A broken path, such as one that loses the
/// commit token for its size, may be the reason why they do not end.
const MAX_DELAY_PER_PEER: Duration = Duration::from_millis(100);

/// Events that delay a round.
#[derive(Clone, Copy, Debug)]
pub(super) struct Postponement {
    /// First and last join of the latest membership change.
    joins: Option<(Instant, Instant)>,
    /// When the first round was due.
    started: Option<Instant>,
}

impl Postponement {
    pub(super) const fn new() -> Self {
        Self { joins: None, started: None }
    }
}

impl Paths {
    /// Records a join that has arrived by multicast. It begins a new membership change only if all
    /// nodes have had their turn since the previous join, so that rounds cannot wait forever.
    pub(super) fn note_join(&mut self, now: Instant) {
        let pause = self.reply_timeout() + times(STAGGER, self.peers.len());
        let current = self.postponement.joins.filter(|&(_, last)| now.since(last) <= pause);
        self.postponement.joins = Some((current.map_or(now, |(first, _)| first), now));
    }

    /// Whether a round that is due begins later. In that case its new time is set.
    pub(super) fn postpones_round(&mut self, now: Instant) -> bool {
        if self.tries > 0 || self.excess_nodes() == 0 {
            return false;
        }
        // Joins of nodes that start at the same time may still arrive.
        let started = *self.postponement.started.get_or_insert(now);
        let turn = self.postponement.joins.map_or(started, |(first, last)| {
            let end = last.min(first + times(MAX_DELAY_PER_PEER, self.peers.len()));
            end + times(STAGGER, self.peers.range(..self.me).count())
        });
        let at = turn + self.reply_timeout();
        if at > now {
            (self.next_round, self.earliest_round) = (at, at);
        }
        at > now
    }
}

fn times(span: Duration, count: usize) -> Duration {
    span.saturating_mul(u32::try_from(count).unwrap_or(u32::MAX))
}
