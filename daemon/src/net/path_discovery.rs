//! Applies and reports the changes that [`totem::Transport`] finds, and keeps the sockets of each
//! link on the interface that has the address of this node.
//!
//! Sockets are reopened when an interface or address was removed, even if it is back already. The
//! old ones would report no error, but receive no multicast.

use std::io;
use std::net::{IpAddr, SocketAddr};

use rustix::rand::{GetRandomFlags, getrandom};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use totem::paths::{PathChange, PathStatus};
use totem::transport::Change;
use totem::{Instant, NodeId};
use tracing::{info, warn};

use super::errors::NetError;
use super::identity::IdentityProblem;
use super::netlink::{Changes, Netlink};
use super::{Net, Transport, interfaces};

/// Maximum number of queued events. Further ones are dropped.
const MAX_EVENTS: usize = 256;

/// State of the path to one node on one link.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Row {
    /// Link number.
    pub link: usize,
    /// Whether new frames use this link.
    pub carries: bool,
    /// Whether the link to this node has failed while another one works.
    pub dead: bool,
    /// Address of this node on the link.
    pub here: IpAddr,
    /// Address of the other node on the link, if known.
    pub there: Option<IpAddr>,
    /// MTU, round-trip time and other measurements.
    pub way: PathStatus,
    /// The member that relays packets to the node, because no link reaches it.
    pub via: Option<NodeId>,
}

/// Change on the path to a node, for the operator.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PathEvent {
    /// The path has changed, for example its MTU or the reachability by multicast.
    Way {
        node: NodeId,
        /// Link number.
        link: usize,
        /// The change. Sizes are those of whole IP packets in bytes.
        news: PathChange,
        /// Data port. The token port is the one below it.
        port: u16,
        /// Whether the transport is unicast.
        unicast: bool,
    },
    /// One of several links to the node has failed or works again.
    Link {
        node: NodeId,
        /// Link number.
        link: usize,
        /// Whether the link works.
        up: bool,
        /// Address of this node on the link, and that of the other node.
        between: (IpAddr, Option<IpAddr>),
    },
    /// Packets to the node do not arrive directly and go through another member, or they arrive
    /// again.
    Detour {
        node: NodeId,
        /// The member that relays the packets; `None` if the path works again.
        via: Option<NodeId>,
    },
    /// The node has moved to another address.
    Moved {
        node: NodeId,
        /// Previous address.
        from: IpAddr,
        /// New address.
        to: IpAddr,
    },
    /// The node id is used by two hosts, or the node is stale.
    Identity {
        node: NodeId,
        /// Source address of the packets.
        at: IpAddr,
        trouble: IdentityProblem,
    },
}

/// Random bytes for the nonces of probes.
pub(super) fn salt() -> Result<u64, NetError> {
    let mut salt = [0; 8];
    getrandom(&mut salt, GetRandomFlags::empty())
        .map_err(|errno| NetError::Random(io::Error::from(errno)))?;
    Ok(u64::from_ne_bytes(salt))
}

/// Opens a netlink socket, if permitted.
pub(super) fn netlink() -> Option<AsyncFd<Netlink>> {
    #[expect(
        deprecated,
        reason = "as for the sockets: the descriptor is owned and never passed on"
    )]
    let kernel = Netlink::open().and_then(|it| AsyncFd::with_interest(it, Interest::READABLE));
    kernel
        .inspect_err(|why| {
            warn!(target: "TOTEM", "no netlink socket, interface changes will be detected late: \
                                    {why}");
        })
        .ok()
}

/// Waits until interfaces or addresses have changed.
pub(super) async fn changed(netlink: Option<&AsyncFd<Netlink>>) {
    match netlink {
        Some(netlink) => drop(netlink.ready(Interest::READABLE).await),
        None => std::future::pending().await,
    }
}

impl Net {
    /// Sends collected frames, and maintains links and paths. Returns the time of the next call.
    pub fn maintain_paths(&mut self, now: Instant) -> Instant {
        self.update_paths(now);
        self.transport.links.due()
    }

    pub(super) fn update_paths(&mut self, now: Instant) {
        if now >= self.transport.links.due() {
            for at in 0..self.links.len() {
                if self.netlink.is_none() || self.links.get(at).is_some_and(|link| link.away) {
                    self.reopen_if_moved(at, false);
                }
            }
        }
        self.confirm_warnings(now);
        self.judged |= self.transport.links.tick(now);
        while let Some(change) = {
            let (transport, mut outgoing) = self.split();
            transport.poll(&mut outgoing)
        } {
            self.apply(change);
        }
        self.flush();
    }

    fn apply(&mut self, change: Change) {
        match change {
            Change::Moved { link, node, to } => self.moved(link, node, to),
            Change::Detour { node, via } => self.report(PathEvent::Detour { node, via }),
            Change::Link { link, node, up } => {
                let Some(config) = self.links.get(link).map(|link| &link.config) else { return };
                let between = (config.addresses.own(), config.addresses.of(node));
                self.report(PathEvent::Link { node, link: self.number(link), up, between });
            }
            Change::Path { link, node, change: news } => {
                let Some(config) = self.links.get(link).map(|link| &link.config) else { return };
                let unicast = config.transport == Transport::Unicast;
                let is_inbound = matches!(
                    news,
                    PathChange::InboundMulticastLost | PathChange::InboundMulticastRestored
                );
                let receiver = if is_inbound { config.addresses.me() } else { node };
                let (port, headers) = (config.addresses.port_of(receiver), config.headers());
                let news = if let PathChange::MtuReduced(plain) = news {
                    PathChange::MtuReduced(plain + headers)
                } else {
                    news
                };
                self.report(PathEvent::Way { node, link: self.number(link), news, port, unicast });
            }
        }
    }

    /// Whether [`Net::rows`] may have changed since the last call.
    pub const fn take_judged(&mut self) -> bool {
        std::mem::replace(&mut self.judged, false)
    }

    /// Removes the next event for the operator.
    pub fn next_event(&mut self) -> Option<PathEvent> {
        self.events.pop_front()
    }

    /// Largest plain packet in bytes that reaches all nodes without fragmentation.
    #[must_use]
    pub fn path_mtu(&self) -> usize {
        self.transport.links.mtu()
    }

    /// State of the paths on the first link. The MTU is that of whole IP packets in bytes.
    pub fn path_states(&self) -> impl Iterator<Item = PathStatus> {
        let first = self.number(0);
        self.rows().take_while(move |row| row.link == first).map(|row| row.way)
    }

    /// State of the paths on all links.
    pub fn rows(&self) -> impl Iterator<Item = Row> {
        self.rows_by_position().map(|row| Row { link: self.number(row.link), ..row })
    }

    /// Like [`Net::rows`], with the positions of the links instead of their numbers.
    pub(super) fn rows_by_position(&self) -> impl Iterator<Item = Row> {
        (0..self.links.len()).flat_map(|at| self.rows_at(at))
    }

    fn rows_at(&self, link: usize) -> impl Iterator<Item = Row> {
        self.links.get(link).into_iter().flat_map(move |it| {
            let (addresses, headers) = (&it.config.addresses, it.config.headers());
            self.transport.links.status(link).map(move |way| Row {
                link,
                carries: self.transport.links.carries(link),
                dead: self.transport.links.is_dead(link, way.node),
                here: addresses.own(),
                there: addresses.of(way.node),
                via: self.transport.links.via(way.node),
                way: PathStatus { mtu: way.mtu + headers, ..way },
            })
        })
    }

    pub(super) fn report(&mut self, event: PathEvent) {
        if self.events.len() < MAX_EVENTS {
            self.events.push_back(event);
        }
    }

    /// Compares the source address of an authenticated packet with the stored address of its
    /// sender.
    pub(super) fn locate(&mut self, at: usize, node: NodeId, source: Option<SocketAddr>) {
        let Some((source, port)) = source.map(|it| (it.ip(), it.port())) else { return };
        let Some(link) = self.links.get_mut(at) else { return };
        match link.config.addresses.of(node) {
            Some(known) if known == source => {}
            Some(_) if link.config.addresses.is_pinned(node) => self.admission.request_lookup(node),
            Some(_) => {
                if let Some(paths) = self.transport.links.paths_mut(at) {
                    paths.note_source_address(node, source);
                }
            }
            None if link.config.addresses.is_found_by_name(node) => {
                self.admission.request_lookup(node);
            }
            None => {
                link.config.addresses.learn(node, source);
                if self.inward.is_embedded {
                    link.config.addresses.learn_port(node, port);
                }
                self.transport.links.set_nodes(at, &link.config.addresses.nodes());
                if at > 0 {
                    self.update_expected_addresses();
                }
            }
        }
    }

    pub(super) fn moved(&mut self, at: usize, node: NodeId, to: IpAddr) {
        self.flush();
        let Some(link) = self.links.get_mut(at) else { return };
        let Some(from) = link.config.addresses.relocate(node, to) else { return };
        link.update_addresses();
        self.report(PathEvent::Moved { node, from, to });
    }

    /// Reacts to changes of interfaces or addresses.
    pub(super) fn follow_interfaces(&mut self) {
        let Some(netlink) = &self.netlink else { return };
        let mut changes = Changes::default();
        let _ = netlink.try_io(Interest::READABLE, |netlink| -> io::Result<()> {
            changes = netlink.read();
            // Clears the readiness, because all notifications have been read.
            Err(io::ErrorKind::WouldBlock.into())
        });
        if changes.any {
            let lost = self.lost().next().is_some();
            self.judged |= lost;
            for at in 0..self.links.len() {
                let interface = self.links.get(at).map_or(0, |link| link.interface);
                self.reopen_if_moved(at, changes.may_be_removed(interface));
            }
            self.bind_links();
        }
    }

    /// Reopens the sockets of a link if the address of this node is on another interface than
    /// before, or was `gone` temporarily. The kernel removes multicast memberships in this case,
    /// and binds some sockets to an interface index.
    fn reopen_if_moved(&mut self, at: usize, gone: bool) {
        let number = self.number(at);
        let Some(link) = self.links.get_mut(at) else { return };
        let own = link.config.addresses.local().ip();
        let Some(interface) = interfaces::index_of(&link.config.addresses) else {
            if !std::mem::replace(&mut link.away, true) {
                warn!(
                    subsystem = "TOTEM",
                    link = number,
                    "no interface has {own}, the address of this node, any more: waiting for it",
                );
                self.use_link(at);
            }
            return;
        };
        if !gone && !link.away && interface == link.interface {
            return;
        }
        self.flush();
        let watcher = self.bundle.as_ref().filter(|_| at > 0).map(|bundle| (bundle, at));
        let Some(link) = self.links.get_mut(at) else { return };
        match link.reopen(interface, watcher) {
            Ok(()) => {
                info!(
                    subsystem = "TOTEM",
                    link = number,
                    "{own} is on an interface again: sockets reopened"
                );
                self.binding.forget();
            }
            // An IPv6 address is not usable immediately (duplicate address detection). The kernel
            // sends a notification when it is.
            Err(why) => {
                if !std::mem::replace(&mut link.away, true) {
                    warn!(subsystem = "TOTEM", link = number, "{why}: trying again");
                }
            }
        }
        self.use_link(at);
    }

    /// Enables a link if this node has its address there. A single link is always enabled.
    pub(super) fn use_link(&mut self, at: usize) {
        // The name lookup must learn of a lost address immediately.
        self.judged = true;
        let away = self.links.get(at).is_none_or(|link| link.away);
        self.transport.links.open(at, !away || self.links.len() == 1);
    }
}
