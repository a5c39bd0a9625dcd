//! Applies new addresses of nodes: when a name resolves for the first time or differently, when a
//! node answers at another address, and when the configuration changes.

use std::collections::BTreeMap;
use std::net::IpAddr;

use totem::NodeId;
use tracing::{error, warn};

use super::Shell;
use super::lookup::Found;
use super::sources::Sources;
use super::start::evaluate::Evaluation;
use crate::names::Answers;
use crate::settings::Settings;
use crate::stack::command::NodeEntry;

impl Shell {
    /// Applies the result of a name lookup.
    pub(super) fn named(&mut self, found: Found) {
        let Found { nodes, void, further, seen } = found;
        for node in void {
            self.sources.net.forget_address(0, node);
        }
        if let Some(nodes) = nodes {
            self.locate(&nodes);
        }
        if further {
            self.sources.reload.understand();
        }
        for ((link, node), addresses) in seen {
            let Sources { net, names, .. } = &mut self.sources;
            let by_name = net.named(link, node, &addresses);
            let renumbered = || net.renumbered(link, names.assigned(link)?);
            if let Some(own) = by_name.or_else(renumbered) {
                self.moved(link, own);
            }
        }
        self.sources.reload.set_known_names(self.sources.names.known());
        let now = self.clock.now();
        self.drain(now);
    }

    /// Applies another address of this node on a link.
    fn moved(&mut self, link: usize, to: IpAddr) {
        let before: Vec<String> = self.sources.names.outdated().collect();
        if let Some(nodes) = self.sources.names.moved(link, to) {
            self.reporter.set_nodes(&nodes);
            self.stack.locate(&nodes);
        }
        let outdated = self.sources.names.outdated().filter(|text| !before.contains(text));
        for text in outdated {
            if self.embedded {
                warn!(
                    target: "MAIN",
                    "this node has the address {to} now, and would not start again: replace it by \
                     a voter with that address, or with a host name"
                );
            } else {
                warn!(target: "MAIN", "waiting for {text}");
            }
        }
    }

    /// Applies another address of a peer.
    pub(super) fn relocated(&mut self, node: NodeId, from: IpAddr, to: IpAddr) {
        let nodes = self.sources.names.relocated(node, from, to);
        self.stack.locate(&nodes);
        self.sources.reload.set_known_names(self.sources.names.known());
    }

    /// Applies the names of a new configuration.
    pub(super) fn apply_names(&mut self, settings: &Settings, names: Answers) {
        self.sources.names.follow(settings, names);
        self.sources.reload.set_known_names(self.sources.names.known());
    }

    /// Uses these addresses for nodes that had none. A pinned node whose address is in use is
    /// looked up again, because its packets cannot give it one.
    fn locate(&mut self, nodes: &[NodeEntry]) {
        self.reporter.set_nodes(nodes);
        self.stack.locate(nodes);
        let Sources { net, names, .. } = &mut self.sources;
        let found = nodes.iter().filter(|node| net.addresses().of(node.id).is_none());
        let mut found: BTreeMap<NodeId, IpAddr> =
            found.filter_map(|node| Some((node.id, *node.addresses.first()?))).collect();
        let mut pinned = found.clone();
        pinned.retain(|node, _| net.addresses().is_pinned(*node));
        found.retain(|node, at| !pinned.contains_key(node) || net.make_room(0, *node, *at));
        match net.addresses().changed(found, &net.addresses().nodes()) {
            Ok(addresses) => net.readdress(addresses),
            Err(why) => error!(target: "TOTEM", "keeping the old addresses of the nodes: {why}"),
        }
        for (node, address) in pinned {
            if net.addresses().of(node).is_none() {
                warn!(target: "TOTEM", "cannot use {address} for node {node}: trying again");
                names.forget(node);
            }
        }
    }

    /// Adds links whose names have been resolved.
    pub(super) fn widen(&mut self, evaluation: Evaluation) {
        // Another version has become active in the meantime.
        let used = self.stack.config_version();
        if used != u64::from(evaluation.settings.cluster.config_version) {
            return;
        }
        let Evaluation { settings, further, names, .. } = evaluation;
        self.stack.locate(&settings.nodes);
        let net = &mut self.sources.net;
        let staying = net.addresses().nodes();
        net.follow(further, &staying);
        self.apply_names(&settings, names);
    }
}
