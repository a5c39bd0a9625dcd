//! All timers of a ring in one table.
//!
//! A phase clears its timers when it ends, so no timer can fire in a phase that did not arm it.

use crate::instant::Instant;

/// The next timeout and its reason.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Deadline {
    /// When to call `handle(now, Input::Timeout)`.
    pub at: Instant,
    /// The timer that expires at this instant.
    pub why: Timer,
}

/// A reason to wake the ring.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Timer {
    /// The successor has not acknowledged the token: send it again.
    TokenRetransmit,
    /// No token within the token timeout: the ring is broken.
    TokenLoss,
    /// End of the token hold: an idle ring held it long enough, or a busy one has reached its
    /// minimum rotation time.
    Hold,
    /// Gather phase: send the next join.
    Join,
    /// Gather phase: decide without nodes that were silent or unreachable for too long.
    Consensus,
    /// Announce this ring so that others can merge with it.
    Beacon,
    /// A suspected node has not answered: probe it again, or declare it dead.
    Probe,
    /// Leaving: repeat the goodbye, or finish.
    Leave,
    /// Feature negotiation: probe nodes that have not announced their features.
    Negotiate,
    /// The successor does not pass the token on, or is absent: probe it, or bypass it.
    Bypass,
}

impl Timer {
    /// All timers. Those due at the same instant are handled in this order.
    pub const ALL: [Self; 10] = [
        Self::TokenRetransmit,
        Self::TokenLoss,
        Self::Hold,
        Self::Join,
        Self::Consensus,
        Self::Beacon,
        Self::Probe,
        Self::Leave,
        Self::Negotiate,
        Self::Bypass,
    ];

    const fn slot(self) -> usize {
        match self {
            Self::TokenRetransmit => 0,
            Self::TokenLoss => 1,
            Self::Hold => 2,
            Self::Join => 3,
            Self::Consensus => 4,
            Self::Beacon => 5,
            Self::Probe => 6,
            Self::Leave => 7,
            Self::Negotiate => 8,
            Self::Bypass => 9,
        }
    }
}

/// Deadline of each timer; `None` if it is not armed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Timers {
    due: [Option<Instant>; Timer::ALL.len()],
}

impl Timers {
    pub(crate) fn arm(&mut self, timer: Timer, at: Instant) {
        self.due[timer.slot()] = Some(at);
    }

    pub(crate) fn disarm(&mut self, timer: Timer) {
        self.due[timer.slot()] = None;
    }

    pub(crate) fn due(&self, timer: Timer) -> Option<Instant> {
        self.due[timer.slot()]
    }

    pub(crate) fn is_armed(&self, timer: Timer) -> bool {
        self.due(timer).is_some()
    }

    /// Removes and returns the first timer that is due: the earliest one, or the first in
    /// [`Timer::ALL`].
    pub(crate) fn expire(&mut self, now: Instant) -> Option<Timer> {
        let Deadline { at, why } = self.next()?;
        if at > now {
            return None;
        }
        self.disarm(why);
        Some(why)
    }

    /// The earliest deadline.
    pub(crate) fn next(&self) -> Option<Deadline> {
        let mut first: Option<Deadline> = None;
        for (why, due) in Timer::ALL.into_iter().zip(self.due) {
            if let Some(at) = due
                && first.is_none_or(|first| at < first.at)
            {
                first = Some(Deadline { at, why });
            }
        }
        first
    }

    /// Clears the timers of the previous phase. Timers of the node itself keep running.
    pub(crate) fn enter_phase(&mut self) {
        for timer in Timer::ALL {
            match timer {
                Timer::Probe | Timer::Leave | Timer::Negotiate => {}
                Timer::TokenRetransmit
                | Timer::TokenLoss
                | Timer::Hold
                | Timer::Join
                | Timer::Consensus
                | Timer::Bypass
                | Timer::Beacon => self.disarm(timer),
            }
        }
    }
}

#[cfg(test)]
mod tests;
