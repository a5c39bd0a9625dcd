//! A port for each node, and a bind address, for embedded nodes on one host or behind NAT.
//!
//! The table has the announced addresses, also for this node. Only its sockets use the bind
//! address. NAT may change the source address and port of packets, so a node with a port of its own
//! is *pinned*: packets for it go only to the address of its name, never to the source of its
//! packets. A node with a bind address may be behind a proxy, and treats all peers as pinned.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use totem::NodeId;

use super::Addresses;
use crate::settings::addresses::NodePorts;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Endpoints {
    pub(super) configured: NodePorts,
    /// Data ports of the nodes in the table that are not configured.
    pub(super) others: BTreeMap<NodeId, u16>,
    /// Local address of the data socket, if it is not the announced one.
    pub(super) bind: Option<SocketAddr>,
}

impl Addresses {
    /// Sets the local address of the data socket. The token socket has the port below it.
    pub(crate) const fn with_bind_address(mut self, bind: Option<SocketAddr>) -> Self {
        self.endpoints.bind = bind;
        self
    }

    pub(crate) const fn has_bind_address(&self) -> bool {
        self.endpoints.bind.is_some()
    }

    /// Removes the address of another node.
    pub(in crate::net) fn remove(&mut self, node: NodeId) {
        self.of.remove(&node);
        self.who.retain(|_, it| *it != node);
        for (&other, &address) in &self.of {
            self.who.entry(address).or_insert(other);
        }
        self.learned.retain(|it| *it != node);
        self.moved.remove(&node);
        self.endpoints.others.remove(&node);
    }

    pub(crate) const fn node_ports(&self) -> &NodePorts {
        &self.endpoints.configured
    }

    /// Sets the ports of a new configuration. Call [`Addresses::changed`] next.
    pub(crate) fn with_ports(mut self, ports: NodePorts) -> Self {
        let Endpoints { configured, others, .. } = &mut self.endpoints;
        others.extend(configured.iter().filter_map(|(node, port)| Some((*node, (*port)?))));
        others.retain(|node, _| !ports.contains_key(node));
        *configured = ports;
        self
    }

    /// Derives the data port of a learned node from the source port of its packet.
    pub(in crate::net) fn learn_port(&mut self, node: NodeId, source: u16) {
        if self.learned.contains(&node) && !self.endpoints.configured.contains_key(&node) {
            self.endpoints.others.insert(node, source.saturating_add(1).max(2));
        }
    }

    /// Data port at which a node is reached.
    pub(in crate::net) fn port_of(&self, node: NodeId) -> u16 {
        let Endpoints { configured, others, .. } = &self.endpoints;
        let own = configured.get(&node).copied().unwrap_or_else(|| others.get(&node).copied());
        own.unwrap_or(self.port)
    }

    /// Local address of the data socket.
    pub(in crate::net) fn local(&self) -> SocketAddr {
        self.endpoints.bind.unwrap_or_else(|| self.at(self.own, self.port_of(self.me)))
    }

    /// Whether the source address of a node's packets says nothing about the path to it.
    pub(crate) fn is_pinned(&self, node: NodeId) -> bool {
        self.endpoints.bind.is_some()
            || self.endpoints.configured.get(&node).is_some_and(Option::is_some)
    }

    /// Whether only a lookup may give a node its first address. A node that is not configured has
    /// no name.
    pub(in crate::net) fn is_found_by_name(&self, node: NodeId) -> bool {
        self.is_pinned(node) && self.endpoints.configured.contains_key(&node)
    }

    /// Whether two nodes have a port in common, so that they need different addresses.
    pub(crate) fn share_port(&self, first: NodeId, second: NodeId) -> bool {
        self.port_of(first).abs_diff(self.port_of(second)) < 2
    }

    /// The node that has its data or token socket at this address.
    pub(in crate::net) fn node_at(&self, address: IpAddr, port: u16) -> Option<NodeId> {
        let is_there = |node: &NodeId| {
            self.of(*node) == Some(address)
                && self.port_of(*node).checked_sub(port).is_some_and(|below| below < 2)
        };
        self.node(address).filter(is_there).or_else(|| self.of.keys().copied().find(is_there))
    }
}

#[cfg(test)]
mod tests {
    use totem::NodeSet;

    use super::super::AddressError;
    use super::*;

    const HOST: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1));

    fn node(id: u32) -> NodeId {
        NodeId::new(id).expect("not zero")
    }

    fn ports(ports: &[u16]) -> NodePorts {
        (1..).map(node).zip(ports.iter().copied().map(Some)).collect()
    }

    fn on_one_host(list: &[u16]) -> Result<Addresses, AddressError> {
        let of = ports(list).into_keys().map(|node| (node, HOST)).collect();
        Addresses::with_node_ports(node(1), 5405, of, ports(list))
    }

    #[test]
    fn nodes_share_an_address_unless_their_ports_overlap() {
        let table = on_one_host(&[7001, 7003, 7005]).unwrap();
        assert_eq!(table.peers(), [7003, 7005].map(|port| SocketAddr::new(HOST, port)));
        let found = [7002, 7003, 7004, 7006].map(|port| table.node_at(HOST, port));
        assert_eq!(found, [Some(node(2)), Some(node(2)), Some(node(3)), None]);
        assert!(matches!(on_one_host(&[7001, 7002]), Err(AddressError::Shared { .. })));
    }

    #[test]
    fn a_removed_node_keeps_its_port_only_while_it_is_a_member() {
        let table = on_one_host(&[7001, 7003]).unwrap().with_ports(ports(&[7001]));
        let port =
            |staying: &NodeSet| table.changed(BTreeMap::new(), staying).unwrap().port_of(node(2));
        assert_eq!([port(&table.nodes()), port(&NodeSet::new())], [7003, 5405]);
    }
}
