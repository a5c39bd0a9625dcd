//! Several nodes, a cluster and one disk, with faults in any order: the votes of the disk are never
//! counted in two partitions, and return soon after the last fault.
//!
//! [`world`] simulates the disk and the nodes, [`cluster`] the rings and the vote counters.

mod cluster;
mod world;

use std::time::Duration;

use common::planted::plant;

use self::world::{Fault, World};

const SECOND: Duration = Duration::from_secs(1);

/// Simulated time with faults.
const FAULTY: Duration = Duration::from_secs(240);

/// Longest time until the votes return: a forgotten claim, the loss of a ring, and an election in
/// which each node has its turn.
const RECOVERY: Duration = Duration::from_secs(120);

/// Runs a seed. Returns the first violation.
fn run(seed: u64) -> Result<(), String> {
    let mut world = World::new(seed);
    while world.now() < FAULTY {
        let pause = world.random(8_000);
        world.run_until(world.now() + Duration::from_millis(pause))?;
        let fault = Fault::random(&mut world);
        world.inject(fault);
    }
    world.heal();
    let healed = world.now();
    while !world.all_count() {
        if world.now() > healed + RECOVERY {
            return Err(world.report("the votes do not return"));
        }
        world.run_until(world.now() + SECOND)?;
    }
    Ok(())
}

#[test]
fn only_one_partition_has_the_votes() {
    for seed in kit::seeds(0..60) {
        if let Err(why) = run(seed) {
            panic!("seed {seed}: {why}");
        }
    }
}

#[test]
fn the_simulation_finds_planted_bugs() {
    // With the first seed that finds each of them.
    const BUGS: [(&str, u64); 8] = [
        ("DamagedBlockIsFree", 32),
        ("ImpatientNode", 25),
        ("LeaseFromTheEnd", 287),
        ("MembersNotWritten", 55),
        ("NoReadBack", 7),
        ("OldRingForgotten", 92),
        ("RivalIgnored", 24),
        ("VoteOutlivesClaim", 287),
    ];
    for (bug, first) in BUGS {
        plant(Some(bug));
        let is_found = (first..first + 500).any(|seed| run(seed).is_err());
        plant(None);
        assert!(is_found, "{bug} is not found");
    }
}

/// A new master has the votes before the ring has noticed the loss of the old one, so that the
/// remaining node stays quorate all the time.
#[test]
fn the_last_node_takes_over_before_the_token_timeout() {
    for seed in 0..20 {
        let mut world = World::of(seed, 2);
        world.run_until(30 * SECOND).expect("no violation");
        let master = world.master().expect("a node has the votes");
        world.inject(Fault::Crash(master));
        world.run_until(30 * SECOND + cluster::TOKEN).expect("no violation");
        assert_eq!(world.master(), Some(1 - master), "{}", world.report("too late"));
    }
}
