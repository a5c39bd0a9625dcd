//! Route selection: the neighbour that forwards packets to a node which no link reaches.

use alloc::collections::{BTreeMap, VecDeque};

use crate::ids::NodeId;
use crate::node_set::NodeSet;

/// Returns the neighbour on a shortest route from `me` to each of `targets`, and the targets behind
/// each neighbour. Only nodes in `relays` forward packets. `is_cut(a, b)` tells that packets from
/// `a` do not reach `b`. Targets without a route are missing in the result.
///
/// This is a breadth-first search in ascending order of node ids, so equal information gives equal
/// routes.
pub(super) fn next_hops(
    me: NodeId,
    relays: &NodeSet,
    targets: &NodeSet,
    is_cut: impl Fn(NodeId, NodeId) -> bool,
) -> BTreeMap<NodeId, NodeSet> {
    let nodes: NodeSet = relays | targets;
    let mut neighbours: BTreeMap<NodeId, NodeId> = BTreeMap::new();
    let mut queue = VecDeque::from([me]);
    while let Some(at) = queue.pop_front() {
        for &next in nodes.iter().filter(|&&next| next != me) {
            if neighbours.contains_key(&next) || is_cut(at, next) {
                continue;
            }
            let neighbour = neighbours.get(&at).copied().unwrap_or(next);
            neighbours.insert(next, neighbour);
            if relays.contains(&next) {
                queue.push_back(next);
            }
        }
    }
    let mut groups: BTreeMap<NodeId, NodeSet> = BTreeMap::new();
    for target in targets {
        if let Some(&neighbour) = neighbours.get(target) {
            groups.entry(neighbour).or_default().insert(*target);
        }
    }
    groups
}

#[cfg(test)]
mod tests;
