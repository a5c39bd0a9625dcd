//! Nodes that relay packets for each other, see [`crate::links`].
//!
//! All members must support it. Joining nodes take part as well, because a node may be able to
//! reach only some of the members.

use crate::cluster_size::is_small;
use crate::features::Features;
use crate::ids::NodeId;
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
        let with = |feature| self.peers_with(feature, &members, &heard, &mentioned);
        let fits = |peers: &RelayPeers| is_small(peers.able.len() + peers.hidden.len() + 1);
        let small = if is_large { None } else { Some(with(Features::RELAY)).filter(fits) };
        // The links select the kind of check by the number of peers.
        let large = || Some(with(Features::PAIR_RELAY)).filter(|peers| !fits(peers));
        small.or_else(large).unwrap_or_default()
    }

    /// The nodes that support a feature or may do so. Empty if a member does not.
    fn peers_with(
        &self,
        feature: Features,
        members: &NodeSet,
        heard: &NodeSet,
        mentioned: &NodeSet,
    ) -> RelayPeers {
        let me = self.local.me();
        let supports = |node: &NodeId| self.software(*node).map(|it| it.features.contains(feature));
        if members.iter().any(|node| supports(node) == Some(false)) {
            return RelayPeers::default();
        }
        let others = members.union(heard).copied().filter(|node| *node != me);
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
