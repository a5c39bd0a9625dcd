//! Worlds with one-way packet loss: a node receives only one port, or others receive only a part of
//! its packets.
//!
//! The filters exist from the beginning or appear later, and stay until another fault or healing.
//! The remaining nodes must continue without the affected one, and the run is long enough to see
//! that they do not stop again. `totem/tests/paths.rs` tests filters that depend on the packet
//! size.

use core::time::Duration;

use totem::Timing;

use super::super::{DurationRange, Plan, Quality, Traffic};
use super::{PERCENT, draw, ms};
use crate::faults::Fault;
use crate::network::Port;
use crate::rng::Rng;

/// The world of this seed with no faults except one-way filters.
#[must_use]
pub fn deaf(seed: u64) -> Plan {
    let mut rng = Rng::new(seed ^ 0x6465_6166);
    let mut plan = draw(seed);
    let latency = rng.pick(&[DurationRange::micros(50, 300), DurationRange::micros(100, 1_000)]);
    let loss = rng.pick(&[0, 0, PERCENT / 10, PERCENT]);
    plan.calm = Quality::calm(latency);
    plan.rough = Quality { loss, ..plan.calm };
    plan.disk = rng.pick(&[DurationRange::micros(100, 500), DurationRange::micros(500, 8_000)]);
    plan.lateness = rng.pick(&[DurationRange::NONE, DurationRange::micros(0, 200)]);
    plan.timing = Timing {
        token: rng.pick(&[ms(300), ms(500), ms(1_000)]),
        hold: ms(50),
        join: rng.duration(ms(40), ms(60)),
        beacon: ms(200),
        ..plan.timing
    };
    let nodes = plan.machines.len();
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
    plan.tamper = None;
    plan.versions.clear();
    plan.dead.clear();
    plan.demand = Some(ms(25));
    let mut faults = Vec::new();
    // Time without changes, long enough to see that the other nodes continue.
    let calm = |rng: &mut Rng| plan.timing.token + ms(500) + rng.duration(ms(500), ms(6_000));
    let mut at = if rng.once_in(3) { Duration::ZERO } else { calm(&mut rng) };
    for _ in 0..rng.size(1, 3) {
        let deaf = if nodes > 4 && rng.once_in(3) { 2 } else { 1 };
        let first = rng.size(0, nodes - 1);
        for node in (first..first + deaf).map(|node| node % nodes) {
            for fault in filters(&mut rng, node, nodes) {
                faults.push((at, fault));
            }
        }
        at += calm(&mut rng);
        match rng.size(0, 3) {
            0 => faults.push((at, Fault::Join)),
            1 => {
                let node = rng.size(0, nodes - 1);
                faults.push((at, Fault::Crash { node, written: true }));
                faults.push((at + rng.duration(ms(10), ms(3_000)), Fault::Start { node }));
            }
            _ => {}
        }
        if rng.once_in(2) {
            at += calm(&mut rng);
        }
    }
    plan.faults = faults;
    plan.heal = at + ms(1);
    plan
}

/// Filters for packets to or from a node.
fn filters(rng: &mut Rng, node: usize, nodes: usize) -> Vec<Fault> {
    let ports =
        rng.pick(&[[true, false], [true, false], [false, true], [false, true], [true, true]]);
    let [inward, outward] = rng.pick(&[[true, false], [true, false], [false, true], [true, true]]);
    // A firewall affects the packets of all nodes. A faulty switch may affect a single path.
    let only = rng.once_in(5).then(|| (node + rng.size(1, nodes - 1)) % nodes);
    let mut faults = Vec::new();
    for other in (0..nodes).filter(|other| *other != node && only.is_none_or(|only| only == *other))
    {
        for (port, filtered) in [Port::Token, Port::Data].into_iter().zip(ports) {
            if inward && filtered {
                faults.push(Fault::Filter { from: other, to: node, port, most: 0 });
            }
            if outward && filtered {
                faults.push(Fault::Filter { from: node, to: other, port, most: 0 });
            }
        }
    }
    faults
}
