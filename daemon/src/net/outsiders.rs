//! Datagrams of the key agreement, and the packets with an unknown key that cause them.
//!
//! Nothing authenticates their sender. So they count only if they come from an address that a
//! configuration lists for that node.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;

use totem::NodeId;
use totem::seal::SealError;

use super::Net;
use crate::stack::KeyDatagram;

/// Maximum number of queued events. The senders repeat those that are dropped.
const MAX_EVENTS: usize = 64;

#[derive(Debug)]
pub(crate) enum OutsiderEvent {
    /// A packet of this node has a key that this one does not accept.
    UnknownKey(NodeId),
    Datagram(KeyDatagram),
}

#[derive(Debug, Default)]
pub(super) struct Outsiders {
    events: VecDeque<OutsiderEvent>,
    /// Link and source of the last event of each listed node.
    sources: BTreeMap<NodeId, (usize, SocketAddr)>,
}

impl Net {
    pub(crate) fn next_outsider_event(&mut self) -> Option<OutsiderEvent> {
        self.outsiders.events.pop_front()
    }

    /// Sends a datagram to the source of the last event of a node.
    pub(crate) fn reply_to_outsider(&mut self, node: NodeId, datagram: &[u8]) {
        if let Some(&(link, source)) = self.outsiders.sources.get(&node)
            && let Some(link) = self.links.get_mut(link)
        {
            link.send(datagram, source);
        }
    }

    pub(super) fn note_key_datagram(&mut self, datagram: KeyDatagram, source: Option<SocketAddr>) {
        self.note_outsider(datagram.from, source, OutsiderEvent::Datagram(datagram));
    }

    /// Two keys can have the same number, so a packet with another key may count as forged.
    pub(super) fn note_unknown_key(&mut self, why: SealError, source: Option<SocketAddr>) {
        if let SealError::UnknownKey { sender, .. } | SealError::Forged { sender } = why
            && let Some(node) = NodeId::new(sender)
        {
            self.note_outsider(node, source, OutsiderEvent::UnknownKey(node));
        }
    }

    fn note_outsider(&mut self, node: NodeId, source: Option<SocketAddr>, event: OutsiderEvent) {
        if let Some(source) = source.filter(|source| self.is_listed(node, source.ip()))
            && self.outsiders.events.len() < MAX_EVENTS
        {
            self.outsiders.sources.insert(node, (self.port.0, source));
            self.outsiders.events.push_back(event);
        }
    }
}
