//! Nodes that announce a release before [`Release::MIN_SUPPORTED`], which the ring refuses.
//!
//! The ring drops their packets and does not answer their announcements, so both sides see a broken
//! path. Other nodes may admit an old node, and the gather phase then selects one side of that path
//! as it does for any other. No old node becomes a member first, because a member must have
//! answered an announcement. Ordinary probes are answered, so that nobody starts to relay.
//!
//! An old node is probed until it announces a supported release or stops answering.

use alloc::collections::BTreeMap;
use core::time::Duration;

use crate::features::{Release, Software};
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::local::Local;
use crate::ring::Ring;
use crate::timers::Timer;
use crate::wire::{Beacon, Join, Packet, Signal};

/// Maximum number of stored nodes. Further ones are refused too, but not reported.
const MAX_NODES: usize = 512;

/// Number of unanswered probes after which an old node counts as stopped. A timeout would also
/// expire during a pause of this process.
const MAX_UNANSWERED: u32 = 10;

const MIN_PROBE_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug)]
struct OldNode {
    release: Release,
    unanswered: u32,
    next_probe: Instant,
}

/// The refused nodes that are running.
#[derive(Debug, Default)]
pub(crate) struct OldNodes(BTreeMap<NodeId, OldNode>);

impl Ring {
    /// Running nodes that this one refuses because of their release, by ascending id. A node that
    /// has not announced its release is not among them.
    pub fn old_nodes(&self) -> impl Iterator<Item = (NodeId, Release)> {
        self.local.old_nodes.0.iter().map(|(&node, old)| (node, old.release))
    }
}

impl Local {
    /// Whether the ring may process a packet. Records the release if the packet announces one.
    pub(crate) fn admits(&mut self, now: Instant, from: NodeId, packet: &Packet) -> bool {
        let announced = match *packet {
            Packet::Signal(Signal::Probe(nonce)) => Software::from_probe(nonce),
            Packet::Signal(Signal::Answer(nonce)) => Software::from_answer(nonce),
            Packet::Token(_)
            | Packet::Frame(_)
            | Packet::Join(_)
            | Packet::Commit(_)
            | Packet::Beacon(_)
            | Packet::Signal(_) => None,
        };
        match announced {
            Some(Software { release, .. }) if release < Release::MIN_SUPPORTED => {
                self.refuse(now, from, release);
                false
            }
            Some(_) => {
                self.old_nodes.0.remove(&from);
                true
            }
            None if !self.old_nodes.0.contains_key(&from) => true,
            None => {
                if let Packet::Join(Join { weight, .. }) | Packet::Beacon(Beacon { weight, .. }) =
                    packet
                {
                    self.peers.note_weight(from, *weight);
                }
                if matches!(packet, Packet::Join(_)) {
                    // The node may just have restarted with another release.
                    self.announce_to(from);
                }
                matches!(packet, Packet::Signal(Signal::Probe(_)))
            }
        }
    }

    /// Probes the old nodes that are due, and forgets those that have stopped.
    pub(crate) fn probe_old_nodes(&mut self, now: Instant) {
        let mut nodes = core::mem::take(&mut self.old_nodes);
        nodes.0.retain(|_, old| old.next_probe > now || old.unanswered < MAX_UNANSWERED);
        for (&node, old) in &mut nodes.0 {
            if old.next_probe <= now {
                old.unanswered += 1;
                old.next_probe = now + self.old_node_probe_interval();
                self.announce_to(node);
            }
            self.arm_sooner(Timer::Negotiate, old.next_probe);
        }
        self.old_nodes = nodes;
    }

    fn refuse(&mut self, now: Instant, node: NodeId, release: Release) {
        self.peers.note_refused(node);
        let next_probe = now + self.old_node_probe_interval();
        let nodes = &mut self.old_nodes.0;
        if nodes.len() < MAX_NODES || nodes.contains_key(&node) {
            nodes.insert(node, OldNode { release, unanswered: 0, next_probe });
            self.arm_sooner(Timer::Negotiate, next_probe);
        }
    }

    /// An old node may be silent for as long as a member.
    fn old_node_probe_interval(&self) -> Duration {
        (self.config.timing.silence_timeout() / MAX_UNANSWERED).max(MIN_PROBE_INTERVAL)
    }

    fn announce_to(&mut self, node: NodeId) {
        self.send_signal(node, Signal::Probe(Software::OWN.probe_nonce()));
    }
}
