//! Nodes that relay packets for each other, see [`crate::links`].
//!
//! Joining nodes take part as well, because a node may be able to reach only some of the members.

use crate::cluster_size::is_small;
use crate::instant::Instant;
use crate::links::RelayPeers;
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
        let (members, peers) = (self.relay_members(), &self.local.peers);
        let is_large = !is_small(members.len().max(peers.recent_count(now)));
        let (heard, mentioned) = peers.recent(now, is_large);
        let mut excluded: NodeSet = self.old_nodes().map(|(node, _)| node).collect();
        excluded.insert(self.local.me());
        let mut able = &(&members | &heard) - &excluded;
        able.retain(|node| self.software(*node).is_some());
        let hidden = &(&mentioned - &excluded) - &able;
        // The links select the kind of check by the number of peers, which must fit the cluster.
        if is_large && is_small(able.len() + hidden.len() + 1) {
            return RelayPeers::default();
        }
        RelayPeers { able, hidden }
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
