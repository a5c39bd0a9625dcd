//! The connectivity that relaying promises: as long as packets can get from
//! every running node to every other one, no node may notice a broken path.

use std::collections::BTreeSet;

use super::World;
use crate::check::Breach;
use crate::check::group::NodeIndexSet;

/// Formats a packet of the path check.
pub(super) fn describe_check(bytes: &[u8]) -> Option<String> {
    if let [8, kind @ (4 | 5), rest @ ..] = bytes {
        let name = if *kind == 4 { "request" } else { "reply" };
        return Some(format!("{name} of a pair check: {rest:02x?}"));
    }
    let (&[8, kind @ (2 | 3)], rest) = bytes.split_first_chunk()? else { return None };
    let (number, nodes) = rest.split_first_chunk()?;
    let number = u64::from_be_bytes(*number);
    if kind == 2 {
        return Some(format!("hello {number} of the path check"));
    }
    let (nodes, _) = nodes.get(2..)?.as_chunks::<4>();
    let nodes: Vec<u32> = nodes.iter().map(|id| u32::from_be_bytes(*id)).collect();
    Some(format!("hello {number} has arrived from {nodes:?}"))
}

impl World {
    /// Number of packets that were sent or forwarded through relays.
    #[must_use]
    pub fn relayed(&self) -> u64 {
        self.nodes.iter().map(|node| node.relayed()).map(|it| it.sent + it.forwarded).sum()
    }

    /// Checks that packets use direct paths again, if there were this many relayed packets when
    /// relaying had to end.
    pub(super) fn check_relaying_ended(&mut self, relayed: Option<u64>) {
        if relayed.is_some_and(|relayed| relayed != self.relayed()) {
            let detail = "packets are relayed although all paths work";
            self.fail("repaired paths are used again", &Breach::default(), detail);
        }
    }

    /// Whether relaying connects all running nodes.
    pub(super) fn is_connected_by_relays(&self) -> bool {
        let is_open = |link, from, to| self.network.is_open(link, from, to);
        self.plan.relays && self.is_connected(self.all(), is_open)
    }

    /// Whether relaying connects the members of each ring. Other nodes do not relay for them.
    pub(super) fn are_rings_connected(&self) -> bool {
        let history = self.checks.history();
        let rings = (0..self.nodes.len()).filter_map(|node| history.local_ring(node));
        let rings: BTreeSet<_> = rings.map(|local| local.ring).collect();
        let mut rings = rings.iter().filter_map(|ring| history.rings.get(ring));
        let is_open = |link, from, to| self.network.is_open(link, from, to);
        rings.all(|ring| self.is_connected(ring.members, is_open))
    }

    fn all(&self) -> NodeIndexSet {
        (0..self.nodes.len()).collect()
    }

    /// Whether the running nodes are one ring, or can form one. A node learns the features of
    /// another one from answers, so two rings merge only over a path that works in both directions.
    pub(super) fn can_merge(&self) -> bool {
        let is_open =
            |from, to| (0..self.network.links()).any(|link| self.network.is_open(link, from, to));
        let both_open = |_, a, b| is_open(a, b) && is_open(b, a);
        self.is_operational() || self.is_connected(self.all(), both_open)
    }

    /// Whether there is a chain of open paths from each of these nodes to every other one. Nodes
    /// that do not run are ignored.
    fn is_connected(
        &self,
        nodes: NodeIndexSet,
        is_open: impl Fn(usize, usize, usize) -> bool,
    ) -> bool {
        let runs = |node: &usize| self.nodes[*node].is_up() && !self.nodes[*node].is_paused();
        let all: NodeIndexSet = nodes.iter().filter(runs).collect();
        let has_path = |from, to| (0..self.network.links()).any(|link| is_open(link, from, to));
        reaches_all(all, has_path) && reaches_all(all, |from, to| has_path(to, from))
    }
}

/// Whether a chain of paths leads from the first of these nodes to all others.
fn reaches_all(nodes: NodeIndexSet, has_path: impl Fn(usize, usize) -> bool) -> bool {
    let mut queue: Vec<usize> = nodes.iter().take(1).collect();
    let mut rest = nodes.without(queue.iter().copied().collect());
    while let Some(from) = queue.pop() {
        let reached: NodeIndexSet = rest.iter().filter(|&to| has_path(from, to)).collect();
        queue.extend(reached.iter());
        rest = rest.without(reached);
    }
    rest.is_empty()
}
