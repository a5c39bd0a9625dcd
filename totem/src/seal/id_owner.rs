//! Duplicate node ids: decides which host owns an id if several claim it.
//!
//! A ring member keeps its id, even if another host with the same id starts later. This also
//! separates two clusters with the same name and no key, which encryption cannot distinguish. A
//! restarted node is accepted even at another address, because it is no longer a member by then.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;
use core::time::Duration;

use crate::ids::NodeId;
use crate::instant::Instant;
use crate::node_set::NodeSet;

/// A node that is not a member loses its id after this time without a packet. A node that first
/// appears at an unexpected address waits for the same time, in case another host is at the
/// expected one.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(1);

/// Time and source of a packet.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Arrival {
    /// Time of arrival.
    pub now: Instant,
    /// Source address, if known.
    pub source: Option<IpAddr>,
}

/// Information about the owners of node ids.
#[derive(Debug, Default)]
pub(super) struct IdOwners {
    pub(super) members: NodeSet,
    /// Expected addresses of each node, one per network.
    pub(super) addresses: BTreeMap<NodeId, Vec<IpAddr>>,
    /// Nodes that first appeared at an unexpected address, and when.
    unexpected: BTreeMap<NodeId, Instant>,
}

impl IdOwners {
    /// Whether the host with the packet `last` keeps the id, so that the host with the packet
    /// `other` is rejected.
    pub(super) fn holds(&self, node: NodeId, last: &Arrival, other: &Arrival) -> bool {
        let alive = self.members.contains(&node) || other.now.since(last.now) < CLAIM_TIMEOUT;
        let moved = last.source.zip(other.source).is_some_and(|(there, here)| {
            here != there
                && !(self.is_expected_address(node, here) && self.is_expected_address(node, there))
        });
        alive && moved
    }

    /// Whether this is one of the expected addresses of the node.
    pub(super) fn is_expected_address(&self, node: NodeId, address: IpAddr) -> bool {
        self.addresses.get(&node).is_some_and(|addresses| addresses.contains(&address))
    }

    /// Whether an unknown node has to wait, because another host may be at its expected address.
    pub(super) fn must_wait(&mut self, node: NodeId, first: &Arrival) -> bool {
        let expected = self.addresses.contains_key(&node);
        if !first.source.is_some_and(|source| expected && !self.is_expected_address(node, source)) {
            return false;
        }
        // Bounded by the number of configured nodes.
        let since = *self.unexpected.entry(node).or_insert(first.now);
        first.now.since(since) < CLAIM_TIMEOUT
    }
}

#[cfg(test)]
mod tests;
