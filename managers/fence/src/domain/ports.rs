//! Results of the status requests to the fence devices of a node.
//!
//! An agent that finds a port off succeeds without switching anything. So a device that has
//! reported a running node as off gives no proof, until it reports "on". The node itself confirms
//! that it runs, after it has received the report: a dead node stays a member for the token
//! timeout, and a true "off" in that time must not block its failover.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::Domain;

/// First version of the rules with [`Ports`] and [`Node::guest`](super::Node::guest).
const PORT_RULES: u32 = 4;

/// The last check of a node's devices, which are named by
/// [`Device::port_name`](crate::plan::Device::port_name).
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Ports {
    /// Ports that were reported as off. The node has not been heard since.
    pub off: BTreeSet<String>,
    /// Ports that were reported as off while the node ran, and not as on since.
    pub wrong: BTreeSet<String>,
    /// Time until the first working method had answered.
    pub seconds: u32,
}

impl Domain {
    /// Whether all daemons record ports and virtual machines.
    #[must_use]
    pub const fn records_ports(&self) -> bool {
        self.rules >= PORT_RULES
    }

    /// Whether a daemon of release 0.5 is present. `None` with fewer than two daemons.
    pub(crate) fn has_old_peer(&self) -> Option<bool> {
        (self.present.len() > 1).then_some(self.rules == PORT_RULES - 1)
    }

    /// Whether a node is a virtual machine. One that has not reported counts as `like_this_host`.
    #[must_use]
    pub fn is_guest(&self, id: u32, like_this_host: bool) -> bool {
        self.nodes.get(&id).and_then(|node| node.guest).unwrap_or(like_this_host)
    }

    /// Drops the fields that an older replica does not have.
    pub(super) fn forget_unsupported(&mut self) {
        if !self.records_ports() {
            self.nodes.values_mut().for_each(|node| (node.ports, node.guest) = (None, None));
        }
        if !self.records_vacancy() {
            self.nodes.values_mut().for_each(|node| node.vacant = false);
        }
    }

    pub(super) fn set_ports(&mut self, id: u32, incarnation: u64, mut ports: Ports) {
        let is_supported = self.records_ports();
        // An "off" from before a reboot was true.
        let node = self.nodes.get_mut(&id).filter(|it| it.incarnation == incarnation);
        let Some(node) = node.filter(|_| is_supported) else { return };
        // The node may have confirmed a report while this command was on its way.
        let known = node.ports.take().unwrap_or_default();
        ports.refute(&known.wrong);
        node.ports = Some(ports);
    }

    pub(super) fn runs(&mut self, from: u32, off: &BTreeSet<String>) {
        if let Some(ports) = self.nodes.get_mut(&from).and_then(|node| node.ports.as_mut()) {
            ports.refute(off);
        }
    }

    pub(super) fn set_guest(&mut self, from: u32, is_guest: bool) {
        let is_supported = self.records_ports();
        if let Some(node) = self.nodes.get_mut(&from).filter(|_| is_supported) {
            node.guest = Some(is_guest);
        }
    }
}

impl Ports {
    /// Counts the "off" of these ports as wrong.
    pub(crate) fn refute(&mut self, ports: &BTreeSet<String>) {
        self.wrong.extend(self.off.intersection(ports).cloned());
        self.off.retain(|port| !ports.contains(port));
    }
}
