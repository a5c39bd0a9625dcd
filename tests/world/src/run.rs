//! Simulates many clusters, and verifies with planted bugs that the simulation detects errors.

use std::ops::Range;

use runtime::planted::plant;

use crate::databases::FIRST_SEED;
use crate::scripts::{self, SCRIPTS};
use crate::world::World;
use crate::{left_out, register, watchdogs, witness};

/// Violated property of a run with this planted bug; `None` if it violates none.
fn violation(seed: u64, bug: Option<&'static str>) -> Option<String> {
    plant(bug);
    let why = kit::failure_of(|| World::play(seed, false));
    plant(None);
    Some(why?.lines().next().unwrap_or_default().to_owned())
}

/// Runs the worlds whose seeds count from `base`. A failed one runs again, with its log.
fn check(base: u64, seeds: Range<u64>) {
    kit::check_seeds_in_parallel(seeds, |seed| {
        if let Some(why) = violation(base + seed, None) {
            World::play(base + seed, true);
            panic!("only the first of two runs has failed: {why}");
        }
    });
}

fn check_one(seed: u64) {
    check(0, seed..seed + 1);
}

#[test]
#[ignore = "slow"]
fn simulated_worlds_violate_no_property() {
    check(0, kit::seeds(0..50));
}

#[test]
fn late_fencing_of_vacant_nodes_violates_no_property() {
    check(crate::vacancy::FIRST_SEED, kit::seeds(0..12));
}

#[test]
fn a_resource_has_one_user_through_renames_and_moves() {
    check(crate::resources::FIRST_SEED, kit::seeds(0..24));
}

#[test]
fn a_resource_has_two_users_if_claims_are_ignored_or_forgotten() {
    for bug in ["ClaimsIgnored", "ClaimsForgotten"] {
        let seeds = kit::seeds(0..24).map(|seed| crate::resources::FIRST_SEED + seed);
        let mut found = seeds.filter_map(|seed| violation(seed, Some(bug)));
        assert!(found.any(|why| why.contains("uses a resource of")), "{bug}");
    }
}

#[test]
#[ignore = "slow"]
fn no_instance_with_old_data_is_promoted() {
    check(FIRST_SEED, kit::seeds(0..16));
}

#[test]
#[ignore = "slow"]
fn no_instance_with_old_data_is_promoted_with_a_register() {
    check(register::FIRST_SEED, kit::seeds(0..4));
}

/// The disk is copied after a long outage, just before the first write, and restored at once.
#[test]
fn the_age_of_a_copy_does_not_include_the_time_without_a_primary() {
    check_one(FIRST_SEED + 9934);
}

/// The primary writes for 657 ms, and no other disk has stored its promotion when all hosts fail.
#[test]
fn a_restored_disk_is_unnoticed_until_another_one_has_stored_a_later_record() {
    check_one(FIRST_SEED + 12_140);
}

#[test]
#[ignore = "slow"]
fn no_instance_with_old_data_is_promoted_with_a_witness() {
    check(witness::FIRST_SEED, kit::seeds(0..3));
}

/// `fence_node` uses the wrong device for a node that has returned, while the domain has no view.
#[test]
fn a_false_success_does_not_count_after_a_long_flush() {
    check_one(4700);
}

/// The recovery of a service changes while the only manager hangs, and the service fails.
#[test]
fn a_failure_during_a_hang_may_be_handled_by_the_new_configuration() {
    check_one(2329);
}

/// The host of the primary returns from a short pause, and is fenced a second later.
#[test]
#[ignore = "slow"]
fn the_records_do_not_diverge_after_a_pause_of_the_primary() {
    check_one(witness::FIRST_SEED + 511);
}

/// Partitions merge and lose a node, while a manager that hangs prevents every view.
#[test]
fn the_replicas_agree_after_two_losses_without_a_view() {
    check_one(6639);
    check_one(6807);
}

/// A host boots without `fenced` and is lost. The domain learns that boot after its fencing.
#[test]
fn a_boot_that_becomes_known_late_gets_a_fencing_of_its_own() {
    check_one(8731);
    // Here it learns the boot during the first fencing, which then reboots the host.
    check_one(10_711);
    check_one(10_830);
}

/// A host hangs while it shuts down, and its fencing begins. It returns and leaves the domain, but
/// the others have missed the stop of its service.
#[test]
#[ignore = "slow"]
fn a_host_that_leaves_during_its_fencing_may_be_fenced_twice() {
    check_one(witness::FIRST_SEED + 11_073);
}

/// The fencing of a third host lets one service start, and the other one fail, in the same step.
#[test]
fn an_exclusive_service_avoids_a_host_with_a_failed_stop() {
    check_one(10_912);
}

/// An idle, quorate host stops `fenced`. Later it runs services without a watchdog, and hangs.
#[test]
fn a_watchdog_that_was_stopped_with_quorum_proves_nothing() {
    check_one(13_716);
}

/// A service restarts, the network heals, and the next failure exceeds `max_restarts`.
#[test]
fn a_restart_during_a_partition_may_count_after_it() {
    check_one(11_631);
    check_one(14_777);
}

/// A new manager stops a primary, and adopts it in the meantime. An instance with old data starts.
#[test]
#[ignore = "slow"]
fn a_primary_that_is_adopted_during_its_stop_confirms_no_secondary() {
    check_one(witness::FIRST_SEED + 5670);
}

#[test]
fn the_state_of_a_manager_that_was_left_out_does_not_continue() {
    check(left_out::FIRST_SEED, kit::seeds(0..4));
}

#[test]
fn a_service_runs_twice_if_a_manager_that_was_left_out_keeps_its_state() {
    let found = violation(left_out::FIRST_SEED, Some("LeftOutKeepsState"));
    assert!(found.as_ref().is_some_and(|why| why.contains(", and runs on Some(")), "{found:?}");
}

#[test]
fn scripted_worlds_violate_a_property_only_with_their_planted_bug() {
    let mut missed = Vec::new();
    for (script, seed) in SCRIPTS.iter().zip(scripts::FIRST_SEED..) {
        check_one(seed);
        let found = violation(seed, Some(script.bug));
        if !found.as_ref().is_some_and(|why| why.contains(script.property)) {
            missed.push((script.bug, found));
        }
    }
    assert!(missed.is_empty(), "not found, or by another property: {missed:?}");
}

/// Plausible bugs that can be planted in the code of the two managers, each with the seed of a
/// simulation that has detected it. The search begins with that seed.
///
/// Too rare for these worlds are `AnyBootOfWatchdog` and `ProofNeverExpires`, which unit tests
/// cover. Others have a scripted world: see [`SCRIPTS`].
const BUGS: [(&str, u64); 29] = [
    ("AbsentIsIdle", 10),
    ("ActWithoutQuorum", 311),
    ("AnyIncarnation", 159),
    ("CrashIsLoss", 23),
    ("DependIgnored", 4),
    ("EveryOffIsTrusted", 231),
    ("ExclusiveIgnored", 6),
    ("FalseSuccessCounts", 111),
    ("FencedForEver", 48),
    ("ForbiddenStays", 413),
    ("FrozenMoves", 13),
    ("LeavesEarly", 4),
    ("LimitIsTimeout", 1791),
    ("LockIgnored", 18),
    ("LookSkipped", 0),
    ("LossIgnored", 3),
    ("OneRestartMore", 33),
    ("OutsideIgnored", 120),
    ("RelocatesInPlace", 25),
    ("RemovedStays", 49),
    ("RestartsNeverExpire", 373),
    ("RestrictedIgnored", 24),
    ("ReturnedIsShot", 2),
    ("StaleReport", 215),
    ("StrayStays", 10),
    ("StuckIsSpared", 37),
    ("UnknownIsIdle", 316),
    ("WithIgnored", 41),
    ("WorkForEver", 27),
];

/// The same for the promotion of clones, with the seeds after [`FIRST_SEED`].
const PROMOTION_BUGS: [(&str, u64); 2] = [("AbsentIsOlder", 0), ("AnyRecordCounts", 26)];

/// The same with a witness, with the seeds after [`witness::FIRST_SEED`].
const WITNESS_BUGS: [(&str, u64); 1] = [("PromotedBeforeGrant", 2)];

/// The same with a register, with the seeds after [`register::FIRST_SEED`].
const REGISTER_BUGS: [(&str, u64); 4] = [
    ("AnyCopyIsListed", 2),
    ("LostStaysListed", 15),
    ("PromotedWithoutSwap", 0),
    ("UnlistedIsPromoted", 2),
];

/// Number of simulations for each bug. `SEEDS=0..9000` searches longer for the seed of a rare one.
const SIMULATIONS: u64 = 1000;

#[test]
fn every_planted_bug_is_found() {
    let search = |(bug, first): (&'static str, u64)| {
        // Few worlds have watchdogs.
        let is_similar = |seed: &u64| {
            first >= FIRST_SEED || !watchdogs::are_used(first) || watchdogs::are_used(*seed)
        };
        let seeds = kit::seeds(0..SIMULATIONS);
        let from = first - first % (FIRST_SEED / 2) + seeds.start;
        let others = (from..).filter(is_similar).zip(seeds).map(|(seed, _)| seed);
        kit::find_bug(bug, std::iter::once(first).chain(others), violation)
    };
    // `PLANTED=WorkForEver` plants a single one.
    let only = std::env::var("PLANTED").ok();
    let wanted = |(bug, _): &(&str, u64)| only.as_deref().is_none_or(|only| only == *bug);
    let promotion_bugs = PROMOTION_BUGS.map(|(bug, seed)| (bug, FIRST_SEED + seed));
    let witness_bugs = WITNESS_BUGS.map(|(bug, seed)| (bug, witness::FIRST_SEED + seed));
    let register_bugs = REGISTER_BUGS.map(|(bug, seed)| (bug, register::FIRST_SEED + seed));
    let bugs = BUGS.into_iter().chain(promotion_bugs).chain(witness_bugs).chain(register_bugs);
    kit::check_bugs(bugs.filter(wanted), search);
}
