//! Stalled delivery: a member requests the same frame for a whole token timeout and does not get
//! it.
//!
//! If another member has the frame, the requesting member does not receive data and is removed
//! (Amir et al., §6.2.2). That member may not even receive the join with this proof. If no other
//! member has the frame, the data of its sender does not arrive, and the members find out by
//! gathering which node it is.
//!
//! Time without a token does not count, because lost frames cannot be recovered then.

use alloc::boxed::Box;
use core::time::Duration;

use crate::configuration::{Cause, Evidence};
use crate::ids::{NodeId, Seq};
use crate::instant::Instant;
use crate::local::Local;
use crate::phase::Phase;
use crate::phase::operational::Operational;
use crate::timers::Timer;
use crate::wire::{Departure, Token};

/// After this many rotations with the same missing frame, another member retransmits it. The
/// packets of the first one may be lost.
const MAX_FAILED_REPAIRS: u32 = 4;

/// The aru of the token does not advance although there are later frames.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stall {
    aru: Seq,
    /// The member that lacks the next frame, according to the token.
    lacking: Option<NodeId>,
    pub(super) since: Instant,
    /// Number of rotations since.
    rounds: u32,
}

impl Stall {
    /// Compares the token with the state `before` this visit. Returns `None` if no frame is
    /// missing.
    pub(super) fn update(
        before: Option<Self>,
        now: Instant,
        token: &Token,
        half: Duration,
    ) -> Option<Self> {
        let since = match before {
            Some(stall) if stall.aru == token.aru => stall.since,
            // A single recovered frame after a long stall does not show that the next one will
            // arrive.
            Some(stall) if now.since(stall.since) >= half => now - half,
            Some(_) | None => now,
        };
        let before = before.filter(|stall| stall.aru == token.aru);
        let rounds = before.map_or(0, |stall| stall.rounds.saturating_add(1));
        let stall = Self { aru: token.aru, lacking: token.aru_setter, since, rounds };
        (token.aru != token.seq).then_some(stall)
    }

    /// Whether retransmissions do not seem to arrive.
    pub(super) const fn repairs_fail(&self) -> bool {
        self.rounds >= MAX_FAILED_REPAIRS
    }

    /// Excludes most of the time that the token was `away`.
    pub(super) fn discount(&mut self, away: Duration, token: Duration) {
        self.since = self.since + away.saturating_sub(token / 4);
    }
}

impl Operational {
    /// Updates the stall state from the token. Returns the reason to end the ring once it is
    /// proven.
    pub(super) fn check_stall(
        &mut self,
        local: &mut Local,
        now: Instant,
        token: &Token,
    ) -> Option<Cause> {
        if token.bypass.absent().is_some() {
            // The aru stands still for the absent member, and the token timeout limits that.
            return None;
        }
        let half = local.config.timing.token / 2;
        self.stall = Stall::update(self.stall, now, token, half);
        self.state.repairs_fail |= self.stall.as_ref().is_some_and(Stall::repairs_fail);
        let stall = self.stall?;
        if now.since(stall.since) < half {
            return None;
        }
        let (proven, cause) = self.proof(local, stall);
        if proven <= now {
            return Some(cause);
        }
        // The first member with the proof may be unable to send joins, and the token is lost when
        // it leaves.
        let deadline = proven + 2 * local.config.timing.join;
        if deadline <= now + local.config.timing.token / 4 {
            local.arm_sooner(Timer::TokenLoss, deadline);
        }
        None
    }

    /// The reason of the stall, and when it is proven.
    fn proof(&self, local: &Local, stall: Stall) -> (Instant, Cause) {
        let (me, timing) = (local.me(), &local.config.timing);
        let end = stall.since + timing.token;
        let sender = self.state.window.get(stall.aru.next()).map(|stored| stored.frame.from);
        match (stall.lacking, sender) {
            (Some(node), Some(from)) if node != me && from != me => (end, Cause::Deaf(node)),
            // Members that can name the cause have this much time to act first. If the sender left
            // before them, the token would be lost.
            (_, Some(_)) => (end + 3 * timing.join, Cause::Unheard),
            (_, None) => (end + timing.join, Cause::Unheard),
        }
    }

    /// Called when the token is missing after a stall: another member has probably left the ring.
    /// Returns the reason if this node has the same proof.
    pub(super) fn stall_proven(&self, local: &Local, now: Instant) -> Option<Cause> {
        let away = now.since(self.state.arrived()?);
        let (proven, cause) = self.proof(local, self.stall?);
        (proven <= now && away <= local.config.timing.token / 4).then_some(cause)
    }

    /// Leaves a stalled ring.
    pub(super) fn abandon_ring(
        self: Box<Self>,
        local: &mut Local,
        now: Instant,
        cause: Cause,
    ) -> Phase {
        if let Cause::Deaf(node) = cause {
            let boot = local.peers.boot(node);
            local.note_departure(node, Departure { boot, evidence: Evidence::Deaf });
        }
        self.gather(local, now, cause)
    }

    pub(super) fn discount_absence(&mut self, local: &Local, now: Instant) {
        let away = self.state.arrived().map_or(Duration::ZERO, |before| now.since(before));
        if let Some(stall) = &mut self.stall {
            stall.discount(away, local.config.timing.token);
        }
    }

    /// Restarts the timeout of a stall.
    pub(crate) const fn restart_stall(&mut self, now: Instant) {
        if let Some(stall) = &mut self.stall {
            stall.since = now;
        }
    }
}
