//! Distinguishes paused nodes from partitioned ones, for reports to the operator.
//!
//! A node that was removed for its silence may have been paused, for example by a live migration,
//! or cut off by the network. Only the node itself can tell, so it is queried when it sends packets
//! again. The query is encoded in the nonce of a probe, and the report in the nonce of an answer
//! (as in [`crate::features`]). An unchanged nonce is no report.
//!
//! | bits of the nonce | content |
//! |---|---|
//! | 56 to 63 | `0xa7` in a query, `0xa8` in a report |
//! | 28 to 55 | milliseconds: silence in a query, the paused part of it in a report |
//! | 0 to 27 | milliseconds of silence until the node was removed |
//!
//! During a live migration the clock of the host can stop. So the pause is the sum of the time that
//! the node has detected itself, and the difference between the elapsed times on both clocks.

use alloc::collections::{BTreeMap, VecDeque};
use core::time::Duration;

use crate::ids::NodeId;
use crate::instant::Instant;
use crate::node_set::NodeSet;

const QUERY_MARK: u8 = 0xa7;
const REPORT_MARK: u8 = 0xa8;
const FIELD_MASK: u64 = (1 << 28) - 1;

/// Interval between two queries to the same node, and their maximum number.
const QUERY_INTERVAL: Duration = Duration::from_millis(50);
const MAX_QUERIES: u32 = 8;

/// Maximum number of stored nodes in each table, and of pending events.
const MAX_ENTRIES: usize = 128;

/// Events about silent members, for the operator.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PauseEvent {
    /// The ring waits for silent members, and message delivery is suspended.
    Waiting {
        /// The silent members.
        nodes: NodeSet,
        /// Remaining time until they are removed.
        left: Duration,
    },
    /// The silent members have returned, and the ring resumed without a membership change.
    Resumed {
        /// The members that were silent.
        nodes: NodeSet,
        /// Duration of the suspended delivery.
        span: Duration,
    },
    /// The token has bypassed a silent member for a while, and the others continue.
    Bypassed {
        /// The silent member.
        node: NodeId,
    },
    /// A member that was reported as bypassed has returned without a membership change.
    Returned {
        /// The member that was silent.
        node: NodeId,
        /// Duration of the bypass.
        span: Duration,
    },
    /// A node was removed for its silence, although it was only paused.
    Paused {
        /// The paused node, possibly this one.
        node: NodeId,
        /// Duration of the pause.
        span: Duration,
        /// Duration of the silence until it was removed.
        timeout: Duration,
    },
}

/// A query or a report, as encoded in a nonce.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct PauseReport {
    pub(crate) span: Duration,
    pub(crate) timeout: Duration,
}

impl PauseReport {
    fn nonce(self, mark: u8) -> u64 {
        let millis =
            |span: Duration| u64::try_from(span.as_millis()).unwrap_or(FIELD_MASK).min(FIELD_MASK);
        u64::from(mark) << 56 | millis(self.span) << 28 | millis(self.timeout)
    }

    const fn read(nonce: u64, mark: u8) -> Option<Self> {
        let [first, ..] = nonce.to_be_bytes();
        if first != mark {
            return None;
        }
        let span = Duration::from_millis(nonce >> 28 & FIELD_MASK);
        Some(Self { span, timeout: Duration::from_millis(nonce & FIELD_MASK) })
    }

    /// Decodes a query.
    pub(crate) const fn from_probe(nonce: u64) -> Option<Self> {
        Self::read(nonce, QUERY_MARK)
    }

    /// Decodes a report.
    pub(crate) const fn from_answer(nonce: u64) -> Option<Self> {
        Self::read(nonce, REPORT_MARK)
    }

    pub(crate) fn answer_nonce(self) -> u64 {
        self.nonce(REPORT_MARK)
    }
}

/// A time on the clock of this node, and its total paused time until then.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClockReading {
    pub(crate) at: Instant,
    pub(crate) paused: Duration,
}

/// A node that was removed for its silence.
#[derive(Clone, Copy, Debug)]
struct Excluded {
    boot: u64,
    alive: Instant,
    left_out: Instant,
    queries: u32,
    next: Instant,
}

/// Removed nodes to query, and the contacts needed to answer queries.
#[derive(Debug, Default)]
pub(crate) struct Pauses {
    excluded: BTreeMap<NodeId, Excluded>,
    /// When this node last shared a ring with each other node.
    last_contact: BTreeMap<NodeId, ClockReading>,
    events: VecDeque<PauseEvent>,
    /// The last contact of the most recent pause that was reported for this node.
    reported: Option<Instant>,
}

impl Pauses {
    pub(crate) fn report(&mut self, event: PauseEvent) {
        if self.events.len() < MAX_ENTRIES {
            self.events.push_back(event);
        }
    }

    pub(crate) fn poll(&mut self) -> Option<PauseEvent> {
        self.events.pop_front()
    }

    /// Records the end of a ring whose members were last known to be alive at `last_alive`.
    pub(crate) fn ring_ended(&mut self, members: &NodeSet, last_alive: ClockReading) {
        for &node in members {
            self.last_contact.insert(node, last_alive);
        }
        while self.last_contact.len() > MAX_ENTRIES {
            let stalest = self
                .last_contact
                .iter()
                .min_by_key(|(_, contact)| contact.at)
                .map(|(&node, _)| node);
            stalest.map(|node| self.last_contact.remove(&node));
        }
    }

    /// Records that this start of a node was removed for its silence.
    pub(crate) fn exclude(&mut self, now: Instant, node: NodeId, boot: u64, alive: Instant) {
        if self.excluded.len() < MAX_ENTRIES {
            let excluded = Excluded { boot, alive, left_out: now, queries: 0, next: now };
            self.excluded.insert(node, excluded);
        }
    }

    /// Called when a packet of a node arrives. Returns the nonce of a query, if one is due.
    pub(crate) fn on_heard(&mut self, now: Instant, node: NodeId, boot: u64) -> Option<u64> {
        let excluded = self.excluded.get_mut(&node)?;
        if excluded.boot != boot || excluded.queries >= MAX_QUERIES {
            self.excluded.remove(&node);
            return None;
        }
        if now < excluded.next {
            return None;
        }
        (excluded.queries, excluded.next) = (excluded.queries + 1, now + QUERY_INTERVAL);
        let timeout = excluded.left_out.since(excluded.alive);
        Some(PauseReport { span: now.since(excluded.alive), timeout }.nonce(QUERY_MARK))
    }

    /// Answers the query of the node `from`, which removed this node (`me`). Returns `None` if this
    /// node has not noticed yet that it was removed. The first report of a pause also creates an
    /// event.
    pub(crate) fn report_to(
        &mut self,
        now: ClockReading,
        me: NodeId,
        from: NodeId,
        query: PauseReport,
    ) -> Option<PauseReport> {
        let &ClockReading { at: last_contact, paused: before } = self.last_contact.get(&from)?;
        let elapsed = now.at.since(last_contact);
        // The query refers to a later ring.
        if elapsed > query.span + query.timeout / 4 {
            return None;
        }
        let span = now.paused.saturating_sub(before) + query.span.saturating_sub(elapsed);
        let report = PauseReport { span: span.min(query.span), ..query };
        if report.is_pause() && self.reported != Some(last_contact) {
            self.reported = Some(last_contact);
            self.report(report.event(me));
        }
        Some(report)
    }

    /// Processes the report of a removed node.
    pub(crate) fn on_report(&mut self, node: NodeId, report: PauseReport) {
        if self.excluded.remove(&node).is_some() && report.is_pause() {
            self.report(report.event(node));
        }
    }
}

impl PauseReport {
    /// Whether the pause explains the removal. Otherwise the node was also cut off.
    fn is_pause(self) -> bool {
        self.span >= self.timeout / 2 && !self.span.is_zero()
    }

    const fn event(self, node: NodeId) -> PauseEvent {
        PauseEvent::Paused { node, span: self.span, timeout: self.timeout }
    }
}

#[cfg(test)]
mod tests;
