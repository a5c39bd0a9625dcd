//! Feature negotiation: probes each node until it has announced its release and features.
//!
//! An answer also proves that unicast reaches the node. Announcements are valid for one start of a
//! node, since it may be restarted with another release. The exchange takes one or two packets per
//! start.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use crate::features::{Features, Software};
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::node_set::NodeSet;

/// Maximum number of stored nodes. Only nodes with the cluster key are stored, and the one heard
/// longest ago is replaced.
const MAX_PEERS: usize = 512;

/// Number of probes to a silent node that is not a member.
const MAX_PROBES: u32 = 8;

/// After this time of silence, a node is probed immediately when it sends again.
const SILENCE_RESET: Duration = Duration::from_millis(500);

/// In large clusters, each additional node extends the probe interval by this time. All nodes
/// answer at the same time, and repeated probes would delay the answers further.
const DELAY_PER_NODE: Duration = Duration::from_millis(2);

/// Exponential backoff: maximum number of times that the probe interval doubles.
const MAX_DOUBLINGS: u32 = 6;

#[derive(Clone, Copy, Debug)]
struct PeerEntry {
    boot: u64,
    last_heard: Instant,
    software: Option<Software>,
    probes: u32,
    /// Number of probes since the start.
    total_probes: u32,
    next_probe: Instant,
    /// This node has answered a probe of the peer.
    answered: bool,
}

/// Negotiation state of all other nodes.
#[derive(Debug, Default)]
pub(crate) struct Negotiation(BTreeMap<NodeId, PeerEntry>);

impl Negotiation {
    /// Called when a packet names the boot epoch of a node. Returns when to probe the node, if
    /// necessary.
    pub(crate) fn on_heard(
        &mut self,
        now: Instant,
        node: NodeId,
        boot: u64,
        answers: bool,
    ) -> Option<Instant> {
        if !self.0.contains_key(&node) && self.0.len() >= MAX_PEERS {
            let stalest =
                self.0.iter().min_by_key(|(_, known)| known.last_heard).map(|(&id, _)| id);
            self.0.remove(&stalest.expect("the table is full"));
        }
        let new = PeerEntry {
            boot,
            last_heard: now,
            software: None,
            probes: 0,
            total_probes: 0,
            next_probe: now,
            answered: false,
        };
        let known = self.0.entry(node).or_insert(new);
        if known.boot < boot {
            *known = new;
        }
        if now.since(known.last_heard) >= SILENCE_RESET {
            (known.probes, known.next_probe) = (0, known.next_probe.min(now));
        }
        known.last_heard = now;
        if known.software.is_some() && answers {
            return None;
        }
        known.probes = known.probes.min(MAX_PROBES - 1);
        Some(known.next_probe)
    }

    /// Stores an announcement.
    pub(crate) fn record(&mut self, node: NodeId, software: Software) {
        // Announcements of unknown nodes are ignored, since their boot epoch is unknown. They will
        // be probed.
        if let Some(known) = self.0.get_mut(&node) {
            known.software = Some(software);
        }
    }

    /// Called when a node probes this one. Ends a long backoff: the path may have been repaired,
    /// and the next ring would be formed without the node before it is probed again.
    pub(crate) fn on_probed(&mut self, now: Instant, node: NodeId) {
        let is_far = |known: &&mut PeerEntry| known.next_probe > now + SILENCE_RESET;
        if let Some(known) = self.0.get_mut(&node).filter(is_far) {
            (known.probes, known.next_probe) = (0, now);
        }
    }

    /// Whether a probe of this node is answered at both of its ports, because a firewall may close
    /// one. In a large cluster the first answer uses one port, since all nodes probe each other.
    pub(crate) fn answers_at_both_ports(&mut self, node: NodeId) -> bool {
        let known = self.0.get_mut(&node);
        known.is_none_or(|known| core::mem::replace(&mut known.answered, true)) || !self.is_large()
    }

    /// Whether more nodes than `SMALL_CLUSTER` are known.
    pub(crate) fn is_large(&self) -> bool {
        self.excess_nodes() > 0
    }

    /// Restarts the negotiation with all nodes.
    pub(crate) fn reprobe(&mut self, now: Instant) {
        for known in self.0.values_mut() {
            (known.probes, known.next_probe) = (0, now);
        }
    }

    /// Returns the nodes to probe now with the number of earlier probes, and the time of the next
    /// call. `members` are probed until they answer.
    pub(crate) fn due(
        &mut self,
        now: Instant,
        pause: Duration,
        members: &NodeSet,
        answers: impl Fn(NodeId) -> bool,
    ) -> (Vec<(NodeId, u32)>, Option<Instant>) {
        let pause = pause + DELAY_PER_NODE * self.excess_nodes();
        let (mut probe_now, mut next) = (Vec::new(), None);
        for (&node, known) in &mut self.0 {
            let waited_for = known.probes < MAX_PROBES || members.contains(&node);
            if known.software.is_some() && answers(node) || !waited_for {
                continue;
            }
            if known.next_probe <= now {
                probe_now.push((node, known.total_probes));
                known.total_probes = known.total_probes.wrapping_add(1);
                known.next_probe = now + pause * (1 << known.probes.min(MAX_DOUBLINGS));
                known.probes = known.probes.saturating_add(1);
            }
            next = Some(next.map_or(known.next_probe, |next: Instant| next.min(known.next_probe)));
        }
        (probe_now, next)
    }

    /// Number of nodes above a small cluster.
    pub(crate) fn excess_nodes(&self) -> u32 {
        crate::cluster_size::excess(self.0.len() + 1)
    }

    /// Announced software of a node.
    pub(crate) fn software(&self, node: NodeId) -> Option<Software> {
        self.0.get(&node)?.software
    }

    /// Features that all these nodes have announced.
    pub(crate) fn common_features<'a>(
        &self,
        nodes: impl IntoIterator<Item = &'a NodeId>,
    ) -> Features {
        let features =
            |node: &NodeId| self.software(*node).map_or(Features::NONE, |it| it.features);
        nodes.into_iter().map(features).fold(Features::ALL, Features::intersection)
    }
}

#[cfg(test)]
mod tests;
