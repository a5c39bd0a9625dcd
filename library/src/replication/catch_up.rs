//! State transfer: a replica that lacks a part of the log fetches it from the donor of the epoch.
//!
//! The donor sends entries if its log has them, and otherwise a snapshot in chunks. The receiver
//! requests each part after the previous one, so the transfer adapts to the speed of the link and
//! leaves room for other messages. The other replicas continue. The receiver keeps the latest of
//! their entries, and follows the epoch as soon as the fetched part reaches them.
//!
//! Requests travel on the ring. The reply on the ring is only a ticket, with which the receiver
//! fetches the part directly from the donor, so no other node receives it. The receiver has then
//! delivered every message that the donor had when it made the part. If it cannot reach the donor,
//! it requests the parts on the ring. The last few entries always travel there.
//!
//! On a slow link, a part can delay the token until the ring changes. So a transfer continues in
//! the next epoch, and with smaller parts.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use bytes::Bytes;

use super::durability::KEEP_LOG;
use super::log::Log;
use super::wire::{
    Ballot, Body, Chunk, Entries, Entry, Envelope, Fetch, Parcel, Position, Snapshot, Ticket,
};
use super::{Core, Job, Limits, Outcome, Output, Role, State, encode};
use crate::{Error, checksum};

/// Maximum size of the recent entries that a replica keeps while it catches up, bytes.
const MAX_RECENT: usize = 16 << 20;

/// Minimum size of a part, bytes.
const MIN_PART: usize = 1 << 10;

/// First timeout for a reply of the donor. It doubles with each failure, for slow links.
const MIN_FETCH_TIMEOUT: Duration = Duration::from_secs(1);
const MAX_FETCH_TIMEOUT: Duration = Duration::from_secs(64);

/// Progress of a replica that is behind.
#[derive(Clone, Debug, Default)]
pub(super) struct CatchUp {
    /// The next request continues here.
    cursor: Position,
    /// The last entries of the epoch, without gaps.
    recent: VecDeque<Entry>,
    recent_bytes: usize,
    pub(super) deadline: Duration,
}

/// Both sides of the transfers of one replica.
#[derive(Clone, Debug)]
pub(super) struct Transfer {
    pub(super) download: Download,
    pub(super) offer: Option<Offer>,
    /// The time of the last request, while the log is kept for it.
    pub(super) served_at: Option<Duration>,
    pub(super) waiting: Waiting,
}

impl Transfer {
    pub(super) fn new(limits: Limits) -> Self {
        let download = Download::new(limits);
        Self { download, offer: None, served_at: None, waiting: Waiting::new() }
    }

    /// Frees the offer if no replica has asked for a part for some time.
    pub(super) fn expire(&mut self, now: Duration) {
        let Self { offer, served_at, .. } = self;
        if served_at.take_if(|at| now > *at + KEEP_LOG).is_some() {
            *offer = None;
        }
    }
}

/// The progress that outlasts an epoch.
#[derive(Clone, Debug)]
pub(super) struct Download {
    transfer: u64,
    chunks: checksum::Parts,
    /// Size of the next part, bytes.
    size: usize,
    pub(super) timeout: Duration,
    /// The donor from which a part is on its way.
    collecting: Option<u32>,
    /// The donor to which a direct connection has failed.
    unreachable: Option<u32>,
}

impl Download {
    pub(super) fn new(limits: Limits) -> Self {
        Self {
            transfer: 0,
            chunks: checksum::Parts::default(),
            size: limits.chunk,
            timeout: MIN_FETCH_TIMEOUT,
            collecting: None,
            unreachable: None,
        }
    }

    pub(super) fn on_interruption(&mut self) {
        self.size = (self.size / 2).max(MIN_PART);
    }
}

impl CatchUp {
    pub(super) fn at(cursor: Position) -> Self {
        Self { cursor, ..Self::default() }
    }

    pub(super) fn keep(&mut self, entry: Entry) {
        self.recent_bytes += entry.size();
        self.recent.push_back(entry);
        while self.recent_bytes > MAX_RECENT
            && let Some(oldest) = self.recent.pop_front()
        {
            self.recent_bytes -= oldest.size();
        }
    }
}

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

/// The requests that wait for an [`Offer`], by node, with their epoch and their time.
pub(super) type Waiting = BTreeMap<u32, (Fetch, Ballot, Duration)>;

/// A snapshot that other replicas are fetching.
#[derive(Clone, Debug)]
pub(super) struct Offer {
    position: Position,
    transfer: u64,
    encoded: Bytes,
    /// The nodes that have received a chunk.
    receivers: BTreeSet<u32>,
}

impl<S: State> Core<S> {
    /// Requests the next part from the donor.
    pub(super) fn fetch(&mut self) {
        let has_connection = self.followed_sequencer().is_some();
        let (Role::Behind(progress), Some(epoch)) = (&mut self.role, &self.epoch) else { return };
        let Download { transfer, chunks, size, timeout, collecting, unreachable } =
            &mut self.transfer.download;
        // A part of the last epoch still occupies the link, or is about to fail.
        collecting.take_if(|donor| *donor != epoch.donor);
        if collecting.is_some() {
            progress.deadline = Duration::MAX;
            return;
        }
        let direct = *unreachable != Some(epoch.donor);
        // The reply waits behind the backlog of the connection, which has its own timeout.
        progress.deadline = if has_connection { Duration::MAX } else { self.now + *timeout };
        *size = self.limits.chunk.min(*size + *size / 64);
        let [offset, size] = [chunks.len(), *size].map(|it| u64::try_from(it).unwrap_or(u64::MAX));
        let fetch = Fetch { after: progress.cursor, transfer: *transfer, offset, size, direct };
        self.send(Body::Fetch(fetch));
    }

    /// Starts the timeout of a request when it has returned from the sequencer.
    pub(super) fn start_fetch_timeout(&mut self, from: u32) {
        if from == self.node
            && self.followed_sequencer().is_some()
            && let Role::Behind(progress) = &mut self.role
        {
            progress.deadline = self.now + self.transfer.download.timeout;
        }
    }

    /// A donor that hangs sends no promise, so the next epoch has another one.
    pub(super) fn on_fetch_timeout(&mut self) {
        self.transfer.download.timeout = MAX_FETCH_TIMEOUT.min(2 * self.transfer.download.timeout);
        match self.followed_sequencer() {
            // The next ballot must not wait behind the backlog of this one.
            Some(node) => self.reset_connection(node),
            None => self.interrupt(),
        }
        self.prepare();
    }

    pub(super) fn on_parcel(&mut self, donor: u32, ticket: Ticket) {
        let Role::Behind(progress) = &mut self.role else { return };
        // The host has its own timeout, which knows whether bytes arrive.
        (progress.deadline, self.transfer.download.collecting) = (Duration::MAX, Some(donor));
        self.outputs.push_back(Output::Collect(donor, ticket));
    }

    /// Handles the result of an [`Output::Collect`]; `None` if it has failed.
    pub(super) fn on_collected(&mut self, part: Option<Bytes>) -> Result<(), Error> {
        let Some(donor) = self.transfer.download.collecting.take() else { return Ok(()) };
        match part.and_then(checksum::decode) {
            Some(Envelope { epoch, .. }) if epoch != self.meta.promised => self.fetch(),
            Some(Envelope { body: Some(Body::Entries(reply)), .. }) => self.on_entries(reply)?,
            Some(Envelope { body: Some(Body::Chunk(chunk)), .. }) => self.on_chunk(&chunk)?,
            Some(_) | None => {
                self.transfer.download.unreachable = Some(donor);
                self.fetch();
            }
        }
        self.apply(self.followed().map_or(0, |epoch| epoch.commit))
    }

    fn send_part(&mut self, to: u32, body: Body, is_direct: bool) {
        let epoch = self.meta.promised;
        let content = encode(epoch, body);
        if is_direct {
            self.outputs.push_back(Output::Deposit(Part { to, content, epoch }));
        } else {
            self.route(content);
        }
    }

    /// Replies to a request, as the donor.
    pub(super) fn serve(&mut self, to: u32, fetch: Fetch) -> Result<(), Error> {
        self.transfer.served_at = Some(self.now);
        let part = usize::try_from(fetch.size).unwrap_or(usize::MAX).clamp(1, self.limits.chunk);
        if self.log.contains(fetch.after) {
            let mut size = 0;
            let entries = self.log.entries_after(fetch.after.index).take_while(|entry| {
                let has_room = size < part;
                size += entry.size();
                has_room
            });
            let entries = entries.cloned().collect();
            let body = Body::Entries(Entries { to, entries, committed: self.applied.index });
            self.send_part(to, body, fetch.direct && size >= part);
            return Ok(());
        }
        // A receiver starts again if the checksum was wrong, perhaps because of this memory.
        let is_usable = |offer: &Offer| {
            let restarts = fetch.transfer != offer.transfer && offer.receivers.contains(&to);
            self.log.contains(offer.position) && (!restarts || checksum::is_intact(&offer.encoded))
        };
        let Some(mut offer) = self.transfer.offer.take().filter(is_usable) else {
            self.transfer.waiting.insert(to, (fetch, self.meta.promised, self.now));
            return self.serve_waiting();
        };
        offer.receivers.insert(to);
        let Offer { transfer, ref encoded, .. } = offer;
        let offset = if fetch.transfer == transfer { fetch.offset } else { 0 };
        let start = usize::try_from(offset).unwrap_or(usize::MAX).min(encoded.len());
        let end = encoded.len().min(start + part);
        let (data, is_last) = (encoded.slice(start..end), end == encoded.len());
        self.send_part(to, Body::Chunk(Chunk { to, transfer, data, is_last }), fetch.direct);
        self.transfer.offer = Some(offer);
        Ok(())
    }

    /// Begins the offer for the waiting requests. While the state is busy, they get empty chunks.
    /// After a timeout, the receiver would make a second donor encode its state, too.
    pub(super) fn serve_waiting(&mut self) -> Result<(), Error> {
        self.forget_old_requests();
        if !self.transfer.waiting.is_empty() && !self.is_busy() {
            return self.start_job(Job::Offer(self.empty_snapshot()));
        }
        for (to, (_, _, since)) in self.transfer.waiting.clone() {
            if self.now >= since + MIN_FETCH_TIMEOUT / 2 {
                self.transfer.waiting.remove(&to);
                self.send_part(to, Body::Chunk(Chunk { to, ..Chunk::default() }), false);
            }
        }
        Ok(())
    }

    fn forget_old_requests(&mut self) {
        let current = self.followed().map(|epoch| epoch.ballot);
        self.transfer.waiting.retain(|_, (_, epoch, _)| Some(*epoch) == current);
    }

    pub(super) fn on_offer(&mut self, position: Position, encoded: Bytes) -> Result<(), Error> {
        let transfer = self.nonce();
        self.transfer.offer =
            Some(Offer { position, transfer, encoded, receivers: BTreeSet::new() });
        self.transfer.served_at = Some(self.now);
        self.forget_old_requests();
        for (to, (fetch, ..)) in std::mem::take(&mut self.transfer.waiting) {
            self.serve(to, Fetch { transfer, offset: 0, ..fetch })?;
        }
        Ok(())
    }

    pub(super) fn on_entries(&mut self, reply: Entries) -> Result<(), Error> {
        let Role::Behind(CatchUp { mut cursor, .. }) = self.role else { return Ok(()) };
        for entry in reply.entries {
            cursor = Position { epoch: entry.epoch, index: cursor.index + 1 };
            // Equal entries stay, and so do those after them: they may be committed.
            if !self.log.contains(cursor) {
                self.erase_after(cursor.index - 1);
                self.log.push(entry);
            }
        }
        if let Role::Behind(progress) = &mut self.role {
            progress.cursor = cursor;
        }
        let committed = reply.committed.min(cursor.index);
        self.continue_catch_up();
        self.apply(committed)
    }

    pub(super) fn on_chunk(&mut self, chunk: &Chunk) -> Result<(), Error> {
        let Role::Behind(progress) = &mut self.role else { return Ok(()) };
        let download = &mut self.transfer.download;
        if std::mem::replace(&mut download.transfer, chunk.transfer) != chunk.transfer {
            download.chunks = checksum::Parts::default();
        }
        download.chunks.push(&chunk.data);
        if !chunk.is_last {
            self.fetch();
            return Ok(());
        }
        download.transfer = 0;
        let Some(snapshot) = std::mem::take(&mut download.chunks).decode::<Snapshot>() else {
            self.fetch();
            return Ok(());
        };
        progress.cursor = snapshot.position;
        if snapshot.position.index < self.applied.index || !self.log.contains(snapshot.position) {
            self.check_replacement(&snapshot)?;
            self.install(&snapshot)?;
            let abandoned = self.requests.abandon_sent().into_iter();
            self.outputs.extend(abandoned.map(|id| Output::Done(id, Outcome::Unknown)));
            self.requests.resend_before(snapshot.position.epoch);
            self.disk.unsaved = self.disk.is_durable.then_some(snapshot);
        }
        self.continue_catch_up();
        Ok(())
    }

    /// Replaces the state and the log.
    pub(super) fn install(&mut self, snapshot: &Snapshot) -> Result<(), Error> {
        self.start_job(Job::Restore(snapshot.state.clone()))?;
        self.log = Log::after(snapshot);
        self.applied = snapshot.position;
        self.disk.compaction.restart(snapshot.position.index, snapshot.state.len());
        self.transfer.offer = None;
        Ok(())
    }

    /// Follows the epoch if the fetched part reaches the recent entries, or fetches more.
    fn continue_catch_up(&mut self) {
        let (Role::Behind(progress), Some(epoch)) = (&mut self.role, &self.epoch) else { return };
        let missing = epoch.head.saturating_sub(progress.cursor.index);
        let missing = usize::try_from(missing).unwrap_or(usize::MAX);
        let Some(known) = progress.recent.len().checked_sub(missing) else { return self.fetch() };
        let (index, rest) = (progress.cursor.index, progress.recent.split_off(known));
        self.erase_after(index);
        rest.into_iter().for_each(|entry| self.log.push(entry));
        self.follow();
    }
}

#[cfg(test)]
mod tests;
