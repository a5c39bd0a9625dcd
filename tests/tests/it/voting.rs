//! Runs the simulator with random worlds that test vote counting: different expected votes,
//! additional rules, quorum devices, and deliberate bugs that the checkers must find.
//!
//! The seeds are fixed. `SEEDS` selects others, and `SIM_ECHO` prints the trace
//! of a failed run.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use simulator::campaign::run;
use simulator::plan::Plan;
use simulator::plan::draw::votes::{beyond, configured, mismatched, operated, witnessed};
use simulator::trace::Detail;

type Draw = fn(u64) -> Plan;

/// Number of worlds of each kind.
const SEEDS: u64 = 60;

/// Seeds of rare cases:
///
/// - 281, 634: a node joins a quorate partition and receives a new version of the configuration.
///   It must not wait for all nodes.
/// - 428, 1545: a node returns with a newer version, and joins after the remedy in the log.
/// - 711: two nodes with different expected votes wait for a new version.
/// - 961: a node without a vote restarts, and has no new count to announce.
const REGRESSIONS: [u64; 6] = [281, 428, 634, 711, 961, 1545];

/// Runs the worlds of the selected seeds. Returns the failures.
fn wrong(draw: Draw) -> Vec<String> {
    let seeds: Vec<u64> = kit::seeds(0..SEEDS).chain(REGRESSIONS).collect();
    let (next, found) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
    thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                loop {
                    let next = next.fetch_add(1, Ordering::Relaxed);
                    let Some(&seed) = seeds.get(next) else { return };
                    if found.lock().expect("no thread panicked").len() > 2 {
                        return;
                    }
                    if run(draw(seed), Detail::Nothing, false).1.is_err() {
                        let (_, again) =
                            run(draw(seed), Detail::Story, std::env::var_os("SIM_ECHO").is_some());
                        let outcome =
                            again.map_or_else(|it| it.to_string(), |()| "not again".into());
                        found.lock().expect("no thread panicked").push(outcome);
                    }
                }
            });
        }
    });
    found.into_inner().expect("no thread panicked")
}

#[test]
fn a_new_version_never_costs_quorum() {
    let wrong = wrong(configured);
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

#[test]
fn a_join_never_costs_quorum() {
    let wrong = wrong(mismatched);
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

#[test]
fn votes_set_during_a_state_transfer_reach_the_joining_node() {
    let wrong = wrong(operated);
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

#[test]
fn additional_quorum_rules_never_allow_two_quorate_partitions() {
    let wrong = wrong(beyond);
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

#[test]
fn a_witness_allows_one_quorate_partition_and_costs_no_quorum() {
    let wrong = wrong(witnessed);
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}

#[cfg(feature = "planted")]
#[test]
fn every_deliberate_quorum_bug_is_found() {
    use quorum::Planted;
    use simulator::check::quorum::{JOIN, NAME};
    use simulator::world::witness::{KEPT, SIDES, STALE};

    // The search begins at a seed that has found the bug.
    let bugs: [(Planted, Draw, &str, u64); 8] = [
        (Planted::JoiningNodeDecides, mismatched, JOIN, 41),
        (Planted::WaitForAllNotRearmed, beyond, NAME, 6),
        (Planted::TieOnBothSides, beyond, NAME, 95),
        (Planted::StaleWitnessVoteCounts, witnessed, SIDES, 29),
        (Planted::SilenceIsAVote, witnessed, SIDES, 236),
        (Planted::WitnessNotAwaited, witnessed, KEPT, 0),
        (Planted::WitnessTimeoutIgnored, witnessed, STALE, 334),
        (Planted::LocalVoteTableCounts, operated, NAME, 1),
    ];
    for (bug, draw, property, first) in bugs {
        let seed = (first..2_000).chain(0..first).find(|&seed| {
            let mut plan = draw(seed);
            plan.voting.bug = Some(bug);
            run(plan, Detail::Nothing, false).1.is_err_and(|it| it.property == property)
        });
        let seed = seed.unwrap_or_else(|| panic!("{bug:?} survives 2000 seeds"));
        println!("{bug:?} {seed} {property}");
        let healthy = run(draw(seed), Detail::Nothing, false).1;
        assert!(healthy.is_ok(), "{bug:?}: the world also fails without the bug: {healthy:?}");
    }
}
