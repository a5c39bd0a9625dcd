//! The direct connections of the search, and the properties of direct ballots.
//!
//! A frame that cannot be delivered breaks its connection. The two ends notice that only when they
//! meet again. Until then, the other end is silent.

use std::time::Duration;

use prost::Message;

use super::model::{Leases, Model};
use super::traffic::{Network, Traffic};
use crate::replication::epoch::is_majority;
use crate::replication::wire::{Content, Frame, Ticket};
use crate::replication::{Action, Core, Input, announcement};

/// Steps of the clock, in milliseconds, in which a ping becomes due and then times out.
const FAILOVER: [u64; 6] = [1000, 40, 40, 40, 40, 40];

/// The state of the connection between two nodes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Hash)]
pub(super) enum Connection {
    Open,
    Broken,
}

pub(super) fn pair(a: u32, b: u32) -> (u32, u32) {
    (a.min(b), a.max(b))
}

impl Model {
    fn core(&self, node: u32) -> &Core<Leases> {
        &self.host(node).running.core
    }

    pub(super) fn is_open(&self, a: u32, b: u32) -> bool {
        self.connections.get(&pair(a, b)) == Some(&Connection::Open)
    }

    pub(super) fn break_connection(&mut self, a: u32, b: u32) {
        self.connections.entry(pair(a, b)).and_modify(|it| *it = Connection::Broken);
    }

    pub(super) fn execute(&mut self, node: u32, action: Action, traffic: &mut Traffic) {
        match action {
            Action::Announce => traffic.queue.push_back((node, announcement(Ticket::default()))),
            Action::Connect(..) => {}
            Action::Disconnect(peer) => self.break_connection(node, peer),
            Action::Send(to, frame) | Action::Defer(to, frame) => {
                traffic.frames.push_back((node, to, frame));
            }
        }
    }

    /// Delivers the frames, and then closes and opens connections. Returns whether that happened.
    pub(super) fn exchange_frames(&mut self, traffic: &mut Traffic) -> bool {
        let last = traffic.ring[traffic.ring.len() - 1];
        let blocked = (traffic.network == Network::Firewall).then_some(last);
        let passes = |a, b| blocked != Some(a) && blocked != Some(b);
        while let Some((from, to, frame)) = traffic.frames.pop_front() {
            if let Some(Content::Ordered(it)) = Frame::decode(frame.clone()).unwrap().content {
                traffic.on_message(&it.message);
                if let Network::Reset(at) = traffic.network
                    && to == last
                    && at.matches(&it.message)
                {
                    traffic.network = Network::Working;
                    self.break_connection(from, to);
                }
            }
            let is_reached = traffic.ring[..traffic.reached].contains(&to) && passes(from, to);
            if is_reached && self.is_open(from, to) {
                self.host_mut(to).running.core.take(Input::Frame(from, frame));
            } else {
                self.break_connection(from, to);
            }
        }
        let (nodes, mut has_changed) = (&traffic.ring[..traffic.reached], false);
        for (&a, &b) in nodes.iter().flat_map(|a| nodes.iter().map(move |b| (a, b))) {
            if self.scope.is_direct && a < b {
                has_changed |= self.connect(a, b, passes(a, b));
            }
        }
        has_changed
    }

    fn connect(&mut self, a: u32, b: u32, passes: bool) -> bool {
        let is_wanted = passes && self.core(a).direct.wants(b) && self.core(b).direct.wants(a);
        let (change, next): (fn(u32) -> Input<'static>, _) = match self.connections.get(&(a, b)) {
            None if is_wanted => (Input::Connected, Some(Connection::Open)),
            Some(Connection::Open) if passes => return false,
            Some(_) => (Input::Disconnected, None),
            None => return false,
        };
        self.connections.remove(&(a, b));
        self.connections.extend(next.map(|it| ((a, b), it)));
        self.host_mut(a).running.core.take(change(b));
        self.host_mut(b).running.core.take(change(a));
        true
    }

    /// Only these nodes run, and the ring neither delivers a message nor reports a change. If they
    /// are a connected majority in one direct epoch, the first one must get the lease.
    pub(super) fn stall(&mut self, nodes: &[u32]) -> Result<(), String> {
        let first = self.core(nodes[0]);
        let is_usable = |node: &u32| {
            let core = self.core(*node);
            let is_direct = core.sequencer().is_some()
                && core.consensus.promised() == first.consensus.promised();
            let is_connected = nodes.iter().all(|it| it == node || self.is_open(*it, *node));
            is_direct && is_connected && core.wait().is_none() && self.intact.contains(node)
        };
        let is_newest = self
            .hosts
            .iter()
            .all(|it| it.running.core.consensus.promised() <= first.consensus.promised());
        let must_work = is_newest
            && nodes.iter().all(is_usable)
            && is_majority(&self.latest.voters, |node| nodes.contains(node));
        let mut traffic = Traffic::new(nodes, Network::Stalled);
        for delay in FAILOVER {
            self.now += Duration::from_millis(delay);
            self.run(&mut traffic)?;
        }
        let token = self.last_token;
        self.lead(&mut traffic)?;
        self.current.clear();
        if must_work && self.last_token == token && self.latest.voters.contains(&nodes[0]) {
            return Err(format!("the majority {nodes:?} waits for the ring"));
        }
        self.check_reads(nodes)
    }

    /// Requires that entries with the same position are equal.
    pub(super) fn check_logs(&self) -> Result<(), String> {
        let logs = || self.hosts.iter().map(|host| host.running.core.consensus.log());
        for (a, b) in logs().flat_map(|a| logs().map(move |b| (a, b))) {
            let mut entries =
                (1..=a.last().index).filter_map(|index| a.get(index).zip(b.get(index)));
            if let Some(pair) = entries.find(|(a, b)| a.epoch == b.epoch && a != b) {
                return Err(format!("the logs differ in one epoch: {pair:?}"));
            }
        }
        Ok(())
    }
}
