//! Exchange of link status between all nodes, so that any node can show the whole cluster. The
//! reports are for operators only, and no decision depends on them.
//!
//! A node sends a report only after a noticeable change, and only while all members support the
//! feature.

mod message;

use std::collections::BTreeMap;
use std::time::Duration;

use totem::{Configuration, Features, Instant, NodeId, NodeSet, Ring, Software};

use self::message::Part;
use super::effect::{LinkReport, NodeLinks, Reply};
use super::outbox::Outbox;
use super::service::{Context, Service, ServiceMessage};
use super::wire::{MessageError, ServiceId};

/// Minimum change of the round-trip time that is reported. In addition it must have doubled or
/// halved, because scheduling alone can double a short round trip.
const MIN_ROUND_TRIP_CHANGE: Duration = Duration::from_millis(1);

/// Change of the loss rate that is reported, per thousand packets.
const MIN_LOSS_CHANGE: u32 = 20;

/// Link status of this node and of its peers.
#[derive(Debug)]
pub(super) struct Links {
    me: NodeId,
    own: Vec<LinkReport>,
    /// The last report that this node sent; `None` if a member has not received it.
    sent: Option<Vec<LinkReport>>,
    others: BTreeMap<NodeId, Vec<LinkReport>>,
    /// Incomplete reports, whose last part has not arrived yet.
    begun: BTreeMap<NodeId, Vec<LinkReport>>,
}

impl Service for Links {
    fn id(&self) -> Option<ServiceId> {
        Some(ServiceId::Links)
    }

    fn on_ring(&mut self, new: &Configuration, lost: &NodeSet, _context: &mut Context<'_>) {
        let stays = |node: &NodeId| new.members.contains(node) && !lost.contains(node);
        self.others.retain(|node, _| stays(node));
        self.begun.clear();
        if !new.joined.is_empty() {
            self.sent = None;
        }
    }

    fn on_message(
        &mut self,
        message: ServiceMessage,
        context: &mut Context<'_>,
    ) -> Result<(), MessageError> {
        let part = Part::decode(message.body, context.now)?;
        if message.from == self.me {
            return Ok(());
        }
        let mut links = self.begun.remove(&message.from).unwrap_or_default();
        if part.first {
            links.clear();
        }
        links.extend(part.links);
        message::check(links.len())?;
        let place = if part.last { &mut self.others } else { &mut self.begun };
        place.insert(message.from, links);
        Ok(())
    }
}

impl Links {
    pub(super) const fn new(me: NodeId) -> Self {
        Self { me, own: Vec::new(), sent: None, others: BTreeMap::new(), begun: BTreeMap::new() }
    }

    /// Stores the link status of this node, and sends a report if it has changed.
    pub(super) fn update(
        &mut self,
        now: Instant,
        links: Vec<LinkReport>,
        ring: &Ring,
        outbox: &mut Outbox,
    ) {
        self.own = links;
        let (known, understood) =
            (self.sent.as_deref(), ring.common_features().contains(Features::LINKS));
        let is_news = known.is_none_or(|known| differ(known, &self.own));
        // Between two rings the members and their features are unknown, so nothing is sent.
        if let Some(ring) = ring.in_use().filter(|_| is_news && understood) {
            for message in message::encode(&self.own, now) {
                outbox.send_on_ring(ring, message);
            }
            self.sent = Some(self.own.clone());
        }
    }

    /// Link status as reported by each node of the ring.
    pub(super) fn of_all(&self, ring: &Ring) -> Reply {
        let mut nodes = ring.status().members;
        nodes.insert(self.me);
        let row = |node: NodeId| {
            let profile = ring.software(node);
            let able = |software: Software| software.features.contains(Features::LINKS);
            let others = || self.others.get(&node).cloned();
            NodeLinks {
                node,
                release: profile.map(|profile| profile.release),
                able: profile.is_none_or(able),
                links: if node == self.me { Some(self.own.clone()) } else { others() },
            }
        };
        Reply::Links { me: self.me, nodes: nodes.into_iter().map(row).collect() }
    }
}

/// Whether the difference is large enough to matter to an operator.
fn differ(known: &[LinkReport], now: &[LinkReport]) -> bool {
    let is_news = |(known, now): (&LinkReport, &LinkReport)| {
        let figures =
            |report: &LinkReport| (report.way.round_trip.unwrap_or_default(), report.way.loss);
        let ((trip, lost), (new_trip, new_lost)) = (figures(known), figures(now));
        let plain = |report: &LinkReport| {
            let mut report = *report;
            (report.way.round_trip, report.way.loss) = (None, 0);
            report
        };
        let doubled = |one: Duration, other: Duration| {
            other > 2 * one && other - one >= MIN_ROUND_TRIP_CHANGE
        };
        plain(known) != plain(now)
            || lost.abs_diff(new_lost) >= MIN_LOSS_CHANGE
            || doubled(trip, new_trip)
            || doubled(new_trip, trip)
    };
    known.len() != now.len() || known.iter().zip(now).any(is_news)
}

#[cfg(test)]
mod tests;
