//! Encrypts packets once and sends them over the links that [`totem::links`] selects.
//!
//! Multicast frames are collected in a burst. It is flushed before every unicast packet, so the
//! order of the ring's outputs is kept.

use std::net::SocketAddr;

use totem::links::{LinkSet, is_answer};
use totem::paths::Port;
use totem::seal::Unsealable;
use totem::{Destination, NodeId};
use tracing::error;

use super::Net;
use super::link::Link;

impl Net {
    /// Encrypts and sends a packet. Multicast packets are collected until [`Net::flush`], the next
    /// unicast packet, or a full burst.
    pub fn send(&mut self, to: Destination, packet: &[u8]) {
        match to {
            Destination::Everyone => {
                let links = self.choice.links_for_all(packet);
                self.count_sent(links, None, packet);
                self.send_all(links, packet);
                for link in links.iter() {
                    for node in self.choice.copies(link, links, packet.len()) {
                        self.fitted(link, node, None, packet);
                    }
                }
            }
            Destination::Node(node) => {
                self.flush();
                let links = self.choice.links_for(node, packet, false);
                self.count_sent(links, Some(node), packet);
                self.send_to(links, node, None, packet);
            }
            Destination::Fallback(node) => {
                self.flush();
                let links = self.choice.links_for(node, packet, true);
                self.count_sent(links, Some(node), packet);
                self.send_to(links, node, Some(Port::Data), packet);
            }
        }
    }

    /// Address of a node on a link, with this port or the one that is reachable.
    pub(super) fn at(&self, link: usize, node: NodeId, port: Option<Port>) -> Option<SocketAddr> {
        let open = || self.choice.paths(link).map_or(Port::Token, |paths| paths.port(node));
        self.links.get(link)?.at(node, port.unwrap_or_else(open))
    }

    /// Sends the same encrypted packet to one node over all these links. Links whose path MTU is
    /// too small for it get fragments.
    pub(super) fn send_to(
        &mut self,
        links: LinkSet,
        node: NodeId,
        port: Option<Port>,
        packet: &[u8],
    ) {
        let mut sealed = false;
        for link in links.iter() {
            let Some(at) = self.at(link, node, port) else { continue };
            if !self.choice.paths(link).is_some_and(|paths| paths.is_unrestricted(packet.len())) {
                self.fitted(link, node, port, packet);
                sealed = false;
                continue;
            }
            if !sealed || is_answer(packet) {
                self.encrypt_single(packet);
                sealed = true;
            }
            self.send_single(link, at);
        }
    }

    /// Sends a packet to one node, in fragments if it exceeds the path MTU.
    pub(super) fn fitted(&mut self, link: usize, node: NodeId, port: Option<Port>, packet: &[u8]) {
        let Some(at) = self.at(link, node, port) else { return };
        let parts = self.choice.paths_mut(link).map(|paths| paths.fragment(node, packet));
        for part in parts.unwrap_or_default() {
            self.send_one(link, at, &part);
        }
    }

    pub(super) fn send_all(&mut self, links: LinkSet, packet: &[u8]) {
        if links != self.bound {
            self.flush();
            self.bound = links;
        }
        self.renew_epoch_after_pause();
        let sealed = self.burst.push(|out| self.seal.seal(packet, out));
        note_unsealed(packet, sealed);
        if self.burst.is_full() {
            self.flush();
        }
    }

    pub(super) fn send_one(&mut self, link: usize, at: SocketAddr, packet: &[u8]) {
        self.encrypt_single(packet);
        self.send_single(link, at);
    }

    pub(super) fn encrypt_single(&mut self, packet: &[u8]) {
        self.renew_epoch_after_pause();
        self.single.clear();
        let sealed = self.seal.seal(packet, &mut self.single);
        note_unsealed(packet, sealed);
    }

    /// Sends the packet that was encrypted last, unless the encryption failed.
    fn send_single(&mut self, link: usize, at: SocketAddr) {
        if let Some(link) = self.links.get_mut(link)
            && !self.single.is_empty()
        {
            link.send(&self.single, at);
        }
    }

    /// Sends the collected frames.
    pub fn flush(&mut self) {
        if self.burst.is_empty() {
            return;
        }
        for at in self.bound.iter() {
            let Some(Link { sockets: Some(sockets), transmitter, .. }) = self.links.get_mut(at)
            else {
                continue;
            };
            transmitter.burst(sockets.token.socket(), &self.burst, &sockets.everyone);
        }
        self.burst.clear();
    }
}

fn note_unsealed(packet: &[u8], sealed: Result<(), Unsealable>) {
    if let Err(error) = sealed {
        // Happens only after 2^64 packets, or for a packet that the ring never creates.
        error!(target: "TOTEM", "packet of {} bytes not sent: {error}", packet.len());
    }
}
