//! Rejoins the cluster as a restarted node, with a higher boot epoch.
//!
//! This is needed after a rollback of this host: if it was reset to a snapshot, or its clock was
//! ahead, its peers have already received packets with higher counters and reject the ones it sends
//! now. The new epoch is written to disk in the background. If that write is lost, the peers report
//! the epoch again.

use totem::Instant;
use totem::seal::epoch;
use tracing::{error, warn};

use super::{Shell, clock};
use crate::net::identity;

impl Shell {
    /// Takes a boot epoch above `above` and restarts the protocol state. The other nodes see this
    /// node restart. Local clients see all other nodes leave and rejoin.
    pub(super) fn rejoin(&mut self, now: Instant, above: u64) {
        let wall = u64::try_from(clock::wall().as_nanos()).unwrap_or(0);
        let random = identity::random().ok();
        let Some(boot) = random.and_then(|random| epoch::next(above.max(wall), random)) else {
            error!(
                target: "TOTEM",
                "other nodes have received packets of this node that are dated too far in the \
                 future: set the clocks of all hosts and restart clusterd on all of them",
            );
            return;
        };
        warn!(
            target: "TOTEM",
            "other nodes have received newer packets of this node than it sends: this host was \
             reset to a snapshot, or its clock was ahead; joining them as a restarted node",
        );
        self.sources.disk.store_boot(boot);
        self.sources.net.flush();
        self.stack.restart(now, boot, boot, &mut self.sources.net);
        self.drain(now);
    }
}
