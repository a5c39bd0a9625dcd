//! Worlds with two or three redundant networks that fail one by one: no packets at all, one
//! direction, large packets, random loss, a single node, or a flapping link.
//!
//! Without a fault, no packet is lost. As long as one network connects all nodes, the ring must not
//! end.

use core::time::Duration;

use totem::Timing;

use super::super::{AttackRates, DurationRange, Plan, Quality, Traffic};
use super::{PERCENT, draw, ms};
use crate::check::group::NodeIndexSet;
use crate::faults::Fault;
use crate::network::{ALL, Cable};
use crate::rng::Rng;

/// The world of this seed with no faults except those of networks and occasional crashes.
#[must_use]
pub fn links(seed: u64) -> Plan {
    let mut rng = Rng::new(seed ^ 0x6c69_6e6b_7300);
    let mut plan = draw(seed);
    plan.links = rng.size(2, 3);
    plan.calm = Quality::calm(
        rng.pick(&[DurationRange::micros(50, 300), DurationRange::micros(100, 1_000)]),
    );
    plan.rough = plan.calm;
    plan.disk = rng.pick(&[DurationRange::micros(100, 500), DurationRange::micros(500, 8_000)]);
    plan.lateness = rng.pick(&[DurationRange::NONE, DurationRange::micros(0, 200)]);
    plan.timing = Timing {
        token: rng.pick(&[ms(500), ms(1_000), ms(2_000)]),
        retransmit: ms(2),
        hold: ms(50),
        join: ms(60),
        beacon: ms(200),
        ..plan.timing
    };
    for machine in &mut plan.machines {
        machine.start = Some(rng.duration(ms(1), ms(100)));
        machine.clock_ppm /= 100;
    }
    // A link with a small MTU would split long messages into hundreds of frames, and the next
    // messages would miss their deadline.
    let long = if plan.limits.per_turn < 16 { 0 } else { plan.traffic.long };
    plan.traffic = Traffic {
        pause: DurationRange::micros(30_000, 300_000),
        burst: 2,
        huge: 0,
        long,
        ..plan.traffic
    };
    plan.programs = None;
    // Encryption is necessary to recognize the copies of a packet from other links.
    plan.tamper = Some(AttackRates { flip: 0, truncate: 0, replay: 0, foreign: 0 });
    plan.versions.clear();
    plan.dead.clear();
    plan.demand = Some(ms(25));
    let troubles = LinkFaults { rng, plan: &plan, at: ms(300), busy: ms(0), faults: Vec::new() };
    (plan.faults, plan.heal) = troubles.draw();
    plan
}

struct LinkFaults<'a> {
    rng: Rng,
    plan: &'a Plan,
    at: Duration,
    /// End of the current link flapping.
    busy: Duration,
    faults: Vec<(Duration, Fault)>,
}

impl LinkFaults<'_> {
    fn draw(mut self) -> (Vec<(Duration, Fault)>, Duration) {
        // The paths may or may not have been measured by then.
        let most = self.rng.pick(&[ms(500), ms(6_000)]);
        self.pass(most);
        for _ in 0..self.rng.size(1, 5) {
            for link in 0..self.plan.links {
                self.lay(self.cable(link));
            }
            if self.rng.once_in(4) {
                self.one_for_each_pair();
            } else {
                self.one_for_all();
            }
            if self.rng.once_in(8) {
                let (node, written) = (self.node(), true);
                self.push(Fault::Crash { node, written });
                self.pass(ms(2_000));
                self.push(Fault::Start { node });
            }
            self.pass(ms(3_000));
            self.at = self.at.max(self.busy);
        }
        (self.faults, self.at + ms(1))
    }

    fn pass(&mut self, most: Duration) {
        self.at += self.rng.duration(Duration::ZERO, most);
    }

    fn push(&mut self, fault: Fault) {
        self.faults.push((self.at, fault));
    }

    fn lay(&mut self, cable: Cable) {
        self.push(Fault::Cable(cable));
    }

    fn node(&mut self) -> usize {
        self.rng.size(0, self.plan.machines.len() - 1)
    }

    /// A network without faults.
    fn cable(&self, link: usize) -> Cable {
        let all: NodeIndexSet = (0..self.plan.machines.len()).collect();
        Cable { link, from: all, to: all, most: ALL, loss: 0 }
    }

    /// All networks fail except one.
    fn one_for_all(&mut self) {
        let known = self.plan.links;
        let good = self.rng.size(0, known - 1);
        for link in (0..self.plan.links).filter(|link| *link != good) {
            if !self.rng.once_in(4) {
                self.fail(link);
            }
        }
    }

    fn fail(&mut self, link: usize) {
        let whole = self.cable(link);
        let (one, other) = (NodeIndexSet::of(self.node()), NodeIndexSet::of(self.node()));
        match self.rng.size(0, 6) {
            0 => self.lay(Cable { most: 0, ..whole }),
            1 => {
                self.lay(Cable { from: one, most: 0, ..whole });
                self.lay(Cable { to: one, most: 0, ..whole });
            }
            2 => self.lay(Cable { from: one, to: other, most: 0, ..whole }),
            3 => self.lay(Cable { from: one, most: 0, ..whole }),
            4 => {
                let loss = self.rng.pick(&[5, 30, 80]) * PERCENT;
                self.lay(Cable { loss, ..whole });
            }
            5 => {
                let most = self.rng.size(100, self.plan.limits.packet);
                self.lay(Cable { most, ..whole });
            }
            _ => {
                let (from, pause) = (self.at, self.rng.pick(&[ms(3), ms(40), ms(400)]));
                for _ in 0..6 {
                    self.lay(Cable { most: 0, ..whole });
                    self.pass(pause);
                    self.lay(whole);
                    self.pass(pause);
                }
                // Other faults happen while the link flaps.
                self.busy = self.busy.max(self.at);
                self.at = from;
            }
        }
    }

    /// Each pair of nodes has a working network, but hardly any network connects all nodes.
    fn one_for_each_pair(&mut self) {
        let crossing = self.rng.once_in(3);
        let known = self.plan.links;
        for one in 0..self.plan.machines.len() {
            for other in 0..one {
                // Sometimes the two directions work on different networks.
                let there = self.rng.size(0, known - 1);
                let back = if crossing { self.rng.size(0, known - 1) } else { there };
                for (from, to, works) in [(one, other, there), (other, one, back)] {
                    for link in (0..self.plan.links).filter(|link| *link != works) {
                        let (from, to) = (NodeIndexSet::of(from), NodeIndexSet::of(to));
                        self.lay(Cable { from, to, most: 0, ..self.cable(link) });
                    }
                }
            }
        }
    }
}
