//! The bypass in the operational phase: when it is ready, when it starts and ends, and receipts.
//!
//! The token can pass one silent member, which stays in the ring and catches up when it returns.
//! Timeouts do not change, because a token that has not visited all members is no sign of life.
//! `ring_state/bypass.rs` has the rules for the token, and `window/bypass.rs` those for delivery.
//!
//! Safe messages wait until the member has caught up, which may take a second timeout if another
//! fault follows. So a ring that renews leases or watchdogs must not use the bypass.
//!
//! A bypass may pass over the last frames of the silent member. So on a ring that is ready for
//! one, frames are *guarded*: their sender delivers them only after a receipt of its successor, a
//! frame of another member directly behind them, or the next token.

use core::time::Duration;

use crate::config::Config;
use crate::features::Features;
use crate::ids::{NodeId, RingId, Seq};
use crate::instant::Instant;
use crate::local::Local;
use crate::output::Destination;
use crate::pause::PauseEvent;
use crate::phase::operational::Operational;
use crate::phase::ration::Ration;
use crate::planted;
use crate::timers::Timer;
use crate::wire::{Bypass, Packet, Signal, Stage, Token};

/// Number of unanswered probes after which the successor is bypassed.
const PROBES: u32 = 3;

/// Number of times that the token is taken back from an absent member that has answered. The next
/// offer stands: a member that runs only in short bursts would otherwise never return.
const MAX_WITHDRAWALS: u32 = 1;

/// After this many rotations without the next frame, only the absent member seems to have it.
const FUTILE_ROTATIONS: u32 = 4;

/// Shorter bypasses are only counted, so that a busy host does not fill the log.
const REPORT_AFTER: Duration = Duration::from_millis(500);

/// Probes of the successor, and the bypass that this member has seen last.
#[derive(Debug, Default)]
pub(super) struct Watch {
    /// Probes since the last answer of the successor.
    unanswered: u32,
    /// The successor has answered since it was bypassed, so it is offered the token.
    has_answered: bool,
    /// How often that has happened during this bypass.
    offers: u32,
    /// The aru of this member, and the number of rotations in which it has lacked the next frame.
    lacking: Option<(Seq, u32)>,
    /// The last sequence number of the last bypass, until all members have received it.
    catching_up: Option<Seq>,
    current: Option<Observed>,
}

/// A bypass in progress, from its skip frame until the return.
#[derive(Clone, Copy, Debug)]
struct Observed {
    node: NodeId,
    since: Instant,
    is_reported: bool,
}

impl Operational {
    fn is_successor_absent(&self) -> bool {
        self.state.bypass.absent() == Some(self.state.successor())
    }

    /// Applies the bypass fields of a token that has just been accepted.
    pub(super) fn follow_bypass(&mut self, local: &mut Local, now: Instant, token: &mut Token) {
        self.state.follow_bypass(local, token);
        local.backlog.defer_safe(token.bypass.absence().is_some());
        if !self.is_successor_absent() {
            let Watch { catching_up, current, .. } = self.watch;
            self.watch = Watch { catching_up, current, ..Watch::default() };
            local.timers.disarm(Timer::Bypass);
        }
        self.watch.catching_up = token.bypass.absence().map(|_| token.seq).or(self.catching_up());
        let absence = token.bypass.absence().filter(|it| it.stage != Stage::Collecting);
        self.report_bypass(local, now, absence.map(|absence| absence.node));
        if let Some(ration) = self.ration(local, token) {
            self.state.limit_room(ration.frames(now, self.state.members.len()));
        }
    }

    fn catching_up(&self) -> Option<Seq> {
        self.watch.catching_up.filter(|end| end.after(self.state.window.safe()))
    }

    /// The rate limit, while the others write without the absent member.
    fn ration(&self, local: &Local, token: &Token) -> Option<Ration> {
        let skip = token.bypass.absence().filter(|it| it.stage == Stage::Skipping)?.skip;
        let Config { timing, limits, .. } = &local.config;
        let free = limits.span.saturating_sub(skip.distance_from(self.state.window.released()));
        let used = token.seq.distance_from(skip);
        Some(Ration::new(self.watch.current?.since, timing.silence_timeout(), free, used))
    }

    /// When the predecessor of an absent member may start its visit. Only this member delays the
    /// token, because it is the first to know that the absent one has answered.
    pub(super) fn rest_during_bypass(
        &mut self,
        local: &Local,
        now: Instant,
        token: &Token,
    ) -> Option<Instant> {
        if !self.is_successor_absent() || self.watch.has_answered {
            return None;
        }
        let (mut until, aru) = (self.ration(local, token)?.due(), self.state.window.aru());
        let before = self.watch.lacking.filter(|(it, _)| *it == aru);
        let rotations = before.map_or(0, |(_, rotations)| rotations.saturating_add(1));
        self.watch.lacking = (aru != token.seq).then_some((aru, rotations));
        if aru != token.seq && rotations >= FUTILE_ROTATIONS {
            until = until.max(now + local.config.timing.probe);
        }
        (until > now).then(|| until.min(now + local.config.timing.hold))
    }

    fn report_bypass(&mut self, local: &mut Local, now: Instant, absent: Option<NodeId>) {
        if let Some(ended) = self.watch.current.take_if(|it| Some(it.node) != absent)
            && ended.is_reported
        {
            let span = now.since(ended.since);
            local.pauses.report(PauseEvent::Returned { node: ended.node, span });
        }
        let Some(node) = absent else { return };
        local.stats.bypasses += u64::from(self.watch.current.is_none());
        let new = Observed { node, since: now, is_reported: false };
        let current = self.watch.current.get_or_insert(new);
        if !current.is_reported && node != local.me() && now.since(current.since) >= REPORT_AFTER {
            current.is_reported = true;
            local.pauses.report(PauseEvent::Bypassed { node });
        }
    }

    /// Sends the token to the successor, or past it while it is absent and does not answer.
    pub(super) fn forward(&mut self, local: &mut Local, now: Instant, mut token: Token) {
        // The flag changes only between two visits, so the frames of a stay are all guarded or not.
        if self.is_representative(local) && token.bypass.absence().is_none() {
            token.bypass = if self.is_bypass_possible(local) { Bypass::Ready } else { Bypass::Off };
            self.state.bypass = token.bypass;
        }
        if self.is_successor_absent() && !self.watch.has_answered {
            self.state.forward_past_successor(local, now, &token);
        } else {
            self.state.forward(local, now, &token);
        }
    }

    /// The data lane opens only after all members have installed the ring.
    fn is_bypass_possible(&self, local: &Local) -> bool {
        let others = self.state.members.iter().filter(|&&node| node != local.me());
        local.config.timing.bypass.is_some()
            && (self.state.bypass == Bypass::Ready
                || self.state.has_members_for_bypass()
                    && local.backlog.data_is_open()
                    && local.negotiation.common_features(others).contains(Features::BYPASS))
    }

    // -- suspicion --------------------------------------------------------------------------

    /// Called when the token is overdue. Most tokens are only late, so the first probe waits.
    pub(super) fn suspect_successor(&mut self, local: &mut Local, now: Instant) {
        if let Some(interval) = local.config.timing.bypass
            && self.state.bypass == Bypass::Ready
        {
            local.arm_sooner(Timer::Bypass, now + interval);
        }
    }

    pub(super) fn on_bypass_timer(&mut self, local: &mut Local, now: Instant) {
        if self.watch.unanswered >= PROBES && self.may_withdraw(local, now) {
            // Safe messages wait until the last absent member has caught up. A member that runs in
            // bursts would never do so if it were bypassed after each of them.
            if self.is_successor_absent() || self.catching_up().is_none() {
                self.bypass_successor(local, now);
            }
            if !self.is_successor_absent() {
                self.watch.unanswered = 0;
                return;
            }
        }
        self.watch.unanswered = self.watch.unanswered.saturating_add(1);
        local.probe(self.state.successor());
        arm_next_probe(local, now);
    }

    /// Whether the token may be taken back if it was offered. Each withdrawal delays the next sign
    /// of life by one more silence of the absent member, so a late offer stands, too.
    fn may_withdraw(&self, local: &Local, now: Instant) -> bool {
        let is_early = |arrived| now.since(arrived) < local.config.timing.token / 4;
        self.watch.offers == 0
            || self.watch.offers <= MAX_WITHDRAWALS && self.state.arrived().is_some_and(is_early)
    }

    pub(super) fn bypass_successor(&mut self, local: &mut Local, now: Instant) {
        if self.state.bypass_successor(local, now) {
            self.watch.has_answered = false;
            // After a false alarm, the answer lets the successor return in the next rotation.
            local.probe(self.state.successor());
            arm_next_probe(local, now);
        }
    }

    /// Ends the suspicion of the successor, or lets it return.
    pub(crate) fn on_probe_answered(&mut self, local: &mut Local, now: Instant, from: NodeId) {
        if from != self.state.successor() {
            return;
        }
        self.watch.unanswered = 0;
        if !self.is_successor_absent() {
            return local.timers.disarm(Timer::Bypass);
        }
        self.state.offer_stuck_token(local);
        if !core::mem::replace(&mut self.watch.has_answered, true) {
            self.watch.offers += 1;
            self.fetch_token(local, now);
        }
    }

    // -- receipts ---------------------------------------------------------------------------

    /// Confirms a frame of the predecessor, if a collecting token would keep it.
    pub(super) fn send_receipt(&self, local: &mut Local, from: NodeId, seq: Seq) {
        let (window, plant) = (&self.state.window, local.config.plant);
        let is_kept = window.aru().at_or_after(seq)
            && (window.get(seq).is_some() || planted!(plant, BypassReceiptForPassed))
            && (!window.is_frozen(seq) || planted!(plant, BypassReceiptWhileFrozen));
        if is_kept && from != local.me() && from == self.state.predecessor(local.me()) {
            let receipt = Signal::Receipt(self.state.ring, seq);
            local.send(Destination::Node(from), &Packet::Signal(receipt));
        }
    }

    pub(super) fn on_receipt(&mut self, local: &mut Local, from: NodeId, ring: RingId, seq: Seq) {
        if ring == self.state.ring && from == self.state.successor() {
            self.state.window.confirm(seq);
            self.deliver(local);
        }
    }
}

/// An absent member is probed even if the bypass has been turned off in the meantime.
fn arm_next_probe(local: &mut Local, now: Instant) {
    let timing = &local.config.timing;
    local.timers.arm(Timer::Bypass, now + timing.bypass.unwrap_or(timing.probe));
}
