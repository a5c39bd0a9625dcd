//! The [`Transport`] of a simulated node: the code of the daemon encrypts its packets, selects
//! links and relays, and passes the datagrams to the simulated network.
//!
//! In worlds without probes, and on nodes of release 0.1.0, the transport has no peers and only
//! encrypts. Worlds without encryption have no transport.

use std::collections::BTreeSet;
use std::net::IpAddr;

use bytes::{Bytes, BytesMut};
use totem::links::{Action, LinkSet, Links, Relayed};
use totem::paths::{self, Paths};
use totem::seal::{Opened, SealError, epoch};
use totem::transport::{Change, Network, Origin, Target};
use totem::{Attempt, Destination, Instant, NodeId, NodeSet, Transport};

use super::Node;
use crate::encryption::{Epochs, packet_epoch};
use crate::network::{Port, Socket};
use crate::plan::Plan;

/// A datagram to be sent.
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

/// The sockets of a daemon. They also record its relayed packets for the checks.
#[derive(Debug, Default)]
pub struct Sockets {
    /// Datagrams that the world has not taken yet.
    pub outgoing: Vec<OutgoingPacket>,
    pub(super) epochs: Epochs,
    /// Encrypted packets that were accepted, by sender, epoch and counter.
    accepted: BTreeSet<[u8; 20]>,
    /// Packets that this node has forwarded, with their receivers.
    forwarded: BTreeSet<(NodeId, Vec<u8>)>,
    /// This node has forwarded a packet to the same neighbour twice.
    pub has_loop: bool,
    /// Number of packets of the ring that took a known route, and of those that were flooded.
    pub relayed: [u64; 2],
    /// A path check has just sent hellos, which the last token follows in a flood.
    has_greeted: bool,
}

impl Network for Sockets {
    fn multicast(&mut self, links: LinkSet, write: impl FnOnce(&mut BytesMut)) {
        let mut bytes = BytesMut::new();
        write(&mut bytes);
        let bytes = bytes.freeze();
        for link in links.iter() {
            let socket = Socket { link, port: Port::Data };
            self.outgoing.push(OutgoingPacket { socket, to: None, at: None, bytes: bytes.clone() });
        }
    }

    fn unicast(&mut self, link: usize, to: Target, datagram: &[u8]) {
        let (node, port, at) = match to {
            Target::Node(node, paths::Port::Data) => (node, Port::Data, None),
            Target::Node(node, paths::Port::Token) => (node, Port::Token, None),
            Target::Address(node, at) => (node, Port::Token, Some(at)),
        };
        let (socket, bytes) = (Socket { link, port }, Bytes::copy_from_slice(datagram));
        self.outgoing.push(OutgoingPacket { socket, to: Some(node), at, bytes });
    }

    fn random(&mut self, _now: Instant) -> [u8; epoch::RENEWAL] {
        self.epochs.random()
    }

    /// Reads the wire format of `totem/src/links/relay/envelope.rs`, so that the checks do not
    /// depend on the counters of the code under test.
    fn observe(&mut self, action: &Action) {
        if let Action::Relay { envelopes, packet } = action {
            let is_flooded = envelopes.iter().any(|(_, header)| header[2] == 1);
            self.relayed[usize::from(is_flooded)] += u64::from(packet[0] != 8 && !self.has_greeted);
        } else if let Action::Forward(neighbour, packet) = action {
            self.has_greeted |= packet[1] == 2;
            if packet[1] == 1 {
                // The receivers begin at byte 4, and the id of the encrypted packet 8 bytes after
                // their end.
                let receivers = u16::from_be_bytes([packet[4], packet[5]]);
                let id = packet[4..34 + 4 * usize::from(receivers)].to_vec();
                self.has_loop |= !self.forwarded.insert((*neighbour, id));
            }
        }
    }
}

impl Node {
    /// Creates the transport of a starting daemon.
    pub(super) fn open_transport(&mut self, plan: &Plan, index: usize) {
        let has_paths = plan.links > 1 || plan.homes.is_some() || plan.relays;
        self.has_links = has_paths && !plan.old_nodes.contains(&index);
        self.sockets = Sockets { epochs: Epochs::new(self.forgot), ..Sockets::default() };
        if plan.tamper.is_none() {
            return;
        }
        let peers = plan.machines.iter().filter(|_| self.has_links);
        let nodes: NodeSet = peers.map(|machine| machine.id).collect();
        let paths = |link: usize| {
            let place = u64::try_from(link).expect("there are few");
            let salt = plan.seed ^ (u64::from(self.id.get()) << 24) ^ (self.epoch << 8) ^ place;
            let mut paths = Paths::new(self.id, salt, plan.limits.packet);
            paths.set_nodes(&nodes);
            paths
        };
        let mut links = Links::new(paths(0)).with_planted(plan.plant);
        (1..plan.links).filter(|_| self.has_links).for_each(|link| links.set(link, paths(link)));
        let mut seal = self.keys.seal(self.id, packet_epoch(self.epoch)).with_planted(plan.plant);
        seal.renew(self.sockets.epochs.random());
        seal.expect_redundant(self.has_links);
        self.transport = Some(Box::new(Transport::new(links, seal)));
    }

    /// The links of a running daemon that probes its paths.
    #[must_use]
    pub fn links(&self) -> Option<&Links> {
        self.transport.as_ref().filter(|_| self.has_links).map(|transport| &transport.links)
    }

    pub(super) fn links_mut(&mut self) -> Option<&mut Links> {
        self.transport.as_mut().filter(|_| self.has_links).map(|transport| &mut transport.links)
    }

    /// Sends a packet of the stack.
    pub fn send(&mut self, now: Instant, to: Destination, packet: &Bytes, attempt: Attempt) {
        if let Some(transport) = &mut self.transport {
            transport.set_time(self.clock.read(now));
            transport.send(to, packet, attempt, &mut self.sockets);
            return;
        }
        let port = if matches!(to, Destination::Node(_)) { Port::Token } else { Port::Data };
        let (socket, bytes) = (Socket { link: 0, port }, packet.clone());
        self.sockets.outgoing.push(OutgoingPacket { socket, to: to.node(), at: None, bytes });
    }

    /// Runs the timers of the links, and sends probes and relayed packets.
    pub fn maintain_paths(&mut self, now: Instant) {
        let (local, installed) = (self.clock.read(now), core::mem::take(&mut self.installed));
        let (Some(transport), Some(stack)) = (&mut self.transport, &mut self.stack) else { return };
        transport.set_time(local);
        if !self.has_links {
            return;
        }
        if transport.links.tick(local) || installed {
            stack.expect_relays();
            transport.links.set_relay_peers(stack.relay_peers(local));
        }
        self.sockets.has_greeted = false;
        while let Some(change) = transport.poll(&mut self.sockets) {
            if let (Change::Moved { node, to, .. }, Some(site)) = (change, &mut self.site) {
                site.relocate(node, to);
            }
        }
        stack.set_path_mtu(transport.links.mtu());
    }

    /// Decrypts a packet; `None` if the daemon has ended. Also returns whether the same packet was
    /// accepted before.
    pub fn open(
        &mut self,
        now: Instant,
        origin: Origin,
        packet: BytesMut,
    ) -> Option<(Result<Opened, SealError>, bool)> {
        // Bytes 8 to 28 are sender, epoch and counter (`totem::seal`).
        let id = packet.get(8..28).and_then(|id| id.try_into().ok()).unwrap_or_default();
        let local = self.clock.read(now);
        let opened = self.transport.as_mut()?.open(local, origin, packet, &mut self.sockets);
        let is_repeated = opened.is_ok() && !self.sockets.accepted.insert(id);
        Some((opened, is_repeated))
    }

    /// Passes a decrypted packet through the links. Returns the part that is for the stack.
    pub fn receive(&mut self, now: Instant, origin: Origin, opened: Opened) -> Option<Bytes> {
        if let Origin::Direct { source, .. } = origin {
            self.locate(opened.from, source);
        }
        match self.transport.as_mut().filter(|_| self.has_links) {
            Some(transport) => transport.receive(self.clock.read(now), origin, opened),
            None => Some(opened.bytes),
        }
    }

    /// Removes the next relayed packet for this node, still encrypted.
    pub fn next_relayed(&mut self) -> Option<BytesMut> {
        self.transport.as_mut()?.next_relayed()
    }

    /// Counters of relayed packets.
    #[must_use]
    pub fn relayed(&self) -> Relayed {
        self.links().map(Links::relayed).unwrap_or_default()
    }

    /// Handles an ICMP error for a packet to another node. Returns whether the node may be down.
    pub fn is_refused(&mut self, link: usize, node: NodeId) -> bool {
        self.links_mut().is_none_or(|links| links.refused(link, node))
    }

    /// Whether the packets of this node are encrypted.
    #[must_use]
    pub const fn is_encrypted(&self) -> bool {
        self.transport.is_some()
    }
}
