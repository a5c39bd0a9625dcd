//! Which forwarded messages a follower waits for. The others may share a packet with later ones.
//!
//! Each replica sends an `Ack` for each write, and the sequencer forwards it to everybody. With
//! three nodes that is eleven packets for one write, and most of them wake a process that waits for
//! nothing. They are deferred, like a delayed ACK of TCP. The order is the same, so a wrong
//! decision here only costs the delay.
//!
//! Requests and read barriers go at once only to the fastest majority (a thrifty quorum). The other
//! followers store several entries with one sync. A follower that is lost or slow costs the delay
//! once, because another one is then ahead of it. A follower also defers the acknowledgement of its
//! own requests. A write then takes two or three packets.
//!
//! The acknowledgement of a large batch is not deferred. Its receiver would otherwise apply that
//! batch when the next one arrives, and delay the write of that one.

use std::cmp::Reverse;
use std::time::Duration;

use bytes::Bytes;
use prost::Message;

use super::super::consensus::Consensus;
use super::super::epoch::Epoch;
use super::Direct;

/// Number of entries that take longer to apply than a packet takes to send.
pub(super) const LARGE_BATCH: u64 = 16;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::replication) enum Kind {
    Requests,
    Ack,
    Confirm,
    Barrier,
    Other,
}

/// Some fields of an [`Envelope`](super::super::wire::Envelope), without their decoded content.
#[derive(Message)]
struct Outline {
    #[prost(bytes = "bytes", optional, tag = "5")]
    requests: Option<Bytes>,
    #[prost(message, optional, tag = "6")]
    ack: Option<()>,
    #[prost(uint64, optional, tag = "32")]
    barrier: Option<u64>,
    #[prost(message, optional, tag = "33")]
    confirm: Option<()>,
}

impl Kind {
    pub(super) fn of(message: &Bytes) -> Self {
        match Outline::decode(message.clone()) {
            Ok(Outline { requests: Some(_), .. }) => Self::Requests,
            Ok(Outline { ack: Some(()), .. }) => Self::Ack,
            Ok(Outline { barrier: Some(_), .. }) => Self::Barrier,
            Ok(Outline { confirm: Some(()), .. }) => Self::Confirm,
            Ok(_) | Err(_) => Self::Other,
        }
    }
}

/// The last entry and the last read barrier that a follower waits for.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Awaited {
    index: u64,
    barrier: u64,
}

impl Direct {
    /// Notes what a follower waits for, after its message has been delivered here.
    pub(in crate::replication) fn note_awaited(&mut self, cx: &Consensus, node: u32, kind: Kind) {
        let connection = self.peers.connections.get_mut(&node);
        let (Some(epoch), Some(connection)) = (cx.epoch(), connection) else { return };
        match kind {
            Kind::Barrier => {
                connection.awaited = Awaited { index: epoch.head, barrier: epoch.barriers };
            }
            Kind::Requests | Kind::Other => connection.awaited.index = epoch.head,
            Kind::Ack | Kind::Confirm => {}
        }
    }

    /// Whether the next acknowledgement of this follower covers only its own requests. It counts
    /// for those without being sent, so it can share a packet with the next request.
    pub(super) fn may_defer_ack(&self, cx: &Consensus, index: u64) -> bool {
        let request = |index| cx.log().get(index)?.request.as_ref();
        let is_own = |index| request(index).is_some_and(|it| cx.store().is_own(it));
        cx.followed().is_some_and(|it| it.has_stable_voters() && it.alone.is_none())
            && index < cx.acknowledged() + LARGE_BATCH
            && (cx.acknowledged() + 1..=index).all(is_own)
    }

    /// Whether a request of any node may wait until node `to` has this message of node `from`.
    pub(super) fn is_urgent(&self, cx: &Consensus, kind: Kind, from: u32, to: u32) -> bool {
        let epoch = cx.followed().filter(|it| it.has_stable_voters() && it.alone.is_none());
        let connection = self.peers.connections.get(&to);
        let (Some(epoch), Some(connection)) = (epoch, connection) else { return true };
        match kind {
            // A follower counts its own acknowledgement by itself.
            Kind::Ack if to == from => false,
            Kind::Ack => {
                let is_large = epoch.head >= epoch.acknowledged(from) + LARGE_BATCH;
                let is_fast =
                    || self.is_in_fastest_majority(cx, epoch, to, |it| epoch.acknowledged(it));
                epoch.commit < connection.awaited.index
                    || (from == cx.node() && is_large && is_fast())
            }
            Kind::Confirm => {
                let id = epoch.voters.current.get(&to).copied().unwrap_or(0);
                epoch.confirmed(to, id) < connection.awaited.barrier
            }
            Kind::Barrier => {
                // The sender needs no confirmation of its own.
                let rank = |node| (node == from, epoch.last_confirmed(node));
                to == from || self.is_in_fastest_majority(cx, epoch, to, rank)
            }
            Kind::Requests => {
                let rank = |node| (epoch.acknowledged(node), node == from);
                to == from || self.is_in_fastest_majority(cx, epoch, to, rank)
            }
            Kind::Other => true,
        }
    }

    /// Whether a majority of the seats needs this follower, if it consists of the sequencer and the
    /// followers with the highest `rank`. Among equal ones, the shorter round trip decides.
    fn is_in_fastest_majority<R: Ord>(
        &self,
        cx: &Consensus,
        epoch: &Epoch,
        follower: u32,
        rank: impl Fn(u32) -> R,
    ) -> bool {
        let key = |node: u32| {
            let connection = self.peers.connections.get(&node).filter(|it| it.is_receiver)?;
            Some((rank(node), Reverse((connection.round_trip().unwrap_or(Duration::MAX), node))))
        };
        let (seats, own) = (&epoch.voters.current, key(follower));
        let is_before = |node: &&u32| key(**node) > own && epoch.has_vote(**node);
        let has_seat = seats.get(&cx.node()) == Some(&cx.id());
        let before = usize::from(has_seat) + seats.keys().filter(is_before).count();
        seats.contains_key(&follower) && 2 * before <= seats.len()
    }
}
