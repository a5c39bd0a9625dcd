//! Address table of a link: maps node ids to IP addresses and back.
//!
//! The sender of a packet is determined by its authentication, never by its source address. The
//! reverse direction is used only for ICMP errors, which are confirmed by a probe. Addresses of
//! nodes that are not configured are learned from their authenticated packets.

mod endpoints;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, SocketAddrV6};

use thiserror::Error;
use totem::wire::MAX_MEMBERS;
use totem::{NodeId, NodeSet};

use self::endpoints::Endpoints;
use crate::settings::addresses::NodePorts;

/// Consistent address table: one address per node, all of one address family.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Addresses {
    me: NodeId,
    own: IpAddr,
    port: u16,
    scope: u32,
    /// Interface name in the configured address of this node (`fe80::1%eth1`).
    zone: Option<String>,
    /// Number of the link in a `corosync.conf`, which may differ from its position.
    link_number: Option<u8>,
    of: BTreeMap<NodeId, IpAddr>,
    who: BTreeMap<IpAddr, NodeId>,
    /// Nodes that are not configured. Their addresses come from received packets.
    learned: NodeSet,
    /// Configured addresses of nodes that have moved to another one.
    moved: BTreeMap<NodeId, IpAddr>,
    endpoints: Endpoints,
}

/// Why the configured addresses are invalid.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum AddressError {
    /// There is no address for this node.
    #[error("no address for node {0}, which is this one")]
    Missing(NodeId),
    /// Two nodes have the same address.
    #[error("nodes {first} and {second} both have the address {address}")]
    Shared { address: IpAddr, first: NodeId, second: NodeId },
    /// A node has an IPv4 address and this node an IPv6 address, or vice versa.
    #[error("node {node} has the address {address}, this node has {own}: not of one family")]
    Mixed {
        node: NodeId,
        address: IpAddr,
        /// Address of this node.
        own: IpAddr,
    },
    /// There is no port below the data port for tokens.
    #[error("port {0} is too low: the port below it is needed, too")]
    Port(u16),
}

impl Addresses {
    /// Creates the table of node `me`. Data arrives at `port`, and tokens at the port below it.
    ///
    /// # Errors
    /// The first inconsistency.
    pub fn new(me: NodeId, port: u16, of: BTreeMap<NodeId, IpAddr>) -> Result<Self, AddressError> {
        Self::with_node_ports(me, port, of, NodePorts::new())
    }

    /// Like [`Addresses::new`], for nodes that may have ports of their own.
    pub(crate) fn with_node_ports(
        me: NodeId,
        port: u16,
        of: BTreeMap<NodeId, IpAddr>,
        configured: NodePorts,
    ) -> Result<Self, AddressError> {
        Self::checked(me, port, of, Endpoints { configured, ..Endpoints::default() })
    }

    fn checked(
        me: NodeId,
        port: u16,
        of: BTreeMap<NodeId, IpAddr>,
        endpoints: Endpoints,
    ) -> Result<Self, AddressError> {
        let own = *of.get(&me).ok_or(AddressError::Missing(me))?;
        if port < 2 {
            return Err(AddressError::Port(port));
        }
        let mut table = Self {
            me,
            own,
            port,
            scope: 0,
            zone: None,
            link_number: None,
            of,
            who: BTreeMap::new(),
            learned: NodeSet::new(),
            moved: BTreeMap::new(),
            endpoints,
        };
        for (&node, &address) in &table.of {
            if address.is_ipv4() != own.is_ipv4() {
                return Err(AddressError::Mixed { node, address, own });
            }
            let mut earlier = table.of.range(..node).filter(|(_, at)| **at == address);
            if let Some((&first, _)) = earlier.find(|(other, _)| table.share_port(**other, node)) {
                return Err(AddressError::Shared { address, first, second: node });
            }
            table.who.entry(address).or_insert(node);
        }
        Ok(table)
    }

    /// The table after a configuration change, with the new addresses `of`. Nodes in `staying` are
    /// not configured any more but still members, and keep their addresses, as learned ones do. The
    /// address of this node changes only in [`Addresses::come_to`], together with its sockets.
    ///
    /// # Errors
    /// The first inconsistency.
    pub fn changed(
        &self,
        mut of: BTreeMap<NodeId, IpAddr>,
        staying: &NodeSet,
    ) -> Result<Self, AddressError> {
        // This node has that address now, so a node that is configured with it must be elsewhere.
        of.retain(|node, address| *address != self.own || !self.share_port(*node, self.me));
        of.insert(self.me, self.own);
        for node in staying {
            if let Some(&address) = self.of.get(node) {
                of.entry(*node).or_insert(address);
            }
        }
        let new =
            Self::checked(self.me, self.port, of, self.endpoints.clone())?.with_scope(self.scope);
        let mut new = new.with_interface_name(self.zone.clone()).with_link_number(self.link_number);
        for node in &self.learned {
            if let Some(&address) = self.of.get(node) {
                new.learn(*node, address);
            }
        }
        new.endpoints.others.retain(|node, _| new.of.contains_key(node));
        for (&node, &configured) in &self.moved {
            // If the configured address is the same as before, the address that the node moved to
            // is newer.
            if new.of.get(&node) == Some(&configured)
                && let Some(&address) = self.of.get(&node)
            {
                new.relocate(node, address);
            }
        }
        Ok(new)
    }

    /// Sets the index of the interface for link-local addresses.
    #[must_use]
    pub const fn with_scope(mut self, interface: u32) -> Self {
        self.scope = interface;
        self
    }

    /// Sets the interface name in the configured address of this node.
    #[must_use]
    pub fn with_interface_name(mut self, interface: Option<String>) -> Self {
        self.zone = interface;
        self
    }

    /// Sets the number that operators know the link by, if that is not always its position.
    #[must_use]
    pub const fn with_link_number(mut self, number: Option<u8>) -> Self {
        self.link_number = number;
        self
    }

    /// The number that operators know the link at this position by.
    pub(super) fn link_number(&self, position: usize) -> usize {
        self.link_number.map_or(position, usize::from)
    }

    /// Takes the link number of another table.
    pub(super) const fn numbered_like(self, other: &Self) -> Self {
        self.with_link_number(other.link_number)
    }

    /// Interface name in the configured address of this node.
    pub(super) const fn zone(&self) -> Option<&String> {
        self.zone.as_ref()
    }

    /// Interface index for link-local addresses; 0 if no interface has the address of this node.
    pub(super) const fn scope(&self) -> u32 {
        self.scope
    }

    /// Stores the address of a node that is not in the table, unless the table is full. If another
    /// node has the same address, ICMP errors from there still count for that node.
    pub fn learn(&mut self, node: NodeId, address: IpAddr) {
        let known = self.of.contains_key(&node);
        let fits = address.is_ipv4() == self.own.is_ipv4() && self.of.len() < MAX_MEMBERS;
        if !known && fits {
            self.of.insert(node, address);
            self.who.entry(address).or_insert(node);
            self.learned.insert(node);
        }
    }

    /// Records that a node responds at another address. Returns the previous one.
    pub fn relocate(&mut self, node: NodeId, to: IpAddr) -> Option<IpAddr> {
        let before = self.of.insert(node, to)?;
        if self.who.get(&before) == Some(&node) {
            self.who.remove(&before);
        }
        self.who.insert(to, node);
        if !self.learned.contains(&node) {
            self.moved.entry(node).or_insert(before);
        }
        Some(before)
    }

    /// The table after this node has changed its address. A node that had this address before is
    /// removed, because its new address is unknown.
    #[must_use]
    pub fn come_to(&self, own: IpAddr) -> Self {
        let mut new = self.clone();
        new.of.retain(|node, address| *address != own || !self.share_port(*node, self.me));
        new.who.retain(|_, node| new.of.contains_key(node) && *node != self.me);
        new.learned.retain(|node| new.of.contains_key(node));
        new.moved.retain(|node, _| new.of.contains_key(node));
        new.own = own;
        new.of.insert(self.me, own);
        new.who.insert(own, self.me);
        new
    }

    /// Address of a node.
    #[must_use]
    pub fn of(&self, node: NodeId) -> Option<IpAddr> {
        self.of.get(&node).copied()
    }

    /// Configured addresses, including that of this node.
    #[must_use]
    pub fn configured(&self) -> BTreeMap<NodeId, IpAddr> {
        let known = self.of.iter().filter(|(node, _)| !self.learned.contains(node));
        known.map(|(node, at)| (*node, *self.moved.get(node).unwrap_or(at))).collect()
    }

    /// Current addresses, including that of this node, whether configured or learned.
    #[must_use]
    pub const fn known(&self) -> &BTreeMap<NodeId, IpAddr> {
        &self.of
    }

    /// All nodes with an address, including this node.
    #[must_use]
    pub fn nodes(&self) -> NodeSet {
        self.of.keys().copied().collect()
    }

    /// Id of this node.
    #[must_use]
    pub const fn me(&self) -> NodeId {
        self.me
    }

    /// Address of this node.
    #[must_use]
    pub const fn own(&self) -> IpAddr {
        self.own
    }

    /// Data port of the nodes that have none of their own.
    #[must_use]
    pub const fn port(&self) -> u16 {
        self.port
    }

    /// Token port.
    #[must_use]
    pub const fn token_port(&self) -> u16 {
        self.port - 1
    }

    /// Socket address. Link-local and multicast addresses of IPv6 get the interface index.
    #[must_use]
    pub fn at(&self, address: IpAddr, port: u16) -> SocketAddr {
        match address {
            IpAddr::V6(v6) if v6.is_unicast_link_local() || v6.is_multicast() => {
                SocketAddr::V6(SocketAddrV6::new(v6, port, 0, self.scope))
            }
            IpAddr::V4(_) | IpAddr::V6(_) => SocketAddr::new(address, port),
        }
    }

    /// Address and token port of a node.
    #[must_use]
    pub fn token_of(&self, node: NodeId) -> Option<SocketAddr> {
        self.of.get(&node).map(|&address| self.at(address, self.port_of(node) - 1))
    }

    /// Address and data port of a node.
    #[must_use]
    pub fn data_of(&self, node: NodeId) -> Option<SocketAddr> {
        self.of.get(&node).map(|&address| self.at(address, self.port_of(node)))
    }

    /// Addresses and data ports of all other nodes, in ring order after this one. The next token
    /// holder thus gets the data first.
    #[must_use]
    pub fn peers(&self) -> Vec<SocketAddr> {
        let data = |(&node, &address): (&NodeId, &IpAddr)| self.at(address, self.port_of(node));
        let after = self.of.iter().filter(|&(&node, _)| node > self.me).map(data);
        let before = self.of.iter().filter(|&(&node, _)| node < self.me).map(data);
        after.chain(before).collect()
    }

    /// Node with this address.
    #[must_use]
    pub fn node(&self, address: IpAddr) -> Option<NodeId> {
        self.who.get(&address).copied()
    }
}

#[cfg(test)]
mod tests;
