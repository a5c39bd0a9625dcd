//! The deadline of safe messages, from the start of a bypass until the ring has caught up.
//!
//! Invariant: a safe message that a bypass delays is delivered, or its ring ends, within the
//! silence timeout plus twice [`OVERTIME`]. Leases and watchdogs rely on this.
//!
//! So in that time a token is a sign of life only as far as it proves that no safe message waits.
//! A member with such a message in its queue names itself on the token, as a debtor does in
//! recovery. After two tokens in a row without a name, all earlier safe messages have a sequence
//! number. When the frames up to it are delivered, the timeout counts from the first of the two.

use core::time::Duration;

use crate::configuration::Cause;
use crate::ids::{NodeId, Seq};
use crate::instant::Instant;
use crate::local::Local;
use crate::pause::ClockReading;
use crate::phase::operational::Operational;
use crate::planted;
use crate::window::Window;
use crate::wire::Token;

/// A member that returns just before the timeout has this much more time to catch up.
const OVERTIME: Duration = Duration::from_millis(500);

/// A token that was away for longer has delayed further messages, so the catch-up continues.
const MAX_ROTATION: Duration = Duration::from_millis(250);

/// A bypass whose delay is not over. No other one starts in this time.
#[derive(Clone, Copy, Debug)]
pub(super) struct CatchUp {
    /// The member that was bypassed, and the last sequence number of its absence.
    node: NodeId,
    last: Seq,
    /// No safe message from before this token waits.
    proven: Arrival,
    /// The previous token, if it named no member.
    unnamed: Option<Arrival>,
    /// This token replaces `proven` when the frames up to the sequence number are delivered.
    pending: Option<(Arrival, Seq)>,
}

/// The arrival of a token.
#[derive(Clone, Copy, Debug)]
struct Arrival {
    time: ClockReading,
    /// All members have had the frames of the bypass since, and the token was never away for long.
    is_timely: bool,
}

impl CatchUp {
    fn proven(&self, window: &Window) -> Arrival {
        let delivered = self.pending.filter(|(_, seq)| window.delivered().at_or_after(*seq));
        delivered.map_or(self.proven, |(arrival, _)| arrival)
    }

    fn on_token(&mut self, arrival: Arrival, token: &Token, window: &Window) {
        if let Some((earlier, _)) = &mut self.pending {
            earlier.is_timely &= arrival.is_timely;
        }
        self.proven = self.proven(window);
        self.pending.take_if(|(_, seq)| window.delivered().at_or_after(*seq));
        let unnamed = token.owing.is_none().then_some(arrival);
        if let (Some(first), Some(second)) = (self.unnamed, unnamed) {
            let is_timely = first.is_timely && second.is_timely;
            self.pending.get_or_insert((Arrival { is_timely, ..first }, token.seq));
        }
        self.unnamed = unnamed;
    }
}

impl Operational {
    /// Called before the arrival of a token is recorded. Returns the reason to end the ring if the
    /// token has visited all members, but the catch-up has taken too long.
    pub(super) fn follow_catch_up(
        &mut self,
        local: &mut Local,
        now: Instant,
        token: &Token,
    ) -> Option<Cause> {
        let (arrived, window) = (self.state.arrived().unwrap_or(now), &self.state.window);
        if let Some(absence) = token.bypass.absence() {
            let time = ClockReading { at: arrived, paused: self.state.paused };
            let (node, last) = (absence.node, token.seq);
            let proven = Arrival { time, is_timely: false };
            let new = CatchUp { node, last, proven, unnamed: None, pending: None };
            self.catch_up = Some(CatchUp { node, last, ..self.catch_up.unwrap_or(new) });
        }
        let catch_up = self.catch_up.as_mut()?;
        let is_timely = token.bypass.absence().is_none()
            && window.safe().at_or_after(catch_up.last)
            && now.since(arrived) <= MAX_ROTATION;
        let time = ClockReading { at: now, paused: local.paused };
        catch_up.on_token(Arrival { time, is_timely }, token, window);
        if is_timely {
            self.catch_up.take_if(|it| it.proven(window).is_timely);
            return None;
        }
        local.backlog.mark_overdue();
        // The bypassed member leaves this to the others, which can name it as the cause.
        let node = Some(catch_up.node).filter(|node| *node != local.me())?;
        let is_late = now >= self.safe_deadline(local)? + OVERTIME;
        let cause =
            if token.aru_setter == Some(node) { Cause::Deaf(node) } else { Cause::TokenLost };
        (is_late && token.bypass.absent().is_none()).then_some(cause)
    }

    /// Safe messages may have waited since this time.
    fn waiting_since(&self) -> Option<ClockReading> {
        planted!(self.state.plant, BypassNoDeadline => return None);
        Some(self.catch_up.as_ref()?.proven(&self.state.window).time)
    }

    /// When a safe message may have waited for the silence timeout, without pauses of this node.
    pub(super) fn safe_deadline(&self, local: &Local) -> Option<Instant> {
        let ClockReading { at, paused } = self.waiting_since()?;
        Some(at + local.paused.saturating_sub(paused) + local.config.timing.silence_timeout())
    }

    /// When the token counts as lost unless another one arrives.
    pub(super) fn token_deadline(&self, local: &Local) -> Option<Instant> {
        let arrived = self.state.arrived()?;
        let lost = arrived + local.config.timing.token;
        Some(self.safe_deadline(local).map_or(lost, |end| end.max(arrived + OVERTIME).min(lost)))
    }

    /// The last sign of life of all members.
    pub(super) fn last_alive(&self) -> Option<Instant> {
        let arrived = self.state.arrived()?;
        let since = |ClockReading { at, paused }| at + self.state.paused.saturating_sub(paused);
        Some(self.waiting_since().map_or(arrived, since).min(arrived))
    }

    /// The member that was bypassed, until the ring has caught up.
    pub(super) fn lagging_member(&self) -> Option<NodeId> {
        self.catch_up.map(|catch_up| catch_up.node)
    }
}
