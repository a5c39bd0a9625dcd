//! Failure detection for the sequencer, the pre-vote for the next one, and the backoff.
//!
//! A follower that waits for a result pings its sequencer after a short silence. Without a reply it
//! sends a `Doubt` to the other replicas, which then ping, too. It proposes a ballot only when a
//! majority of the voters lacks a sequencer (the pre-vote of Raft). So one bad connection deposes
//! nobody, and a false suspicion costs one election: no view changes, and no lease ends.
//!
//! If no ballot follows, TCP may be blocked. A replica whose request still waits then returns all
//! to the ring, long before its connections time out.

use std::time::Duration;

use super::super::consensus::Consensus;
use super::super::epoch::is_majority;
use super::super::wire::{Ballot, Content, Probe, Purpose};
use super::peers::Connection;
use super::{Context, Direct};

/// Silence of the sequencer before a ping, and again before a `Doubt`. Doubts are repeated at this
/// interval.
const PROBE_INTERVAL: Duration = Duration::from_millis(10);

/// Time that the sequencer has for its reply, in addition to two round trips.
const SEQUENCER_TIMEOUT: Duration = Duration::from_millis(100);

/// Silence of the connections that a request needs, after which the ring takes over. A lease of two
/// seconds must outlast it.
const STALL_TIMEOUT: Duration = Duration::from_millis(400);

/// Interval between the pings of each connection, and the silence after which it is closed.
const PING_INTERVAL: Duration = Duration::from_secs(1);
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(2);

/// The longest step of the clock that counts as silence of another follower. In a longer one, this
/// replica has not run.
const MAX_STEP: Duration = Duration::from_millis(200);

/// A follower takes over from a sequencer whose round trip to a majority is twice as long as the
/// own one, and this much more. The ballot must have lasted for [`SETTLE_TIME`].
const DISTANCE_MARGIN: Duration = Duration::from_millis(10);
const SETTLE_TIME: Duration = Duration::from_secs(2);

/// The time between two direct ballots doubles from the first value to the second, until the epoch
/// of one has lasted for [`STABLE_TIME`] more. That is longer than the life of a connection that
/// stalls.
const MIN_BACKOFF: Duration = Duration::from_millis(10);
const MAX_BACKOFF: Duration = Duration::from_secs(60);
const STABLE_TIME: Duration = Duration::from_millis(3500);

/// Keeps a bad connection or an overloaded machine from causing one election after the other.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Backoff {
    /// Start of the last direct ballot.
    since: Duration,
    delay: Duration,
    /// Start of its epoch, while this replica is in it.
    epoch_since: Option<Duration>,
    was_stable: bool,
}

impl Backoff {
    /// `is_repeated` if another node stays the sequencer. That node has its own backoff, and this
    /// one must remain able to replace it.
    pub(super) fn on_ballot(&mut self, now: Duration, is_repeated: bool) {
        let delay = match (self.was_stable, is_repeated) {
            (true, _) => Duration::ZERO,
            (false, true) => self.delay,
            (false, false) => 2 * self.delay,
        };
        *self =
            Self { since: now, delay: delay.clamp(MIN_BACKOFF, MAX_BACKOFF), ..Self::default() };
    }

    pub(super) const fn on_epoch(&mut self, now: Duration) {
        self.epoch_since = Some(now);
    }

    pub(super) fn on_interruption(&mut self, now: Duration) {
        if let Some(since) = self.epoch_since.take() {
            self.was_stable = now >= since + self.delay + STABLE_TIME;
        }
    }

    pub(super) const fn reset(&mut self) {
        self.delay = Duration::ZERO;
    }

    pub(super) fn has_passed(&self, now: Duration) -> bool {
        now >= self.since + self.delay
    }
}

impl Direct {
    /// The time of the next flush, if the regular tick is not enough. The oldest request
    /// ends at `expiry`.
    pub(in crate::replication) fn deadline(
        &self,
        cx: &Consensus,
        expiry: Option<Duration>,
    ) -> Option<Duration> {
        let Backoff { since, delay, .. } = self.backoff;
        let probe = match self.sequencer_connection() {
            Some(it) if it.awaits_pong => Some(cx.now()),
            Some(it) => self.is_waiting(cx, expiry.is_some()).then_some(it.heard_at),
            None => self.is_lost.then_some(cx.now()),
        };
        let deadlines = probe.map(|at| at + PROBE_INTERVAL).into_iter().chain([since + delay]);
        deadlines.chain(expiry).filter(|at| *at > cx.now()).min()
    }

    fn sequencer_connection(&self) -> Option<&Connection> {
        self.peers.connections.get(&self.sequencer()?)
    }

    /// Whether this replica or a peer needs the sequencer now.
    fn is_waiting(&self, cx: &Consensus, has_requests: bool) -> bool {
        has_requests
            || cx.electing_since().is_some()
            || cx.is_behind()
            || cx.now() < self.asked_until
    }

    /// Whether the sequencer is another node, whose reply is late by this time.
    pub(in crate::replication) fn is_sequencer_late(&self, time: Duration) -> bool {
        self.sequencer_connection().is_some_and(|it| it.is_late(time))
    }

    /// Whether a request waits for a silent sequencer, or here for a silent majority. One of two
    /// voters with a witness has its own timeout.
    pub(super) fn is_cut_off<R>(&self, cx: &Context<R>) -> bool {
        let is_late = |it: &Connection| it.is_late(STALL_TIMEOUT);
        if !cx.has_requests || !self.peers.connections.values().any(is_late) || cx.may_claim() {
            return false;
        }
        let responds = |node: &u32| {
            *node == cx.node() || self.peers.connections.get(node).is_some_and(|it| !is_late(it))
        };
        self.is_sequencer_late(STALL_TIMEOUT)
            || (self.is_sequencer(cx) && !is_majority(&cx.group().roster.voters, responds))
    }

    /// A part of a frame has arrived. On a slow link, a whole one takes longer than a timeout, and
    /// the pings of the sender wait behind it.
    pub(in crate::replication) fn on_progress<R>(&mut self, cx: &mut Context<R>, node: u32) {
        let Some(it) = self.peers.connections.get_mut(&node) else { return };
        it.on_frame(cx.now());
        if cx.now() >= it.noticed_at + SEQUENCER_TIMEOUT {
            it.noticed_at = cx.now();
            self.send_notice(cx, node);
        }
    }

    /// Sends the pings that are due, and closes the connections that are silent.
    pub(super) fn probe_peers<R>(&mut self, cx: &mut Context<R>) {
        let (now, sequencer, is_waiting) =
            (cx.now(), self.sequencer(), self.is_waiting(cx, cx.has_requests));
        let needs_followers = cx.has_requests && self.is_sequencer(cx) && !cx.may_claim();
        let (mut due, mut dead) = (Vec::new(), Vec::new());
        for (&node, it) in &mut self.peers.connections {
            let is_sequencer = sequencer == Some(node);
            let step = now.saturating_sub(std::mem::replace(&mut it.counted_at, now));
            if it.awaits_pong {
                it.silence += step.min(if is_sequencer { 4 * PROBE_INTERVAL } else { MAX_STEP });
                dead.extend((it.silence >= CONNECTION_TIMEOUT).then_some(node));
            } else if it.pinged_at.is_none_or(|at| now >= at + PING_INTERVAL)
                || (is_sequencer && is_waiting && now >= it.heard_at + PROBE_INTERVAL)
                || (needs_followers && now >= it.heard_at + SEQUENCER_TIMEOUT)
            {
                (it.pinged_at, it.awaits_pong) = (Some(now), true);
                due.push(node);
            }
        }
        due.into_iter().for_each(|node| self.send_probe(cx, node, Purpose::Ping));
        dead.into_iter().for_each(|node| self.reset_connection(cx, node));
    }

    pub(super) fn send_doubt<R>(&mut self, cx: &mut Context<R>) {
        let has_doubt = self.is_lost || self.is_sequencer_late(PROBE_INTERVAL);
        if !has_doubt || cx.now() < self.doubted_at + PROBE_INTERVAL {
            return;
        }
        self.doubted_at = cx.now();
        let peers = self.peers.connections.keys().copied();
        for node in peers.filter(|node| self.sequencer() != Some(*node)).collect::<Vec<_>>() {
            self.send_probe(cx, node, Purpose::Doubt);
        }
    }

    pub(super) fn send_notice<R>(&self, cx: &mut Context<R>, to: u32) {
        self.send_probe(cx, to, Purpose::Notice);
    }

    pub(super) fn send_probe<R>(&self, cx: &mut Context<R>, to: u32, purpose: Purpose) {
        let sequencer = self.sequencer();
        // An empty replica cannot promise in a direct election.
        let is_free = sequencer.is_none() && cx.epoch().is_none() && !cx.is_empty();
        let probe = Probe {
            purpose: purpose.into(),
            sequencer,
            votes: self.is_candidate() || is_free,
            distance: self.distance(cx).and_then(|it| it.as_micros().try_into().ok()).unwrap_or(0),
        };
        self.send_frame(cx, to, Content::Probe(probe));
    }

    /// Handles the condition of a peer, which has promised `ballot`.
    pub(super) fn on_probe<R>(
        &mut self,
        cx: &mut Context<R>,
        from: u32,
        ballot: Ballot,
        probe: &Probe,
    ) {
        cx.note_ballot(ballot);
        let (sequencer, promised) = (self.sequencer(), cx.promised());
        // A peer with a lower ballot is about to receive this one.
        let has_left = ballot > promised || (ballot == promised && probe.sequencer != sequencer);
        let Some(it) = self.peers.connections.get_mut(&from) else { return };
        it.is_receiver &= !has_left;
        it.votes_until = if probe.votes { cx.now() + SEQUENCER_TIMEOUT } else { Duration::ZERO };
        it.distance = Duration::from_micros(probe.distance);
        if probe.purpose() == Purpose::Pong {
            it.on_pong(cx.now());
        }
        let is_deposed = sequencer == Some(cx.node()) && probe.sequencer.is_some();
        if has_left && (sequencer == Some(from) || is_deposed) {
            self.interrupt(cx);
        }
        match probe.purpose() {
            Purpose::Ping => self.send_probe(cx, from, Purpose::Pong),
            Purpose::Doubt => {
                self.asked_until = cx.now() + SEQUENCER_TIMEOUT;
                self.send_notice(cx, from);
            }
            Purpose::End if self.is_sequencer(cx) => self.end_epoch(cx, ballot),
            Purpose::Pong | Purpose::Notice | Purpose::End => {}
        }
    }

    /// Whether this replica has lost its sequencer, or suspects it.
    pub(super) fn is_candidate(&self) -> bool {
        self.is_lost || self.is_sequencer_late(SEQUENCER_TIMEOUT)
    }

    pub(super) fn has_votes(&self, cx: &Consensus) -> bool {
        let votes = |node: &u32| {
            let connection = self.peers.connections.get(node);
            *node == cx.node() || connection.is_some_and(|it| cx.now() < it.votes_until)
        };
        is_majority(&cx.group().roster.voters, votes)
    }

    /// The round-trip time to the nearest majority of the voters.
    fn distance(&self, cx: &Consensus) -> Option<Duration> {
        let round_trip = |node: &u32| {
            let own = (*node == cx.node()).then_some(Duration::ZERO);
            own.or_else(|| self.peers.connections.get(node)?.round_trip())
        };
        let mut times: Vec<Duration> =
            cx.group().roster.voters.iter().filter_map(round_trip).collect();
        times.sort_unstable();
        times.get(cx.group().roster.voters.len() / 2).copied()
    }

    /// Whether this replica would be a much faster sequencer than that node.
    pub(super) fn is_nearer_than<R>(&self, cx: &Context<R>, node: u32) -> bool {
        let other = self.peers.connections.get(&node).map_or(Duration::ZERO, |it| it.distance);
        other > DISTANCE_MARGIN
            && cx.now() >= self.backoff.since + SETTLE_TIME
            && self.distance(cx).is_some_and(|own| other > 2 * own + DISTANCE_MARGIN)
            && self.reaches_all(cx)
            && cx.obstacle().is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_backoff_between_ballots_grows_to_a_minute_and_ends_with_a_stable_one() {
        let (mut backoff, mut now) = (Backoff::default(), Duration::ZERO);
        for _ in 0..20 {
            now += backoff.delay;
            backoff.on_ballot(now, false);
        }
        assert_eq!(backoff.delay, Duration::from_secs(60));
        now += 2 * MAX_BACKOFF;
        backoff.on_ballot(now, false);
        assert_eq!(backoff.delay, MAX_BACKOFF, "the time without a direct epoch does not count");
        backoff.on_epoch(now);
        now += backoff.delay + STABLE_TIME;
        backoff.on_interruption(now);
        backoff.on_ballot(now, false);
        assert_eq!(backoff.delay, MIN_BACKOFF);
        backoff.on_ballot(now, true);
        assert_eq!(backoff.delay, MIN_BACKOFF);
    }
}
