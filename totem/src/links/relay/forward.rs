//! Forwards packets of neighbours, once for each receiver, and answers their path checks.

use alloc::collections::{BTreeMap, VecDeque};

use bytes::Bytes;

use super::check::Greeting;
use super::envelope::{self, Envelope, PairPacket};
use super::{MAX_ARRIVED, MAX_HOPS, MAX_SEEN, Relay, route};
use crate::ids::NodeId;
use crate::instant::Instant;
use crate::links::Action;
use crate::node_set::NodeSet;
use crate::planted;
use crate::seal::packet_id;

impl Relay {
    /// Processes an envelope from a neighbour: keeps the packet if it is for this node, and
    /// forwards it to the other receivers.
    pub(super) fn receive(
        &mut self,
        now: Instant,
        from: NodeId,
        packet: &Bytes,
        actions: &mut VecDeque<Action>,
    ) {
        if let Some(number) = envelope::read_hello(packet) {
            return self.receive_hello(now, from, number, actions);
        }
        if let Some(pair) = PairPacket::decode(packet) {
            return self.receive_pair(now, from, pair, actions);
        }
        let Some((Envelope { flooded, hops, mut receivers }, sealed)) = Envelope::decode(packet)
        else {
            return;
        };
        let Some((sender, id)) = packet_id(&sealed) else { return };
        let is_member = self.peers.able.contains(&from) && self.known.contains_key(&sender);
        if !is_member {
            return;
        }
        self.remove_served(id, &mut receivers);
        if receivers.remove(&self.me) && self.arrived.len() < MAX_ARRIVED {
            self.counters.received += 1;
            self.arrived.push_back(sealed.clone());
        }
        receivers.retain(|node| *node != sender && self.known.contains_key(node));
        let Some(hops) = hops.min(MAX_HOPS).checked_sub(1).filter(|_| !receivers.is_empty()) else {
            return;
        };
        let next: BTreeMap<NodeId, NodeSet> = if flooded {
            let neighbours = self.peers.able.iter().filter(|&&node| {
                node != from && node != sender && (hops > 0 || receivers.contains(&node))
            });
            neighbours.map(|&node| (node, receivers.clone())).collect()
        } else {
            self.next_hops(&receivers, [from, sender])
        };
        for (neighbour, receivers) in next {
            self.counters.forwarded += 1;
            let packet = Envelope { flooded, hops, receivers }.around(&sealed);
            actions.push_back(Action::Forward(neighbour, packet));
        }
    }

    /// Processes a hello of the path check.
    fn receive_hello(
        &mut self,
        now: Instant,
        from: NodeId,
        number: u64,
        actions: &mut VecDeque<Action>,
    ) {
        if !self.peers.able.contains(&from) || self.is_large() {
            return;
        }
        match self.check.greeted(now, from, number) {
            Some(Greeting::All) => self.greet_all(now, actions),
            Some(Greeting::One) => {
                let hello = envelope::hello(self.check.number());
                actions.push_back(Action::Forward(from, hello));
            }
            None => {}
        }
    }

    /// Removes the receivers of earlier copies of this packet. Each relay forwards a packet once
    /// for each receiver, so there are no loops.
    fn remove_served(&mut self, id: [u8; 20], receivers: &mut NodeSet) {
        planted!(self.plant, RelayLoops => return);
        let served = self.seen.entry(id).or_default();
        if served.is_empty() {
            self.seen_order.push_back(id);
        }
        receivers.retain(|receiver| served.insert(*receiver));
        if self.seen_order.len() > MAX_SEEN
            && let Some(oldest) = self.seen_order.pop_front()
        {
            self.seen.remove(&oldest);
        }
    }

    /// Removes the next relayed packet for this node, still encrypted.
    pub(super) fn next_arrived(&mut self) -> Option<Bytes> {
        self.arrived.pop_front()
    }

    /// The next neighbours for a packet that this node forwards, and the receivers behind each of
    /// them. The packet does not return to the nodes that it comes from.
    fn next_hops(&self, receivers: &NodeSet, origins: [NodeId; 2]) -> BTreeMap<NodeId, NodeSet> {
        let mut groups: BTreeMap<NodeId, NodeSet> = BTreeMap::new();
        for &receiver in receivers {
            let mut hop = self.routes.get(&receiver).copied();
            if hop.is_some_and(|hop| origins.contains(&hop)) {
                let is_cut = |from, to| origins.contains(&to) || self.is_cut(from, to);
                let only = NodeSet::from([receiver]);
                let hops = route::next_hops(self.me, &self.peers.able, &only, is_cut);
                hop = hops.into_keys().next();
            } else if hop.is_none() && self.peers.able.contains(&receiver) {
                // The sender may have learned the route before this node.
                hop = Some(receiver);
            }
            if let Some(hop) = hop {
                groups.entry(hop).or_default().insert(receiver);
            }
        }
        groups
    }
}
