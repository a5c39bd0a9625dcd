//! Processor time: each packet that a daemon sends or receives costs some, which delays busy
//! daemons.
//!
//! As in the real daemon, packets that have arrived are read before a timeout is processed. Most
//! worlds have infinitely fast processors.

use core::time::Duration;
use std::collections::VecDeque;

use totem::Instant;

use super::{ScheduledEvent, World};
use crate::encryption::Datagram;
use crate::network::Socket;

/// Pauses above these limits are counted.
const PAUSES: [(u64, &str); 5] = [
    (400, "pause above 400 ms"),
    (200, "pause above 200 ms"),
    (150, "pause above 150 ms"),
    (100, "pause above 100 ms"),
    (50, "pause above 50 ms"),
];

/// The processor of one node.
#[derive(Clone, Debug)]
pub(super) struct Processor {
    /// End of the current work.
    free: Instant,
    /// Packets that have arrived while the daemon was busy.
    unread: VecDeque<(Socket, Datagram)>,
    /// Last delivery of a message.
    delivered: Option<Instant>,
}

impl Processor {
    pub(super) const fn new() -> Self {
        Self { free: Instant::ORIGIN, unread: VecDeque::new(), delivered: None }
    }
}

impl World {
    /// The daemon spends processor time on one packet. Busy daemons get equal parts of shared
    /// processors.
    pub(super) fn spend(&mut self, node: usize) {
        let mut cost = self.plan.packet_cost;
        if let Some(shared) = self.plan.shared_processors {
            let is_busy = |it: &usize| *it == node || self.busy_until(*it).is_some();
            let busy = u32::try_from((0..self.nodes.len()).filter(is_busy).count());
            cost = cost * busy.expect("plans have few nodes").max(shared) / shared;
        }
        let processor = &mut self.processors[node];
        processor.free = processor.free.max(self.now) + cost;
    }

    /// When a packet leaves that the daemon sends now.
    pub(super) fn departure(&self, node: usize) -> Instant {
        self.processors[node].free.max(self.now)
    }

    /// When the daemon can process a timeout, if it is busy.
    pub(super) fn busy_until(&self, node: usize) -> Option<Instant> {
        let Processor { free, unread, .. } = &self.processors[node];
        (*free > self.now || !unread.is_empty()).then(|| self.departure(node))
    }

    /// A packet waits until the daemon reads it.
    pub(super) fn enqueue(&mut self, node: usize, socket: Socket, parcel: &Datagram) {
        if self.plan.packet_cost.is_zero() {
            return self.receive(node, socket, parcel);
        }
        let unread = &mut self.processors[node].unread;
        unread.push_back((socket, parcel.clone()));
        if unread.len() == 1 {
            self.schedule_at(self.departure(node), ScheduledEvent::Read { node });
        }
    }

    /// Counts long pauses between two messages on busy hosts.
    pub(super) fn note_delivery(&mut self, node: usize) {
        let last = self.processors[node].delivered.replace(self.now);
        if !self.plan.packet_cost.is_zero()
            && !self.is_healing()
            && let Some(pause) = last.map(|last| self.now.since(last))
            && let Some((_, name)) =
                PAUSES.iter().find(|(limit, _)| pause > Duration::from_millis(*limit))
        {
            self.figures.count(name);
        }
    }

    /// The daemon reads the next packet, unless it is busy.
    pub(super) fn read(&mut self, node: usize) {
        if self.processors[node].free <= self.now
            && let Some((socket, parcel)) = self.processors[node].unread.pop_front()
        {
            self.spend(node);
            self.receive(node, socket, &parcel);
        }
        if !self.processors[node].unread.is_empty() {
            self.schedule_at(self.departure(node), ScheduledEvent::Read { node });
        }
    }
}
