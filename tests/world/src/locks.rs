//! Simulates clusters with lock tables on a virtual clock. Hosts crash, are cut off, and return.
//! Daemons restart alone or all together while commands continue, and proofs arrive late. The
//! production code replicates the tables, as in the other worlds (`group.rs`).
//!
//! Properties: never two commands with an exclusive lock, every grant has a higher number than
//! earlier ones, and every waiting request is served. With stuck clocks, a number may be lost if
//! all hosts that have stored it are off. Planted bugs show that violations are found.
//!
//! `SEEDS=0..20000 cargo test -p world locks_are_exclusive` simulates more clusters, and
//! `SEEDS=7` a single one.

mod world;

use runtime::planted::plant;

use self::world::World;

/// Number of simulated clusters.
const SEEDS: u64 = 60;

/// Maximum number of clusters until a planted bug is found.
const MAX_SEEDS: u64 = 400;

/// Plausible bugs, and the violation that reveals each of them.
const BUGS: [(&str, &str); 7] = [
    ("AbsentIsStopped", "run at the same time"),
    ("GrantsWithoutProof", "run at the same time"),
    ("SharedDoesNotExclude", "run at the same time"),
    ("HoldersForgotten", "run at the same time"),
    ("StoredNumberIgnored", "number"),
    ("QueueIgnored", "overtaken"),
    ("RequestSentOnce", "never served"),
];

#[test]
#[ignore = "slow"]
fn locks_are_exclusive_and_every_request_is_served() {
    kit::check_seeds(kit::seeds(0..SEEDS), |seed| World::new(seed).run());
}

#[test]
fn every_planted_bug_is_found() {
    kit::check_bugs(BUGS, |(bug, expected)| {
        kit::find_bug(bug, 0..MAX_SEEDS, |seed, bug| {
            plant(bug);
            World::new(seed).run().err().filter(|why| bug.is_none() || why.contains(expected))
        })
    });
}
