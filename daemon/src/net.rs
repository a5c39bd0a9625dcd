//! Encrypted UDP transport between the nodes: sockets, redundant links, transports (multicast,
//! broadcast, unicast) and address changes.
//!
//! Each link has two sockets, so that tokens and data can be read in the order that the ring
//! requests. Data arrives at the configured port and tokens at the port below it. All packets are
//! sent from the token socket, which is bound to the address of this node. [`totem::Transport`]
//! encrypts them, and selects links and relays.
//!
//! Multicast frames are collected and sent in one system call. A unicast packet first flushes the
//! frames before it, so the order on the wire is the order of the ring's outputs.
//!
//! Only authenticated packets of this cluster reach the ring ([`totem::seal`]). Network errors are
//! counted or logged, and never stop the node.

mod adapter;
pub mod address;
mod address_changes;
mod admission;
mod arrangement;
mod batch;
mod binding;
mod broadcast;
pub mod cipher;
mod epoll;
pub mod errors;
pub(crate) mod host_addresses;
pub(crate) mod identity;
mod interfaces;
mod keys;
mod link;
mod multicast;
mod netlink;
mod outsiders;
mod path_discovery;
mod receive;
mod receive_statistics;
mod route;
mod sending;
mod socket;
mod traffic;
mod transmit;
mod unicast;

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use nix::errno::Errno;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::io::unix::AsyncFd;
use tokio::io::{Interest, Ready};
use totem::links::{LinkSet, Links, RelayPeers, Relayed};
use totem::paths::{Paths, Port};
use totem::seal::{Refusals, Seal};
use totem::{Instant, NodeId, NodeSet};
use tracing::info;

use self::address::Addresses;
use self::admission::Admission;
use self::batch::Burst;
use self::binding::Binding;
use self::cipher::Quick;
use self::epoll::{LinkPoller, Waiting};
use self::errors::NetError;
use self::identity::Identity;
pub use self::link::LinkConfig;
use self::link::{Link, RegisteredSocket, readable};
use self::netlink::Netlink;
pub(crate) use self::outsiders::OutsiderEvent;
use self::outsiders::Outsiders;
pub use self::path_discovery::{PathEvent, Row};
use self::receive::{BATCH, Batch, Receiver, Sealed};
pub(crate) use self::receive_statistics::Limiter;
pub use self::receive_statistics::Received;
use self::receive_statistics::{Receiving, Which};
use self::socket::Socket;
pub use self::transmit::Sent;
use crate::stack::{Adapter, Inbound};
pub use crate::transport::Transport;

/// Event for the ring.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Arrival {
    /// A decrypted and authenticated packet.
    Packet {
        /// The sender.
        from: NodeId,
        /// The plain packet.
        bytes: Bytes,
    },
    /// An ICMP error: the ports of this node are closed. Only a hint, because it can be forged.
    Refused(NodeId),
    /// Another node has seen newer packets of this node and rejects the current ones. This node
    /// must restart its protocol state with an epoch above this one.
    Outdated(u64),
}

/// How to check whether a socket is readable.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Look {
    /// Call the kernel each time. On a busy ring a token may have arrived since the last event.
    Eager,
    /// Trust the last event of the reactor. On an idle ring most system calls would find nothing.
    Calm,
}

/// Sockets of a transport, and the destinations of a multicast packet.
#[derive(Debug)]
struct Ports {
    data: Socket,
    token: Socket,
    /// Receives unicast packets at the data port, if the data socket does not.
    aside: Option<Socket>,
    everyone: Vec<SocketAddr>,
}

/// Network interface of one node.
#[derive(Debug)]
pub struct Net {
    /// The configured links. There is always a first link.
    links: Vec<Link>,
    transport: totem::Transport<Quick>,
    /// Sockets of all links except the first.
    bundle: Option<LinkPoller>,
    /// Whether the sockets of the other links are read before those of the first link.
    turn: bool,
    /// Whether the `aside` socket of the first link may be readable.
    aside_ready: bool,
    burst: Burst,
    /// Links that will carry the collected frames.
    burst_links: LinkSet,
    receiver: Receiver,
    arrived: VecDeque<Sealed>,
    /// Link and port where these packets arrived.
    port: (usize, Port),
    inward: Receiving,
    /// Socket that the last read has emptied, if the reactor has not run since.
    emptied: Option<(usize, Which)>,
    identity: Identity,
    admission: Admission,
    outsiders: Outsiders,
    netlink: Option<AsyncFd<Netlink>>,
    interfaces_changed: bool,
    binding: Binding,
    /// Largest plain packet on the first link, in bytes.
    largest: usize,
    events: VecDeque<PathEvent>,
    /// Whether the state of the links may have changed.
    judged: bool,
    /// Differentiated services code point of all packets.
    dscp: u8,
    follows_cluster_id: bool,
    /// Whether the installed ring has no other member.
    is_alone: bool,
}

impl Net {
    /// Opens the sockets of the first link, for plain packets of at most `largest` bytes. Must be
    /// called inside a tokio runtime.
    ///
    /// # Errors
    /// The port is in use, no interface has the address, or a system call failed.
    pub fn open(
        addresses: Addresses,
        transport: Transport,
        seal: Seal<Quick>,
        largest: usize,
    ) -> Result<Self, NetError> {
        let first = Link::open(LinkConfig { addresses, transport }, None)?;
        if let Some(sockets) = &first.sockets {
            let (data, token) = (sockets.data.socket(), sockets.token.socket());
            if !data.coalesce() {
                info!(target: "TOTEM", "no UDP_GRO in this kernel, receiving packets one by one");
            }
            info!(target: "TOTEM", "data at {}, tokens at {}", data.at(), token.at());
        }
        let addresses = &first.config.addresses;
        let mut paths = Paths::new(addresses.me(), path_discovery::salt()?, largest);
        paths.set_nodes(&addresses.nodes());
        let mut net = Self {
            links: vec![first],
            transport: totem::Transport::new(Links::new(paths), seal),
            bundle: None,
            turn: false,
            aside_ready: false,
            burst: Burst::default(),
            burst_links: LinkSet::NONE,
            receiver: Receiver::new(),
            arrived: VecDeque::new(),
            port: (0, Port::Data),
            inward: Receiving::default(),
            emptied: None,
            identity: Identity::default(),
            admission: Admission::default(),
            outsiders: Outsiders::default(),
            netlink: path_discovery::netlink(),
            interfaces_changed: false,
            binding: Binding::default(),
            largest,
            events: VecDeque::new(),
            judged: false,
            dscp: 0,
            follows_cluster_id: false,
            is_alone: true,
        };
        net.update_expected_addresses();
        Ok(net)
    }

    fn first(&self) -> &Link {
        self.links.first().expect("there is always one")
    }

    /// Known addresses of the nodes on the first link.
    #[must_use]
    pub fn addresses(&self) -> &Addresses {
        &self.first().config.addresses
    }

    /// Changes the addresses of the nodes on the first link. Frames that were collected before are
    /// sent to the old addresses.
    pub fn readdress(&mut self, addresses: Addresses) {
        self.flush();
        self.transport.links.set_nodes(0, &addresses.nodes());
        if let Some(link) = self.links.first_mut() {
            link.readdress(addresses);
        }
        self.update_expected_addresses();
        self.bind_links();
    }

    /// Tells the replay protection the expected addresses of each node: the configured ones on the
    /// first link, and on the others also those that the nodes have been seen at.
    fn update_expected_addresses(&mut self) {
        let mut homes: BTreeMap<NodeId, Vec<IpAddr>> = BTreeMap::new();
        for (node, address) in self.first().config.addresses.configured() {
            homes.entry(node).or_default().push(address);
        }
        for link in self.links.iter().skip(1) {
            for (&node, &address) in link.config.addresses.known() {
                homes.entry(node).or_default().push(address);
            }
        }
        self.transport.seal.set_addresses(homes);
        self.transport.seal.expect_redundant(self.links.len() > 1);
    }

    /// Sets the members of the current ring.
    pub fn set_members(&mut self, members: &NodeSet) {
        self.transport.seal.set_members(members);
        self.admission.set_members(members);
        self.is_alone = members.len() <= 1;
    }

    /// Sets whether this node runs inside a program, whose peers may have ports of their own.
    pub(crate) const fn set_embedded(&mut self, is_embedded: bool) {
        self.inward.is_embedded = is_embedded;
    }

    /// Sets the nodes that relay packets for each other.
    pub fn set_relay_peers(&mut self, peers: RelayPeers) {
        self.transport.links.set_relay_peers(peers);
    }

    /// Waits until [`Net::fetch`] may have something to read. Cancel safe.
    pub async fn ready(&mut self) {
        // The reactor may report new events from here on.
        self.emptied = None;
        let Self { links, netlink, bundle, inward, aside_ready, interfaces_changed, .. } = self;
        let sockets = links.first().and_then(|link| link.sockets.as_ref());
        tokio::select! {
            biased;
            refused = token_ready(sockets.map(|it| &it.token)) => inward.errors |= refused,
            () = readable(sockets.map(|it| &it.data)) => {}
            () = readable(sockets.and_then(|it| it.aside.as_ref())) => *aside_ready = true,
            () = bundle_ready(bundle.as_ref()) => {}
            () = path_discovery::changed(netlink.as_ref()) => *interfaces_changed = true,
        }
    }

    /// Blocks the thread until [`Net::fetch`] has something to read, at most for `span`.
    pub fn wait(&self, span: Duration) {
        let Some(sockets) = &self.first().sockets else { return };
        let [data, token] = [&sockets.data, &sockets.token]
            .map(|watched| PollFd::new(watched.socket(), PollFlags::IN));
        let nanos = i64::try_from(span.as_nanos()).unwrap_or(i64::MAX);
        let second = 1_000_000_000;
        let span = Timespec { tv_sec: nanos / second, tv_nsec: nanos % second };
        // The result does not matter: the next read finds any data.
        let _ = match &self.bundle {
            None => poll(&mut [data, token], Some(&span)),
            Some(bundle) => {
                poll(&mut [data, token, PollFd::new(bundle, PollFlags::IN)], Some(&span))
            }
        };
    }

    /// Reads one batch. The priority rule of the accelerated ring determines whether tokens or data
    /// are read first; the other socket is read only if the first one is empty. Returns whether
    /// [`Net::next`] has an event.
    pub fn fetch(&mut self, token_first: bool, look: Look, now: Instant) -> bool {
        if self.inward.errors {
            self.inward.errors = false;
            self.note_refusals(0);
        }
        for at in 0..self.links.len() {
            if self.links.get_mut(at).is_some_and(|link| link.transmitter.take_refusals()) {
                self.note_refusals(at);
            }
        }
        if std::mem::take(&mut self.interfaces_changed) {
            self.follow_interfaces();
        }
        if self.aside_ready {
            self.read(0, Which::Aside, look, now);
        }
        let order =
            if token_first { [Which::Token, Which::Data] } else { [Which::Data, Which::Token] };
        let others = self.others();
        // Alternates between the first link and the others, so that a busy link cannot starve them.
        self.turn = !self.turn && !others.is_empty();
        for which in order {
            let of_others =
                others.iter().filter(|it| (it.which == Which::Token) == (which == Which::Token));
            let of_others = of_others.map(|it| (it.link, it.which));
            let own = std::iter::once((0, which));
            let (first, last) = if self.turn { (None, Some(own)) } else { (Some(own), None) };
            for (link, which) in
                first.into_iter().flatten().chain(of_others).chain(last.into_iter().flatten())
            {
                if self.arrived.is_empty() {
                    self.read(link, which, look, now);
                }
            }
        }
        !self.arrived.is_empty() || !self.inward.refused.is_empty()
    }

    /// Readable sockets of the other links.
    fn others(&mut self) -> Vec<Waiting> {
        let Some(bundle) = &mut self.bundle else { return Vec::new() };
        let waiting = bundle.waiting();
        for it in waiting.iter().filter(|it| it.error) {
            self.note_refusals(it.link);
        }
        waiting
    }

    /// Returns the next event. Rejected packets are dropped, counted, and logged with a rate limit.
    pub fn next(&mut self, now: Instant) -> Option<Arrival> {
        if let Some(node) = self.inward.refused.pop_front() {
            return Some(Arrival::Refused(node));
        }
        loop {
            match self.next_packet(now)? {
                Inbound::Packet { from, bytes } => return Some(Arrival::Packet { from, bytes }),
                Inbound::Outdated(above) => {
                    if let Some(above) = self.outdated(now, above) {
                        return Some(Arrival::Outdated(above));
                    }
                }
            }
        }
    }

    /// Statistics of sent packets, summed over all links.
    #[must_use]
    pub fn sent(&self) -> Sent {
        self.links.iter().map(|link| *link.transmitter.sent()).sum()
    }

    /// Statistics of received packets.
    #[must_use]
    pub const fn received(&self) -> &Received {
        &self.inward.received
    }

    /// Counters of relayed packets.
    #[must_use]
    pub const fn relayed(&self) -> Relayed {
        self.transport.links.relayed()
    }

    /// Statistics of rejected packets.
    #[must_use]
    pub const fn refused(&self) -> &Refusals {
        self.transport.seal.refused()
    }

    fn read(&mut self, at: usize, which: Which, look: Look, now: Instant) {
        let most = if which == Which::Token { 4 } else { BATCH };
        let emptied = look == Look::Calm && self.emptied == Some((at, which));
        let Self { links, receiver, arrived, inward, .. } = self;
        let sockets = links.get(at).and_then(|link| link.sockets.as_ref());
        let Some(watched) = sockets.and_then(|sockets| sockets.of(which)) else { return };
        self.port = match which {
            Which::Data => (at, Port::Data),
            Which::Token | Which::Aside => (at, Port::Token),
        };
        let mut asked = false;
        let ready = match watched {
            RegisteredSocket::Alone(socket) => socket.try_io(Interest::READABLE, |socket| {
                asked = true;
                if emptied {
                    // Clears the readiness without a system call. The reactor reports data that has
                    // arrived since.
                    return Err(io::ErrorKind::WouldBlock.into());
                }
                attempt(receiver, inward, socket, most, &mut *arrived)
            }),
            RegisteredSocket::Bundled(_) => Err(io::ErrorKind::WouldBlock.into()),
        };
        // The readiness may be outdated: the reactor runs only between events, and a token may have
        // arrived since.
        let further = matches!(watched, RegisteredSocket::Bundled(_));
        let result = match ready {
            Err(_) if !asked && (look == Look::Eager || further) => {
                attempt(receiver, inward, watched.socket(), most, arrived)
            }
            result => result,
        };
        if (at, which) == (0, Which::Aside) {
            self.aside_ready = result.is_ok();
        }
        if let Ok(batch) = result {
            self.emptied = batch.last.then_some((at, which));
            self.inward.note(at, which, batch, now);
        }
    }

    /// Reads the ICMP errors of the packets that were sent on a link.
    fn note_refusals(&mut self, at: usize) {
        let Some(link) = self.links.get(at) else { return };
        let Some(sockets) = &link.sockets else { return };
        // A node may listen at the data port only for multicast, so a closed data port proves
        // nothing.
        let most = match link.config.transport {
            Transport::Unicast => u16::MAX,
            Transport::Multicast { .. } | Transport::Broadcast => {
                link.config.addresses.token_port()
            }
        };
        for address in errors::refusals(sockets.token.socket(), most) {
            self.inward.received.refused += 1;
            if let Some(node) = link.config.addresses.node_at(address.ip(), address.port())
                && self.transport.links.refused(at, node)
                && !self.inward.refused.contains(&node)
            {
                self.inward.refused.push_back(node);
            }
        }
    }
}

impl Transport {
    /// Opens the sockets. With `replacing`, older sockets of this process may have the same
    /// addresses.
    fn open(self, addresses: &Addresses, replacing: bool) -> Result<Ports, NetError> {
        match self {
            Self::Multicast { group, ttl } => multicast::open(addresses, group, ttl, replacing),
            Self::Broadcast => broadcast::open(addresses, replacing),
            Self::Unicast => unicast::open(addresses, replacing),
        }
    }
}

/// Waits until a token socket is readable or has an ICMP error. Returns `true` for an error.
async fn token_ready(token: Option<&RegisteredSocket>) -> bool {
    let Some(RegisteredSocket::Alone(token)) = token else { return std::future::pending().await };
    let both = Interest::READABLE | Interest::ERROR;
    match token.ready(both).await {
        Ok(mut guard) if guard.ready().is_error() => {
            guard.clear_ready_matching(Ready::ERROR);
            true
        }
        Ok(_) | Err(_) => false,
    }
}

/// Waits until a socket of another link is readable.
async fn bundle_ready(bundle: Option<&LinkPoller>) {
    match bundle {
        Some(bundle) => bundle.ready().await,
        None => std::future::pending().await,
    }
}

/// Registers a socket with the reactor for reading only. An interest in writing would wake the node
/// for each packet that the network card has sent.
fn watch(socket: Socket, which: Which) -> Result<AsyncFd<Socket>, NetError> {
    let at = socket.at();
    let interest = match which {
        Which::Token => Interest::READABLE | Interest::ERROR,
        Which::Data | Which::Aside => Interest::READABLE,
    };
    #[expect(
        deprecated,
        reason = "the replacement is unsafe, for descriptors that may be closed or replaced while \
                  they are registered; a `Socket` owns its descriptor and never passes it on"
    )]
    AsyncFd::with_interest(socket, interest).map_err(|source| NetError::Socket {
        what: "watch the socket",
        at,
        source,
    })
}

/// Reads a socket once. Every error counts as "would block" and so ends the readiness, because a
/// permanent error would otherwise cause a busy loop.
fn attempt(
    receiver: &mut Receiver,
    inward: &mut Receiving,
    socket: &Socket,
    most: usize,
    arrived: &mut VecDeque<Sealed>,
) -> io::Result<Batch> {
    inward.received.calls += 1;
    let result = match receiver.read(socket, most, arrived) {
        // This is the error of an earlier send. Received data can be read after it.
        Err(Errno::ECONNREFUSED) => {
            inward.errors = true;
            receiver.read(socket, most, arrived)
        }
        result => result,
    };
    result.map_err(|errno| {
        inward.received.failed += u64::from(errno != Errno::EAGAIN);
        io::Error::from(io::ErrorKind::WouldBlock)
    })
}

#[cfg(test)]
pub(crate) mod tests;
