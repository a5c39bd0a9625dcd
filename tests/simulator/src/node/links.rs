//! The [`Transport`] of a simulated node: the code of the daemon encrypts its packets, selects
//! links and relays, and passes the datagrams to the simulated network.
//!
//! In worlds without probes, the transport has no peers and only
//! encrypts. Worlds without encryption have no transport.

use std::collections::BTreeSet;
use std::net::IpAddr;

use bytes::{Bytes, BytesMut};
use daemon::stack::{Adapter, Inbound, LinkedStack, SealedPacket};
use totem::links::{Action, LinkSet, Links, Relayed};
use totem::paths::{self, Paths};
use totem::seal::cipher::Portable;
use totem::seal::{Opened, SealError, epoch};
use totem::transport::{Change, Network, Origin, Target};
use totem::{Attempt, Destination, Instant, NodeId, NodeSet, Plant, Transport, planted};

use super::Node;
use super::address_map::AddressMap;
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

/// The result of one decryption, for the checks.
#[derive(Debug)]
pub struct Decryption {
    pub origin: Origin,
    pub result: Result<Opened, SealError>,
    /// Whether the same packet was accepted before.
    pub is_repeated: bool,
}

/// The sockets of a daemon. They also record its packets for the checks.
#[derive(Debug, Default)]
pub struct Sockets {
    /// Datagrams that the world has not taken yet.
    pub outgoing: Vec<OutgoingPacket>,
    /// The datagram that the daemon reads next.
    pub arrived: Option<SealedPacket>,
    /// Decryptions that the world has not checked yet.
    pub decryptions: Vec<Decryption>,
    /// Whether the daemon has deleted an old key since the world last took this flag.
    pub has_retired_key: bool,
    /// Sender of the last datagram that was accepted.
    neighbour: Option<NodeId>,
    plant: Plant,
    epochs: Epochs,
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

impl Sockets {
    /// Sends a packet in a world without encryption.
    pub(super) fn send_plain(&mut self, to: Destination, packet: &Bytes) {
        let port = if matches!(to, Destination::Node(_)) { Port::Token } else { Port::Data };
        let (socket, bytes) = (Socket { link: 0, port }, packet.clone());
        self.outgoing.push(OutgoingPacket { socket, to: to.node(), at: None, bytes });
    }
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

/// The transport of a daemon with its sockets and addresses.
pub(super) struct SimulatedAdapter<'a> {
    transport: &'a mut Transport,
    pub(super) sockets: &'a mut Sockets,
    site: Option<&'a mut AddressMap>,
    has_links: bool,
}

impl Adapter for SimulatedAdapter<'_> {
    type Cipher = Portable;

    fn transport(&mut self) -> &mut Transport {
        self.transport
    }

    fn next_datagram(&mut self, _now: Instant) -> Option<SealedPacket> {
        self.sockets.arrived.take()
    }

    fn decrypt(&mut self, now: Instant, packet: SealedPacket) -> Result<Opened, SealError> {
        let SealedPacket { origin, bytes, .. } = packet;
        // Bytes 8 to 28 are sender, epoch and counter (`totem::seal`).
        let id: [u8; 20] = bytes.get(8..28).and_then(|id| id.try_into().ok()).unwrap_or_default();
        let mut result = self.transport.open(now, origin, bytes, &mut *self.sockets);
        let is_repeated = result.is_ok() && !self.sockets.accepted.insert(id);
        if let Ok(opened) = &mut result {
            if let Origin::Direct { source, .. } = origin {
                self.sockets.neighbour = Some(opened.from);
                if let (Some(site), Some(source)) = (&mut self.site, source) {
                    let links = self.has_links.then_some(&mut self.transport.links);
                    site.locate(opened.from, source, links);
                }
            } else if planted!(self.sockets.plant, RelayTakenForSender) {
                opened.from = self.sockets.neighbour.unwrap_or(opened.from);
            }
        }
        self.sockets.decryptions.push(Decryption { origin, result: result.clone(), is_repeated });
        result
    }

    fn send_packet(&mut self, to: Destination, packet: &[u8], attempt: Attempt) {
        self.transport.send(to, packet, attempt, &mut *self.sockets);
    }

    fn run_timers(&mut self, now: Instant) -> bool {
        let has_changed = self.transport.links.tick(now);
        self.sockets.has_greeted = false;
        while let Some(change) = self.transport.poll(&mut *self.sockets) {
            if let (Change::Moved { node, to, .. }, Some(site)) = (change, &mut self.site) {
                site.relocate(node, to);
            }
        }
        has_changed
    }

    fn has_paths(&self) -> bool {
        self.has_links
    }

    fn retire_key(&mut self, members: &NodeSet) {
        self.sockets.has_retired_key |= self.transport.seal.retire(members);
    }
}

impl Node {
    /// Creates the transport of a starting daemon.
    pub(super) fn open_transport(&mut self, plan: &Plan) {
        self.has_links = plan.links > 1 || plan.homes.is_some() || plan.relays;
        let epochs = Epochs::new(self.forgot);
        self.sockets = Sockets { epochs, plant: plan.plant, ..Sockets::default() };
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

    /// The stack of a running daemon, and its adapter in a world with encryption.
    pub(super) fn split(&mut self) -> Option<(&mut LinkedStack, Option<SimulatedAdapter<'_>>)> {
        let Self { stack, transport, sockets, site, has_links, .. } = self;
        let stack = stack.as_deref_mut()?;
        let Some(transport) = transport.as_deref_mut() else { return Some((stack, None)) };
        let (site, has_links) = (site.as_mut(), *has_links);
        Some((stack, Some(SimulatedAdapter { transport, sockets, site, has_links })))
    }

    /// Reads the datagram that has arrived, up to the next result for the stack.
    pub fn next_packet(&mut self, now: Instant) -> Option<Inbound> {
        let local = self.clock.read(now);
        let mut adapter = self.split()?.1?;
        adapter.next_packet(local)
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
