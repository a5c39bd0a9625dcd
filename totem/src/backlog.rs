//! Send queue: messages that wait for the token, in one lane for services and one for applications.
//!
//! The memory per lane is limited. Once the first fragment of a message has been sent, the message
//! is completed before another one starts, so fragments of different messages never mix.
//!
//! While the token bypasses a member, a safe message would stop the delivery of all later ones. So
//! it is deferred here, together with the later messages that must not overtake it ([`Source`]). It
//! then returns to its place in the queue, and is not deferred again.

use alloc::collections::{BTreeSet, VecDeque};

use bytes::Bytes;

use crate::config::Limits;
use crate::error::Refused;
use crate::output::{Guarantee, Lane, Source, Topic};

/// Bytes that each message counts in addition to its content, about the memory of a queue entry.
/// Otherwise the number of empty messages would be unlimited.
pub(crate) const ENTRY_COST: usize = 64;

/// Both lanes.
#[derive(Clone, Debug)]
pub(crate) struct Backlog {
    sync: Queue,
    data: Queue,
    data_open: bool,
    /// Messages of the data lane that wait for the end of a bypass.
    deferred: Queue,
    /// The sources of these messages; `None` unless safe messages are deferred.
    deferred_sources: Option<Sources>,
    /// Serial number of the newest message.
    serial: u64,
    /// The messages up to this serial number have waited for the end of a bypass.
    released: u64,
    /// Lane whose first message is partly sent, and the number of its bytes sent.
    begun: Option<(Lane, usize)>,
    /// Maximum of waiting bytes per lane, including [`ENTRY_COST`].
    limit: usize,
    /// Largest message in bytes.
    max_message: usize,
}

/// The message to send next.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Front<'a> {
    /// Delivery guarantee that the sender requested.
    pub(crate) guarantee: Guarantee,
    /// The complete message.
    pub(crate) message: &'a Bytes,
    /// Number of bytes sent in earlier frames.
    pub(crate) sent: usize,
}

impl Backlog {
    /// An empty queue with a closed data lane.
    pub(crate) const fn new(limits: &Limits) -> Self {
        Self {
            sync: Queue::new(),
            data: Queue::new(),
            data_open: false,
            deferred: Queue::new(),
            deferred_sources: None,
            serial: 0,
            released: 0,
            begun: None,
            limit: limits.backlog,
            max_message: limits.message,
        }
    }

    /// Appends a message of the node itself to a lane.
    pub(crate) fn push(
        &mut self,
        lane: Lane,
        guarantee: Guarantee,
        message: Bytes,
    ) -> Result<(), Refused> {
        self.push_from(Source::NODE, lane, guarantee, message)
    }

    /// Appends a message to a lane. A closed lane accepts messages too, while there is room.
    pub(crate) fn push_from(
        &mut self,
        source: Source,
        lane: Lane,
        guarantee: Guarantee,
        message: Bytes,
    ) -> Result<(), Refused> {
        let size = message.len();
        if size > self.max_message {
            return Err(Refused::TooLarge { size, max: self.max_message });
        }
        if self.room(lane).is_none_or(|room| size > room) {
            return Err(Refused::Full { waiting: self.lane_cost(lane), size });
        }
        self.serial += 1;
        let entry = Entry { serial: self.serial, source, guarantee, message };
        match lane {
            Lane::Sync => self.sync.push(entry),
            Lane::Data => self.push_data(entry),
        }
        Ok(())
    }

    fn push_data(&mut self, entry: Entry) {
        let Some(sources) = &mut self.deferred_sources else { return self.data.push(entry) };
        if entry.guarantee == Guarantee::Safe || sources.overlaps(entry.source) {
            sources.insert(entry.source);
            self.deferred.push(entry);
        } else {
            self.data.push(entry);
        }
    }

    /// Starts or stops deferring the safe messages of the data lane.
    pub(crate) fn defer_safe(&mut self, on: bool) {
        if on == self.deferred_sources.is_some() {
            return;
        }
        self.deferred_sources = on.then(Sources::default);
        let mut waiting = core::mem::replace(&mut self.data, Queue::new()).messages;
        if self.begun.is_some_and(|(lane, _)| lane == Lane::Data)
            && let Some(entry) = waiting.pop_front()
        {
            self.data.push(entry);
        }
        if !on {
            waiting.append(&mut core::mem::replace(&mut self.deferred, Queue::new()).messages);
            waiting.make_contiguous().sort_by_key(|entry| entry.serial);
            self.released = self.serial;
        }
        for entry in waiting {
            if entry.serial <= self.released {
                self.data.push(entry);
            } else {
                self.push_data(entry);
            }
        }
    }

    /// Whether messages wait for the end of a bypass.
    pub(crate) fn has_deferred(&self) -> bool {
        !self.deferred.messages.is_empty()
    }

    fn lane_cost(&self, lane: Lane) -> usize {
        match lane {
            Lane::Sync => self.sync.cost(),
            Lane::Data => self.data.cost() + self.deferred.cost(),
        }
    }

    /// Size of the largest message that the lane accepts now; `None` if not even an empty one fits.
    /// An empty lane accepts any valid message.
    pub(crate) fn room(&self, lane: Lane) -> Option<usize> {
        let cost = self.lane_cost(lane);
        if cost == 0 {
            return Some(self.max_message);
        }
        let left = self.limit.checked_sub(cost)?.checked_sub(ENTRY_COST)?;
        Some(left.min(self.max_message))
    }

    /// Bytes that wait in both lanes, including [`ENTRY_COST`].
    pub(crate) fn cost(&self) -> usize {
        self.lane_cost(Lane::Sync) + self.lane_cost(Lane::Data)
    }

    /// Allows sending from the data lane.
    pub(crate) const fn open_data(&mut self) {
        self.data_open = true;
    }

    /// Stops sending from the data lane. A partly sent message is still completed, until
    /// [`Backlog::restart_partial`] is called.
    pub(crate) fn shut_data(&mut self) {
        self.defer_safe(false);
        self.data_open = false;
    }

    /// Whether the data lane may send.
    pub(crate) const fn data_is_open(&self) -> bool {
        self.data_open
    }

    /// Returns to the start of a partly sent message, at the end of a ring. Receivers drop
    /// incomplete messages then, so the message is sent again on the new ring.
    pub(crate) const fn restart_partial(&mut self) {
        self.begun = None;
    }

    /// Whether nothing can be sent now. Messages may still wait in a closed lane.
    pub(crate) fn is_empty_now(&self) -> bool {
        self.sending().is_none()
    }

    /// Size and number of the messages that can be sent now, for an estimate of the required
    /// frames.
    pub(crate) fn pending(&self) -> Pending {
        let begun_in_data = self.begun.is_some_and(|(lane, _)| lane == Lane::Data);
        let mut pending = Pending { messages: self.sync.messages.len(), bytes: self.sync.bytes };
        if self.data_open {
            pending.messages += self.data.messages.len();
            pending.bytes += self.data.bytes;
        } else if begun_in_data {
            pending.messages += 1;
            pending.bytes += self.data.messages.front().map_or(0, |entry| entry.message.len());
        }
        pending.bytes -= self.begun.map_or(0, |(_, sent)| sent);
        pending
    }

    /// The message to send next.
    pub(crate) fn front(&self) -> Option<Front<'_>> {
        let (lane, sent) = self.sending()?;
        let entry = self.queue(lane).messages.front()?;
        Some(Front { guarantee: entry.guarantee, message: &entry.message, sent })
    }

    /// Marks `count` more bytes of the front message as sent. Removes the message after its last
    /// byte.
    pub(crate) fn advance(&mut self, count: usize) {
        let Some((lane, sent)) = self.sending() else { return };
        let sent = sent.saturating_add(count);
        let queue = self.queue_mut(lane);
        if queue.messages.front().is_some_and(|entry| sent < entry.message.len()) {
            self.begun = Some((lane, sent));
        } else {
            queue.pop();
            self.begun = None;
        }
    }

    /// The lane that sends next, and the number of bytes already sent of its first message.
    fn sending(&self) -> Option<(Lane, usize)> {
        if self.begun.is_some() {
            return self.begun;
        }
        if !self.sync.messages.is_empty() {
            return Some((Lane::Sync, 0));
        }
        (self.data_open && !self.data.messages.is_empty()).then_some((Lane::Data, 0))
    }

    const fn queue(&self, lane: Lane) -> &Queue {
        match lane {
            Lane::Sync => &self.sync,
            Lane::Data => &self.data,
        }
    }

    const fn queue_mut(&mut self, lane: Lane) -> &mut Queue {
        match lane {
            Lane::Sync => &mut self.sync,
            Lane::Data => &mut self.data,
        }
    }
}

/// Messages that can be sent now.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Pending {
    /// Number of messages, including a partly sent one.
    pub(crate) messages: usize,
    /// Bytes not sent yet.
    pub(crate) bytes: usize,
}

/// The clients and topics of several messages.
#[derive(Clone, Debug, Default)]
struct Sources {
    clients: BTreeSet<u64>,
    topics: BTreeSet<Topic>,
}

impl Sources {
    fn insert(&mut self, source: Source) {
        self.clients.extend(source.client);
        self.topics.extend(source.topic);
    }

    fn overlaps(&self, source: Source) -> bool {
        source.client.is_some_and(|client| self.clients.contains(&client))
            || source.topic.is_some_and(|topic| self.topics.contains(&topic))
    }
}

/// One lane.
#[derive(Clone, Debug)]
struct Queue {
    messages: VecDeque<Entry>,
    /// Total size of the messages.
    bytes: usize,
}

#[derive(Clone, Debug)]
struct Entry {
    serial: u64,
    source: Source,
    guarantee: Guarantee,
    message: Bytes,
}

impl Queue {
    const fn new() -> Self {
        Self { messages: VecDeque::new(), bytes: 0 }
    }

    /// Bytes counted against the limit. A partly sent message counts in full, since it is still
    /// stored.
    fn cost(&self) -> usize {
        self.bytes + self.messages.len() * ENTRY_COST
    }

    fn push(&mut self, entry: Entry) {
        self.bytes += entry.message.len();
        self.messages.push_back(entry);
    }

    fn pop(&mut self) {
        if let Some(entry) = self.messages.pop_front() {
            self.bytes -= entry.message.len();
        }
    }
}

#[cfg(test)]
mod tests;
