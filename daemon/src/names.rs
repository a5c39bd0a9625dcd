//! Name resolution of cluster nodes while a node runs: cached addresses, and DNS lookups with
//! exponential backoff.
//!
//! A running node does not look up names that it has resolved already, so that a slow, wrong or
//! failed name server does not affect healthy nodes. There are two exceptions ([`SuspectedMoves`]).
//! This node follows its name if no interface has its address any more. A node that does not
//! respond is also probed at the new address of its name, and moves there only if it answers there
//! and not at the old address (`totem::paths`).
//!
//! The module does no I/O: the shell, or the simulator, does the lookups and sends the probes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use totem::{NodeId, NodeSet};

use crate::net::address::Addresses;

/// Resolved addresses by name, best first.
pub type Answers = BTreeMap<String, Vec<IpAddr>>;

/// Cache of resolved names.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Known {
    /// Name of this node.
    pub me: String,
    /// Addresses at the time of the last lookup.
    pub names: Answers,
}

impl Known {
    /// Records a new address of this node. The address is removed from all other names, which must
    /// be outdated.
    pub fn moved(&mut self, name: &str, to: IpAddr) {
        for addresses in self.names.values_mut() {
            addresses.retain(|address| *address != to);
        }
        self.names.retain(|_, addresses| !addresses.is_empty());
        self.names.insert(name.to_owned(), vec![to]);
    }

    /// The address that this node uses; `None` if its name is not resolved.
    #[must_use]
    pub fn own(&self) -> Option<IpAddr> {
        self.names.get(&self.me)?.first().copied()
    }
}

/// A node on one link: the link number and the node id.
pub type LinkNode = (usize, NodeId);

/// Maximum backoff in rounds between two lookups of a node that does not respond.
const MAX_BACKOFF: u32 = 16;

/// Nodes that may have moved to another address. Their names are looked up with exponential
/// backoff.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SuspectedMoves(BTreeMap<LinkNode, Pause>);

/// Backoff state, in rounds: until the next lookup, and the current interval.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Pause {
    left: u32,
    next: u32,
}

impl SuspectedMoves {
    /// Replaces the set of nodes that do not respond. Nodes that remain in the set keep their
    /// backoff.
    pub fn set(&mut self, silent: &BTreeSet<LinkNode>) {
        self.0.retain(|spot, _| silent.contains(spot));
        for spot in silent {
            self.0.entry(*spot).or_insert(Pause { left: 1, next: 1 });
        }
    }

    /// Restarts the backoff of these nodes.
    pub(crate) fn hurry(&mut self, nodes: &NodeSet) {
        for (_, pause) in self.0.iter_mut().filter(|((_, node), _)| nodes.contains(node)) {
            *pause = Pause { left: 1, next: 1 };
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = LinkNode> {
        self.0.keys().copied()
    }

    /// Starts a round. Returns the nodes whose names are due for a lookup. `me` has no backoff.
    pub fn next_round(&mut self, me: NodeId) -> Vec<LinkNode> {
        let mut due = Vec::new();
        for (spot, pause) in &mut self.0 {
            pause.left = pause.left.saturating_sub(1);
            if pause.left == 0 || spot.1 == me {
                due.push(*spot);
                pause.next = pause.next.saturating_mul(2).min(MAX_BACKOFF);
                pause.left = pause.next;
            }
        }
        due
    }
}

/// Possible new addresses of `node` in `found`, its lookup result. Skips the address in use, other
/// address families, and loopback addresses unless this node uses one.
pub fn candidates<'a>(
    addresses: &'a Addresses,
    node: NodeId,
    found: &'a [IpAddr],
) -> impl Iterator<Item = IpAddr> + 'a {
    let (own, known) = (addresses.own(), addresses.of(node));
    let fits = move |address: &IpAddr| {
        address.is_ipv4() == own.is_ipv4()
            && (own.is_loopback() || !address.is_loopback())
            && Some(*address) != known
            && (node == addresses.me()
                || *address != own
                || !addresses.share_port(node, addresses.me()))
    };
    found.iter().copied().filter(fits)
}

#[cfg(test)]
mod tests;
