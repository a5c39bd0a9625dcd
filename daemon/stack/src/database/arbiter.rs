//! Lets the program of an embedded node decide whose configuration counts on a new ring.
//!
//! Version numbers are comparable only within one cluster, and only the program can tell two
//! clusters with the same name and key apart. Its claim travels in the state exchange, so all nodes
//! judge the same claims before any of them switches. After the state of the replica, a node sends
//! two more pieces: the configured node ids (4 bytes each), and the
//! claim. The arbiter is used only if all nodes of the ring have sent them.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use confdb::replica::ReplicaState;
use totem::NodeId;

use super::holding;
use crate::sync::States;
use crate::wire::{LARGEST, ServiceId};

/// Maximum size of a piece, with room for the headers, bytes.
const MAX_PIECE: usize = LARGEST - 64;

/// The claim of this node, and the function that judges all claims.
#[derive(Clone, Debug)]
pub struct Arbiter {
    pub claim: Bytes,
    /// Gets the id of this node and all nodes of the ring. `None` keeps the usual rules.
    pub judge: fn(u32, &BTreeMap<u32, Candidate>) -> Option<Roles>,
}

/// A node of the ring.
#[derive(Clone, Debug)]
pub struct Candidate {
    pub state: ReplicaState,
    /// The nodes in its configuration, ascending.
    pub configured: Vec<u32>,
    pub claim: Bytes,
}

/// The roles of the nodes. Each set is a subset of the previous one.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Roles {
    /// The nodes of this cluster. They share the process groups.
    pub cluster: BTreeSet<u32>,
    /// The nodes that may become members, and may receive the configuration.
    pub eligible: BTreeSet<u32>,
    /// The nodes whose configuration the cluster uses.
    pub sources: BTreeSet<u32>,
}

#[derive(Debug, Default)]
pub(crate) struct Arbitration {
    pub(crate) arbiter: Option<Arbiter>,
    /// The verdict on the current ring.
    verdict: Option<Roles>,
}

impl Arbitration {
    /// The further pieces of the state of this node.
    pub(crate) fn pieces(&self, configured: impl Iterator<Item = NodeId>) -> Vec<Vec<u8>> {
        let Some(arbiter) = &self.arbiter else { return Vec::new() };
        let ids = configured.flat_map(|id| id.get().to_be_bytes()).collect();
        let pieces = vec![ids, arbiter.claim.to_vec()];
        if pieces.iter().all(|it| it.len() <= MAX_PIECE) { pieces } else { Vec::new() }
    }

    /// Judges the nodes with the name of this cluster, at the end of the state exchange.
    pub(crate) fn judge(
        &mut self,
        me: NodeId,
        nodes: impl Iterator<Item = NodeId>,
        states: &States,
    ) {
        let candidate = |node: NodeId| {
            let [_, ids, claim, ..] = states.pieces(ServiceId::Database, node) else { return None };
            let configured = ids.as_chunks().0.iter().map(|id| u32::from_be_bytes(*id)).collect();
            let state = holding(states, node).ok()?;
            Some((node.get(), Candidate { state, configured, claim: claim.clone() }))
        };
        self.verdict = self.arbiter.as_ref().and_then(|arbiter| {
            (arbiter.judge)(me.get(), &nodes.map(candidate).collect::<Option<_>>()?)
        });
    }

    pub(crate) fn is_foreign(&self, node: NodeId) -> bool {
        self.verdict.as_ref().is_some_and(|verdict| !verdict.cluster.contains(&node.get()))
    }

    /// Changes the states so that the replica, which prefers quorate nodes, follows the verdict.
    pub(super) fn apply(&self, me: NodeId, ring: &mut BTreeMap<u32, ReplicaState>) {
        let Some(Roles { eligible, sources, .. }) = &self.verdict else { return };
        ring.retain(|node, _| eligible.contains(node) && eligible.contains(&me.get()));
        ring.iter_mut().for_each(|(node, state)| state.quorate = sources.contains(node));
    }
}
