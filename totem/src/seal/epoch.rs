//! Epochs: numbers that make packet keys and nonces unique across restarts, pauses and snapshots.
//!
//! The upper half of an epoch counts spans of 2³² nanoseconds, so that a later start has a higher
//! epoch. The lower half is random, so that two starts differ even if clocks and disks fail.
//!
//! # Snapshots
//!
//! A virtual machine can return to a snapshot of its memory, and so can all hosts of a cluster at
//! the same time. No peer would have newer packets to compare, and the node would reuse keys and
//! nonces for different packets. So a node renews its epoch after each pause (`renew`): the epoch
//! grows by a random step of 1 to 2¹⁶, and the counter starts at a random number of 63 bits. The
//! packet key is derived from the epoch. Receivers of every release accept a higher epoch. The ring
//! does not notice the change, because its own packets contain the epoch of the start.
//!
//! Two runs from the same snapshot repeat a nonce if they use the same epoch with overlapping
//! counters. If each run encrypts `n` packets after the first pause:
//!
//! | event | probability |
//! |---|---|
//! | the other run uses the same epoch: steps have a mean of 2¹⁵ | 2⁻¹⁵ |
//! | two ranges of `k` counters each overlap | 2k / 2⁶³ = k · 2⁻⁶² |
//! | any of `n` packets, summed over all epochs | n · 2⁻⁷⁷ |
//!
//! NIST SP 800-38D (§8) permits 2⁻³². A node reaches this after 2⁴⁵ packets: 100,000 packets per
//! second for 11 years. The one exception are packets between the snapshot and the first pause,
//! which have the same nonces in both runs.
//!
//! Renewals do not overtake the clock: at most 50 per second add 2³² in 43 minutes on average,
//! while the clock increments the upper half every 4.3 s. So the next start has a higher epoch than
//! all renewals of this one.
//!
//! # Stale nodes
//!
//! A node is stale if its epoch or counter is lower than the values stored by its peers, because
//! its clock was ahead once or its memory returned to a snapshot. Its packets are rejected. The
//! peer sends it a challenge. If the node answers, it is alive and stale, and the peer requests a
//! restart with a higher epoch. Both messages are signals, with these nonces:
//!
//! | bits | challenge, in a probe | restart request, in an answer |
//! |---|---|---|
//! | 56 to 63 | `0xa9` | `0xa7` |
//! | 32 to 55 | low bits of the rejected epoch | low bits of the rejected epoch |
//! | 0 to 31 | random | upper half of the newest epoch |
//!
//! Two nodes can each consider the other as stale. So these signals are read even from rejected
//! packets, if they refer to a recent epoch of the receiver (`OwnEpochs`). Replaying them does no
//! harm: an old challenge causes an answer that no node waits for, and a node that received a
//! restart request has already restarted or uses another epoch.

use core::fmt;

use bytes::Bytes;

use crate::wire::{Packet, Signal};

const RESTART_MARK: u64 = 0xa7;
const CHALLENGE_MARK: u64 = 0xa9;
/// Bits of the rejected epoch that a signal contains.
const EPOCH_BITS: u64 = 0x00ff_ffff;
/// Limit for the upper half of an epoch, reached in the year 2262.
const END: u64 = 1 << 31;

/// Creates an epoch above `above` with these random bits; `None` if the limit is reached.
#[must_use]
pub fn next(above: u64, random: u32) -> Option<u64> {
    let span = (above >> 32) + 1;
    (span < END).then_some(span << 32 | u64::from(random))
}

/// Number of random bytes for a renewal.
pub const RENEWAL: usize = 10;

/// The next epoch of the same start, and its first counter.
pub(super) fn renew(epoch: u64, random: [u8; RENEWAL]) -> (u64, u64) {
    let [high, low, counter @ ..] = random;
    let step = 1 + u64::from(u16::from_be_bytes([high, low]));
    (epoch.saturating_add(step), u64::from_be_bytes(counter) >> 1)
}

/// Maximum distance between renewals of the same start. Two starts differ by random bits, even if
/// two hosts with the same node id start at the same time.
const NEAR: u64 = 1 << 20;

/// Whether two epochs of a sender belong to the same start.
pub(super) const fn is_renewal(one: u64, other: u64) -> bool {
    one.abs_diff(other) <= NEAR
}

/// Recent epochs of this node. Other nodes may still refer to them.
#[derive(Clone)]
pub(super) struct OwnEpochs {
    /// Epochs of the current start, newest first. They are at least 20 ms apart, which covers a
    /// round-trip time of 300 ms.
    recent: [u64; 16],
    /// Last epoch before a requested restart.
    before_restart: Option<u64>,
}

impl OwnEpochs {
    pub(super) const fn new(epoch: u64) -> Self {
        Self { recent: [epoch; 16], before_restart: None }
    }

    /// Adds a renewed epoch.
    pub(super) fn renew(&mut self, epoch: u64) {
        self.recent.rotate_right(1);
        self.recent[0] = epoch;
    }

    /// Starts with a new epoch. Signals about earlier epochs are ignored from now on.
    pub(super) fn restart(&mut self, epoch: u64) {
        *self = Self { before_restart: Some(self.recent[0]), ..Self::new(epoch) };
    }

    /// Whether this process has encrypted packets with the epoch.
    pub(super) fn has(&self, epoch: u64) -> bool {
        self.recent.contains(&epoch) || self.before_restart == Some(epoch)
    }
}

impl fmt::Debug for OwnEpochs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Own({:x})", self.recent[0])
    }
}

/// A signal about an epoch of the receiver.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum EpochSignal {
    /// Tests whether the receiver currently uses this epoch. It confirms with an answer that has
    /// the same number.
    Challenge(u64),
    /// Requests a restart with an epoch above this one.
    Restart(u64),
}

/// Nonce of a challenge for a sender whose epoch is `refused`.
pub(super) const fn challenge(refused: u64, random: u64) -> u64 {
    CHALLENGE_MARK << 56 | (refused & EPOCH_BITS) << 32 | random & 0xffff_ffff
}

/// Restart request for a sender whose epoch is `refused` because of its `newest` one.
pub(super) fn restart_request(refused: u64, newest: u64) -> Bytes {
    let number = RESTART_MARK << 56 | (refused & EPOCH_BITS) << 32 | newest >> 32;
    Packet::Signal(Signal::Answer(number)).encode()
}

/// Decodes a signal about the receiver's own epochs.
pub(super) fn read(signal: Signal, own: &OwnEpochs) -> Option<EpochSignal> {
    let (number, decoded) = match signal {
        Signal::Probe(number) => (number, (CHALLENGE_MARK, EpochSignal::Challenge(number))),
        Signal::Answer(number) => {
            (number, (RESTART_MARK, EpochSignal::Restart(number << 32 | u64::from(u32::MAX))))
        }
        Signal::HoldCancel(_) | Signal::CommitReceived(..) | Signal::Receipt(..) => return None,
    };
    let (mark, decoded) = decoded;
    let is_own = own.recent.iter().any(|epoch| epoch & EPOCH_BITS == number >> 32 & EPOCH_BITS);
    (number >> 56 == mark && is_own).then_some(decoded)
}

/// Decodes a packet if it is a signal with a nonce. The length excludes most other packets.
pub(super) fn signal(packet: &Bytes) -> Option<Signal> {
    if packet.len() != SIGNAL {
        return None;
    }
    match Packet::decode(packet) {
        Ok(Packet::Signal(signal)) => Some(signal),
        Ok(_) | Err(_) => None,
    }
}

/// Encoded size of a challenge or an answer, in bytes: kind, type, nonce.
pub(super) const SIGNAL: usize = 10;

#[cfg(test)]
mod tests;
