//! Mutation tests for the simulator: each deliberate protocol bug must violate a property within a
//! limited number of seeds.
//!
//! The same seed must pass without the bug, so that it is not found by chance.
//!
//! `PLANTED=DropTail` selects bugs by name, and `SEEDS=0..N` tries more seeds.

use simulator::campaign::run;
use simulator::plan::{Kind, Plan};
use simulator::trace::Detail;
use totem::{Plant, Planted};

/// Maximum number of seeds until a bug is found.
const MAX_SEEDS: u64 = 2_000;

/// Seeds that have found a bug, where the search begins. The others are found within ten seeds.
const FIRST: [(Planted, u64); 5] = [
    (Planted::VersionsIgnored, 48),
    (Planted::GroupsKeepTheDead, 27),
    (Planted::FramesAgainAsBefore, 25),
    (Planted::SecondHandIgnored, 21),
    (Planted::RefusalsAccepted, 17),
];

/// Bugs in the selection of relays and in forwarding.
const RELAYS: [Planted; 7] = [
    Planted::RelayLoops,
    Planted::TokensNotRelayed,
    Planted::LossesNotChecked,
    Planted::BrokenPathsNotChecked,
    Planted::RepairsIgnored,
    Planted::RelayTakenForSender,
    Planted::DeadKeptByOthers,
];

/// Kind of worlds in which a bug is visible. Some bugs need many interrupted recoveries, others
/// need several links.
fn world(bug: Planted) -> Kind {
    let torn = [Planted::SecondHandIgnored, Planted::LateJoinsHeeded];
    if RELAYS.contains(&bug) {
        Kind::Relays
    } else if torn.contains(&bug) {
        Kind::Torn
    } else if bug == Planted::FramesAgainAsBefore {
        Kind::Links
    } else {
        Kind::Usual
    }
}

fn find(bug: Planted) -> Result<(), String> {
    let first = FIRST.iter().find(|(hard, _)| *hard == bug).map_or(0, |(_, seed)| *seed);
    let seeds = kit::seeds(0..MAX_SEEDS);
    let first = first.clamp(seeds.start, seeds.end);
    kit::find_bug(bug, (first..seeds.end).chain(seeds.start..first), |seed, planted| {
        let plan = Plan { plant: Plant::new(planted), ..world(bug).draw(seed) };
        run(plan, Detail::Nothing, false).1.err()
    })
}

/// The selected bugs.
fn chosen() -> Vec<Planted> {
    let names = std::env::var("PLANTED").unwrap_or_default();
    let wanted =
        |bug: &Planted| names.is_empty() || names.split(',').any(|name| name == format!("{bug:?}"));
    // `tests/simulator/tests/bypass` searches for those of the bypass, and `transport.rs` beside
    // it for the lateness.
    let is_here = |bug: &Planted| {
        !format!("{bug:?}").starts_with("Bypass") && *bug != Planted::LatenessIgnored
    };
    Planted::ALL.iter().copied().filter(is_here).filter(wanted).collect()
}

#[test]
fn every_planted_bug_is_found() {
    let bugs = chosen();
    assert!(
        bugs.len() >= 20 || std::env::var("PLANTED").is_ok(),
        "too few bugs for a meaningful result"
    );
    kit::check_bugs(bugs, find);
}
