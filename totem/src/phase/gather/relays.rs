//! Gives relays time to connect the candidates before one of them is left out.
//!
//! Packets to a joining node are relayed only after its release is known and a path check has
//! found a route. This can take longer than the exchange of joins. A node that is dead, or that
//! receives nobody, is not waited for.

use alloc::vec;

use super::Gather;
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::local::Local;
use crate::node_set::NodeSet;

/// Number of settle times after the last new candidate until relays are no longer waited for.
const RELAY_WAIT: u32 = 3;

impl Gather {
    /// When the wait for relays ends.
    pub(super) fn relay_deadline(&self, local: &Local) -> Instant {
        self.last_addition + RELAY_WAIT * local.settle_time()
    }

    /// Whether relays may still connect these candidates: packets get from each one to every other
    /// one.
    pub(super) fn awaits_relays(&self, local: &Local, now: Instant, nodes: &NodeSet) -> bool {
        if !local.expects_relays || now >= self.relay_deadline(local) || nodes.len() < 3 {
            return false;
        }
        let reachable = local.peers.reachable_since(now, self.entered);
        // A node whose joins do not arrive here may receive all others.
        let hears = |receiver: NodeId, sender: NodeId| match self.joins.get(&receiver) {
            _ if receiver == local.me() => reachable.contains(&sender),
            last => last.is_none_or(|last| last.join.heard.contains(&sender)),
        };
        let is_heard = |&node: &NodeId| {
            reachable.contains(&node) || self.joins.values().any(|it| it.join.heard.contains(&node))
        };
        let running: NodeSet = nodes.iter().copied().filter(is_heard).collect();
        reaches_all(local.me(), &running, hears)
            && reaches_all(local.me(), &running, |from, to| hears(to, from))
    }
}

/// Whether a chain of edges leads from `start` to each of the `nodes`.
fn reaches_all(start: NodeId, nodes: &NodeSet, has_edge: impl Fn(NodeId, NodeId) -> bool) -> bool {
    let (mut reached, mut rest) = (vec![start], nodes - &NodeSet::from([start]));
    while let Some(from) = reached.pop() {
        rest.retain(|&to| {
            let is_reached = has_edge(from, to);
            reached.extend(is_reached.then_some(to));
            !is_reached
        });
    }
    rest.is_empty()
}
