//! Sends the datagrams of [`totem::Transport`] through the sockets.
//!
//! Multicast frames are collected in a burst. It is flushed before every unicast packet of the
//! ring, so the order of the ring's outputs is kept.

use bytes::BytesMut;
use rustix::rand::{GetRandomFlags, getrandom};
use totem::links::LinkSet;
use totem::seal::epoch;
use totem::transport::{Network, Target};
use totem::{Attempt, Destination, Instant};

use super::Net;
use super::batch::Burst;
use super::cipher::Quick;
use super::link::Link;

/// The sockets of all links, and the frames that wait for them.
pub(super) struct Outgoing<'a> {
    links: &'a mut [Link],
    burst: &'a mut Burst,
    burst_links: &'a mut LinkSet,
}

impl Net {
    /// Encrypts and sends a packet with its mark from the ring. Multicast packets are collected
    /// until [`Net::flush`], the next unicast packet, or a full burst.
    pub fn send_marked(&mut self, to: Destination, packet: &[u8], attempt: Attempt) {
        let (transport, mut outgoing) = self.split();
        if to != Destination::Everyone {
            outgoing.flush();
        }
        let links = transport.send(to, packet, attempt, &mut outgoing);
        self.count_sent(links, to.node(), packet);
    }

    /// Sends the first copy of a packet.
    #[cfg(test)]
    pub(crate) fn send(&mut self, to: Destination, packet: &[u8]) {
        self.send_marked(to, packet, Attempt::FIRST);
    }

    /// Sends the collected frames.
    pub fn flush(&mut self) {
        self.split().1.flush();
    }

    pub(super) fn split(&mut self) -> (&mut totem::Transport<Quick>, Outgoing<'_>) {
        let Self { transport, links, burst, burst_links, .. } = self;
        (transport, Outgoing { links, burst, burst_links })
    }
}

impl Outgoing<'_> {
    fn flush(&mut self) {
        if self.burst.is_empty() {
            return;
        }
        for at in self.burst_links.iter() {
            if let Some(Link { sockets: Some(sockets), transmitter, .. }) = self.links.get_mut(at) {
                transmitter.burst(sockets.token.socket(), self.burst, &sockets.everyone);
            }
        }
        self.burst.clear();
    }
}

impl Network for Outgoing<'_> {
    fn multicast(&mut self, links: LinkSet, write: impl FnOnce(&mut BytesMut)) {
        if links != *self.burst_links {
            self.flush();
            *self.burst_links = links;
        }
        self.burst.push(write);
        if self.burst.is_full() {
            self.flush();
        }
    }

    fn unicast(&mut self, link: usize, to: Target, datagram: &[u8]) {
        let Some(link) = self.links.get_mut(link) else { return };
        let addresses = &link.config.addresses;
        let at = match to {
            Target::Node(node, port) => link.at(node, port),
            Target::Address(node, address) => {
                let pinned = addresses.token_of(node).filter(|_| addresses.is_pinned(node));
                pinned.or_else(|| Some(addresses.at(address, addresses.port_of(node) - 1)))
            }
        };
        if let Some(at) = at {
            link.send(datagram, at);
        }
    }

    fn random(&mut self, now: Instant) -> [u8; epoch::RENEWAL] {
        let mut random = [0; epoch::RENEWAL];
        // If no random bytes are available, the clock has to suffice. If the kernel's generator
        // repeats its state after a snapshot, the clock still differs in nanoseconds.
        let _ = getrandom(&mut random, GetRandomFlags::empty());
        for (byte, clock) in random.iter_mut().zip(now.as_nanos().to_le_bytes()) {
            *byte ^= clock;
        }
        random
    }
}
