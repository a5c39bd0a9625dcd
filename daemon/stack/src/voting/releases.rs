//! Determines whether Corosync's quorum rules may apply: only if no configured node runs a release
//! without them. A node that is absent counts with the release that it was last seen with, since it
//! may be in another partition.
//!
//! A node with these rules adds a state of the voting service to the exchange on each ring, which
//! older releases ignore. It lists the ids of the nodes that were last seen without the rules, with
//! four bytes each. All nodes of the ring derive the same result from these states.

use totem::{NodeId, NodeSet};

use crate::sync::States;
use crate::wire::ServiceId;

/// Configured nodes that were last seen with a release before 0.4.0.
#[derive(Debug, Default)]
pub(super) struct OlderNodes(NodeSet);

impl OlderNodes {
    /// The state for the exchange.
    pub(super) fn encode(&self) -> Vec<u8> {
        self.0.iter().flat_map(|node| node.get().to_be_bytes()).collect()
    }

    /// Merges the states of a ring. Returns whether no older node is left.
    pub(super) fn merge(
        &mut self,
        states: &States,
        is_configured: impl Fn(NodeId) -> bool,
    ) -> bool {
        let mut older = NodeSet::new();
        for &node in &states.members {
            let Some(state) = states.piece(ServiceId::Voting, node) else {
                older.insert(node);
                continue;
            };
            let ids = state.as_chunks().0.iter().map(|id| u32::from_be_bytes(*id));
            let absent = ids.filter_map(NodeId::new).filter(|id| !states.members.contains(id));
            older.extend(absent.filter(|id| is_configured(*id)));
        }
        self.0 = older;
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The exchange on a ring: the state of each node, or `None` for an older release.
    fn ring(nodes: &[(u32, Option<Vec<u8>>)]) -> States {
        let mut states = States::default();
        for (id, state) in nodes {
            let node = NodeId::new(*id).expect("not zero");
            states.members.insert(node);
            let state = state.clone().map(|state| ((ServiceId::Voting, node), vec![state.into()]));
            states.received.extend(state);
        }
        states
    }

    #[test]
    fn an_older_node_counts_until_it_returns_upgraded_or_is_removed() {
        let (mut first, mut restarted) = (OlderNodes::default(), OlderNodes::default());
        assert!(!first.merge(&ring(&[(1, Some(Vec::new())), (3, None)]), |_| true));
        let without = ring(&[(1, Some(first.encode())), (2, Some(Vec::new()))]);
        assert!(!restarted.merge(&without, |_| true));
        assert!(restarted.merge(&without, |node| node.get() != 3));
        assert!(first.merge(&ring(&[(1, Some(first.encode())), (3, Some(Vec::new()))]), |_| true));
    }
}
