//! Follows changed DNS names: moves the sockets of this node to its new address, and probes other
//! nodes at theirs.
//!
//! A changed name alone has no effect. This node moves only if no interface has its address any
//! more. If the configuration has an address instead of a name, the node takes another address of
//! the same interface, as after a new DHCP lease. Another node is considered to have moved only if
//! it responds at the new address and not at the old one (`totem::paths`). A pinned node
//! that does not respond follows its name without such a probe.

use std::collections::BTreeSet;
use std::net::IpAddr;

use totem::NodeId;
use tracing::{info, warn};

use super::binding::is_link_local;
use super::host_addresses::{AddressState, presence};
use super::{Net, Row, interfaces};
use crate::names::{LinkNode, candidates};

impl Net {
    /// Nodes that do not respond at the addresses in use, per link. Includes this node on links
    /// where it has lost its address.
    #[must_use]
    pub fn silent(&self) -> BTreeSet<LinkNode> {
        let me = self.addresses().me();
        let away = self.links.iter().enumerate().filter(|(_, link)| link.away);
        let own = away.map(|(at, _)| (at, me));
        let is_unheard = |row: &Row| !row.way.inbound || self.addresses().is_pinned(row.way.node);
        let silent = self.rows_by_position().filter(|row| !row.way.answers && is_unheard(row));
        silent.map(|row| (row.link, row.way.node)).chain(own).collect()
    }

    /// Addresses of this node that no interface has any more, with their link numbers.
    pub fn lost(&self) -> impl Iterator<Item = (usize, IpAddr)> {
        let lost = self.links.iter().enumerate().filter(|(_, link)| link.away);
        lost.map(|(at, link)| (at, link.config.addresses.local().ip()))
    }

    /// Whether this node has lost its addresses on all links.
    #[must_use]
    pub fn is_offline(&self) -> bool {
        self.links.iter().all(|link| link.away)
    }

    /// Processes the result of a DNS lookup for a node in [`Net::silent`]. Returns the new address
    /// of this node if it has moved there.
    pub fn named(&mut self, at: usize, node: NodeId, found: &[IpAddr]) -> Option<IpAddr> {
        self.admission.resolved(at, node, found);
        let addresses = &self.links.get(at)?.config.addresses;
        let tried = || candidates(addresses, node, found);
        if node == addresses.me() {
            let own = tried().find(|address| presence(*address) == AddressState::Usable)?;
            return self.come_to(at, own).then_some(own);
        }
        let to = tried().next()?;
        if !self.silent().contains(&(at, node)) {
            return None;
        }
        if !addresses.is_pinned(node) {
            self.transport.links.paths_mut(at)?.note_resolved_address(node, to);
        } else if addresses.of(node).is_some_and(|used| !found.contains(&used))
            && self.make_room(at, node, to)
        {
            self.moved(at, node, to);
        }
        None
    }

    /// Returns whether a pinned node can have this address with its port. Removes silent nodes from
    /// there that are not configured. The name lookup decides about configured ones.
    pub(crate) fn make_room(&mut self, at: usize, node: NodeId, address: IpAddr) -> bool {
        let Some(table) = self.links.get(at).map(|it| &it.config.addresses) else { return false };
        let mut holders = table.known().clone();
        holders.retain(|it, used| *it != node && *used == address && table.share_port(*it, node));
        let silent = self.silent();
        let gives_way =
            |it: &NodeId| !table.node_ports().contains_key(it) && silent.contains(&(at, *it));
        if !holders.keys().all(gives_way) {
            return false;
        }
        for holder in holders.into_keys() {
            self.forget_address(at, holder);
        }
        true
    }

    /// Removes the address of another node on a link.
    pub(crate) fn forget_address(&mut self, at: usize, node: NodeId) {
        self.flush();
        let Some(link) = self.links.get_mut(at) else { return };
        link.config.addresses.remove(node);
        link.update_addresses();
        self.transport.links.set_nodes(at, &link.config.addresses.nodes());
        self.update_expected_addresses();
    }

    /// Moves a link that has lost its address to another one of the same interface, except for the
    /// addresses that are `assigned` to something else. Returns the new address.
    pub fn renumbered(&mut self, at: usize, assigned: &BTreeSet<IpAddr>) -> Option<IpAddr> {
        let link = self.links.get(at).filter(|link| link.away)?;
        let addresses = &link.config.addresses;
        let all = interfaces::all();
        let there = all.iter().filter(|it| it.index == link.interface);
        let there: Vec<IpAddr> = there.map(|it| it.attachment.address).collect();
        let is_free = |address: &IpAddr| {
            !assigned.contains(address)
                && is_link_local(address) == is_link_local(&addresses.own())
                && self.links.iter().all(|other| other.config.addresses.own() != *address)
                && presence(*address) == AddressState::Usable
        };
        let own = candidates(addresses, addresses.me(), &there).find(is_free)?;
        self.come_to(at, own).then_some(own)
    }

    /// Moves the sockets of a link to another address of this host. Returns `false` on failure.
    fn come_to(&mut self, at: usize, own: IpAddr) -> bool {
        self.flush();
        let watcher = self.bundle.as_ref().filter(|_| at > 0).map(|bundle| (bundle, at));
        let Some(link) = self.links.get_mut(at).filter(|link| link.away) else { return false };
        let before = link.config.addresses.clone();
        let after = before.come_to(own);
        let Some(interface) = interfaces::index_of(&after) else { return false };
        link.config.addresses = after;
        if let Err(why) = link.reopen(interface, watcher) {
            warn!(subsystem = "TOTEM", link = at, "{why}: trying again");
            link.config.addresses = before;
            return false;
        }
        link.update_addresses();
        let (from, nodes) = (before.own(), link.config.addresses.nodes());
        info!(subsystem = "TOTEM", link = at, "this node has moved from {from} to {own}");
        self.transport.links.set_nodes(at, &nodes);
        if let Some(paths) = self.transport.links.paths_mut(at) {
            paths.note_own_move();
        }
        self.use_link(at);
        self.update_expected_addresses();
        self.binding.forget();
        true
    }
}
