//! Replay windows of the epochs that a sender has just left.
//!
//! A node renews its epoch after 20 ms without a packet. A busy receiver reads its two sockets in
//! another order than the packets arrived, so a token with the new epoch can overtake frames with
//! the old one. Rejecting them would cause retransmissions and challenges, which make the receiver
//! even busier.

use alloc::collections::VecDeque;
use core::time::Duration;

use super::replay::Window;
use crate::instant::Instant;

/// How long an epoch is accepted after the first packet of a later one. A node that has returned to
/// a snapshot is detected at most this much later.
const MAX_DELAY: Duration = Duration::from_secs(1);

/// Maximum number of stored epochs. Each takes 1 KiB.
const MAX_EPOCHS: usize = 16;

/// Earlier epochs of one start, in ascending order. Every epoch from the first one on is listed if
/// a packet of it was accepted, so an epoch in a gap is new.
#[derive(Debug, Default)]
pub(super) struct RecentEpochs(VecDeque<Recent>);

#[derive(Debug)]
struct Recent {
    epoch: u64,
    window: Window,
    expires: Instant,
}

impl RecentEpochs {
    /// Stores the epoch that was the newest until now.
    pub(super) fn push(&mut self, now: Instant, epoch: u64, window: Window) {
        self.0.push_back(Recent { epoch, window, expires: now + MAX_DELAY });
        self.trim(now);
    }

    /// Whether a packet with an epoch below the newest one is recent and was not received before.
    pub(super) fn is_fresh(&self, now: Instant, epoch: u64, counter: u64) -> bool {
        self.0.iter().rfind(|recent| recent.epoch <= epoch).is_some_and(|recent| {
            now < recent.expires && (recent.epoch < epoch || recent.window.is_fresh(counter))
        })
    }

    /// Marks a fresh and authentic packet as received.
    pub(super) fn mark(&mut self, now: Instant, epoch: u64, counter: u64) {
        let Some(at) = self.0.iter().rposition(|recent| recent.epoch <= epoch) else { return };
        let recent = &mut self.0[at];
        if recent.epoch == epoch {
            recent.window.mark(counter);
        } else {
            let (window, expires) = (Window::starting_at(counter), recent.expires);
            self.0.insert(at + 1, Recent { epoch, window, expires });
            self.trim(now);
        }
    }

    /// Removes the oldest epochs if they have expired or exceed the limit.
    fn trim(&mut self, now: Instant) {
        while self.0.len() > MAX_EPOCHS || self.0.front().is_some_and(|old| old.expires <= now) {
            self.0.pop_front();
        }
    }
}
