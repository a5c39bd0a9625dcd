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
const FIRST: [(Planted, u64); 18] = [
    (Planted::StrangersBehindGap, 418),
    (Planted::DebtsForgiven, 347),
    (Planted::AnyRingRecovered, 673),
    (Planted::SilentNeverFailed, 179),
    (Planted::TokenForAnyone, 113),
    (Planted::TokenLossIgnored, 102),
    (Planted::VersionsIgnored, 48),
    (Planted::TokensAgainAsBefore, 27),
    (Planted::OneRelayPerPacket, 46),
    (Planted::FramesAgainAsBefore, 25),
    (Planted::PlainIntegerCompare, 21),
    (Planted::RefusalsAccepted, 17),
    (Planted::HolesNeverRequested, 13),
    (Planted::JoinsAsFrames, 13),
    (Planted::OneCopyPerPacket, 11),
    (Planted::KeepPartials, 10),
    (Planted::SecondHandIgnored, 10),
    (Planted::CommitLossIgnored, 9),
];

/// Bugs in the selection of relays and in forwarding.
const RELAYS: [Planted; 17] = [
    Planted::RelayLoops,
    Planted::RelaysSendBack,
    Planted::OneCopyPerPacket,
    Planted::ReceiversForwardNothing,
    Planted::OneRelayPerPacket,
    Planted::FloodsEndEarly,
    Planted::TokensNotRelayed,
    Planted::RelaysUseOneLink,
    Planted::LossesNotChecked,
    Planted::ListsNotSent,
    Planted::ListsOfOthers,
    Planted::OnlyNeighboursServed,
    Planted::FloodsUseOneNeighbour,
    Planted::BrokenPathsNotChecked,
    Planted::RepairsIgnored,
    Planted::RelayTakenForSender,
    Planted::DeadKeptByOthers,
];

/// Kind of worlds in which a bug is visible. Some bugs need many interrupted recoveries, others
/// need several links.
fn world(bug: Planted) -> Kind {
    let torn = [Planted::SecondHandIgnored, Planted::DebtsForgiven, Planted::LateJoinsHeeded];
    let links =
        [Planted::FramesAgainAsBefore, Planted::TokensAgainAsBefore, Planted::JoinsAsFrames];
    if RELAYS.contains(&bug) {
        Kind::Relays
    } else if torn.contains(&bug) {
        Kind::Torn
    } else if links.contains(&bug) {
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
    Planted::ALL.iter().copied().filter(wanted).collect()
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
