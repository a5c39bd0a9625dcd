//! Duplicate node ids, stale nodes and nonce reuse: handles packets that were rejected although
//! their sender has the cluster key.
//!
//! A virtual machine that returns to a snapshot would encrypt different packets with the same
//! nonces. So the epoch of the packet keys is renewed with fresh random bytes after every pause.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use rustix::rand::{GetRandomFlags, getrandom};
use totem::paths::Paths;
use totem::seal::{SealError, epoch};
use totem::{Instant, NodeId};

use super::receive_statistics::LogBackoff;
use super::{Net, PathEvent};

/// Idle time after which the epoch of the packet keys is renewed ([`totem::seal::epoch`]). By then
/// the peers have usually read all packets of the old epoch. Releases 0.1.0 and 0.2.0 reject the
/// remaining ones after the first packet of the new epoch.
const EPOCH_IDLE_TIME: Duration = Duration::from_millis(20);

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
    /// Whether a packet was sent since the clock was last read, and the time of the last packet.
    pub(super) busy: bool,
    sent: Instant,
    /// Whether the next packet needs a new epoch.
    paused: bool,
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
        self.choice.set_time(now);
        if std::mem::take(&mut self.identity.busy) {
            self.identity.sent = now;
        } else if now.since(self.identity.sent) >= EPOCH_IDLE_TIME {
            self.identity.sent = now;
            self.identity.paused = true;
        }
    }

    /// Renews the epoch before a packet is encrypted, if there was a pause.
    pub(super) fn renew_epoch_after_pause(&mut self) {
        self.identity.busy = true;
        if !std::mem::take(&mut self.identity.paused) {
            return;
        }
        let mut random = [0; epoch::RENEWAL];
        // If no random bytes are available, the clock has to suffice. If the kernel's generator
        // repeats its state after a snapshot, the clock still differs in nanoseconds.
        let _ = getrandom(&mut random, GetRandomFlags::empty());
        let clock = self.identity.sent.as_nanos().to_le_bytes();
        for (byte, clock) in random.iter_mut().zip(clock) {
            *byte ^= clock;
        }
        self.seal.renew(random);
    }

    /// Continues with the epoch `boot`, which must never have been used before.
    pub fn set_epoch(&mut self, boot: u64) {
        self.flush();
        self.seal.restart(boot);
    }

    /// Processes a restart request with a minimum epoch. Returns `None` if the last restart was too
    /// recent.
    pub(super) fn outdated(&mut self, now: Instant, above: u64) -> Option<u64> {
        let settled = now < self.identity.settled;
        self.identity.settled =
            if settled { self.identity.settled } else { now + MIN_RESTART_INTERVAL };
        (!settled).then_some(above)
    }

    /// Handles a rejected packet: sends a challenge or restart request to its sender, and reports
    /// the problem to the operator.
    pub(super) fn refuse(
        &mut self,
        now: Instant,
        source: Option<SocketAddr>,
        size: usize,
        why: SealError,
    ) {
        let at = source.map(|source| source.ip());
        match why {
            SealError::Replayed { .. }
            | SealError::OldBoot { .. }
            | SealError::Challenge { .. } => {
                self.reply(now, at, &why);
            }
            SealError::StaleSender { sender, .. } => {
                self.reply(now, at, &why);
                self.report_problem(now, sender, IdentityProblem::Behind, at);
            }
            SealError::DuplicateId { .. } => {
                self.report_problem(now, self.addresses().me(), IdentityProblem::Claimed, at);
            }
            SealError::IdTaken { sender } => {
                self.report_problem(now, sender, IdentityProblem::Claimed, at);
            }
            SealError::Loopback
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

    fn reply(&mut self, now: Instant, at: Option<IpAddr>, why: &SealError) {
        let Some(at) = at else { return };
        let (link, _) = self.port;
        let Some(nonce) = self.choice.paths_mut(link).map(Paths::nonce) else { return };
        if let Some(packet) = self.seal.reply(now, why, nonce)
            && let Some(addresses) = self.links.get(link).map(|link| &link.config.addresses)
        {
            let at = addresses.at(at, addresses.token_port());
            self.send_one(link, at, &packet);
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
