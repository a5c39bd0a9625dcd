//! Statistics of received packets, and rate-limited log messages about lost and rejected ones.
//!
//! A host outside of the cluster must not be able to fill the log. Repeated messages are logged
//! with exponential backoff, and contain the number of packets since the last one.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use totem::links::MAX_LINKS;
use totem::seal::SealError;
use totem::{Instant, NodeId};
use tracing::warn;

use super::receive::Batch;

/// Counters of received packets, which only increase.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Received {
    /// Packets, including rejected ones.
    pub packets: u64,
    /// Their size in bytes, including encryption overhead.
    pub bytes: u64,
    /// Number of system calls.
    pub calls: u64,
    /// Datagrams that exceeded the receive buffer.
    pub truncated: u64,
    /// Failed reads.
    pub failed: u64,
    /// Packets that the kernel dropped because a socket buffer was full.
    pub overflowed: u64,
    /// ICMP errors for closed ports.
    pub refused: u64,
}

/// Socket of a link.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Which {
    Data,
    Token,
    /// Receives unicast packets at the data port.
    Aside,
}

impl Which {
    /// Number in the user data of epoll.
    pub(super) const fn number(self) -> u64 {
        match self {
            Self::Data => 0,
            Self::Token => 1,
            Self::Aside => 2,
        }
    }

    /// Inverse of [`Which::number`].
    pub(super) const fn of(number: u64) -> Self {
        match number {
            0 => Self::Data,
            1 => Self::Token,
            _ => Self::Aside,
        }
    }
}

/// State of the receiving side.
#[derive(Debug, Default)]
pub(super) struct Receiving {
    pub(super) received: Received,
    pub(super) refused: VecDeque<NodeId>,
    pub(super) errors: bool,
    /// Whether this node runs inside a program.
    pub(super) is_embedded: bool,
    /// Last value of the drop counter of each socket.
    overflowed: [[u32; 3]; MAX_LINKS],
    full: Limiter,
    /// Rate limits for packets of other clusters, packets with other keys, and all others.
    strangers: [LogBackoff; 3],
    suspects: [ForeignPackets; 3],
}

/// Detects persistent foreign packets. A single one may be damaged, or may have been in transit
/// during a key change.
#[derive(Clone, Copy, Debug, Default)]
struct ForeignPackets {
    first: Instant,
    last: Instant,
    packets: u64,
}

impl ForeignPackets {
    /// Number of packets and duration that count as persistent, and the pause after which both
    /// start again.
    const PACKETS: u64 = 3;
    const SPAN: Duration = Duration::from_secs(2);
    const PAUSE: Duration = Duration::from_secs(30);

    /// Counts a packet. Returns whether foreign packets are persistent.
    fn note(&mut self, now: Instant) -> bool {
        if self.packets == 0 || now.since(self.last) >= Self::PAUSE {
            *self = Self { first: now, last: now, packets: 0 };
        }
        (self.last, self.packets) = (now, self.packets + 1);
        self.packets >= Self::PACKETS && now.since(self.first) >= Self::SPAN
    }
}

/// Rate limit of one message per second.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Limiter {
    next: Instant,
    held: u64,
}

impl Receiving {
    pub(super) fn note(&mut self, link: usize, which: Which, batch: Batch, now: Instant) {
        let wide = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
        self.received.packets += wide(batch.packets);
        self.received.bytes += wide(batch.bytes);
        self.received.truncated += wide(batch.truncated);
        let Some([data, token, aside]) = self.overflowed.get_mut(link) else { return };
        let (name, known) = match which {
            Which::Data => ("data", data),
            Which::Token => ("token", token),
            Which::Aside => ("unicast", aside),
        };
        let Some(dropped) = batch.overflowed.filter(|dropped| dropped != known) else { return };
        // The counter of a reopened socket starts again at zero.
        let more = dropped.checked_sub(*known).unwrap_or(dropped);
        *known = dropped;
        self.received.overflowed += u64::from(more);
        if let Some(held) = self.full.pass(now, u64::from(more)) {
            warn!(target: "TOTEM", "receive buffer full: {held} {name} packets lost");
        }
    }

    /// Counts a rejected packet, and logs it if such packets are persistent.
    pub(super) fn dropped(
        &mut self,
        now: Instant,
        source: Option<SocketAddr>,
        size: usize,
        why: SealError,
    ) {
        let from = source.map_or_else(|| "nowhere".to_owned(), |source| source.ip().to_string());
        let (kind, text) = complaint(&why, &from, size);
        let text = complaint_for_program(&why, &from).filter(|_| self.is_embedded).unwrap_or(text);
        let (Some(limit), Some(suspect)) =
            (self.strangers.get_mut(kind), self.suspects.get_mut(kind))
        else {
            return;
        };
        if !suspect.note(now) {
            limit.held += 1;
        } else if let Some(held) = limit.pass(now, 1) {
            warn!(target: "TOTEM", "{text} ({held} packets since the last message)");
        }
    }
}

/// The message of an embedded node, if the usual one names a file or a command as the remedy.
fn complaint_for_program(why: &SealError, from: &str) -> Option<String> {
    let setting = if matches!(why, SealError::ForeignCluster(_)) {
        "cluster name"
    } else if matches!(why, SealError::UnknownKey { .. } | SealError::Forged { .. }) {
        "key"
    } else {
        return None;
    };
    Some(format!(
        "packets with another {setting} come from {from} and are ignored: if that is a node of \
         this cluster, give both the same {setting}"
    ))
}

/// Log message for a rejected packet, and the index of its rate limit.
fn complaint(why: &SealError, from: &str, size: usize) -> (usize, String) {
    match why {
        SealError::ForeignCluster(_) => (
            0,
            format!(
                "packets of another cluster come from {from} and are ignored: if it belongs there, \
                 change the multicast address or port of one cluster; if {from} should be a node \
                 of this one, correct cluster name or cluster_id in its configuration"
            ),
        ),
        SealError::UnknownKey { .. } | SealError::Forged { .. } => (
            1,
            format!(
                "packets with another key come from {from} and are ignored: if it is of another \
                 cluster, give one of the two another multicast address or port; if it is a node \
                 of this one, one of the two has missed a change of the key: cluster check names \
                 it and the remedy"
            ),
        ),
        SealError::Truncated { .. }
        | SealError::NotOurs { .. }
        | SealError::Replayed { .. }
        | SealError::OldBoot { .. }
        | SealError::StaleSender { .. }
        | SealError::Challenge { .. }
        | SealError::RestartRequested { .. }
        | SealError::IdTaken { .. }
        | SealError::UnexpectedAddress { .. }
        | SealError::RedundantCopy { .. }
        | SealError::TooManySenders { .. }
        | SealError::Loopback
        | SealError::DuplicateId { .. } => {
            (2, format!("a packet of {size} bytes from {from} is ignored: {why}"))
        }
    }
}

/// Rate limit with exponential backoff: the pause doubles with each message, from one minute to one
/// day.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct LogBackoff {
    next: Instant,
    pause: Duration,
    held: u64,
}

impl LogBackoff {
    const FIRST: Duration = Duration::from_secs(60);
    const MAX_INTERVAL: Duration = Duration::from_secs(86_400);

    /// Counts `count` events. Returns the number of events since the last message if a message is
    /// due.
    pub(super) fn pass(&mut self, now: Instant, count: u64) -> Option<u64> {
        self.held = self.held.saturating_add(count);
        if now < self.next {
            return None;
        }
        // Quiet for a whole interval: start again with the shortest one.
        let anew = now.since(self.next) >= self.pause;
        self.pause = if anew { Self::FIRST } else { (self.pause * 2).min(Self::MAX_INTERVAL) };
        self.next = now + self.pause;
        Some(std::mem::take(&mut self.held))
    }
}

impl Limiter {
    const PAUSE: Duration = Duration::from_secs(1);

    /// Counts `count` events. Returns the number of events since the last message if a message is
    /// due.
    pub(crate) fn pass(&mut self, now: Instant, count: u64) -> Option<u64> {
        self.held = self.held.saturating_add(count);
        if now < self.next {
            return None;
        }
        self.next = now + Self::PAUSE;
        Some(std::mem::take(&mut self.held))
    }
}

#[cfg(test)]
mod tests;
