//! Last step of a key rotation: the old key is dropped after every member has sent a packet that is
//! encrypted with the new one.
//!
//! On an idle ring most members only send tokens to their neighbour, so this node probes all
//! members until each has answered.

use std::time::Duration;

use totem::Instant;
use totem::seal::Keyring;

/// Interval between two rounds of probes.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// Schedule of the probes.
#[derive(Debug, Default)]
pub(super) struct Rotation {
    next: Option<Instant>,
}

impl Rotation {
    /// Whether to probe the members now. That is necessary as long as an old key is in the keyring.
    pub(super) fn greets(&mut self, now: Instant, keys: &Keyring) -> bool {
        if keys.old().is_none() {
            self.next = None;
            return false;
        }
        let due = self.next.is_none_or(|next| next <= now);
        if due {
            self.next = Some(now + PROBE_INTERVAL);
        }
        due
    }

    /// Time of the next round.
    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.next
    }
}

#[cfg(test)]
mod tests;
