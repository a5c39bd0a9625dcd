//! Worlds with changing addresses and names: addresses come late, nodes get others one by one, all
//! together or in turn, and names are late, wrong, or do not resolve. In the meantime the
//! configuration gets new versions.
//!
//! Nothing is lost by chance, and names alone are no excuse for the end of a ring.

use core::time::Duration;

use totem::Timing;

use super::super::{AttackRates, DurationRange, Plan, Quality, Traffic};
use super::{draw, ms};
use crate::check::group::NodeIndexSet;
use crate::faults::Fault;
use crate::places::{AddressOptions, Seen, home};
use crate::rng::Rng;

/// The world of this seed, in which only addresses and names change.
#[must_use]
pub fn moving(seed: u64) -> Plan {
    let mut rng = Rng::new(seed ^ 0x686f_6d65_6c65);
    let mut plan = draw(seed);
    plan.calm = Quality::calm(
        rng.pick(&[DurationRange::micros(50, 300), DurationRange::micros(100, 1_000)]),
    );
    plan.rough = plan.calm;
    plan.disk = DurationRange::micros(100, 500);
    plan.lateness = rng.pick(&[DurationRange::NONE, DurationRange::micros(0, 200)]);
    plan.timing = Timing {
        token: rng.pick(&[ms(1_000), ms(2_000), ms(5_000)]),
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
    plan.traffic = Traffic {
        pause: DurationRange::micros(30_000, 300_000),
        burst: 2,
        huge: 0,
        ..plan.traffic
    };
    plan.programs = None;
    plan.homes = Some(AddressOptions { unicast: rng.once_in(2) });
    // Path discovery needs encryption: only an authentic answer proves an address.
    plan.tamper = Some(AttackRates { flip: 0, truncate: 0, replay: 0, foreign: 0 });
    plan.versions.clear();
    plan.dead.clear();
    let nodes = plan.machines.len();
    let moves = Moves { rng, nodes, next: 100, at: ms(0), faults: Vec::new() };
    (plan.faults, plan.heal) = moves.draw();
    plan
}

struct Moves {
    rng: Rng,
    nodes: usize,
    /// The next unused address.
    next: u8,
    at: Duration,
    faults: Vec<(Duration, Fault)>,
}

impl Moves {
    fn draw(mut self) -> (Vec<(Duration, Fault)>, Duration) {
        for node in 0..self.nodes {
            if self.rng.once_in(4) {
                // It comes late, or the name does.
                self.push(ms(0), Fault::Address { node, at: None });
                let after = self.rng.duration(ms(100), ms(2_000));
                self.push(after, Fault::Address { node, at: Some(home(node)) });
            } else if self.rng.once_in(4) {
                self.lie(node);
            }
        }
        self.pass(ms(500), ms(6_000));
        for _ in 0..self.rng.size(1, 5) {
            let (a, b) = (self.node(), self.node());
            if self.rng.once_in(3) {
                // Nodes that are unreachable at their address get the new version later.
                self.push(ms(0), Fault::Reload { node: b, newer: 1, refuser: None });
            }
            match self.rng.size(0, 4) {
                0 => self.relocate(a),
                1 => (0..self.nodes).for_each(|node| {
                    self.relocate(node);
                    self.pass(ms(0), ms(1_000));
                }),
                2 if a != b => self.exchange(a, b),
                _ => self.lie(a),
            }
            self.pass(ms(10), ms(8_000));
        }
        (self.faults, self.at + ms(1))
    }

    fn pass(&mut self, least: Duration, most: Duration) {
        self.at += self.rng.duration(least, most);
    }

    fn push(&mut self, after: Duration, fault: Fault) {
        self.faults.push((self.at + after, fault));
    }

    fn node(&mut self) -> usize {
        self.rng.size(0, self.nodes - 1)
    }

    fn all(&self) -> NodeIndexSet {
        (0..self.nodes).collect()
    }

    /// A node gets another address, and its name follows sooner or later, here and there.
    fn relocate(&mut self, node: usize) {
        self.next += 1;
        self.push(ms(0), Fault::Address { node, at: Some(self.next) });
        self.correct(node);
    }

    fn correct(&mut self, node: usize) {
        let late = self.rng.pick(&[ms(0), ms(100), ms(2_000)]);
        let first = NodeIndexSet::of(self.node());
        self.push(late / 2, Fault::Name { node, seen_by: first, seen: Seen::Right });
        self.push(late, Fault::Name { node, seen_by: self.all(), seen: Seen::Right });
    }

    /// Two nodes get each other's first addresses, if those are free.
    fn exchange(&mut self, a: usize, b: usize) {
        for node in [a, b] {
            self.push(ms(0), Fault::Address { node, at: None });
        }
        for (node, other) in [(a, b), (b, a)] {
            self.push(ms(10), Fault::Address { node, at: Some(home(other)) });
            self.at += ms(10);
            self.correct(node);
        }
    }

    /// A name is wrong for a while, for some or for all.
    fn lie(&mut self, node: usize) {
        let somebody = home(self.node());
        let seen =
            self.rng.pick(&[Seen::Nothing, Seen::Loopback, Seen::At(99), Seen::At(somebody)]);
        let seen_by = if self.rng.once_in(2) { self.all() } else { NodeIndexSet::of(self.node()) };
        self.push(ms(0), Fault::Name { node, seen_by, seen });
        let after = self.rng.duration(ms(100), ms(4_000));
        self.push(after, Fault::Name { node, seen_by: self.all(), seen: Seen::Right });
    }
}
