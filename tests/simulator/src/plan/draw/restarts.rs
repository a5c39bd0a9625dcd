//! Worlds where nodes restart apart from the others, with files that do not show how the others
//! count: after `leave remove`, after `cman_tool votes`, or after an edit that adds votes.

use core::time::Duration;

use quorum::Votes;

use super::super::Plan;
use super::votes::remembering;
use super::{Voting, ms};
use crate::check::quorum::Counting;
use crate::conf::VoteChange;
use crate::faults::Fault;
use crate::rng::Rng;

/// The reason why the file of a node differs from the count of the others.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    Removal,
    Votes,
    Edit,
}

/// Faults in the order of time.
struct Schedule {
    now: Duration,
    faults: Vec<(Duration, Fault)>,
}

impl Schedule {
    /// Adds faults that happen together, and a pause after them.
    fn add(&mut self, faults: impl IntoIterator<Item = Fault>, pause: Duration) {
        let now = self.now;
        self.faults.extend(faults.into_iter().map(|fault| (now, fault)));
        self.now += pause;
    }
}

/// Some nodes, often a majority, restart while they cannot reach the others.
#[must_use]
pub fn restarted(seed: u64) -> Plan {
    let mut worlds = (0_u64..).map(|turn| remembering(seed ^ (turn << 40)));
    let plan = worlds.find(|plan| !plan.two_node).expect("fifteen in sixteen");
    let mut plan = Plan { seed, disallowed: None, rough: plan.calm, ..plan };
    (plan.dead, plan.versions) = (Vec::new(), Vec::new());
    for machine in &mut plan.machines {
        (machine.votes, machine.start) = (Votes::ONE, Some(Duration::ZERO));
    }
    plan.voting = Voting { counting: Counting::Dynamic, ..Voting::default() };
    let settle = plan.timing.token + plan.timing.consensus + ms(700);
    let schedule =
        restarts(&mut Rng::new(seed ^ 0x0072_6573_7461_7274), plan.machines.len(), settle);
    Plan { heal: schedule.now, faults: schedule.faults, ..plan }
}

/// `settle` is the time in which a new ring forms.
fn restarts(rng: &mut Rng, nodes: usize, settle: Duration) -> Schedule {
    let (first, size) = (rng.size(0, nodes - 1), rng.size(1, nodes - 1));
    let side: Vec<usize> = (first..first + size).map(|node| node % nodes).collect();
    let each = |fault: &dyn Fn(usize) -> Fault| Vec::from_iter(side.iter().copied().map(fault));
    let votes = rng.between_u32(2, u32::try_from(nodes).expect("plans have few nodes") + 1);
    let cause = rng.pick(&[Cause::Removal, Cause::Votes, Cause::Edit]);
    let mut schedule = Schedule { now: settle, faults: Vec::new() };
    match cause {
        Cause::Removal => {
            for &node in &side {
                schedule.add([Fault::Remove { node }], rng.pick(&[ms(0), ms(5), ms(500)]));
            }
        }
        Cause::Votes => {
            let node = (first + size) % nodes;
            schedule.add([Fault::Votes { by: first, node, votes }], Duration::ZERO);
        }
        Cause::Edit => {}
    }
    schedule.now += settle;
    schedule.add([Fault::Split(side.iter().copied().collect())], rng.duration(ms(0), settle));
    for &node in &side {
        if cause == Cause::Edit || !rng.once_in(4) {
            schedule.add([Fault::Crash { node, written: rng.once_in(2) }], Duration::ZERO);
        }
    }
    if cause == Cause::Edit {
        let change = VoteChange { votes: Some((first, votes)), ..VoteChange::default() };
        schedule.add(each(&|node| Fault::Edit { node, change }), ms(1));
    }
    schedule.add(each(&|node| Fault::Start { node }), settle);
    if cause == Cause::Edit {
        // Nodes with different texts of one version could not join each other.
        schedule.add(each(&|node| Fault::Crash { node, written: true }), ms(1));
        schedule.add(each(&|node| Fault::Edit { node, change: VoteChange::default() }), settle);
    }
    schedule
}
