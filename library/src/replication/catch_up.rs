//! State transfer: a replica that lacks a part of the log fetches it from the donor of the epoch.
//!
//! The donor sends entries if its log has them, and otherwise a snapshot in chunks. The receiver
//! requests each part after the previous one, so the transfer adapts to the speed of the link and
//! leaves room for other messages. The other replicas continue. This is the side of the receiver,
//! and [`donor`](super::donor) is the other one.
//!
//! Requests travel on the ring. The reply on the ring is only a ticket, with which the receiver
//! fetches the part directly from the donor, so no other node receives it. The receiver has then
//! delivered every message that the donor had when it made the part. If it cannot reach the donor,
//! it requests the parts on the ring. The last few entries always travel there.
//!
//! On a slow link, a part can delay the token until the ring changes. So a transfer continues in
//! the next epoch, and with smaller parts.

use std::time::Duration;

use super::consensus::Consensus;
use super::wire::{Body, Chunk, Fetch, Snapshot};
use crate::checksum;

/// Minimum size of a part, bytes.
const MIN_PART: usize = 1 << 10;

/// First timeout for a reply of the donor. It doubles with each failure, for slow links.
pub(super) const MIN_FETCH_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_FETCH_TIMEOUT: Duration = Duration::from_secs(64);

/// The progress that outlasts an epoch.
#[derive(Clone, Debug)]
pub(super) struct Download {
    transfer: u64,
    chunks: checksum::Parts,
    /// Size of the next part and of the largest one, bytes.
    size: usize,
    max_size: usize,
    has_begun: bool,
    timeout: Duration,
    deadline: Duration,
    /// The donor from which a part is on its way.
    collecting: Option<u32>,
    /// The donor to which a direct connection has failed.
    unreachable: Option<u32>,
}

impl Download {
    pub(super) fn new(max_size: usize) -> Self {
        Self {
            transfer: 0,
            chunks: checksum::Parts::default(),
            size: max_size,
            max_size,
            has_begun: false,
            timeout: MIN_FETCH_TIMEOUT,
            deadline: Duration::ZERO,
            collecting: None,
            unreachable: None,
        }
    }

    /// Begins the transfer of an epoch. The parts shrink if that of the last one was interrupted.
    pub(super) fn begin(&mut self) {
        if std::mem::replace(&mut self.has_begun, true) {
            self.size = (self.size / 2).max(MIN_PART);
        }
    }

    /// The request for the next part. `has_connection` if it travels through another sequencer.
    pub(super) fn fetch(&mut self, cx: &Consensus, has_connection: bool) -> Option<Body> {
        let (after, donor) = (cx.cursor()?, cx.epoch()?.donor);
        // A part of the last epoch still occupies the link, or is about to fail.
        self.collecting.take_if(|it| *it != donor);
        if self.collecting.is_some() {
            self.deadline = Duration::MAX;
            return None;
        }
        // The reply waits behind the backlog of the connection, which has its own timeout.
        self.deadline = if has_connection { Duration::MAX } else { cx.now() + self.timeout };
        self.size = self.max_size.min(self.size + self.size / 64);
        let [offset, size] =
            [self.chunks.len(), self.size].map(|it| u64::try_from(it).unwrap_or(u64::MAX));
        let direct = self.unreachable != Some(donor);
        Some(Body::Fetch(Fetch { after, transfer: self.transfer, offset, size, direct }))
    }

    /// Starts the timeout of a request when it has returned from the sequencer.
    pub(super) fn start_timeout(&mut self, now: Duration) {
        self.deadline = now + self.timeout;
    }

    /// Whether the reply is late. The next one then gets more time.
    pub(super) fn has_timed_out(&mut self, now: Duration) -> bool {
        let is_late = self.deadline <= now;
        if is_late {
            self.timeout = MAX_FETCH_TIMEOUT.min(2 * self.timeout);
        }
        is_late
    }

    /// The host has its own timeout, which depends on whether bytes arrive.
    pub(super) const fn on_parcel(&mut self, donor: u32) {
        (self.deadline, self.collecting) = (Duration::MAX, Some(donor));
    }

    /// Returns the donor of a part that has arrived or failed, if that is still needed.
    pub(super) const fn on_collected(&mut self) -> Option<u32> {
        self.collecting.take()
    }

    pub(super) const fn set_unreachable(&mut self, donor: u32) {
        self.unreachable = Some(donor);
    }

    /// Returns the snapshot when it is complete and intact.
    pub(super) fn on_chunk(&mut self, chunk: &Chunk) -> Option<Snapshot> {
        if std::mem::replace(&mut self.transfer, chunk.transfer) != chunk.transfer {
            self.chunks = checksum::Parts::default();
        }
        self.chunks.push(&chunk.data);
        if !chunk.is_last {
            return None;
        }
        self.transfer = 0;
        std::mem::take(&mut self.chunks).decode()
    }
}

#[cfg(test)]
mod tests;
