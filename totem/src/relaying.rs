//! Nodes that relay packets for each other, see [`crate::links`].
//!
//! All members must support it. Joining nodes take part as well, because a node may be able to
//! reach only some of the members.

use crate::features::Features;
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::links::{MAX_RELAY_NODES, RelayPeers};
use crate::node_set::NodeSet;
use crate::phase::Phase;
use crate::ring::Ring;

impl Ring {
    /// Must be called if packets go through [`crate::links`]. The ring then gives relays time to
    /// connect all nodes before it leaves one out.
    pub const fn expect_relays(&mut self) {
        self.local.expects_relays = true;
    }

    /// Nodes that may relay packets for each other: the members, and nodes that are joining.
    #[must_use]
    pub fn relay_peers(&self, now: Instant) -> RelayPeers {
        let (me, members) = (self.local.me(), self.relay_members());
        let supports = |node: &NodeId| {
            self.software(*node).map(|software| software.features.contains(Features::RELAY))
        };
        // The search for hidden nodes grows with the square of the number of nodes.
        let is_large = members.len().max(self.local.peers.recent_count(now)) > MAX_RELAY_NODES;
        if is_large || members.iter().any(|node| supports(node) == Some(false)) {
            return RelayPeers::default();
        }
        let (heard, mentioned) = self.local.peers.recent(now);
        let others = members.union(&heard).copied().filter(|node| *node != me);
        let able: NodeSet = others.filter(|node| supports(node) == Some(true)).collect();
        let others = mentioned.iter().filter(|node| **node != me && !able.contains(node));
        let hidden = others.filter(|node| supports(node) != Some(false));
        RelayPeers { hidden: hidden.copied().collect(), able }
    }

    /// Members of the ring, also while the next one is being formed.
    fn relay_members(&self) -> NodeSet {
        match self.phase.as_ref().expect("no step is in progress") {
            Phase::Operational(phase) => phase.state.members.clone(),
            Phase::Gather(phase) => phase.old_members().clone(),
            Phase::Commit(phase) => phase.old_members() | &phase.state.members,
            Phase::Recovery(phase) => phase.old_members() | &phase.state.members,
            Phase::Left(_) => NodeSet::new(),
        }
    }
}
