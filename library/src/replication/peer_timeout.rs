//! How long one of two voters waits for its peer before it asks the witness (backoff).

use std::time::Duration;

/// Time that a replica waits for a peer that is a member. It doubles until the next grant, so that
/// a replica that cannot continue alone lets a slow peer finish. A backoff that outlasted grants
/// would make each commit as slow as the peer, and no short lease could be acquired.
pub(crate) const PEER_TIMEOUT: Duration = Duration::from_millis(500);

#[derive(Clone, Copy, Debug, Default, Hash)]
pub(super) struct PeerTimeout {
    timeouts: u32,
    has_given_up: bool,
}

impl PeerTimeout {
    pub(super) fn duration(self) -> Duration {
        PEER_TIMEOUT * (1 << self.timeouts.min(7))
    }

    /// Lets the next election claim the record at once.
    pub(super) const fn give_up(&mut self) {
        self.timeouts += 1;
        self.has_given_up = true;
    }

    pub(super) fn has_expired(self, waited: Duration) -> bool {
        self.has_given_up || waited >= self.duration()
    }

    pub(super) const fn on_epoch(&mut self) {
        self.has_given_up = false;
    }

    pub(super) const fn on_grant(&mut self) {
        self.timeouts = 0;
    }
}
