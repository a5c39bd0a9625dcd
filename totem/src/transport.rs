//! The layer between the ring and the sockets: encryption, redundant links, paths and relaying.
//!
//! [`Transport`] turns the packets of the ring into encrypted datagrams, and back. It does no I/O:
//! datagrams go to a [`Network`], which is a set of sockets in the daemon and a queue in the
//! simulators. The caller drives it in a loop:
//!
//! 1. For each datagram, and for each packet of [`Transport::next_relayed`]: [`Transport::open`],
//!    then [`Transport::receive`], and pass the result to the ring.
//! 2. [`Transport::set_time`], then [`Transport::send`] for each packet of the ring.
//! 3. [`Links::tick`], then [`Transport::poll`] until it returns `None`. Wait until [`Links::due`].
//!
//! A packet is encrypted once, even if it takes several links, so that the receiver drops the later
//! copies. Fragments and probe answers are encrypted for each link.

use core::net::IpAddr;
use core::time::Duration;

use bytes::{Bytes, BytesMut};

use crate::ids::NodeId;
use crate::instant::Instant;
use crate::links::{Action, LinkSet, Links, is_answer};
use crate::output::{Attempt, Destination};
use crate::paths::{self, PacketOrigin, PathChange, Paths, Port};
use crate::seal::cipher::{Cipher, Portable};
use crate::seal::{Arrival, Opened, Seal, SealError, epoch};

/// Idle time after which the epoch of the packet keys is renewed ([`epoch`]). By then the peers
/// have usually read all packets of the old epoch.
const EPOCH_IDLE_TIME: Duration = Duration::from_millis(20);

/// The sockets of a node. A datagram that cannot be sent is dropped.
pub trait Network {
    /// Sends one datagram to all other nodes over these links. `write` appends it to a buffer, so
    /// that datagrams can be collected without a copy. If it appends nothing, nothing is sent.
    fn multicast(&mut self, links: LinkSet, write: impl FnOnce(&mut BytesMut));

    /// Sends one datagram over one link.
    fn unicast(&mut self, link: usize, to: Target, datagram: &[u8]);

    /// Bytes for a new epoch. They must differ between two runs from one snapshot of the memory.
    fn random(&mut self, now: Instant) -> [u8; epoch::RENEWAL];

    /// Shows an action of the links before it is executed, for traces and checks.
    fn observe(&mut self, _action: &Action) {}
}

/// Receiver of a unicast datagram.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Target {
    /// A port at the stored address of the node.
    Node(NodeId, Port),
    /// The token port at an address that the node may have.
    Address(NodeId, IpAddr),
}

/// A node and one of its ports; `None` for the port that is reachable.
type Receiver = (NodeId, Option<Port>);

/// How an encrypted packet has arrived.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Origin {
    /// As a datagram.
    Direct {
        /// Position of the link.
        link: usize,
        /// Port of this node.
        port: Port,
        /// Source address, if known.
        source: Option<IpAddr>,
    },
    /// Inside the envelope of another member.
    Relayed,
}

/// A change of the network that the caller must apply or report.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Change {
    /// Datagrams for the node must go to another address from now on.
    Moved {
        /// Position of the link.
        link: usize,
        /// The node that has moved.
        node: NodeId,
        /// Its new address.
        to: IpAddr,
    },
    /// A fault of one path was confirmed, or has ended.
    Path {
        /// Position of the link.
        link: usize,
        /// The node at the other end.
        node: NodeId,
        /// The fault or its end.
        change: PathChange,
    },
    /// A link to a node has failed while another one works, or works again.
    Link {
        /// Position of the link.
        link: usize,
        /// The node at the other end.
        node: NodeId,
        /// Whether the link works.
        up: bool,
    },
    /// Packets to a node go through another member, or arrive directly again.
    Detour {
        /// The node at the other end.
        node: NodeId,
        /// The member that relays the packets; `None` if the path works again.
        via: Option<NodeId>,
    },
}

/// Encryption, links, paths and relaying of one node.
#[derive(Debug)]
pub struct Transport<C = Portable> {
    /// Links, paths and relays: their configuration, timers and status.
    pub links: Links,
    /// Keys, epochs and replay protection.
    pub seal: Seal<C>,
    /// The packet that was last encrypted for unicast; empty if that failed.
    datagram: BytesMut,
    /// The time of [`Transport::set_time`], and its value when a packet was last encrypted.
    now: Instant,
    last_sent: Instant,
}

impl<C: Cipher> Transport<C> {
    /// Joins the links and the encryption of one node.
    #[must_use]
    pub fn new(links: Links, seal: Seal<C>) -> Self {
        let now = Instant::ORIGIN;
        Self { links, seal, datagram: BytesMut::new(), now, last_sent: now }
    }

    // -- receiving --------------------------------------------------------------------------

    /// Decrypts and authenticates a packet. A sender that may be stale gets a challenge or a
    /// restart request.
    ///
    /// # Errors
    /// As for [`Seal::open_at`].
    pub fn open(
        &mut self,
        now: Instant,
        origin: Origin,
        packet: BytesMut,
        network: &mut impl Network,
    ) -> Result<Opened, SealError> {
        let Origin::Direct { link, source, .. } = origin else {
            return self.seal.open_at(packet, Arrival { now, source: None });
        };
        let opened = self.seal.open_at(packet, Arrival { now, source });
        if let Err(
            why @ (SealError::Replayed { sender, .. }
            | SealError::OldBoot { sender, .. }
            | SealError::Challenge { sender, .. }
            | SealError::StaleSender { sender, .. }),
        ) = opened
            && let Some(nonce) = self.links.paths_mut(link).map(Paths::nonce)
            && let Some(reply) = self.seal.reply(now, &why, nonce)
        {
            let stored = Target::Node(sender, Port::Token);
            let to = source.map_or(stored, |source| Target::Address(sender, source));
            self.set_time(now);
            self.unicast(link, to, &reply, network);
        }
        opened
    }

    /// Processes a decrypted packet. Returns the packet for the ring, or `None` if it was a probe,
    /// a fragment or an envelope.
    pub fn receive(&mut self, now: Instant, origin: Origin, opened: Opened) -> Option<Bytes> {
        let Opened { from, bytes, .. } = opened;
        match origin {
            Origin::Direct { link, port, source } => {
                self.links.receive(now, link, PacketOrigin { from, source, port }, bytes)
            }
            Origin::Relayed => self.links.receive_relayed(now, from, bytes),
        }
    }

    /// Removes the next encrypted packet that arrived in an envelope. Its origin is
    /// [`Origin::Relayed`].
    pub fn next_relayed(&mut self) -> Option<BytesMut> {
        self.links.next_relayed().map(BytesMut::from)
    }

    // -- sending ----------------------------------------------------------------------------

    /// Sets the time for the packets that are sent next.
    pub fn set_time(&mut self, now: Instant) {
        self.links.set_time(now);
        self.now = now;
    }

    /// Encrypts and sends a packet of the ring, marked with its [`crate::Ring::attempt`]. Returns
    /// the links that carry it. Relayed copies follow in [`Transport::poll`].
    pub fn send(
        &mut self,
        to: Destination,
        packet: &[u8],
        attempt: Attempt,
        network: &mut impl Network,
    ) -> LinkSet {
        let links = self.links.select(to, packet, attempt);
        match to {
            Destination::Everyone => {
                self.multicast(links, packet, network);
                for link in links.iter() {
                    for node in self.links.copies(link, links, packet.len()) {
                        self.send_fragments(link, (node, None), packet, network);
                    }
                }
            }
            Destination::Node(node) => self.send_to(links, (node, None), packet, network),
            Destination::Fallback(node) => {
                self.send_to(links, (node, Some(Port::Data)), packet, network);
            }
        }
        links
    }

    /// Sends pending probes and relayed packets, up to the next change. Returns that change.
    pub fn poll(&mut self, network: &mut impl Network) -> Option<Change> {
        loop {
            let action = self.links.poll()?;
            network.observe(&action);
            match action {
                Action::Path(link, paths::Action::ProbeAll(probe)) => {
                    self.multicast([link].into_iter().collect(), &probe, network);
                }
                Action::Path(link, paths::Action::Probe(node, port, probe)) => {
                    self.unicast(link, Target::Node(node, port), &probe, network);
                }
                Action::Path(link, paths::Action::ProbeAt(node, address, probe)) => {
                    self.unicast(link, Target::Address(node, address), &probe, network);
                }
                Action::Relay { envelopes, packet } => {
                    self.encrypt(&packet, network);
                    let content = self.datagram.split();
                    for (neighbour, header) in envelopes {
                        self.forward(neighbour, &[&header, &content[..]].concat(), network);
                    }
                }
                Action::Forward(neighbour, packet) => self.forward(neighbour, &packet, network),
                Action::Path(link, paths::Action::Moved(node, to)) => {
                    return Some(Change::Moved { link, node, to });
                }
                Action::Path(link, paths::Action::Report(node, change)) => {
                    return Some(Change::Path { link, node, change });
                }
                Action::Report { link, node, up } => return Some(Change::Link { link, node, up }),
                Action::Detour { node, via } => return Some(Change::Detour { node, via }),
            }
        }
    }

    fn forward(&mut self, neighbour: NodeId, packet: &[u8], network: &mut impl Network) {
        self.send_to(self.links.links_to_relay(neighbour), (neighbour, None), packet, network);
    }

    /// Sends a packet to one node over these links.
    fn send_to(
        &mut self,
        links: LinkSet,
        (node, port): Receiver,
        packet: &[u8],
        network: &mut impl Network,
    ) {
        let mut is_encrypted = false;
        for link in links.iter() {
            if !self.links.paths(link).is_some_and(|paths| paths.is_unrestricted(packet.len())) {
                self.send_fragments(link, (node, port), packet, network);
                is_encrypted = false;
                continue;
            }
            if !is_encrypted || is_answer(packet) {
                is_encrypted = self.encrypt(packet, network);
            }
            if is_encrypted {
                let to = Target::Node(node, port.unwrap_or(Port::Token));
                network.unicast(link, to, &self.datagram);
            }
        }
    }

    /// Sends a packet over a path with restrictions, in fragments if it exceeds the path MTU.
    fn send_fragments(
        &mut self,
        link: usize,
        (node, port): Receiver,
        packet: &[u8],
        network: &mut impl Network,
    ) {
        let Some(paths) = self.links.paths_mut(link) else { return };
        let to = Target::Node(node, port.unwrap_or_else(|| paths.port(node)));
        for fragment in paths.fragment(node, packet) {
            self.unicast(link, to, &fragment, network);
        }
    }

    fn multicast(&mut self, links: LinkSet, packet: &[u8], network: &mut impl Network) {
        self.renew_epoch(network);
        network.multicast(links, |buffer| append(&mut self.seal, packet, buffer));
    }

    fn unicast(&mut self, link: usize, to: Target, packet: &[u8], network: &mut impl Network) {
        if self.encrypt(packet, network) {
            network.unicast(link, to, &self.datagram);
        }
    }

    /// Encrypts a packet into `datagram`. Returns whether that succeeded.
    fn encrypt(&mut self, packet: &[u8], network: &mut impl Network) -> bool {
        self.renew_epoch(network);
        self.datagram.clear();
        append(&mut self.seal, packet, &mut self.datagram);
        !self.datagram.is_empty()
    }

    /// Called before each encryption. Renews the epoch if there was a pause.
    fn renew_epoch(&mut self, network: &mut impl Network) {
        if self.now.since(core::mem::replace(&mut self.last_sent, self.now)) >= EPOCH_IDLE_TIME {
            self.seal.renew(network.random(self.now));
        }
    }
}

/// Appends the encrypted packet to a buffer.
fn append<C: Cipher>(seal: &mut Seal<C>, packet: &[u8], buffer: &mut BytesMut) {
    if let Err(error) = seal.seal(packet, buffer) {
        // Happens only after 2^64 packets, or for a packet that the ring never creates.
        tracing::error!(target: "TOTEM", "packet of {} bytes not sent: {error}", packet.len());
    }
}

#[cfg(test)]
mod tests;
