//! Rate limits of large clusters. Without them, 128 daemons on two processors never form a ring.

use super::*;
use crate::wire::Join;

const SMALL: u32 = 8;
const LARGE: u32 = 32;

/// A ring of the nodes 1 to `size` that admits new members.
fn ring_of(size: u32) -> Net {
    let mut net = Net::with(&(1..=size).collect::<Vec<_>>());
    net.until_one_ring(milliseconds(3_000));
    net.run(milliseconds(1_000));
    net
}

/// Number of probes that node 1 has sent half a join interval and two join intervals after a member
/// has left, while the joins of node 2 do not arrive.
fn probes_of_a_late_member(size: u32) -> [u64; 2] {
    let mut net = ring_of(size);
    let probes = |net: &Net| net.rings[&node(1)].stats().probes_sent;
    let (before, interval) = (probes(&net), net.rings[&node(1)].local.join_interval());
    net.unheard.insert((node(2), node(1)));
    let (now, leaving) = (net.now, net.rings.get_mut(&node(size)).expect("known"));
    leaving.leave(now);
    net.drain(node(size));
    [interval / 2, 3 * interval / 2].map(|span| {
        net.run(span);
        probes(&net) - before
    })
}

#[test]
fn a_large_cluster_waits_for_the_first_joins_before_it_probes() {
    let [early, _] = probes_of_a_late_member(SMALL);
    assert_ne!(early, 0);
    let [early, later] = probes_of_a_late_member(LARGE);
    assert_eq!(early, 0);
    assert_ne!(later, 0);
}

/// A non-member that sends its joins to single nodes.
struct Applicant {
    serial: u64,
}

impl Applicant {
    const ID: u32 = 99;

    fn send(net: &mut Net, to: NodeId, packet: &Packet) {
        net.input(to, Input::Packet { from: node(Self::ID), bytes: packet.encode() });
    }

    /// Sends a join that lists the members as received, or none of them. Returns whether the
    /// receiver has left its ring to admit this node.
    fn join(&mut self, net: &mut Net, to: NodeId, hears_members: bool) -> bool {
        let mut heard = NodeSet::from([node(Self::ID)]);
        heard.extend(net.rings.keys().filter(|_| hears_members));
        self.serial += 1;
        let join = Join {
            boot: 1,
            serial: self.serial,
            highest: RingSeq::new(0),
            weight: 1,
            leaving: false,
            candidates: heard.clone(),
            failed: NodeSet::new(),
            heard,
            departures: BTreeMap::new(),
        };
        Self::send(net, to, &Packet::Join(join));
        net.rings[&to].status().ring.is_none()
    }
}

/// How long node 1 ignores an admissible node after a search for a better ring has found none.
fn admission_delay(size: u32) -> Duration {
    let (mut net, mut applicant) = (ring_of(size), Applicant { serial: 0 });
    let answer = Packet::Signal(Signal::Answer(Software::OWN.answer_nonce()));
    for member in 1..=size {
        applicant.join(&mut net, node(member), false);
        Applicant::send(&mut net, node(member), &answer);
    }
    // The members report in their beacons that they receive the applicant.
    net.run(milliseconds(100));
    assert!(!applicant.join(&mut net, node(1), false));
    let searched = net.now;
    while !applicant.join(&mut net, node(1), true) {
        assert!(net.now.since(searched) < milliseconds(100), "the node is never admitted");
        net.run(milliseconds(1));
    }
    net.now.since(searched)
}

#[test]
fn a_large_cluster_does_not_search_for_a_better_ring_after_every_join() {
    assert_eq!(admission_delay(SMALL), Duration::ZERO);
    assert_eq!(admission_delay(LARGE), milliseconds(17));
}
