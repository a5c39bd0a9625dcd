//! The one definition of a small cluster.
//!
//! In a small cluster every node may react to every other one immediately: joins, probes, beacons
//! and path checks cost n² packets, and finish within milliseconds. In a larger one these packets
//! delay each other, and the delays cause more of them (congestion collapse). So timeouts and rate
//! limits grow with each further node, and only the two ends check a broken path.

/// Number of nodes in the largest small cluster.
const SMALL_CLUSTER: usize = 16;

/// Whether a cluster with this number of nodes, including this one, is small.
pub(crate) const fn is_small(nodes: usize) -> bool {
    nodes <= SMALL_CLUSTER
}

/// Number of nodes above a small cluster. `nodes` includes this one.
pub(crate) fn excess(nodes: usize) -> u32 {
    u32::try_from(nodes.saturating_sub(SMALL_CLUSTER)).unwrap_or(u32::MAX)
}
