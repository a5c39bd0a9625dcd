//! Several nodes, a cluster and one disk, with faults in any order: the votes of the disk are never
//! counted in two partitions, and return soon after the last fault.
//!
//! [`world`] simulates the disk and the nodes, [`cluster`] the rings and the vote counters.

mod cluster;
mod world;

use std::time::Duration;

use runtime::planted::plant;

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
    kit::check_seeds(kit::seeds(0..60), run);
}

#[test]
fn the_simulation_finds_planted_bugs() {
    // With a seed that finds each of them.
    const BUGS: [(&str, u64); 9] = [
        ("DamagedBlockIsFree", 293),
        ("GapIgnored", 25_265),
        ("ImpatientNode", 189),
        ("LeaseFromTheEnd", 40),
        ("MembersNotWritten", 2_227),
        ("NoReadBack", 25),
        ("OldRingForgotten", 179),
        ("RivalIgnored", 22),
        ("VoteOutlivesClaim", 466),
    ];
    kit::check_bugs(BUGS, |(bug, first)| {
        kit::find_bug(bug, first..first + 500, |seed, bug| {
            plant(bug);
            run(seed).err()
        })
    });
}

/// A new master has the votes before the ring has noticed the loss of the old one, so that the
/// remaining node stays quorate all the time.
#[test]
fn the_last_node_takes_over_before_the_token_timeout() {
    kit::check_seeds(kit::seeds(0..20), |seed| {
        let mut world = World::of(seed, 2);
        world.run_until(30 * SECOND).expect("no violation");
        let master = world.master().expect("a node has the votes");
        world.inject(Fault::Crash(master));
        world.run_until(30 * SECOND + cluster::TOKEN).expect("no violation");
        assert_eq!(world.master(), Some(1 - master), "{}", world.report("too late"));
    });
}

/// The master gives its votes back, and still counts the vote of a member that is paused.
#[test]
fn a_node_that_starts_waits_for_the_members_of_a_master_that_it_has_missed() {
    let run = |seed: u64| {
        let mut world = World::of(seed, 3);
        world.run_until(30 * SECOND)?;
        let master = world.master().expect("a node has the votes");
        let (member, other) = ((master + 1) % 3, (master + 2) % 3);
        world.inject(Fault::Move(other));
        world.run_until(60 * SECOND)?;
        world.inject(Fault::Pause(member, 60 * SECOND));
        world.inject(Fault::Score(master, false));
        world.inject(Fault::Restart(other));
        world.run_until(90 * SECOND).map(|()| world.master() == Some(other))
    };
    kit::check_seeds(kit::seeds(0..20), |seed| assert_eq!(run(seed), Ok(true)));
    let found = kit::find_bug("FollowerIgnored", 0..20, |seed, bug| {
        plant(bug);
        run(seed).err()
    });
    assert_eq!(found, Ok(()));
}

/// A ring in its block would delay the election of each node that starts later.
#[test]
fn a_member_that_stops_leaves_no_ring_on_the_disk() {
    kit::check_seeds(kit::seeds(0..20), |seed| {
        let mut world = World::of(seed, 2);
        world.run_until(30 * SECOND).expect("no violation");
        let master = world.master().expect("a node has the votes");
        let block = world.stop(1 - master).expect("it has stopped");
        assert_eq!(block.members.iter().count(), 0);
    });
}
