//! Heartbeats of the main loops in their process group. They show which other managers hang, and
//! when the state of this one is current again after a hang.
//!
//! For the others, time is counted in the delivered heartbeats of this manager, so a stalled ring
//! or a pause of this host blames nobody.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use client::Member;

use super::rules::Snapshot;
use super::{Shared, Standing, State};

const MARK: &[u8] = b"heartbeat";

const INTERVAL: Duration = Duration::from_secs(5);

/// Interval while the state is in doubt. A heartbeat is dropped if a view changes.
const RESEND_INTERVAL: Duration = Duration::from_millis(200);

/// A main loop that has not waited for events for this long has hung. This is more than
/// [`INTERVAL`], and less than the time after which the others leave it out.
const MAX_GAP: Duration = Duration::from_secs(8);

/// Encodes a heartbeat. `hangs` is the number of times that its sender has hung.
fn encode(hangs: u64) -> Vec<u8> {
    [MARK, &hangs.to_be_bytes()].concat()
}

pub(super) fn decode(message: &[u8]) -> Option<u64> {
    Some(u64::from_be_bytes(message.strip_prefix(MARK)?.try_into().ok()?))
}

/// The timing of one main loop.
#[derive(Debug)]
pub struct Pulse {
    last_look: Instant,
    /// When the next heartbeat is due.
    next: Instant,
    hangs: u64,
}

impl Pulse {
    #[must_use]
    pub const fn new(now: Instant) -> Self {
        Self { last_look: now, next: now, hangs: 0 }
    }

    /// Called whenever the main loop runs. Returns whether it has just hung, and a heartbeat to
    /// send.
    pub fn on_wake<S: Shared>(
        &mut self,
        now: Instant,
        snapshot: &Snapshot<S>,
    ) -> (bool, Option<Vec<u8>>) {
        if !S::HAS_HEARTBEAT {
            return (false, None);
        }
        let has_hung = self.has_hung(now);
        (has_hung, self.is_due(now, snapshot.confirmed).then(|| encode(self.hangs)))
    }

    /// When the main loop has to run again.
    #[must_use]
    pub const fn deadline(&self) -> Instant {
        self.next
    }

    /// Whether the main loop could act on this snapshot if it had not hung.
    #[must_use]
    pub fn doubts<S>(&self, snapshot: &Snapshot<S>) -> bool {
        snapshot.confirmed < self.hangs && snapshot.state.standing == Standing::Acting
    }

    /// The state for the main loop. After a hang, it is outdated until a heartbeat has returned.
    #[must_use]
    pub fn state<S: Shared>(&self, snapshot: &Snapshot<S>) -> State<S> {
        let mut state = snapshot.state.clone();
        if self.doubts(snapshot) {
            state.standing = Standing::Outside;
        }
        state
    }

    fn has_hung(&mut self, now: Instant) -> bool {
        let has_hung = now.duration_since(std::mem::replace(&mut self.last_look, now)) > MAX_GAP;
        if has_hung {
            (self.hangs, self.next) = (self.hangs + 1, now);
        }
        has_hung
    }

    /// Whether to send a heartbeat now. `confirmed` is the content of the last one that returned.
    fn is_due(&mut self, now: Instant, confirmed: u64) -> bool {
        let is_due = now >= self.next;
        if is_due {
            self.next = now + if confirmed < self.hangs { RESEND_INTERVAL } else { INTERVAL };
        }
        is_due
    }
}

/// A manager is unresponsive after this many heartbeats of this one without one of its own.
const MAX_MISSED: u32 = 3;

/// Missed heartbeats of each manager.
#[derive(Debug, Default)]
pub(super) struct Heartbeats(BTreeMap<Member, u32>);

impl Heartbeats {
    /// All members of a new view have just answered, unless they were unresponsive before: the
    /// answer does not come from the main loop.
    pub(super) fn on_view(&mut self, members: &[Member]) {
        for member in members {
            self.0.entry(*member).or_default();
        }
        self.0.retain(|member, _| members.contains(member));
        self.0.values_mut().filter(|missed| **missed < MAX_MISSED).for_each(|missed| *missed = 0);
    }

    /// Returns whether the unresponsive managers have changed.
    pub(super) fn on_heartbeat(&mut self, from: Member, is_own: bool) -> bool {
        let before = self.unresponsive();
        if is_own {
            self.0.values_mut().for_each(|missed| *missed = missed.saturating_add(1));
        }
        self.0.insert(from, 0);
        before != self.unresponsive()
    }

    /// Ids of the nodes whose manager is unresponsive.
    pub(super) fn unresponsive(&self) -> Vec<u32> {
        let silent = self.0.iter().filter(|(_, missed)| **missed >= MAX_MISSED);
        silent.map(|(member, _)| member.node).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loop_that_has_hung_repeats_its_heartbeat_until_it_returns() {
        let start = Instant::now();
        let mut pulse = Pulse::new(start);
        assert!(pulse.is_due(start, 0) && !pulse.is_due(start + RESEND_INTERVAL, 0));
        assert!(!pulse.has_hung(start + INTERVAL), "an idle loop waits this long");
        let resumed = start + INTERVAL + crate::replica::HANG_TIMEOUT;
        assert!(pulse.has_hung(resumed) && !pulse.has_hung(resumed));
        // A heartbeat from before the hang confirms nothing.
        assert!(pulse.is_due(resumed, 0) && pulse.is_due(resumed + RESEND_INTERVAL, 0));
        let returned = decode(&encode(pulse.hangs)).unwrap();
        assert!(pulse.is_due(resumed + 2 * RESEND_INTERVAL, returned));
        assert!(!pulse.is_due(resumed + 3 * RESEND_INTERVAL, returned));
    }

    #[test]
    fn a_manager_is_unresponsive_until_it_sends_again_or_leaves() {
        let [own, other] = [1, 2].map(|node| Member { node, pid: 10 });
        let mut heartbeats = Heartbeats::default();
        heartbeats.on_view(&[own, other]);
        let miss = |heartbeats: &mut Heartbeats| {
            assert_eq!(heartbeats.unresponsive(), [0; 0]);
            let changes = [(); 4].map(|()| heartbeats.on_heartbeat(own, true));
            assert_eq!(
                (changes, heartbeats.unresponsive()),
                ([false, false, true, false], vec![2])
            );
        };
        miss(&mut heartbeats);
        heartbeats.on_heartbeat(other, false);
        miss(&mut heartbeats);
        heartbeats.on_view(&[own, other]);
        assert_eq!(heartbeats.unresponsive(), [2]);
        heartbeats.on_view(&[own, Member { pid: 11, ..other }]);
        assert_eq!(heartbeats.unresponsive(), [0; 0]);
    }
}
