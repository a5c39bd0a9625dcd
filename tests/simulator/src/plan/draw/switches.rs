//! Worlds with eight busy hosts and two networks. The switch of one network fails, and is repaired.
//!
//! The hosts lose their links one after the other, and messages must continue over the second
//! network. Each packet costs processor time, so a reaction that sends many packets delays them.

use core::time::Duration;

use totem::Timing;

use super::super::{DurationRange, Plan, Traffic};
use super::large::healthy;
use super::{PERCENT, ms};
use crate::check::group::NodeIndexSet;
use crate::faults::Fault;
use crate::network::{ALL, Cable};
use crate::rng::Rng;

const HOSTS: usize = 8;

/// The world of this seed.
#[must_use]
pub fn switches(seed: u64) -> Plan {
    let mut rng = Rng::new(seed ^ 0x7377_6974_6368_6573);
    let mut plan = healthy(seed, HOSTS);
    for machine in &mut plan.machines {
        machine.start = Some(rng.duration(ms(1), ms(50)));
    }
    let at = ms(1_200) + rng.duration(ms(0), ms(100));
    let (faults, heal) = switch_faults(&mut rng, at);
    Plan {
        timing: Timing { token: ms(500), ..Timing::default() },
        links: 2,
        packet_cost: Duration::from_micros(rng.pick(&[20, 50, 100])),
        traffic: Traffic {
            pause: DurationRange::micros(2_000, 12_000),
            burst: 1,
            safe: 0,
            long: 100 * PERCENT,
            huge: 0,
        },
        demand: Some(ms(10)),
        faults,
        heal,
        ..plan
    }
}

/// Every host loses its link to one of the networks, and gets it back. Also returns the end.
fn switch_faults(rng: &mut Rng, mut at: Duration) -> (Vec<(Duration, Fault)>, Duration) {
    let hosts: NodeIndexSet = (0..HOSTS).collect();
    let link = rng.size(0, 1);
    let gap = rng.pick(&[ms(0), ms(3), ms(20)]);
    let mut faults = Vec::new();
    for most in [0, ALL] {
        for host in hosts.iter().map(NodeIndexSet::of) {
            for (from, to) in [(host, hosts), (hosts, host)] {
                faults.push((at, Fault::Cable(Cable { link, from, to, most, loss: 0 })));
            }
            at += rng.duration(Duration::ZERO, gap);
        }
        at += ms(300) + rng.duration(ms(0), ms(200));
    }
    (faults, at)
}
