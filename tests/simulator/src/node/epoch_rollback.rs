//! Rollback of a node's boot epoch, and the restart that other nodes request because of it.
//!
//! A restarted node never reuses an epoch, except after a rollback of its storage or memory. On
//! real nodes, random bits in the epoch distinguish even these starts.

use daemon::stack::Adapter;
use totem::Instant;
use totem::transport::Network;

use super::Node;
use crate::encryption::packet_epoch;

impl Node {
    /// Lets the next start use the epoch of an earlier one.
    pub fn forget(&mut self, starts: u32) {
        self.epoch = self.epoch.saturating_sub(u64::from(starts) + 1);
        self.forgot += 1;
    }

    /// Restarts the protocol state of the running daemon with an epoch above this one.
    pub fn restart_above(&mut self, now: Instant, above: u64) {
        self.epoch = (above >> 32) + 1;
        let (local, boot) = (self.clock.read(now), self.epoch);
        if let Some((stack, Some(mut adapter))) = self.split() {
            stack.restart(local, boot, packet_epoch(boot), &mut adapter);
            let random = adapter.sockets.random(local);
            adapter.transport().seal.renew(random);
        }
    }
}
