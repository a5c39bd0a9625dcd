//! Bare rings without services, the packets between them, and the checkers of Extended Virtual
//! Synchrony. The caller decides which packet arrives next.

use core::time::Duration;
use std::collections::VecDeque;

use bytes::Bytes;
use totem::{
    Config, Configuration, Event, Guarantee, Identity, Input, Instant, Kind, Lane, Limits, NodeId,
    NodeSet, Output, Plant, Ring, RingSeq, Timing,
};

use crate::check::configurations::Configurations;
use crate::check::failure_atomicity::FailureAtomicity;
use crate::check::group::NodeIndexSet;
use crate::check::history::{Change, History, Seen, What};
use crate::check::safe_delivery::SafeDelivery;
use crate::check::total_order::TotalOrder;
use crate::check::{CheckResult, agreed_order, causal_order, no_invention, self_delivery};
use crate::message::{self, MessageId};

/// A plain packet on its way to one node.
#[derive(Clone, Debug)]
pub struct Parcel {
    pub from: usize,
    pub to: usize,
    pub bytes: Bytes,
}

/// Rings with one clock.
#[derive(Debug)]
pub struct Rings {
    pub now: Instant,
    pub rings: Vec<Ring>,
    /// Packets that were sent, oldest first.
    pub sent: VecDeque<Parcel>,
    /// Number of regular configurations at all nodes.
    pub installed: usize,
    pub history: History,
    /// The first violation.
    pub result: CheckResult,
    deadlines: Vec<Option<Instant>>,
    configurations: Configurations,
    failure_atomicity: FailureAtomicity,
    safe_delivery: SafeDelivery,
    total_order: TotalOrder,
}

/// The id of the node with this index.
#[must_use]
pub fn id(node: usize) -> NodeId {
    u32::try_from(node + 1).ok().and_then(NodeId::new).expect("a ring has few nodes")
}

fn index(id: NodeId) -> usize {
    usize::try_from(id.get() - 1).expect("a ring has few nodes")
}

impl Rings {
    /// Starts this number of nodes.
    #[must_use]
    pub fn new(nodes: usize, timing: Timing, limits: Limits, plant: Plant) -> Self {
        let now = Instant::ORIGIN + Duration::from_secs(1);
        let ring = |node| {
            let identity =
                Identity { me: id(node), boot: 1, weight: 1, seed: id(node).get().into() };
            let config = Config::new(identity, timing, limits).expect("the settings are valid");
            Ring::new(config.with_planted(plant), RingSeq::default(), now)
        };
        let mut rings = Self {
            now,
            rings: (0..nodes).map(ring).collect(),
            sent: VecDeque::new(),
            installed: 0,
            history: History::new(nodes),
            result: Ok(()),
            deadlines: vec![None; nodes],
            configurations: Configurations::default(),
            failure_atomicity: FailureAtomicity::default(),
            safe_delivery: SafeDelivery::default(),
            total_order: TotalOrder::new(nodes),
        };
        for node in 0..nodes {
            rings.observe(node, What::Started);
            rings.settle(node);
        }
        rings
    }

    /// Passes an input to a node. Every member may be bypassed.
    pub fn handle(&mut self, node: usize, input: Input) {
        self.rings[node].permit_bypass(|_| true);
        self.rings[node].handle(self.now, input).expect("members understand each other");
        self.settle(node);
    }

    pub fn receive(&mut self, Parcel { from, to, bytes }: Parcel) {
        self.handle(to, Input::Packet { from: id(from), bytes });
    }

    /// Advances the clock to the next timer of any node, and fires it.
    pub fn fire_timer(&mut self) {
        let due = self.deadlines.iter().enumerate().filter_map(|(node, at)| Some(((*at)?, node)));
        let (at, node) = due.min().expect("every ring has a timer");
        self.now = self.now.max(at);
        self.handle(node, Input::Timeout);
    }

    pub fn multicast(&mut self, node: usize, guarantee: Guarantee, size: usize) {
        let message = MessageId { sender: node, number: self.history.sent[node].len() };
        let payload = message::encode(message, size);
        self.observe(node, What::Submitted { message, guarantee, payload: &payload });
        let accepted = self.rings[node].multicast(self.now, Lane::Data, guarantee, payload).is_ok();
        self.observe(node, What::Answered { message, accepted });
        self.settle(node);
    }

    /// Executes the outputs of a node.
    pub fn settle(&mut self, node: usize) {
        loop {
            match self.rings[node].poll() {
                Output::Send { to, packet } => {
                    let is_meant = |it: &usize| to.node().map_or(*it != node, |to| to == id(*it));
                    let parcel = |to| Parcel { from: node, to, bytes: packet.clone() };
                    self.sent.extend((0..self.rings.len()).filter(is_meant).map(parcel));
                }
                Output::Store(seq) => {
                    self.rings[node].handle(self.now, Input::Stored(seq)).expect("no packet");
                }
                Output::Event(Event::Configuration(change)) => self.configuration(node, &change),
                Output::Event(Event::Message(totem::Message { from, guarantee, payload })) => {
                    let message = message::decode(&payload).expect("it has an id");
                    let (from, payload) = (index(from), &payload);
                    self.observe(node, What::Delivered { message, from, guarantee, payload });
                }
                Output::Event(Event::Left) => {}
                Output::Wait(deadline) => {
                    self.deadlines[node] = deadline.map(|deadline| deadline.at);
                    return;
                }
            }
        }
    }

    fn configuration(&mut self, node: usize, new: &Configuration) {
        let set = |ids: &NodeSet| -> NodeIndexSet { ids.iter().copied().map(index).collect() };
        let [members, joined, left] = [&new.members, &new.joined, &new.left].map(set);
        let change = Change { ring: new.ring, previous: new.previous, members, joined, left };
        if new.kind == Kind::Transitional {
            return self.observe(node, What::Transitional(change));
        }
        self.installed += 1;
        self.observe(node, What::Regular(change));
        self.rings[node].open_data_lane(self.now);
    }

    fn observe(&mut self, node: usize, what: What<'_>) {
        if self.result.is_ok() {
            self.result = self.judge(&Seen { node, what });
        }
    }

    fn judge(&mut self, seen: &Seen<'_>) -> CheckResult {
        let history = &self.history;
        self.configurations.judge(history, seen)?;
        no_invention::judge(history, seen)?;
        agreed_order::judge(history, seen)?;
        causal_order::judge(history, seen)?;
        self_delivery::judge(history, seen)?;
        self.safe_delivery.judge(history, seen)?;
        self.failure_atomicity.judge(history, seen)?;
        self.total_order.judge(seen)?;
        self.history.enter(seen);
        Ok(())
    }
}
