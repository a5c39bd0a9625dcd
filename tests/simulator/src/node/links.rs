//! Sending and receiving over redundant links: the link selection of the real daemon decides which
//! networks a packet takes.
//!
//! The encryption rules are those of the daemon's `net/sending.rs`: a packet is encrypted once and
//! sent on one or more links, while probe answers and fragments are encrypted separately for each
//! link.

use std::net::IpAddr;

use bytes::Bytes;
use totem::links::{Action, LinkSet, Links, Relayed, is_answer};
use totem::paths::{self, Paths};
use totem::{Destination, Instant, NodeId, NodeSet};

use super::Node;
use crate::encryption::PacketCrypto;
use crate::network::{Port, Socket};
use crate::plan::Plan;

/// The sender of a received packet.
#[derive(Clone, Copy, Debug)]
pub struct Origin {
    pub from: NodeId,
    /// Its address, in worlds with addresses.
    pub source: Option<IpAddr>,
}

/// An encrypted packet to be sent.
#[derive(Clone, Debug)]
pub struct OutgoingPacket {
    /// Network and port of the receiver.
    pub socket: Socket,
    /// Receiver; `None` for all other nodes.
    pub to: Option<NodeId>,
    /// Destination address, if it differs from the one in the address map.
    pub at: Option<IpAddr>,
    pub bytes: Bytes,
}

const fn port(port: paths::Port) -> Port {
    match port {
        paths::Port::Data => Port::Data,
        paths::Port::Token => Port::Token,
    }
}

/// Creates the links of a starting node; `None` if it supports only one network.
pub(super) fn open(plan: &Plan, index: usize, boot: u64) -> Option<Links> {
    if plan.links == 1 && plan.homes.is_none() && !plan.relays || plan.old_nodes.contains(&index) {
        return None;
    }
    let me = plan.machines[index].id;
    let nodes: NodeSet = plan.machines.iter().map(|machine| machine.id).collect();
    let paths = |link: usize| {
        let place = u64::try_from(link).expect("there are few");
        let salt = plan.seed ^ (u64::from(me.get()) << 24) ^ (boot << 8) ^ place;
        let mut paths = Paths::new(me, salt, plan.limits.packet);
        paths.set_nodes(&nodes);
        paths
    };
    let mut links = Links::new(paths(0)).with_planted(plan.plant);
    (1..plan.links).for_each(|link| links.set(link, paths(link)));
    Some(links)
}

/// Packets created by one call.
struct Outbox<'a> {
    links: &'a mut Links,
    crypto: &'a mut PacketCrypto,
    letters: Vec<OutgoingPacket>,
    /// Nodes that answer from a new address.
    moved: Vec<(NodeId, IpAddr)>,
}

impl Outbox<'_> {
    fn all(&mut self, links: LinkSet, packet: &[u8]) {
        let bytes = self.crypto.seal(packet);
        for link in links.iter() {
            let socket = Socket { link, port: Port::Data };
            self.letters.push(OutgoingPacket { socket, to: None, at: None, bytes: bytes.clone() });
        }
    }

    fn one(&mut self, link: usize, node: NodeId, at: paths::Port, bytes: Bytes) {
        let socket = Socket { link, port: port(at) };
        self.letters.push(OutgoingPacket { socket, to: Some(node), at: None, bytes });
    }

    /// Returns `port` if given, otherwise the port where the node receives unicast packets.
    fn at(&self, link: usize, node: NodeId, port: Option<paths::Port>) -> paths::Port {
        let open = || self.links.paths(link).map_or(paths::Port::Token, |paths| paths.port(node));
        port.unwrap_or_else(open)
    }

    fn fitted(&mut self, link: usize, node: NodeId, port: Option<paths::Port>, packet: &[u8]) {
        let at = self.at(link, node, port);
        let parts = self.links.paths_mut(link).map(|paths| paths.fragment(node, packet));
        for part in parts.unwrap_or_default() {
            let sealed = self.crypto.seal(&part);
            self.one(link, node, at, sealed);
        }
    }

    fn by(&mut self, links: LinkSet, node: NodeId, port: Option<paths::Port>, packet: &[u8]) {
        let mut sealed = None;
        for link in links.iter() {
            if !self.links.paths(link).is_some_and(|paths| paths.is_unrestricted(packet.len())) {
                self.fitted(link, node, port, packet);
                sealed = None;
                continue;
            }
            let known = sealed.take().filter(|_| !is_answer(packet));
            let bytes: Bytes = known.unwrap_or_else(|| self.crypto.seal(packet));
            sealed = Some(bytes.clone());
            let at = self.at(link, node, port);
            self.one(link, node, at, bytes);
        }
    }

    fn act(&mut self, link: usize, action: paths::Action) {
        match action {
            paths::Action::ProbeAll(packet) => self.all([link].into_iter().collect(), &packet),
            paths::Action::Probe(node, at, packet) => {
                let sealed = self.crypto.seal(&packet);
                self.one(link, node, at, sealed);
            }
            paths::Action::ProbeAt(node, at, packet) => {
                let (bytes, at) = (self.crypto.seal(&packet), Some(at));
                let socket = Socket { link, port: Port::Token };
                self.letters.push(OutgoingPacket { socket, to: Some(node), at, bytes });
            }
            paths::Action::Moved(node, to) => self.moved.push((node, to)),
            paths::Action::Report(..) => {}
        }
    }

    fn relay(&mut self, neighbour: NodeId, packet: &[u8]) {
        self.by(self.links.links_to_relay(neighbour), neighbour, None, packet);
    }
}

impl Node {
    /// Whether the node uses the link selection of the daemon.
    #[must_use]
    pub const fn has_links(&self) -> bool {
        self.links.is_some()
    }

    fn post(&mut self, now: Instant) -> Option<Outbox<'_>> {
        let local = self.clock.read(now);
        let (links, crypto) = (self.links.as_mut()?, self.crypto.as_mut()?);
        links.set_time(local);
        crypto.pass(local);
        Some(Outbox { links, crypto, letters: Vec::new(), moved: Vec::new() })
    }

    /// Converts a packet of the stack to packets for the networks.
    pub fn send(&mut self, now: Instant, to: Destination, packet: &Bytes) -> Vec<OutgoingPacket> {
        let Some(mut post) = self.post(now) else {
            return vec![self.send_on_first_link(now, to, packet)];
        };
        match to {
            Destination::Everyone => {
                let links = post.links.links_for_all(packet);
                post.all(links, packet);
                for link in links.iter() {
                    for node in post.links.copies(link, links, packet.len()) {
                        post.fitted(link, node, None, packet);
                    }
                }
            }
            Destination::Node(node) => {
                let links = post.links.links_for(node, packet, false);
                post.by(links, node, None, packet);
            }
            Destination::Fallback(node) => {
                let links = post.links.links_for(node, packet, true);
                post.by(links, node, Some(paths::Port::Data), packet);
            }
        }
        post.letters
    }

    /// The same for a node that supports only one network.
    fn send_on_first_link(
        &mut self,
        now: Instant,
        to: Destination,
        packet: &Bytes,
    ) -> OutgoingPacket {
        let port = match to {
            Destination::Node(_) => Port::Token,
            Destination::Everyone | Destination::Fallback(_) => Port::Data,
        };
        let local = self.clock.read(now);
        let sealed = self.crypto.as_mut().map(|crypto| {
            crypto.pass(local);
            crypto.seal(packet)
        });
        let bytes = sealed.unwrap_or_else(|| packet.clone());
        OutgoingPacket { socket: Socket { link: 0, port }, to: to.node(), at: None, bytes }
    }

    /// Runs the periodic tasks of the links. Returns the packets to be sent.
    pub fn tend(&mut self, now: Instant) -> Vec<OutgoingPacket> {
        let local = self.clock.read(now);
        let installed = core::mem::take(&mut self.installed);
        let Some(links) = &mut self.links else { return Vec::new() };
        links.set_time(local);
        if (links.tick(local) || installed)
            && let Some(stack) = &mut self.stack
        {
            stack.expect_relays();
            links.set_relay_peers(stack.relay_peers(local));
        }
        let Some(mut post) = self.post(now) else { return Vec::new() };
        let (mut forwarded, mut relayed) = (Vec::new(), [0; 2]);
        let mut greets = false;
        while let Some(next) = post.links.poll() {
            // A path check floods the last token together with its hellos.
            greets |= matches!(&next, Action::Forward(_, hello) if hello.starts_with(&[8, 2]));
            match next {
                Action::Path(link, action) => post.act(link, action),
                Action::Relay { envelopes, packet } => {
                    let sealed = post.crypto.seal(&packet);
                    // Byte 2 of a header tells whether the packet is flooded. The path check always
                    // floods its lists, which are packets of kind 8.
                    let flooded = envelopes.iter().any(|(_, header)| header[2] == 1);
                    relayed[usize::from(flooded)] += u64::from(packet[0] != 8 && !greets);
                    for (neighbour, header) in envelopes {
                        post.relay(neighbour, &[header, sealed.clone()].concat());
                    }
                }
                Action::Forward(neighbour, packet) => {
                    post.relay(neighbour, &packet);
                    // Byte 1 is the type: 1 for envelopes.
                    if packet[1] == 1 {
                        forwarded.push((neighbour, packet));
                    }
                }
                Action::Report { .. } | Action::Detour { .. } => {}
            }
        }
        let (letters, fits, moved) = (post.letters, post.links.mtu(), post.moved);
        for (neighbour, packet) in forwarded {
            // The list of receivers begins at byte 4, and the id of the encrypted packet 8 bytes
            // after its end.
            let receivers = u16::from_be_bytes([packet[4], packet[5]]);
            let id = packet[4..34 + 4 * usize::from(receivers)].to_vec();
            self.loops |= !self.forwarded.insert((neighbour, id));
        }
        self.relayed = [0, 1].map(|kind| self.relayed[kind] + relayed[kind]);
        moved.into_iter().for_each(|(node, to)| self.relocate(node, to));
        if let Some(stack) = &mut self.stack {
            stack.set_path_mtu(fits);
        }
        letters
    }

    /// Passes a received packet through the links. Returns the part that is for the stack.
    pub fn takes(
        &mut self,
        now: Instant,
        socket: Socket,
        origin: Origin,
        bytes: Bytes,
    ) -> Option<Bytes> {
        let Origin { from, source } = origin;
        let local = self.clock.read(now);
        self.locate(from, source);
        let Some(links) = &mut self.links else { return Some(bytes) };
        let port = match socket.port {
            Port::Data => paths::Port::Data,
            Port::Token => paths::Port::Token,
        };
        let origin = paths::PacketOrigin { from, source, port };
        links.receive(local, socket.link, origin, bytes)
    }

    /// Removes the next relayed packet for this node, still encrypted.
    pub fn next_relayed(&mut self) -> Option<Bytes> {
        self.links.as_mut()?.next_relayed()
    }

    /// Passes a relayed packet through the links. Returns the part that is for the stack.
    pub fn takes_relayed(&mut self, now: Instant, from: NodeId, bytes: Bytes) -> Option<Bytes> {
        let local = self.clock.read(now);
        self.links.as_mut()?.receive_relayed(local, from, bytes)
    }

    /// Whether this node has forwarded a packet to the same neighbour twice.
    #[must_use]
    pub const fn loops(&self) -> bool {
        self.loops
    }

    /// Number of packets that took a known route since the last call, and of those that were
    /// flooded.
    pub fn take_relayed(&mut self) -> [u64; 2] {
        core::mem::take(&mut self.relayed)
    }

    /// Counters of relayed packets.
    #[must_use]
    pub fn relayed(&self) -> Relayed {
        self.links.as_ref().map(Links::relayed).unwrap_or_default()
    }

    /// Handles an ICMP error for a packet to another node. Returns whether the node may be down.
    pub fn is_refused(&mut self, link: usize, node: NodeId) -> bool {
        self.links.as_mut().is_none_or(|links| links.refused(link, node))
    }
}
