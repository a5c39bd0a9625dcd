//! Scripted peers: only node 1 runs, and the test supplies the packets of the other nodes.

use super::*;
use crate::wire::{Beacon, Body, Frame, Join, Token};

pub(super) fn nodes(ids: &[u32]) -> NodeSet {
    ids.iter().copied().map(node).collect()
}

/// A join that proposes all candidates.
pub(super) fn join(candidates: &[u32], heard: &[u32]) -> Join {
    Join {
        boot: 1,
        serial: 1,
        highest: RingSeq::new(0),
        weight: 1,
        leaving: false,
        candidates: nodes(candidates),
        failed: NodeSet::new(),
        heard: nodes(heard),
        departures: BTreeMap::new(),
    }
}

/// The beacon of a node that is alone on its ring and receives packets from nodes 1 and 2.
pub(super) fn beacon(id: u32) -> Packet {
    let ring = RingId { seq: RingSeq::new(0).next(), representative: node(id) };
    let (members, heard) = (nodes(&[id]), nodes(&[1, 2, id]));
    Packet::Beacon(Beacon { boot: 1, weight: 1, ring, members, heard })
}

pub(super) fn answer() -> Packet {
    Packet::Signal(Signal::Answer(Software::OWN.answer_nonce()))
}

impl Net {
    /// Passes node 1 a join that is newer than all earlier ones.
    pub(super) fn inject_join(&mut self, from: u32, join: Join) {
        let serial = 1_000 + self.ring(1).stats().received.joins;
        self.inject(from, 1, &Packet::Join(Join { serial, ..join }));
    }

    pub(super) fn kill_peers(&mut self) {
        self.left = self.rings.keys().copied().filter(|&id| id != node(1)).collect();
    }

    /// Nonces of the probes that node 1 sent.
    pub(super) fn sent_probes(&self) -> impl Iterator<Item = u64> {
        self.sent.iter().filter_map(|bytes| {
            let Ok(Packet::Signal(Signal::Probe(nonce))) = Packet::decode(bytes) else {
                return None;
            };
            Some(nonce)
        })
    }
}

/// Node 1 on a ring of three, with a token timeout of 2 s.
pub(super) struct Script {
    pub(super) net: Net,
    /// The token for the next visit.
    pub(super) token: Token,
    began: Instant,
}

impl Script {
    pub(super) fn operational() -> Self {
        let mut net = Net::formed(&[1, 2, 3]);
        net.multicast(2, Guarantee::Agreed, b"node 2 holds the token");
        net.run(milliseconds(10));
        Self::new(net)
    }

    /// Node 1 has sent the first token of the next ring.
    pub(super) fn recovering(mut net: Net) -> Self {
        net.request(1, Ring::gather);
        net.until(1, |ring| ring.stats().tokens_made == 2);
        Self::new(net)
    }

    fn new(mut net: Net) -> Self {
        net.kill_peers();
        net.delivered.clear();
        net.retune(1, |tuning| tuning.timing.token = milliseconds(2_000));
        let Some(Packet::Token(sent)) = net.last_sent(KIND_TOKEN) else { panic!("no token") };
        Self { began: net.now, net, token: Token { hop: sent.hop + 2, ..sent } }
    }

    pub(super) fn visit(&mut self) {
        self.net.inject(3, 1, &Packet::Token(self.token.clone()));
        self.token.hop += 3;
    }

    /// Passes node 1 the frame after the aru of the token.
    pub(super) fn inject_frame(&mut self, from: u32, body: Body) {
        let Token { ring, aru, .. } = self.token;
        let frame = Frame {
            ring,
            seq: aru.next(),
            from: node(from),
            turn: 1,
            safe: false,
            guard: crate::wire::Guard::Off,
            body,
        };
        self.net.inject(2, 1, &Packet::Frame(frame));
    }

    /// Passes the token every 20 ms up to `end`. Returns when node 1 started to gather, if it did.
    /// Both are milliseconds since the start of the script.
    pub(super) fn rotate_until(&mut self, end: u64) -> Option<u128> {
        while self.net.now < self.began + milliseconds(end) {
            self.net.run(milliseconds(20));
            self.visit();
            if self.phase() == "gather" {
                return Some(self.net.now.since(self.began).as_millis());
            }
        }
        None
    }

    pub(super) fn phase(&mut self) -> &'static str {
        self.net.ring(1).status().phase
    }

    pub(super) fn cause(&mut self) -> Option<Cause> {
        self.net.ring(1).local.transition.as_ref().map(|transition| transition.cause)
    }
}
