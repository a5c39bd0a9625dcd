//! Counts the packets of the ring per link and node, for monitoring.

use std::collections::BTreeMap;

use stack::api::links::{LinkTraffic, Volume};
use totem::links::LinkSet;
use totem::{NodeId, NodeSet};

use super::Net;

/// Counters of one link.
#[derive(Debug, Default)]
pub(super) struct Traffic {
    to_all: Volume,
    /// Packets to a single node, and packets from it.
    nodes: BTreeMap<NodeId, (Volume, Volume)>,
}

impl Traffic {
    /// Drops the counters of all other nodes.
    pub(super) fn retain(&mut self, nodes: &NodeSet) {
        self.nodes.retain(|node, _| nodes.contains(node));
    }
}

fn add(volume: &mut Volume, packet: &[u8]) {
    volume.packets += 1;
    volume.bytes += u64::try_from(packet.len()).unwrap_or(0);
}

impl Net {
    /// Counts a packet to one node, or to all.
    pub(super) fn count_sent(&mut self, links: LinkSet, to: Option<NodeId>, packet: &[u8]) {
        for at in links.iter() {
            let Some(link) = self.links.get_mut(at) else { continue };
            match to {
                Some(node) => add(&mut link.traffic.nodes.entry(node).or_default().0, packet),
                None => add(&mut link.traffic.to_all, packet),
            }
        }
    }

    /// Counts an authenticated packet. The number of senders is limited by the replay protection.
    pub(super) fn count_received(&mut self, at: usize, from: NodeId, packet: &[u8]) {
        if let Some(link) = self.links.get_mut(at) {
            add(&mut link.traffic.nodes.entry(from).or_default().1, packet);
        }
    }

    /// Traffic and latency of the paths on all links.
    #[must_use]
    pub fn traffic(&self) -> Vec<LinkTraffic> {
        let mut all = Vec::new();
        for (at, link) in self.links.iter().enumerate() {
            let Some(paths) = self.transport.links.paths(at) else { continue };
            let Traffic { to_all, nodes } = &link.traffic;
            for node in paths.status().map(|status| status.node) {
                let (sent, received) = nodes.get(&node).copied().unwrap_or_default();
                let (packets, bytes) = (sent.packets + to_all.packets, sent.bytes + to_all.bytes);
                all.push(LinkTraffic {
                    link: u8::try_from(self.number(at)).unwrap_or(u8::MAX),
                    node,
                    sent: Volume { packets, bytes },
                    received,
                    round_trips: paths.round_trips(node),
                });
            }
        }
        all
    }
}
