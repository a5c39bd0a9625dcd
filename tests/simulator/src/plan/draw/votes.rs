//! Worlds with unusual vote counts: mismatched expected votes, operator requests, changed
//! configurations, quorum devices, and rules such as `last_man_standing`.
//!
//! Each world keeps the other settings of its seed.

use quorum::{Rules, TieBreaker, Votes};

use super::super::{DurationRange, Plan, WitnessOptions};
use super::operator_requests::{elections, errands, removals};
use super::{Voting, draw, ms};
use crate::check::quorum::Counting;
use crate::faults::{Fault, RingState, Trigger};
use crate::rng::Rng;

/// A world in two-node mode.
fn pair(seed: u64) -> Plan {
    let mut pairs = (1_u64..).map(|turn| remembering(seed ^ (turn << 40)));
    Plan { seed, ..pairs.find(|plan| plan.two_node).expect("one in sixteen") }
}

/// The world of this seed without rollbacks of boot epochs. Such a node may be unable to
/// communicate, which has nothing to do with votes.
pub(super) fn remembering(seed: u64) -> Plan {
    let mut plan = draw(seed);
    plan.faults.retain(|(_, fault)| !matches!(fault, Fault::Forget { .. }));
    plan
}

/// Every node expects another number of votes.
#[must_use]
pub fn mismatched(seed: u64) -> Plan {
    let mut rng = Rng::new(seed ^ 0x6578_7065_6374_6564);
    let mut plan = if rng.once_in(8) { pair(seed) } else { remembering(seed) };
    let sum: u32 = plan.machines.iter().map(|machine| machine.votes.get()).sum();
    let mut one = || rng.once_in(2).then(|| Votes::new(rng.between_u32(1, 2 * sum)));
    let expected = plan.machines.iter().map(|_| one()).collect();
    let ids = plan.machines.iter().map(|machine| machine.id);
    let strict = ids.filter(|_| plan.two_node && rng.once_in(3)).collect();
    let counting = Counting::Mismatched;
    plan.voting = Voting { counting, expected, strict, ..Voting::default() };
    // A new version of the configuration would replace the expected votes of the nodes. This can
    // cost the quorum.
    plan.versions.clear();
    plan.faults.retain(|(_, fault)| !matches!(fault, Fault::Reload { .. }));
    plan
}

/// Five nodes with operator requests. In half of the worlds, two nodes are lost and one returns.
/// While it receives a new version of the configuration, an operator sets votes, and then another
/// node is lost.
#[must_use]
pub fn operated(seed: u64) -> Plan {
    let mut worlds = (0_u64..).map(|turn| remembering(seed ^ (turn << 40)));
    let plan = worlds.find(|plan| plan.machines.len() == 5).expect("one in six");
    let mut rng = Rng::new(seed ^ 0x6f70_6572_6174_6564);
    let mut plan = Plan { seed, disallowed: None, rough: plan.calm, heal: ms(15_000), ..plan };
    (plan.dead, plan.versions) = (Vec::new(), Vec::new());
    for machine in &mut plan.machines {
        machine.votes = Votes::ONE;
    }
    plan.voting = Voting { counting: Counting::Alike, ..Voting::default() };
    // A slow disk extends the time that a node needs for a new version.
    plan.disk = DurationRange::micros(5_000, 40_000);
    if rng.once_in(2) {
        plan.faults = errands(&mut rng, plan.machines.len(), plan.heal);
        return plan;
    }
    let back = ms(8_500);
    let crash = |node| Fault::Crash { node, written: true };
    let votes = Fault::Votes { by: 0, node: 1, votes: 3 };
    let expected = Fault::Expected { by: 0, votes: rng.pick(&[5, 8]) };
    plan.faults = vec![
        (ms(2_500), crash(4)),
        (ms(5_000), crash(3)),
        (ms(7_500), Fault::Reload { node: 0, newer: 1, refuser: None }),
        (back, Fault::When(Box::new(Trigger::new(4, RingState::Staging, votes)))),
        (back, Fault::When(Box::new(Trigger::new(4, RingState::Accepting, expected)))),
        (back, Fault::Start { node: 4 }),
        (ms(11_500), crash(2)),
    ];
    if rng.once_in(2) {
        // Two nodes receive the new version at the same time, and one of them is faster.
        plan.faults.push((back + rng.duration(ms(0), ms(20)), Fault::Start { node: 3 }));
    }
    plan
}

/// Administrators change the votes in the configuration while nodes are down.
#[must_use]
pub fn configured(seed: u64) -> Plan {
    let mut rng = Rng::new(seed ^ 0x0063_6f6e_6669_6775);
    let plan = if rng.once_in(4) { pair(seed) } else { remembering(seed) };
    let mut plan = Plan { disallowed: None, rough: plan.calm, heal: ms(10_000), ..plan };
    (plan.dead, plan.versions) = (Vec::new(), Vec::new());
    plan.voting = Voting { counting: Counting::Alike, ..Voting::default() };
    plan.faults = elections(&mut rng, plan.machines.len(), plan.heal);
    plan
}

/// A witness (quorum device) decides between partitions. Each node has one vote.
#[must_use]
pub fn witnessed(seed: u64) -> Plan {
    let mut rng = Rng::new(seed ^ 0x0077_6974_6e65_7373);
    let mut plan = if rng.once_in(3) { pair(seed) } else { remembering(seed) };
    plan.two_node = false;
    plan.disallowed = None;
    for machine in &mut plan.machines {
        machine.votes = Votes::ONE;
    }
    let nodes = u32::try_from(plan.machines.len()).expect("plans have few nodes");
    let votes = if rng.once_in(2) { 1 } else { nodes - 1 };
    let pause =
        rng.pick(&[DurationRange::micros(5_000, 30_000), DurationRange::micros(20_000, 120_000)]);
    let blinks = rng.pick(&[0, 10_000, 50_000]);
    plan.voting = Voting {
        counting: Counting::Operated,
        expected: vec![Some(Votes::new(nodes + votes)); plan.machines.len()],
        device_timeout: Some(rng.duration(ms(400), ms(1_500))),
        sync_timeout: Some(rng.duration(ms(100), ms(1_500))),
        witness: Some(WitnessOptions { votes: Votes::new(votes), pause, blinks }),
        ..Voting::default()
    };
    // A new version of the configuration would replace the expected votes of the nodes.
    plan.versions.clear();
    plan.faults.retain(|(_, fault)| !matches!(fault, Fault::Reload { .. }));
    plan
}

/// Rules that CMAN does not have. Each node has one vote.
#[must_use]
pub fn beyond(seed: u64) -> Plan {
    let mut plan = remembering(seed);
    let mut rng = Rng::new(seed ^ 0x6265_796f_6e64);
    if plan.two_node {
        let rules = Rules { wait_for_all: true, ..Rules::default() };
        plan.voting = Voting { counting: Counting::Dynamic, rules, ..Voting::default() };
        return plan;
    }
    for machine in &mut plan.machines {
        machine.votes = Votes::ONE;
    }
    let ids: Vec<totem::NodeId> = plan.machines.iter().map(|machine| machine.id).collect();
    let standing = rng.once_in(2).then(|| rng.duration(ms(50), ms(800)));
    let allow_downscale = rng.once_in(2);
    let tie_breaker = match rng.size(0, 5) {
        0 => Some(TieBreaker::Lowest),
        1 => Some(TieBreaker::Highest),
        2 | 3 => Some(TieBreaker::List(ids)),
        _ => None,
    };
    let rules = Rules {
        wait_for_all: standing.is_some() || allow_downscale || rng.once_in(2),
        tie_breaker,
        last_man_standing: standing,
        allow_downscale,
    };
    plan.voting = Voting { counting: Counting::Dynamic, rules, ..Voting::default() };
    if rng.once_in(2) {
        plan.faults.extend(removals(&mut rng, plan.machines.len(), plan.heal));
    }
    plan
}

/// An even number of nodes with the `auto_tie_breaker` that `pcs` adds for `sbd` without a disk.
#[must_use]
pub fn tied(seed: u64) -> Plan {
    let mut worlds = (0_u64..).map(|turn| remembering(seed ^ (turn << 40)));
    let plan = worlds.find(|plan| plan.machines.len().is_multiple_of(2)).expect("half of them");
    let mut plan = Plan { seed, two_node: false, ..plan };
    for machine in &mut plan.machines {
        machine.votes = Votes::ONE;
    }
    let corosync = Some("auto_tie_breaker: 1".to_owned());
    plan.voting = Voting { counting: Counting::Dynamic, corosync, ..Voting::default() };
    plan
}

/// A file that allows two quorate partitions in CMAN or Corosync. Each node has one vote.
#[must_use]
pub fn misconfigured(seed: u64) -> Plan {
    let mut worlds = (0_u64..).map(|turn| remembering(seed ^ (turn << 40)));
    let plan = worlds.find(|plan| plan.machines.len() > 2).expect("most have more nodes");
    let mut plan = Plan { seed, two_node: false, ..plan };
    for machine in &mut plan.machines {
        machine.votes = Votes::ONE;
    }
    let mut rng = Rng::new(seed ^ 0x756e_7361_6665);
    let nodes = u32::try_from(plan.machines.len()).expect("plans have few nodes");
    let (low, window) = (rng.between_u32(1, nodes - 2), rng.between_u32(50, 800));
    let corosync =
        |counting, lines| Voting { counting, corosync: Some(lines), ..Voting::default() };
    plan.voting = match rng.size(0, 4) {
        0 => Voting { low_expected: Some(low), ..Voting::default() },
        1 => corosync(Counting::Fixed, format!("expected_votes: {low}")),
        2 => corosync(Counting::Fixed, "two_node: 1".to_owned()),
        3 => corosync(Counting::Dynamic, format!("allow_downscale: 1\nexpected_votes: {low}")),
        _ => corosync(
            Counting::Dynamic,
            format!("last_man_standing: 1\nlast_man_standing_window: {window}"),
        ),
    };
    plan
}
