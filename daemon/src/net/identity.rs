//! Duplicate node ids and stale nodes: reports packets that were rejected although their sender has
//! the cluster key.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use rustix::rand::{GetRandomFlags, getrandom};
use totem::seal::SealError;
use totem::{Instant, NodeId};

use super::receive_statistics::LogBackoff;
use super::{Net, PathEvent};

/// Minimum interval between two restarts of the protocol state. A faulty node could request them
/// endlessly.
const MIN_RESTART_INTERVAL: Duration = Duration::from_secs(10);

/// Identity problem of a node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum IdentityProblem {
    /// Another host uses the same node id.
    Claimed,
    /// The node is stale: its packets are older than the last ones received from it. A restart was
    /// requested.
    Behind,
}

/// State of the identity checks.
#[derive(Debug, Default)]
pub(super) struct Identity {
    /// Restart requests are ignored until this time.
    settled: Instant,
    /// Rate limits for reports. Their number is bounded by the number of known nodes.
    reported: BTreeMap<(NodeId, IdentityProblem), LogBackoff>,
}

/// Random number from the kernel.
pub(crate) fn random() -> std::io::Result<u32> {
    let mut bytes = [0; 4];
    getrandom(&mut bytes, GetRandomFlags::empty())?;
    Ok(u32::from_ne_bytes(bytes))
}

impl Net {
    /// Sets the current time for the packets that are sent next.
    pub fn begin(&mut self, now: Instant) {
        self.transport.set_time(now);
    }

    /// Continues with the epoch `boot`, which must never have been used before.
    pub fn set_epoch(&mut self, boot: u64) {
        self.flush();
        self.transport.seal.restart(boot);
    }

    /// Processes a restart request with a minimum epoch. Returns `None` if the last restart was too
    /// recent.
    pub(super) fn outdated(&mut self, now: Instant, above: u64) -> Option<u64> {
        let settled = now < self.identity.settled;
        self.identity.settled =
            if settled { self.identity.settled } else { now + MIN_RESTART_INTERVAL };
        (!settled).then_some(above)
    }

    /// Reports a rejected packet to the operator.
    pub(super) fn refuse(
        &mut self,
        now: Instant,
        source: Option<SocketAddr>,
        size: usize,
        why: SealError,
    ) {
        let at = source.map(|source| source.ip());
        match why {
            SealError::StaleSender { sender, .. } => {
                self.report_problem(now, sender, IdentityProblem::Behind, at);
            }
            SealError::DuplicateId { .. } => {
                self.report_problem(now, self.addresses().me(), IdentityProblem::Claimed, at);
            }
            SealError::IdTaken { sender } => {
                self.report_problem(now, sender, IdentityProblem::Claimed, at);
            }
            SealError::Loopback
            | SealError::Replayed { .. }
            | SealError::OldBoot { .. }
            | SealError::Challenge { .. }
            | SealError::RestartRequested { .. }
            | SealError::RedundantCopy { .. }
            | SealError::UnexpectedAddress { .. } => {}
            SealError::Truncated { .. }
            | SealError::NotOurs { .. }
            | SealError::ForeignCluster(_)
            | SealError::UnknownKey { .. }
            | SealError::Forged { .. }
            | SealError::TooManySenders { .. } => self.inward.dropped(now, source, size, why),
        }
    }

    pub(super) fn report_problem(
        &mut self,
        now: Instant,
        node: NodeId,
        trouble: IdentityProblem,
        at: Option<IpAddr>,
    ) {
        let Some(at) = at else { return };
        if self.identity.reported.entry((node, trouble)).or_default().pass(now, 1).is_some() {
            self.report(PathEvent::Identity { node, at, trouble });
        }
    }
}
