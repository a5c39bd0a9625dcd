//! Worlds with more than 16 nodes and a few broken paths, in one or both directions. Most of them
//! separate neighbours on the ring, and so stop the token.
//!
//! In some worlds a path is broken from the start, several possible relays are cut off as well, or
//! a daemon restarts. Only that one may be evicted, and other faults may delay a message by 0.5 s.

use core::time::Duration;

use quorum::Votes;
use totem::{Limits, NodeId, Timing};

use super::super::{AttackRates, DurationRange, NodePlan, Plan, Quality, Traffic, Voting};
use super::{PERCENT, draw, ms};
use crate::check::group::NodeIndexSet;
use crate::faults::Fault;
use crate::network::{ALL, Cable};
use crate::rng::Rng;

/// A cluster that probes its paths and relays packets as the daemon does, without faults.
#[must_use]
pub fn healthy(seed: u64, nodes: usize) -> Plan {
    let mut rng = Rng::new(seed ^ 0x0068_6561_6c74_6879);
    let machine = |id| NodePlan {
        id: NodeId::new(id).expect("ids start at one"),
        votes: Votes::ONE,
        clock_ppm: 0,
        start: Some(rng.duration(ms(1), ms(50))),
    };
    let calm = Quality::calm(DurationRange::micros(50, 300));
    let plan = draw(seed);
    Plan {
        machines: (1..).take(nodes).map(machine).collect(),
        two_node: false,
        voting: Voting::default(),
        timing: Timing::default(),
        limits: Limits { first: plan.limits.first, ..Limits::for_packet(1_400) },
        links: 1,
        relays: true,
        rough: calm,
        calm,
        disk: DurationRange::micros(100, 500),
        lateness: DurationRange::micros(0, 200),
        programs: None,
        tamper: Some(AttackRates { flip: 0, truncate: 0, replay: 0, foreign: 0 }),
        faults: Vec::new(),
        versions: Vec::new(),
        dead: Vec::new(),
        ..plan
    }
}

/// The world of this seed.
#[must_use]
pub fn large(seed: u64) -> Plan {
    with_nodes(seed, Rng::new(seed).pick(&[17, 17, 18, 20, 24, 40]))
}

/// The world of this seed with this number of nodes.
#[must_use]
pub fn with_nodes(seed: u64, nodes: usize) -> Plan {
    let mut rng = Rng::new(seed ^ 0x006c_6172_6765);
    let mut plan = healthy(seed, nodes);
    let token = rng.pick(&[ms(2_000), ms(2_000), ms(2_000), ms(5_000)]);
    plan.timing.token = token;
    plan.links = rng.pick(&[1, 1, 1, 2]);
    plan.rough.loss = rng.pick(&[0, 0, PERCENT / 10]);
    let pause = DurationRange::micros(1_000_000, 8_000_000);
    plan.traffic = Traffic { pause, burst: 2, safe: 30 * PERCENT, long: 10 * PERCENT, huge: 0 };
    plan.demand = Some(ms(150));
    let (mut at, mut broken) = (token + ms(2_500), Vec::new());
    if rng.once_in(5) {
        broken = broken_paths(&mut rng, nodes);
        lay(&mut plan, ms(0), &broken, 0);
    }
    for _ in 0..rng.size(1, 2) {
        at += rng.duration(ms(0), ms(500));
        if rng.once_in(2) {
            lay(&mut plan, at, &core::mem::take(&mut broken), ALL);
        }
        let paths = broken_paths(&mut rng, nodes);
        lay(&mut plan, at, &paths, 0);
        at += rng.duration(ms(600), ms(2_500));
        if rng.once_in(3) {
            let (end, other) = (paths[0].1, rng.size(0, nodes - 1));
            let node = rng.pick(&[end, other]);
            plan.faults.push((at, Fault::Crash { node, written: true }));
            at += rng.duration(ms(10), ms(3_000));
            plan.faults.push((at, Fault::Start { node }));
            at += token + ms(2_000);
        }
        broken.extend(paths);
    }
    Plan { heal: at, ..plan }
}

/// Draws one fault, as pairs of sender and receiver.
fn broken_paths(rng: &mut Rng, nodes: usize) -> Vec<(usize, usize)> {
    let one = rng.size(0, nodes - 1);
    let anywhere = rng.size(1, nodes - 1);
    // Distances on the ring. The first member after the successor is a likely relay.
    let distances: &[usize] = match rng.size(0, 5) {
        0 => &[anywhere],
        1 => &[nodes - 1],
        2 => &[1, 2],
        _ => &[1],
    };
    let both = !rng.once_in(3);
    let paths = distances.iter().map(|distance| (one, (one + distance) % nodes));
    paths.flat_map(|(a, b)| [(a, b), (b, a)].into_iter().take(1 + usize::from(both))).collect()
}

/// Breaks or repairs these paths on all networks.
fn lay(plan: &mut Plan, at: Duration, paths: &[(usize, usize)], most: usize) {
    for &(from, to) in paths {
        let (from, to, loss) = (NodeIndexSet::of(from), NodeIndexSet::of(to), plan.rough.loss);
        let cable = |link| (at, Fault::Cable(Cable { link, from, to, most, loss }));
        plan.faults.extend((0..plan.links).map(cable));
    }
}
