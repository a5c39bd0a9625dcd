//! One link: the sockets of this node in one network, and the addresses of the other nodes there.
//!
//! Sockets must be reopened when their interface disappears or the address moves to another one.
//! The old sockets report no error, but multicast neither leaves nor arrives.

use std::io;
use std::net::SocketAddr;

use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use totem::NodeId;
use totem::paths::Port;

use super::address::Addresses;
use super::epoll::LinkPoller;
use super::errors::NetError;
use super::receive_statistics::Which;
use super::socket::Socket;
use super::traffic::Traffic;
use super::transmit::Transmitter;
use super::{Ports, Transport, interfaces, watch};

/// Configuration of a link.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LinkConfig {
    pub addresses: Addresses,
    pub transport: Transport,
}

impl LinkConfig {
    /// Whether both configurations can use the same sockets of this node.
    pub(super) fn shares_sockets(&self, other: &Self) -> bool {
        let at = |config: &Self| {
            let addresses = &config.addresses;
            (addresses.own(), addresses.zone().cloned(), addresses.port(), config.transport)
        };
        at(self) == at(other)
    }

    /// Overhead of a packet on the wire in bytes: IP and UDP headers, and encryption.
    pub(super) const fn headers(&self) -> usize {
        let ip = if self.addresses.own().is_ipv4() { 20 } else { 40 };
        ip + 8 + totem::seal::OVERHEAD
    }
}

/// Sockets, addresses and state of a link.
#[derive(Debug)]
pub(super) struct Link {
    pub(super) config: LinkConfig,
    /// `None` if this node has never had its address on this link.
    pub(super) sockets: Option<Sockets>,
    pub(super) transmitter: Transmitter,
    /// Index of the interface with the address of this node.
    pub(super) interface: u32,
    /// Whether no interface has the address.
    pub(super) away: bool,
    /// Whether packets are sent over that interface regardless of the routing table.
    pub(super) bound: bool,
    pub(super) traffic: Traffic,
}

/// Open sockets, and the destinations of a multicast packet.
#[derive(Debug)]
pub(super) struct Sockets {
    pub(super) data: RegisteredSocket,
    pub(super) token: RegisteredSocket,
    pub(super) aside: Option<RegisteredSocket>,
    pub(super) everyone: Vec<SocketAddr>,
}

/// A socket that is registered for events.
#[derive(Debug)]
pub(super) enum RegisteredSocket {
    /// Registered with the reactor. Used for the first link.
    Alone(AsyncFd<Socket>),
    /// Registered with the epoll instance of all other links.
    Bundled(Socket),
}

impl RegisteredSocket {
    fn into_socket(self) -> Socket {
        match self {
            Self::Alone(socket) => socket.into_inner(),
            Self::Bundled(socket) => socket,
        }
    }

    pub(super) fn socket(&self) -> &Socket {
        match self {
            Self::Alone(socket) => socket.get_ref(),
            Self::Bundled(socket) => socket,
        }
    }
}

/// Where to register new sockets: an epoll instance with the link number, or the reactor if `None`.
pub(super) type Watcher<'a> = Option<(&'a LinkPoller, usize)>;

impl Link {
    /// Opens the sockets.
    pub(super) fn open(mut config: LinkConfig, watcher: Watcher<'_>) -> Result<Self, NetError> {
        let interface = interfaces::index_of(&config.addresses).unwrap_or(0);
        config.addresses = config.addresses.with_scope(interface);
        let sockets = Some(Sockets::open(&config, false, watcher)?);
        Ok(Self { sockets, interface, away: false, ..Self::closed(config) })
    }

    /// A link without sockets, because this node has no address there yet.
    pub(super) fn closed(config: LinkConfig) -> Self {
        let (transmitter, traffic) = (Transmitter::new(), Traffic::default());
        Self { config, sockets: None, transmitter, interface: 0, away: true, bound: false, traffic }
    }

    /// Reopens the sockets on this interface. The old ones remain in use if that fails.
    pub(super) fn reopen(&mut self, interface: u32, watcher: Watcher<'_>) -> Result<(), NetError> {
        let before = self.config.addresses.clone();
        self.config.addresses = before.clone().with_scope(interface);
        self.allow_replacement(true);
        match Sockets::open(&self.config, true, watcher) {
            Ok(sockets) => {
                self.sockets = Some(sockets);
                self.transmitter.forget_paths();
                (self.interface, self.away) = (interface, false);
                Ok(())
            }
            Err(why) => {
                self.allow_replacement(false);
                self.config.addresses = before;
                Err(why)
            }
        }
    }

    /// Registers the open sockets elsewhere, because the link has another position now.
    pub(super) fn watch_by(&mut self, watcher: Watcher<'_>) -> Result<(), NetError> {
        let Some(Sockets { data, token, aside, everyone }) = self.sockets.take() else {
            return Ok(());
        };
        let (data, token) = (data.into_socket(), token.into_socket());
        let ports =
            Ports { data, token, aside: aside.map(RegisteredSocket::into_socket), everyone };
        let watched = Sockets::watch(ports, watcher);
        self.away |= watched.is_err();
        self.sockets = Some(watched?);
        Ok(())
    }

    fn allow_replacement(&self, gives: bool) {
        let Some(Sockets { data, token, aside, .. }) = &self.sockets else { return };
        for watched in [Some(data), Some(token), aside.as_ref()].into_iter().flatten() {
            watched.socket().allow_replacement(gives);
        }
    }

    /// Replaces the addresses of the nodes.
    pub(super) fn readdress(&mut self, addresses: Addresses) {
        self.config.addresses = addresses;
        self.update_addresses();
    }

    /// Updates everything that depends on the addresses.
    pub(super) fn update_addresses(&mut self) {
        if let Some(sockets) = &mut self.sockets
            && self.config.transport == Transport::Unicast
        {
            sockets.everyone = self.config.addresses.peers();
        }
        self.transmitter.forget_paths();
    }

    /// Address and port of a node.
    pub(super) fn at(&self, node: NodeId, port: Port) -> Option<SocketAddr> {
        match port {
            Port::Token => self.config.addresses.token_of(node),
            Port::Data => self.config.addresses.data_of(node),
        }
    }

    /// Sends an encrypted packet to one address.
    pub(super) fn send(&mut self, sealed: &[u8], to: SocketAddr) {
        if let Some(sockets) = &self.sockets {
            self.transmitter.one(sockets.token.socket(), sealed, to);
        }
    }
}

impl Sockets {
    fn open(config: &LinkConfig, replacing: bool, watcher: Watcher<'_>) -> Result<Self, NetError> {
        let ports = config.transport.open(&config.addresses, replacing)?;
        ports.data.coalesce();
        ports.token.report_refusals();
        Self::watch(ports, watcher)
    }

    fn watch(ports: Ports, watcher: Watcher<'_>) -> Result<Self, NetError> {
        let Ports { data, token, aside, everyone } = ports;
        let watched = |socket: Socket, which| match watcher {
            None => watch(socket, which).map(RegisteredSocket::Alone),
            Some((bundle, link)) => {
                let at = socket.at();
                let refused =
                    |source: io::Error| NetError::Socket { what: "watch the socket", at, source };
                bundle.add(&socket, link, which).map_err(refused)?;
                Ok(RegisteredSocket::Bundled(socket))
            }
        };
        Ok(Self {
            data: watched(data, Which::Data)?,
            token: watched(token, Which::Token)?,
            aside: aside.map(|aside| watched(aside, Which::Aside)).transpose()?,
            everyone,
        })
    }

    pub(super) const fn of(&self, which: Which) -> Option<&RegisteredSocket> {
        match which {
            Which::Data => Some(&self.data),
            Which::Token => Some(&self.token),
            Which::Aside => self.aside.as_ref(),
        }
    }
}

/// Waits until a socket is readable. Never returns if it is not registered with the reactor.
pub(super) async fn readable(watched: Option<&RegisteredSocket>) {
    match watched {
        Some(RegisteredSocket::Alone(socket)) => drop(socket.ready(Interest::READABLE).await),
        Some(RegisteredSocket::Bundled(_)) | None => std::future::pending().await,
    }
}
