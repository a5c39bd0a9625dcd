//! Planted bugs, each of which the simulation must find.

use runtime::planted;

use super::variants::Variant;
use super::{private_mounts, run};

/// Bugs that the simulation must find, with the first seed that does.
const BUGS: [(&str, u64); 20] = [
    ("DanglingLink", 1863),
    ("EarlyExit", 422),
    ("FollowLink", 260),
    ("ForeignOwner", 21),
    ("HalfInstallation", 0),
    ("NoBackup", 0),
    ("NoRemovalGuard", 2),
    ("NumericAcl", 21),
    ("OpenParents", 1),
    ("OrphanedFiles", 146),
    ("OutdatedPush", 17),
    ("OverwriteLateEdit", 0),
    ("OwnState", 3),
    ("PendingIsEdit", 25),
    ("SilentFailure", 2),
    ("StaleLinks", 477),
    ("StuckOnObstacle", 9),
    ("UncheckedLock", 85),
    ("UncheckedMount", 134),
    ("UnmountedIsRemoved", 38),
];

/// After a change of the simulation, `SEEDS=0..1000` finds and prints new seeds.
/// `FILES_BUG` selects one bug.
#[test]
#[ignore = "root"]
fn the_simulation_finds_planted_bugs() {
    let directory = private_mounts();
    let only = std::env::var("FILES_BUG").unwrap_or_default();
    let bugs: Vec<_> = BUGS.into_iter().filter(|(bug, _)| bug.contains(&only)).collect();
    assert!(!bugs.is_empty(), "FILES_BUG selects no bug");
    // The searches share one directory, so they cannot run in parallel.
    let search = |(bug, first)| {
        kit::find_bug(bug, kit::seeds(first..first + 100), |seed, bug| {
            planted::plant(bug);
            run(Variant::Plain, seed, directory.path()).err()
        })
    };
    let missed: Vec<String> = bugs.into_iter().map(search).filter_map(Result::err).collect();
    assert!(missed.is_empty(), "{}", missed.join("\n"));
}
