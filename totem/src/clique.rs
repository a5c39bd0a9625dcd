//! Selects the members of a ring: a fully connected set (clique) of the reachability graph.
//!
//! The paper assumes that reachability is symmetric and transitive, which networks do not
//! guarantee. A broken link between two nodes must cost only one of them. Every node with the same
//! candidates, links and weights selects the same set.

use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::ids::NodeId;
use crate::node_set::NodeSet;
use crate::wire::MAX_MEMBERS;

/// Decides which of two unconnected nodes stays.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Preference {
    /// Number of votes.
    pub(crate) weight: u32,
    /// Whether the node is a member of the current ring.
    pub(crate) current: bool,
}

/// Removes nodes from the sorted `candidates` until all others are linked with each other. Each
/// step removes the node whose missing partners have the most votes compared to its own, then a
/// non-member, then the highest id. If a node with many votes has few links, this can remove many
/// nodes. So a second result removes the node with the most missing partners first, and the better
/// of both is returned: more votes, then more nodes. `linked` takes two indices into `candidates`
/// and is called once per pair, since the selection is expensive in large clusters.
pub(crate) fn choose(
    candidates: &[NodeId],
    preference: impl Fn(NodeId) -> Preference,
    linked: impl Fn(usize, usize) -> bool,
) -> NodeSet {
    let mut own: Vec<Candidate> = candidates
        .iter()
        .map(|&node| Candidate { node, preference: preference(node), missing: Vec::new() })
        .collect();
    for second in 0..own.len() {
        for first in (0..second).filter(|&first| !linked(first, second)) {
            own[first].missing.push(second);
            own[second].missing.push(first);
        }
    }
    if own.iter().all(|candidate| candidate.missing.is_empty()) {
        return candidates.iter().copied().collect();
    }
    let by_weight = prune(&own, |weight, lacking| (weight, lacking));
    let by_number = prune(&own, |weight, lacking| (lacking, weight));
    let value = |nodes: &NodeSet| (weight(nodes, &preference), nodes.len());
    if value(&by_number) > value(&by_weight) { by_number } else { by_weight }
}

/// A candidate and the indices of nodes that it has no link to.
struct Candidate {
    node: NodeId,
    preference: Preference,
    missing: Vec<usize>,
}

/// Removes nodes in descending order of `worst`, which gets the votes of the missing partners minus
/// those of the node, and the number of missing partners. Afterwards, removed nodes that are linked
/// with all others are added again.
fn prune(own: &[Candidate], worst: impl Fn(i64, i64) -> (i64, i64)) -> NodeSet {
    let mut gone = alloc::vec![false; own.len()];
    let heavy = |place: usize| i64::from(own[place].preference.weight);
    let mut lacks: Vec<(i64, i64)> = own
        .iter()
        .map(|candidate| {
            candidate.missing.iter().fold((0, 0), |(sum, count), &at| (sum + heavy(at), count + 1))
        })
        .collect();
    loop {
        let left = (0..own.len()).filter(|&place| !gone[place] && lacks[place].1 > 0);
        let next = left.max_by_key(|&place| {
            let (weight, lacking) = lacks[place];
            let Candidate { node, preference, .. } = own[place];
            (worst(weight - heavy(place), lacking), !preference.current, node)
        });
        let Some(next) = next else { break };
        gone[next] = true;
        for &other in &own[next].missing {
            lacks[other].0 -= heavy(next);
            lacks[other].1 -= 1;
        }
    }
    let mut back: Vec<usize> = (0..own.len()).filter(|&place| gone[place]).collect();
    back.sort_by_key(|&place| {
        let Candidate { node, preference, .. } = own[place];
        (Reverse(preference.weight), !preference.current, node)
    });
    for place in back {
        gone[place] = !own[place].missing.iter().all(|&other| gone[other]);
    }
    own.iter().zip(gone).filter(|(_, gone)| !gone).map(|(candidate, _)| candidate.node).collect()
}

/// Bit set over an ordered list of nodes.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct NodeBits(Vec<u64>);

impl NodeBits {
    /// Sets the bits of the `nodes` that are in `set`.
    pub(crate) fn of(nodes: &NodeSet, set: &NodeSet) -> Self {
        let mut words = alloc::vec![0_u64; nodes.len().div_ceil(64)];
        for (place, (_, shared)) in nodes.marked(set).enumerate() {
            words[place / 64] |= u64::from(shared) << (place % 64);
        }
        Self(words)
    }

    /// Whether the node at this index is in the set.
    pub(crate) fn has(&self, place: usize) -> bool {
        self.0.get(place / 64).is_some_and(|word| word >> (place % 64) & 1 == 1)
    }
}

/// Total votes of a set of nodes.
pub(crate) fn weight(nodes: &NodeSet, preference: impl Fn(NodeId) -> Preference) -> u64 {
    nodes.iter().map(|&node| u64::from(preference(node).weight)).sum()
}

/// Limits a set to the capacity of one packet. If this node receives packets from more nodes than a
/// ring can have, only those in `these` are kept.
pub(crate) fn nameable(nodes: NodeSet, these: &NodeSet) -> NodeSet {
    if nodes.len() <= MAX_MEMBERS { nodes } else { &nodes & these }
}

#[cfg(test)]
mod tests;
