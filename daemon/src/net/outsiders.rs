//! Datagrams of the key agreement, and the packets with an unknown key that cause them.
//!
//! Nothing authenticates their sender, so the stack also gets the node that has their address.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;

use totem::NodeId;
use totem::seal::SealError;

use super::Net;
use crate::stack::KeyDatagram;
use crate::stack::effect::KeyPeer;

/// Maximum number of queued events. The senders repeat those that are dropped.
const MAX_EVENTS: usize = 128;

/// Maximum number of stored sources.
const MAX_SOURCES: usize = 512;

#[derive(Debug)]
pub(crate) enum OutsiderEvent {
    /// A packet has a key that this node does not accept.
    UnknownKey,
    Datagram(KeyDatagram),
}

#[derive(Debug, Default)]
pub(super) struct Outsiders {
    events: VecDeque<(KeyPeer, OutsiderEvent)>,
    /// Link and source of the last event of each peer.
    sources: BTreeMap<KeyPeer, (usize, SocketAddr)>,
}

impl Net {
    pub(crate) fn next_outsider_event(&mut self) -> Option<(KeyPeer, OutsiderEvent)> {
        self.outsiders.events.pop_front()
    }

    /// Sends a datagram to the source of the last event of a peer.
    pub(crate) fn reply_to_outsider(&mut self, peer: KeyPeer, datagram: &[u8]) {
        if let Some(&(link, source)) = self.outsiders.sources.get(&peer)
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
            self.note_outsider(node, source, OutsiderEvent::UnknownKey);
        }
    }

    fn note_outsider(&mut self, claimed: NodeId, source: Option<SocketAddr>, event: OutsiderEvent) {
        let Some(source) = source.filter(|_| self.outsiders.events.len() < MAX_EVENTS) else {
            return;
        };
        // A host that was off may have missed a change of its id.
        let by_address = || self.links.iter().find_map(|it| it.config.addresses.node(source.ip()));
        let listed = self.is_listed(claimed, source.ip()).then_some(claimed).or_else(by_address);
        if listed == Some(self.addresses().me()) {
            return;
        }
        let (peer, Outsiders { events, sources }) =
            (KeyPeer { claimed, listed }, &mut self.outsiders);
        if sources.len() >= MAX_SOURCES {
            sources.retain(|peer, _| events.iter().any(|(queued, _)| queued == peer));
        }
        sources.insert(peer, (self.port.0, source));
        events.push_back((peer, event));
    }
}
