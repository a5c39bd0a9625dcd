//! Address reuse: gives a pinned node the address and port of a silent one, for example when a new
//! pod gets the IP address of a stopped pod.
//!
//! Only its name can give a pinned node an address (`net::address::endpoints`), so an outdated
//! entry would lock it out. The daemon has no pinned nodes.

use std::net::IpAddr;

use totem::NodeId;
use tracing::info;

use super::Lookup;
use crate::names::Answers;
use crate::stack::command::NodeEntry;

impl Lookup {
    /// Sets the port of the nodes that have none of their own, and whether these are pinned, too.
    pub(in crate::shell) const fn set_defaults(&mut self, port: u16, is_pinned: bool) {
        (self.default_port, self.pins_all) = (port, is_pinned);
    }

    /// Removes the address of a node, so that its name is looked up again.
    pub(in crate::shell) fn forget(&mut self, node: NodeId) {
        let host = self.name(0, node).filter(|host| *host != self.known.me).map(str::to_owned);
        if let Some(host) = host {
            self.known.names.remove(&host);
        }
        self.nodes.iter_mut().filter(|it| it.id == node).for_each(|it| it.addresses.clear());
        let was_idle = self.pace.is_none();
        self.set_pace();
        // A new interval ticks at once, and the name server would repeat its last answer.
        if was_idle && let Some(pace) = &mut self.pace {
            pace.reset();
        }
    }

    /// The names of the silent nodes, while a pinned node may need one of their addresses.
    pub(super) fn contested_names(&self) -> impl Iterator<Item = &str> {
        let is_needed = self.nodes.iter().any(|it| it.addresses.is_empty() && self.is_pinned(it));
        let silent = self.nodes.iter().filter(move |it| is_needed && self.is_silent(it));
        silent.map(|it| self.host(it))
    }

    /// Passes addresses from silent nodes to the pinned nodes whose names resolve to them. Returns
    /// the nodes whose previous addresses are void.
    pub(super) fn take_over(&mut self, answers: &Answers) -> Vec<NodeId> {
        let mut changed = Vec::new();
        for index in 0..self.nodes.len() {
            let Some(node) = self.nodes.get(index) else { continue };
            let Some((holder, address)) = self.claim(node, answers) else { continue };
            let (id, host) = (node.id, self.host(node).to_owned());
            info!(
                subsystem = "MAIN",
                node = id.get(),
                "resolved node {id} ({host}): {address}, the former address of node {holder}"
            );
            self.forget(holder);
            if host != self.known.me {
                self.known.names.insert(host, vec![address]);
            }
            if let Some(node) = self.nodes.get_mut(index) {
                node.addresses.splice(..node.addresses.len().min(1), [address]);
            }
            changed.extend([holder, id]);
        }
        self.heard.clear();
        changed
    }

    /// The silent node that must give up its address for this one, and that address.
    fn claim(&self, node: &NodeEntry, answers: &Answers) -> Option<(NodeId, IpAddr)> {
        let resolves_to = |it: &NodeEntry, address: &IpAddr| {
            answers.get(self.host(it)).is_some_and(|all| all.contains(address))
        };
        let used = node.addresses.first();
        let needs_address = used.is_none_or(|it| self.is_silent(node) && !resolves_to(node, it));
        if !needs_address || !self.is_pinned(node) {
            return None;
        }
        // If both names resolve to the address, it must not pass back and forth.
        let has_precedence = used.is_some() || self.heard.contains(&node.id);
        let shares_port = |it: &NodeEntry| self.port(it).abs_diff(self.port(node)) < 2;
        self.nodes.iter().filter(|it| self.is_silent(it) && shares_port(it)).find_map(|holder| {
            let address = holder.addresses.first().filter(|it| resolves_to(node, it))?;
            (has_precedence || !resolves_to(holder, address)).then_some((holder.id, *address))
        })
    }

    fn own_port(&self, node: &NodeEntry) -> Option<u16> {
        self.ports.get(&node.id).copied().flatten()
    }

    fn port(&self, node: &NodeEntry) -> u16 {
        self.own_port(node).unwrap_or(self.default_port)
    }

    fn is_pinned(&self, node: &NodeEntry) -> bool {
        self.pins_all || self.own_port(node).is_some()
    }

    fn is_silent(&self, node: &NodeEntry) -> bool {
        node.id != self.me && self.suspects.iter().any(|it| it == (0, node.id))
    }
}
