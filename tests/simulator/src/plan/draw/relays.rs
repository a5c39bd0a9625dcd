//! Worlds where some nodes cannot reach each other directly, in one or both directions, while
//! packets can still get from every node to every other one.
//!
//! The working paths are one of all connected graphs with three to six nodes, or a one-way cycle.
//! Some worlds have several networks, lose packets at random, pause a daemon or crash one.
//!
//! No ring may end and no message may be late, except after a crash or a pause. Only nodes that
//! crashed or paused may be evicted.

use core::time::Duration;

use totem::{Limits, Timing};

use super::super::{AttackRates, DurationRange, NodePlan, Plan, Quality, Traffic, Voting};
use super::{PERCENT, draw, graphs, ms};
use crate::check::group::NodeIndexSet;
use crate::faults::Fault;
use crate::network::{ALL, Cable};
use crate::rng::Rng;

/// A broken path: network, sender and receiver.
type Path = (usize, usize, usize);

/// The world of this seed.
#[must_use]
pub fn relays(seed: u64) -> Plan {
    let mut rng = Rng::new(seed ^ 0x0072_656c_6179_7300);
    let mut plan = draw(seed);
    plan.two_node = false;
    let nodes = rng.pick(&[3, 3, 4, 4, 5, 6]);
    let votes = quorum::Votes::ONE;
    plan.machines.truncate(nodes);
    for machine in &mut plan.machines {
        machine.start = Some(rng.duration(ms(1), ms(100)));
        machine.clock_ppm /= 100;
        machine.votes = votes;
    }
    while plan.machines.len() < nodes {
        let last = plan.machines.last().expect("a plan has nodes");
        let id = totem::NodeId::new(last.id.get() + 1).expect("ids are small");
        plan.machines.push(NodePlan { id, votes, ..*last });
    }
    plan.voting = Voting::default();
    plan.links = rng.pick(&[1, 1, 1, 2, 3]);
    plan.relays = true;
    plan.limits = Limits { first: plan.limits.first, ..Limits::for_packet(1_400) };
    let latency = rng.pick(&[DurationRange::micros(50, 300), DurationRange::micros(100, 1_000)]);
    let loss = rng.pick(&[0, 0, PERCENT / 10]);
    plan.calm = Quality::calm(latency);
    plan.rough = Quality { loss, ..plan.calm };
    plan.disk = DurationRange::micros(100, 500);
    plan.lateness = rng.pick(&[DurationRange::NONE, DurationRange::micros(0, 200)]);
    let token = rng.pick(&[ms(1_000), ms(1_000), ms(2_000), Timing::default().token]);
    plan.timing = Timing { token, ..Timing::default() };
    plan.traffic = Traffic {
        pause: DurationRange::micros(50_000, 400_000),
        burst: 2,
        safe: plan.traffic.safe,
        long: plan.traffic.long,
        huge: 0,
    };
    plan.programs = None;
    plan.tamper = Some(AttackRates { flip: 0, truncate: 0, replay: 0, foreign: 0 });
    plan.versions.clear();
    plan.dead.clear();
    plan.demand = Some(ms(40));
    // The checks start after a token timeout without crashes.
    let at = token + ms(1_500) + rng.duration(ms(0), ms(2_000));
    let faults = PathFaults { rng, nodes, links: plan.links, loss, token, at, faults: Vec::new() };
    (plan.faults, plan.heal) = faults.draw();
    plan
}

struct PathFaults {
    rng: Rng,
    nodes: usize,
    links: usize,
    loss: u32,
    token: Duration,
    at: Duration,
    faults: Vec<(Duration, Fault)>,
}

impl PathFaults {
    fn draw(mut self) -> (Vec<(Duration, Fault)>, Duration) {
        let mut broken = Vec::new();
        for _ in 0..self.rng.size(1, 4) {
            let next = self.broken_paths();
            // Repairs come first, so that all nodes are connected at any time.
            broken.iter().filter(|path| !next.contains(path)).for_each(|path| self.lay(path, ALL));
            next.iter().filter(|path| !broken.contains(path)).for_each(|path| self.lay(path, 0));
            broken = next;
            if !broken.is_empty() && self.rng.once_in(4) {
                let path = broken[self.rng.size(0, broken.len() - 1)];
                self.flap(&path);
            }
            let longest = self.rng.pick(&[ms(200), ms(1_000), ms(6_000)]);
            self.pass(longest);
            // With the default token timeout, the run would take too long.
            match self.rng.size(0, 15) {
                0 | 1 if self.token <= ms(2_000) => self.crash(),
                2 | 3 if self.token <= ms(2_000) => self.pause(),
                _ => {}
            }
        }
        (self.faults, self.at + ms(200))
    }

    fn pass(&mut self, most: Duration) {
        self.at += self.rng.duration(Duration::ZERO, most);
    }

    fn lay(&mut self, &(link, from, to): &Path, most: usize) {
        let (from, to) = (NodeIndexSet::of(from), NodeIndexSet::of(to));
        let cable = Cable { link, from, to, most, loss: self.loss };
        self.faults.push((self.at, Fault::Cable(cable)));
    }

    fn flap(&mut self, path: &Path) {
        let pause = self.rng.pick(&[ms(3), ms(40), ms(400)]);
        for most in [ALL, 0].repeat(6) {
            self.pass(pause);
            self.lay(path, most);
        }
    }

    fn crash(&mut self) {
        let node = self.rng.size(0, self.nodes - 1);
        self.faults.push((self.at, Fault::Crash { node, written: true }));
        self.at += ms(10);
        self.pass(ms(3_000));
        self.faults.push((self.at, Fault::Start { node }));
        self.pass(2 * self.token);
    }

    /// Pauses a daemon for less or more than the token timeout.
    fn pause(&mut self) {
        let node = self.rng.size(0, self.nodes - 1);
        let length = self.token * self.rng.pick(&[1, 5, 15]) / 10;
        self.faults.push((self.at, Fault::Pause { node, length }));
        self.at += length;
        self.pass(2 * self.token);
    }

    /// Draws broken paths that leave a connected graph or a one-way cycle through all nodes.
    fn broken_paths(&mut self) -> Vec<Path> {
        let (nodes, links) = (self.nodes, self.links);
        let mut names: Vec<usize> = (0..nodes).collect();
        for last in (1..nodes).rev() {
            names.swap(last, self.rng.size(0, last));
        }
        let graph = self.rng.pick(graphs::connected(nodes));
        let is_cycle = nodes < 5 && self.rng.once_in(6);
        // Missing edges may be broken in one direction only.
        let one_way = self.rng.once_in(3);
        let mut broken = Vec::new();
        for (a, b) in (0..nodes).flat_map(|a| (0..nodes).map(move |b| (a, b))) {
            let works = a == b
                || if is_cycle { (a + 1) % nodes == b } else { graphs::has_edge(graph, a, b) };
            if !works && one_way && self.rng.once_in(2) {
                continue;
            }
            // A working path may use only one of the networks.
            let used = self.rng.size(0, links - 1);
            for link in 0..links {
                if !works || a != b && link != used && self.rng.once_in(4) {
                    broken.push((link, names[a], names[b]));
                }
            }
        }
        broken
    }
}
