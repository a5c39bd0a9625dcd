//! Address map of a simulated node: how it follows changes of addresses and host names.
//!
//! The map and the selection of names to resolve again are the code of the daemon, driven by the
//! same events as in its `net/address_changes.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use daemon::names::{LinkNode, SuspectedMoves, candidates};
use daemon::net::address::Addresses;
use totem::links::Links;
use totem::paths::Paths;
use totem::{NodeId, NodeSet};

use super::Node;

/// Multicast port. Its number has no effect here.
const PORT: u16 = 5405;

/// Address map of a running daemon.
#[derive(Debug)]
pub struct AddressMap {
    addresses: Addresses,
    doubts: SuspectedMoves,
    /// All configured nodes.
    nodes: NodeSet,
    /// The interface no longer has the address of this node.
    away: bool,
}

impl AddressMap {
    /// Creates the map of a starting daemon. `others` are the resolved addresses of the other
    /// nodes.
    #[must_use]
    pub fn new(me: NodeId, own: IpAddr, others: BTreeMap<NodeId, IpAddr>) -> Self {
        let nodes = others.keys().copied().chain([me]).collect();
        let mut of = BTreeMap::from([(me, own)]);
        for (node, address) in others {
            if !address.is_loopback() && !of.values().any(|taken| *taken == address) {
                of.insert(node, address);
            }
        }
        let addresses = Addresses::new(me, PORT, of).expect("all are of one kind and differ");
        Self { addresses, doubts: SuspectedMoves::default(), nodes, away: false }
    }

    /// A packet of `node` came from this address.
    pub(super) fn locate(&mut self, node: NodeId, source: IpAddr, links: Option<&mut Links>) {
        match self.addresses.of(node) {
            Some(known) if known == source => {}
            Some(_) => {
                if let Some(paths) = links.and_then(|links| links.paths_mut(0)) {
                    paths.note_source_address(node, source);
                }
            }
            None => {
                self.addresses.learn(node, source);
                if let Some(links) = links {
                    links.set_nodes(0, &self.addresses.nodes());
                }
            }
        }
    }

    /// A node answers from a new address instead of its old one.
    pub(super) fn relocate(&mut self, node: NodeId, to: IpAddr) {
        self.addresses.relocate(node, to);
    }
}

impl Node {
    /// Sets the address map.
    pub fn set_address_map(&mut self, site: AddressMap) {
        let known = site.addresses.nodes();
        self.site = Some(site);
        self.know_nodes(&known);
    }

    fn know_nodes(&mut self, known: &NodeSet) {
        if let Some(links) = self.links_mut() {
            links.set_nodes(0, known);
        }
    }

    /// The address that the sockets are bound to; `None` while the interface does not have it.
    #[must_use]
    pub fn own_address(&self) -> Option<IpAddr> {
        let site = self.site.as_ref()?;
        (!site.away).then(|| site.addresses.own())
    }

    /// Destination address of packets for `node`.
    #[must_use]
    pub fn address_of(&self, node: NodeId) -> Option<IpAddr> {
        self.site.as_ref()?.addresses.of(node)
    }

    /// The node that the map has at this address.
    #[must_use]
    pub fn node_at(&self, address: IpAddr) -> Option<NodeId> {
        self.site.as_ref()?.addresses.node(address)
    }

    /// Addresses of all other nodes, for multicast messages that are sent as unicast.
    #[must_use]
    pub fn others(&self) -> Vec<IpAddr> {
        let Some(site) = &self.site else { return Vec::new() };
        site.addresses.peers().iter().map(std::net::SocketAddr::ip).collect()
    }

    /// The interface now has this address.
    pub fn interface(&mut self, at: Option<IpAddr>) {
        if let Some(site) = &mut self.site {
            site.away = at != Some(site.addresses.own());
        }
    }

    /// Nodes whose names are resolved in this round.
    pub fn doubts(&mut self) -> Vec<LinkNode> {
        let Some(links) = self.links() else { return Vec::new() };
        let silent = links.status(0).filter(|path| !path.answers && !path.inbound);
        let mut silent: BTreeSet<LinkNode> = silent.map(|way| (0, way.node)).collect();
        let Some(site) = &mut self.site else { return Vec::new() };
        let known = site.addresses.nodes();
        silent.extend(site.nodes.difference(&known).map(|node| (0, *node)));
        if site.away {
            silent.insert((0, self.id));
        }
        site.doubts.set(&silent);
        site.doubts.next_round(self.id)
    }

    /// The name of `node` resolved to `found`; `at` is the address of this machine. Returns whether
    /// this node itself moved to another address.
    pub fn named(&mut self, node: NodeId, found: &[IpAddr], at: Option<IpAddr>) -> bool {
        let Some(site) = &mut self.site else { return false };
        let tried = || candidates(&site.addresses, node, found);
        if node == self.id {
            let Some(own) = tried().find(|address| Some(*address) == at) else { return false };
            site.addresses = site.addresses.come_to(own);
            site.away = false;
            if let Some(transport) = &mut self.transport {
                transport.links.paths_mut(0).into_iter().for_each(Paths::note_own_move);
            }
        } else {
            let Some(to) = tried().next() else { return false };
            if site.addresses.of(node).is_some() {
                if let Some(paths) = self.links_mut().and_then(|links| links.paths_mut(0)) {
                    paths.note_resolved_address(node, to);
                }
                return false;
            }
            if site.addresses.node(to).is_none() {
                site.addresses.learn(node, to);
            }
        }
        let known = site.addresses.nodes();
        self.know_nodes(&known);
        node == self.id
    }
}
