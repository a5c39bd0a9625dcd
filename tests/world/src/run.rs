//! Simulates many clusters, and verifies with planted bugs that the simulation detects errors.

use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::catch_unwind;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use common::planted::plant;

use crate::databases::FIRST_SEED;
use crate::scripts::{self, SCRIPTS};
use crate::world::World;
use crate::{left_out, watchdogs, witness};

fn fails(seed: u64) -> bool {
    catch_unwind(|| World::play(seed, false)).is_err()
}

/// A failed simulation, with its log.
fn explain(seed: u64) -> String {
    let why = catch_unwind(|| World::play(seed, true)).expect_err("a seed is always one world");
    why.downcast_ref::<String>().map_or_else(|| "it panics".to_owned(), Clone::clone)
}

/// Violated property of a run; `None` if it violates none.
fn violation(seed: u64) -> Option<String> {
    let why = catch_unwind(|| World::play(seed, false)).err()?;
    let why = why.downcast_ref::<String>().map_or("it panics", String::as_str);
    Some(why.lines().next().unwrap_or_default().to_owned())
}

/// Maximum number of failures after which a campaign ends.
const MAX_FAILURES: usize = 20;

/// Runs the simulation for these seeds on all processors. Returns the failed ones in ascending
/// order, with the violated properties.
fn failures(seeds: Range<u64>) -> BTreeMap<u64, String> {
    let (next, failed) = (AtomicU64::new(seeds.start), Mutex::new(BTreeMap::new()));
    let failed_so_far = || failed.lock().expect("nobody panics with it");
    let take = || {
        let seed = next.fetch_add(1, Ordering::Relaxed);
        (seed < seeds.end && failed_so_far().len() < MAX_FAILURES).then_some(seed)
    };
    let work = || {
        while let Some(seed) = take() {
            if let Some(why) = violation(seed) {
                failed_so_far().insert(seed, why);
            }
        }
    };
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(work);
        }
    });
    failed.into_inner().expect("nobody panics with it")
}

#[test]
fn simulated_worlds_violate_no_property() {
    expect_none(&failures(kit::seeds(0..50)));
}

#[test]
fn no_instance_with_old_data_is_promoted() {
    let seeds = kit::seeds(0..16);
    expect_none(&failures(FIRST_SEED + seeds.start..FIRST_SEED + seeds.end));
}

/// The disk is copied after a long outage, just before the first write, and restored at once.
#[test]
fn the_age_of_a_copy_does_not_include_the_time_without_a_primary() {
    expect_none(&failures(FIRST_SEED + 9934..FIRST_SEED + 9935));
}

#[test]
fn no_instance_with_old_data_is_promoted_with_a_witness() {
    let seeds = kit::seeds(0..3);
    expect_none(&failures(witness::FIRST_SEED + seeds.start..witness::FIRST_SEED + seeds.end));
}

/// `fence_node` uses the wrong device for a node that has returned, while the domain has no view.
#[test]
fn a_false_success_does_not_count_after_a_long_flush() {
    expect_none(&failures(4700..4701));
}

/// The recovery of a service changes while the only manager hangs, and the service fails.
#[test]
fn a_failure_during_a_hang_may_be_handled_by_the_new_configuration() {
    expect_none(&failures(2329..2330));
}

/// The host of the primary returns from a short pause, and is fenced a second later.
#[test]
fn the_records_do_not_diverge_after_a_pause_of_the_primary() {
    expect_none(&failures(witness::FIRST_SEED + 511..witness::FIRST_SEED + 512));
}

/// Partitions merge and lose a node, while a manager that hangs prevents every view.
#[test]
fn the_replicas_agree_after_two_losses_without_a_view() {
    expect_none(&failures(6639..6640));
    expect_none(&failures(6807..6808));
}

/// A host boots without `fenced` and is lost. The domain learns that boot after its fencing.
#[test]
fn a_boot_that_becomes_known_late_gets_a_fencing_of_its_own() {
    expect_none(&failures(8731..8732));
}

/// A new manager stops a primary, and adopts it in the meantime. An instance with old data starts.
#[test]
fn a_primary_that_is_adopted_during_its_stop_confirms_no_secondary() {
    expect_none(&failures(witness::FIRST_SEED + 5670..witness::FIRST_SEED + 5671));
}

#[test]
fn the_state_of_a_manager_that_was_left_out_does_not_continue() {
    let seeds = kit::seeds(0..4);
    expect_none(&failures(left_out::FIRST_SEED + seeds.start..left_out::FIRST_SEED + seeds.end));
}

#[test]
fn a_service_runs_twice_if_a_manager_that_was_left_out_keeps_its_state() {
    plant(Some("LeftOutKeepsState"));
    let found = violation(left_out::FIRST_SEED);
    plant(None);
    assert!(found.as_ref().is_some_and(|why| why.contains(", and runs on Some(")), "{found:?}");
}

#[test]
fn scripted_worlds_violate_a_property_only_with_their_planted_bug() {
    let mut missed = Vec::new();
    for (script, seed) in SCRIPTS.iter().zip(scripts::FIRST_SEED..) {
        expect_none(&failures(seed..seed + 1));
        plant(Some(script.bug));
        let found = violation(seed);
        plant(None);
        if !found.as_ref().is_some_and(|why| why.contains(script.property)) {
            missed.push((script.bug, found));
        }
    }
    assert!(missed.is_empty(), "not found, or by another property: {missed:?}");
}

fn expect_none(failed: &BTreeMap<u64, String>) {
    if let Some(first) = failed.keys().next() {
        let list = failed.iter().map(|(seed, why)| format!("seed {seed}: {why}\n"));
        panic!("{}\nseed {first}: {}", list.collect::<String>(), explain(*first));
    }
}

/// Plausible bugs that can be planted in the code of the two managers, each with the seed of a
/// simulation that has detected it. The search begins with that seed.
///
/// Too rare for these worlds are `AdoptionForgotten`, `AnyBootOfWatchdog`, `ContestIgnored`,
/// `NoPredecessor`, `OffIsProof`, `PauseForEver`, `ProofNeverExpires` and `SameBootProves`, which
/// unit tests cover. Others have a scripted world: see [`SCRIPTS`].
const BUGS: [(&str, u64); 46] = [
    ("AbortForgotten", 1031),
    ("AbortProves", 12),
    ("AbsentIsIdle", 10),
    ("ActWithoutQuorum", 311),
    ("AnyIncarnation", 159),
    ("ApartIgnored", 85),
    ("ArrivalProves", 5),
    ("CrashIsLoss", 23),
    ("DependIgnored", 4),
    ("EveryOffIsTrusted", 231),
    ("ExclusiveIgnored", 6),
    ("FailureIsSuccess", 5),
    ("FalseSuccessCounts", 111),
    ("FencedForEver", 48),
    ("FencerChanges", 121),
    ("ForbiddenStays", 113),
    ("FrozenMoves", 13),
    ("IncarnationKept", 1),
    ("LeavesEarly", 4),
    ("LimitIsTimeout", 1791),
    ("LockIgnored", 18),
    ("LookSkipped", 0),
    ("LossIgnored", 3),
    ("OffOfAnyBoot", 95),
    ("OnBetweenOffs", 243),
    ("OneRestartMore", 33),
    ("OneSupplyIsEnough", 183),
    ("OutsideIgnored", 120),
    ("RelocatesInPlace", 25),
    ("RemovedStays", 49),
    ("RestartForEver", 71),
    ("RestartsNeverExpire", 373),
    ("RestrictedIgnored", 3),
    ("ReturnedIsNotSpared", 3),
    ("ReturnedIsShot", 2),
    ("SafeOnFailure", 5),
    ("SaidOnce", 932),
    ("StaleReport", 215),
    ("StartUnproven", 16),
    ("StopFailureProves", 16),
    ("StrayStays", 10),
    ("StuckIsSpared", 37),
    ("TriedForgotten", 0),
    ("UnknownIsIdle", 316),
    ("WithIgnored", 41),
    ("WorkForEver", 3),
];

/// The same for the promotion of clones, with the seeds after [`FIRST_SEED`]. The unit tests of
/// `services` plant further ones, which are too rare in these worlds, or hidden by a second rule.
const PROMOTION_BUGS: [(&str, u64); 3] =
    [("AbsentIsOlder", 0), ("AnyRecordCounts", 26), ("PermitUnchecked", 35)];

/// The same with a witness, with the seeds after [`witness::FIRST_SEED`].
const WITNESS_BUGS: [(&str, u64); 1] = [("PromotedBeforeGrant", 2)];

/// Number of simulations for each bug. `SEEDS=0..9000` searches longer for the seed of a rare one.
const SIMULATIONS: u64 = 1000;

#[test]
fn every_planted_bug_is_found() {
    let found = |(bug, first): (&'static str, u64)| {
        plant(Some(bug));
        // Few worlds have watchdogs.
        let is_similar = |seed: &u64| {
            first >= FIRST_SEED || !watchdogs::are_used(first) || watchdogs::are_used(*seed)
        };
        let seeds = kit::seeds(0..SIMULATIONS);
        let from = first - first % FIRST_SEED + seeds.start;
        let others = (from..).filter(is_similar).zip(seeds).map(|(seed, _)| seed);
        let found = std::iter::once(first).chain(others).find(|seed| fails(*seed));
        plant(None);
        // A simulation that also fails without the bug proves nothing.
        found.filter(|seed| !fails(*seed))
    };
    // `PLANTED=OffOfAnyBoot` plants a single one.
    let only = std::env::var("PLANTED").ok();
    let wanted = |(bug, _): &(&str, u64)| only.as_deref().is_none_or(|only| only == *bug);
    let promotion_bugs = PROMOTION_BUGS.map(|(bug, seed)| (bug, FIRST_SEED + seed));
    let witness_bugs = WITNESS_BUGS.map(|(bug, seed)| (bug, witness::FIRST_SEED + seed));
    let bugs =
        Mutex::new(BUGS.into_iter().chain(promotion_bugs).chain(witness_bugs).filter(wanted));
    let take = || bugs.lock().expect("nobody panics with it").next();
    let work = || {
        let mut missed = Vec::new();
        while let Some(bug) = take() {
            let seed = found(bug);
            println!("{:<20} {seed:?}", bug.0);
            missed.extend(seed.is_none().then_some(bug.0));
        }
        missed
    };
    let missed: Vec<&str> = thread::scope(|scope| {
        let workers = thread::available_parallelism().map_or(1, usize::from);
        let workers: Vec<_> = (0..workers).map(|_| scope.spawn(work)).collect();
        let missed = workers.into_iter().map(|worker| worker.join().expect("it does not panic"));
        missed.flatten().collect()
    });
    assert!(missed.is_empty(), "not found, or only where all fails: {missed:?}");
}
