//! Recognizes packets that the ring sends again because earlier copies were lost.

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::time::Duration;

use crate::ids::NodeId;
use crate::instant::Instant;
use crate::node_set::NodeSet;
use crate::wire::{KIND_COMMIT, KIND_SIGNAL, KIND_TOKEN, Signal};

/// Length of kind, ring and sequence number at the beginning of a frame.
const FRAME_ID: usize = 17;

/// Number of stored retransmitted frames.
const MAX_RESENT: usize = 64;

/// Number of joins in a row that list other nodes, but not this one, after which their sender does
/// not receive this node.
const MISSED_JOINS: u32 = 2;

/// A node that gathers repeats its join within this time.
const MAX_JOIN_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub(super) struct Repeats {
    /// Last token or commit token that was sent to both ports.
    last_token: Vec<u8>,
    /// Ring and sequence number of the last retransmitted frames.
    resent: VecDeque<[u8; FRAME_ID]>,
    /// Number of unanswered probes of the ring, and the last one.
    probes: BTreeMap<NodeId, (u32, Vec<u8>)>,
    /// Joins in a row that do not list this node, by sender.
    missed: BTreeMap<NodeId, u32>,
    /// Time of the last join, by sender.
    joins: BTreeMap<NodeId, Instant>,
    /// Last unicast packet, since the ring sends some to both ports.
    last_unicast: (Option<NodeId>, Vec<u8>, Instant),
}

impl Repeats {
    pub(super) const fn new() -> Self {
        Self {
            last_token: Vec::new(),
            resent: VecDeque::new(),
            probes: BTreeMap::new(),
            missed: BTreeMap::new(),
            joins: BTreeMap::new(),
            last_unicast: (None, Vec::new(), Instant::ORIGIN),
        }
    }

    pub(super) fn retain(&mut self, keep: impl Fn(NodeId) -> bool) {
        self.probes.retain(|node, _| keep(*node));
        self.missed.retain(|node, _| keep(*node));
        self.joins.retain(|node, _| keep(*node));
    }

    /// Called for each join. Returns whether it is the first one of its sender for some time.
    pub(super) fn starts_gathering(&mut self, now: Instant, from: NodeId) -> bool {
        self.joins.insert(from, now).is_none_or(|last| now.since(last) > MAX_JOIN_INTERVAL)
    }

    /// Whether this node has retransmitted the frame before. Some member does not receive it then.
    pub(super) fn is_resent(&mut self, frame: &[u8]) -> bool {
        let Some(&header) = frame.first_chunk() else { return false };
        if self.resent.contains(&header) {
            return true;
        }
        if self.resent.len() >= MAX_RESENT {
            self.resent.pop_front();
        }
        self.resent.push_back(header);
        false
    }

    /// Called for each packet to the data port of a node. Returns whether it shows that earlier
    /// ones were lost: the second copy of a token, or the second probe without an answer.
    pub(super) fn is_repeated(&mut self, node: NodeId, packet: &[u8]) -> bool {
        match packet {
            [KIND_TOKEN | KIND_COMMIT, ..] => {
                if self.last_token == packet {
                    return true;
                }
                self.last_token.clear();
                self.last_token.extend_from_slice(packet);
                false
            }
            [KIND_SIGNAL, Signal::PROBE, ..] => {
                let (probes, last) = self.probes.entry(node).or_default();
                *probes = probes.saturating_add(1);
                last.clear();
                last.extend_from_slice(packet);
                *probes > 1
            }
            _ => false,
        }
    }

    /// Called for each join with the nodes that its sender receives. Returns whether `me` is
    /// missing for longer than the first joins need.
    pub(super) fn is_missed(&mut self, me: NodeId, from: NodeId, heard: &NodeSet) -> bool {
        if heard.contains(&me) || heard.len() < 2 {
            self.missed.remove(&from);
            return false;
        }
        let missed = self.missed.entry(from).or_default();
        *missed = missed.saturating_add(1);
        *missed >= MISSED_JOINS
    }

    /// Nodes that have not answered the ring, and the last probe of each.
    pub(super) fn unanswered(&self) -> impl Iterator<Item = (NodeId, &[u8])> {
        self.probes.iter().map(|(&node, (_, probe))| (node, &probe[..]))
    }

    /// The node has answered a probe.
    pub(super) fn answered(&mut self, node: NodeId) {
        if !self.probes.is_empty() {
            self.probes.remove(&node);
        }
    }

    /// The next packet is relayed even if it is a copy, because it takes another route.
    pub(super) const fn forget_copy(&mut self) {
        self.last_unicast.0 = None;
    }

    /// Whether this is the copy for the other port of the last unicast packet.
    pub(super) fn is_copy(&mut self, now: Instant, node: NodeId, packet: &[u8]) -> bool {
        let last = &mut self.last_unicast;
        if *last == (Some(node), packet.into(), now) {
            return true;
        }
        *last = (Some(node), packet.into(), now);
        false
    }
}
