//! Operator requests about votes and nodes, while nodes leave and return.
//!
//! The requests come at bad moments on purpose: during a configuration change, or for a node that
//! is still receiving a new version of the configuration.

use core::time::Duration;

use super::ms;
use crate::check::group::NodeIndexSet;
use crate::conf::VoteChange;
use crate::faults::{Fault, RingState, Trigger};
use crate::rng::Rng;

/// A sequence of requests: set votes, remove, kill and start nodes, and change the configuration.
/// Sometimes a machine also fails.
pub(super) fn errands(rng: &mut Rng, nodes: usize, until: Duration) -> Vec<(Duration, Fault)> {
    let mut faults = Vec::new();
    let mut at = ms(2_000);
    while at + ms(2_000) < until {
        let by = rng.size(0, nodes - 1);
        let node = (by + rng.size(1, nodes - 1)) % nodes;
        let fault = match rng.size(0, 8) {
            0 | 1 => Fault::Votes { by, node, votes: rng.between_u32(1, 3) },
            2 => Fault::Expected { by, votes: rng.between_u32(2, 8) },
            3 | 4 => Fault::Reload { node: by, newer: 1, refuser: None },
            5 => Fault::Remove { node },
            6 => Fault::Kill { by, node },
            _ => Fault::Crash { node, written: true },
        };
        if matches!(fault, Fault::Reload { .. }) && rng.once_in(2) {
            let asked = Fault::Votes { by, node, votes: rng.between_u32(1, 3) };
            let behind = rng.size(0, nodes - 1);
            faults
                .push((at, Fault::When(Box::new(Trigger::new(behind, RingState::Staging, asked)))));
        }
        let goes = matches!(fault, Fault::Remove { .. } | Fault::Kill { .. } | Fault::Crash { .. });
        faults.push((at, fault));
        if goes {
            let longest = rng.pick(&[ms(300), ms(3_000)]);
            faults.push((at + rng.duration(ms(50), longest), Fault::Start { node }));
        }
        let longest = rng.pick(&[ms(30), ms(300), ms(2_500)]);
        at += rng.duration(ms(1), longest);
    }
    faults
}

/// Administrators change the configured votes again and again, while nodes fail, are disconnected
/// and return.
pub(super) fn elections(rng: &mut Rng, nodes: usize, until: Duration) -> Vec<(Duration, Fault)> {
    let mut faults = Vec::new();
    let mut at = ms(1_500);
    let count = u32::try_from(nodes).expect("plans have few nodes");
    while at + ms(1_500) < until {
        let node = rng.size(0, nodes - 1);
        let fault = match rng.size(0, 9) {
            0 => Fault::Crash { node, written: true },
            1 | 2 => Fault::Start { node },
            3 => Fault::Split([node, (node + 1) % nodes].into_iter().collect()),
            4 => Fault::Join,
            5 => Fault::Votes { by: node, node: (node + 1) % nodes, votes: rng.between_u32(1, 3) },
            _ => {
                let other = (rng.size(0, nodes - 1), rng.between_u32(0, 4));
                let change = VoteChange {
                    added: if rng.once_in(3) { rng.between_u32(1, 3) } else { 0 },
                    votes: rng.once_in(2).then_some(other),
                    expected: rng.once_in(3).then(|| rng.between_u32(count, 3 * count)),
                    strict: rng.once_in(2),
                };
                Fault::Revote { node, change }
            }
        };
        faults.push((at, fault));
        let longest = rng.pick(&[ms(30), ms(300), ms(1_500)]);
        at += rng.duration(ms(1), longest);
    }
    faults
}

/// Operators remove nodes (`leave remove`), on the smaller side of a partition or while another
/// node fails.
pub(super) fn removals(rng: &mut Rng, nodes: usize, until: Duration) -> Vec<(Duration, Fault)> {
    let mut faults = Vec::new();
    for _ in 0..rng.size(1, 3) {
        let at = rng.duration(ms(300), until);
        let node = rng.size(0, nodes - 1);
        let other = (node + rng.size(1, nodes - 1)) % nodes;
        let mut goes = at + rng.duration(Duration::ZERO, ms(1_500));
        if rng.once_in(2) {
            let side: NodeIndexSet = [node, other].into_iter().collect();
            faults.push((at, Fault::Split(side)));
            goes += ms(600);
            faults.push((goes + ms(600), Fault::Join));
        } else {
            faults.push((at, Fault::Crash { node: other, written: true }));
        }
        faults.push((goes, Fault::Remove { node }));
    }
    faults.retain(|(at, _)| *at < until);
    faults
}
