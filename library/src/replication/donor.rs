//! The side of a [state transfer](super::catch_up) that has the log of the epoch.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;

use super::catch_up::MIN_FETCH_TIMEOUT;
use super::consensus::Consensus;
use super::encode;
use super::wire::{Ballot, Body, Chunk, Entries, Fetch, Parcel, Position, Ticket};
use crate::checksum;

/// A donor keeps its log for this time after the last request, up to a maximum size. Otherwise a
/// slow receiver would need one snapshot after the other.
pub(super) const KEEP_LOG: Duration = Duration::from_secs(70);

/// A reply of the donor that only one node needs.
#[derive(Clone, Debug)]
pub(crate) struct Part {
    pub(crate) to: u32,
    pub(crate) content: Bytes,
    epoch: Ballot,
}

impl Part {
    /// The message that takes the place of the content on the ring.
    pub(crate) fn announcement(&self, ticket: Ticket) -> Bytes {
        encode(self.epoch, Body::Parcel(Parcel { to: self.to, ticket }))
    }
}

pub(super) enum Reply {
    /// The receiver fetches it directly.
    Direct(Part),
    /// It takes the path of the ballot.
    Ordered(Bytes),
}

impl Reply {
    fn new(cx: &Consensus, to: u32, body: Body, is_direct: bool) -> Self {
        let epoch = cx.promised();
        let content = encode(epoch, body);
        if is_direct { Self::Direct(Part { to, content, epoch }) } else { Self::Ordered(content) }
    }
}

/// A snapshot that other replicas are fetching.
#[derive(Clone, Debug)]
struct Offer {
    position: Position,
    transfer: u64,
    encoded: Bytes,
    /// The nodes that have received a chunk.
    receivers: BTreeSet<u32>,
}

#[derive(Clone, Debug)]
pub(super) struct Donor {
    /// Maximum size of a part, bytes.
    max_size: usize,
    offer: Option<Offer>,
    /// The time of the last request, while the log is kept for it.
    served_at: Option<Duration>,
    /// The requests that wait for an [`Offer`], by node, with their epoch and their time.
    waiting: BTreeMap<u32, (Fetch, Ballot, Duration)>,
}

impl Donor {
    pub(super) const fn new(max_size: usize) -> Self {
        Self { max_size, offer: None, served_at: None, waiting: BTreeMap::new() }
    }

    /// Whether a receiver may need the old entries.
    pub(super) const fn needs_log(&self) -> bool {
        self.served_at.is_some()
    }

    /// Frees the offer if no replica has asked for a part for some time.
    pub(super) fn expire(&mut self, now: Duration) {
        if self.served_at.take_if(|at| now > *at + KEEP_LOG).is_some() {
            self.withdraw_offer();
        }
    }

    pub(super) fn withdraw_offer(&mut self) {
        self.offer = None;
    }

    /// The reply to a request; `None` if that must wait for an offer. The state is at `applied`.
    pub(super) fn serve(
        &mut self,
        cx: &Consensus,
        to: u32,
        fetch: Fetch,
        applied: u64,
    ) -> Option<Reply> {
        self.served_at = Some(cx.now());
        let part = usize::try_from(fetch.size).unwrap_or(usize::MAX).clamp(1, self.max_size);
        if cx.log().contains(fetch.after) {
            let mut size = 0;
            let entries = cx.log().entries_after(fetch.after.index).take_while(|entry| {
                let has_room = size < part;
                size += entry.size();
                has_room
            });
            let entries = entries.cloned().collect();
            let body = Body::Entries(Entries { to, entries, committed: applied });
            return Some(Reply::new(cx, to, body, fetch.direct && size >= part));
        }
        // A receiver starts again if the checksum was wrong, perhaps because of this memory.
        let is_usable = |offer: &Offer| {
            let restarts = fetch.transfer != offer.transfer && offer.receivers.contains(&to);
            cx.log().contains(offer.position) && (!restarts || checksum::is_intact(&offer.encoded))
        };
        let Some(mut offer) = self.offer.take().filter(is_usable) else {
            self.waiting.insert(to, (fetch, cx.promised(), cx.now()));
            return None;
        };
        offer.receivers.insert(to);
        let Offer { transfer, ref encoded, .. } = offer;
        let offset = if fetch.transfer == transfer { fetch.offset } else { 0 };
        let start = usize::try_from(offset).unwrap_or(usize::MAX).min(encoded.len());
        let end = encoded.len().min(start + part);
        let (data, is_last) = (encoded.slice(start..end), end == encoded.len());
        self.offer = Some(offer);
        Some(Reply::new(cx, to, Body::Chunk(Chunk { to, transfer, data, is_last }), fetch.direct))
    }

    /// Whether requests of the current epoch wait for an offer. Forgets the other ones.
    pub(super) fn needs_offer(&mut self, cx: &Consensus) -> bool {
        let current = cx.followed().map(|epoch| epoch.ballot);
        self.waiting.retain(|_, (_, epoch, _)| Some(*epoch) == current);
        !self.waiting.is_empty()
    }

    /// An empty chunk for a request that has waited for some time. After a timeout, the receiver
    /// would make a second donor encode its state, too.
    pub(super) fn next_keepalive(&mut self, cx: &Consensus) -> Option<Reply> {
        let is_due = |since: Duration| cx.now() >= since + MIN_FETCH_TIMEOUT / 2;
        let (&to, _) = self.waiting.iter().find(|(_, (_, _, since))| is_due(*since))?;
        self.waiting.remove(&to);
        Some(Reply::new(cx, to, Body::Chunk(Chunk { to, ..Chunk::default() }), false))
    }

    /// Takes an encoded snapshot and its random id. Returns the requests that have waited for it.
    pub(super) fn on_offer(
        &mut self,
        cx: &Consensus,
        transfer: u64,
        position: Position,
        encoded: Bytes,
    ) -> Vec<(u32, Fetch)> {
        self.offer = Some(Offer { position, transfer, encoded, receivers: BTreeSet::new() });
        self.served_at = Some(cx.now());
        self.needs_offer(cx);
        let waiting = std::mem::take(&mut self.waiting).into_iter();
        waiting.map(|(to, (fetch, ..))| (to, Fetch { transfer, offset: 0, ..fetch })).collect()
    }
}

#[cfg(test)]
mod tests;
