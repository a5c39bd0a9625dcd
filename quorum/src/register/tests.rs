//! Exhaustive search of the register's code in small worlds, and the planted bugs that it finds.
//!
//! Any set of nodes may form a ring at any time, and is quorate. An old ring continues without the
//! nodes that have left it. Any node may fail to store a write, and claims reach the witness late.
//! `check` has the properties.
//!
//! Reductions, by argument: others see a disk only after its node has left the ring, so the writes
//! of a round are one step, with every choice of who stores which. A stop that proves nothing only
//! removes choices. After the last ring nobody reads a disk, so all nodes store.
//!
//! Assumed: a sync is honest, a proof is true, and the witness never returns to an earlier list.

mod check;
mod world;

use core::cell::Cell;
use core::hash::{Hash, Hasher};
use std::collections::BTreeSet;
use std::hash::DefaultHasher;
use std::vec::Vec;

use self::check::Violation;
use self::world::{Bounds, Budget, Harm, Start, State, Step};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Bug {
    HalfNeedsNoEvidence,
    CurrentSurvivesRestart,
    OldProofCounts,
    CurrentCountsBeforeProofs,
    ProofLeavesDaemonRunning,
    ProofsExcuseLessThanHalf,
    ProofReplacesWitness,
    ListedBeforeStored,
    LateClaimWins,
    ListIsNotNamed,
    LostListIsCreatedAgain,
    TieRuleChangesInOneStep,
    VotersChangeInOneStep,
    WipedNodeKeepsId,
    TermsCanFall,
    ConsentCoversLaterSwaps,
    ConsentNamesNoAncestor,
    FoundingNeedsNotAll,
    AnyWatchdogCounts,
    DisarmingKeepsCurrent,
    GivenUpCopyReturns,
    AnyRecordIsAtHome,
    ConsentOnlyRepairs,
    EmptyEraReplacesNothing,
    ForkIsForgotten,
}

std::thread_local! {
    static PLANTED: Cell<Option<Bug>> = const { Cell::new(None) };
}

impl Bug {
    pub(super) fn is_planted(self) -> bool {
        PLANTED.get() == Some(self)
    }
}

struct Search<'a> {
    bounds: &'a Bounds,
    visited: BTreeSet<u64>,
    path: Vec<Step>,
}

impl Search<'_> {
    fn visit(&mut self, state: &State) -> Result<(), Violation> {
        for step in state.steps(self.bounds) {
            self.path.push(step);
            for next in state.clone().take(step, self.bounds)? {
                let mut hasher = DefaultHasher::new();
                next.hash(&mut hasher);
                if self.visited.insert(hasher.finish()) {
                    self.visit(&next)?;
                }
            }
            self.path.pop();
        }
        Ok(())
    }
}

/// Returns the number of states, or the violation with its steps.
fn search(bounds: &Bounds, bug: Option<Bug>) -> Result<usize, (Violation, Vec<Step>)> {
    let start = State::new(bounds);
    PLANTED.set(bug);
    let mut search = Search { bounds, visited: BTreeSet::new(), path: Vec::new() };
    let result = search.visit(&start);
    PLANTED.set(None);
    result.map(|()| search.visited.len()).map_err(|violation| (violation, search.path))
}

fn holds(bounds: &Bounds) {
    let states = search(bounds, None).expect("no violation");
    std::println!("{states} states");
    assert!(states > 20, "the world is nearly empty");
}

fn finds(bounds: &Bounds, bugs: &[Bug]) {
    for &bug in bugs {
        // The shortest run is found first.
        let within = |rings| Bounds { budget: Budget { rings, ..bounds.budget }, ..*bounds };
        let mut searches = (1..=bounds.budget.rings).map(|it| search(&within(it), Some(bug)));
        let found = searches.find_map(Result::err);
        std::println!("{bug:?}: {found:?}");
        let (violation, _) = found.unwrap_or_else(|| panic!("{bug:?} was not found"));
        assert_eq!(violation == Violation::Stuck, bug == Bug::ConsentNamesNoAncestor, "{bug:?}");
    }
}

const ONE_SWAP: Budget =
    Budget { rings: 0, swaps: 1, wipes: 0, consents: 0, lists: 0, pauses: 0, watchdogs: 0 };

/// Nodes without a witness, whose voters shrink with their members.
const fn fencing(size: u32, rings: u8) -> Bounds {
    let budget = Budget { rings, ..ONE_SWAP };
    Bounds {
        size,
        start: Start::Founded,
        witness: &[false],
        needs_most: &[false],
        is_halved: false,
        harm: Harm::Wipe,
        budget,
    }
}

const fn with_witness(size: u32, rings: u8) -> Bounds {
    Bounds { start: Start::Listed, witness: &[true], ..majority(size, rings) }
}

/// The witness may be added or removed with each ring.
const fn changing_rule(rings: u8) -> Bounds {
    Bounds { witness: &[true, false], ..with_witness(2, rings) }
}

/// The witness may lose the list.
const fn losing_list(start: Start) -> Bounds {
    Bounds { start, budget: Budget { rings: 2, lists: 1, ..ONE_SWAP }, ..with_witness(2, 2) }
}

/// No node is dropped from the voters of a majority, or when it stops.
const fn majority(size: u32, rings: u8) -> Bounds {
    Bounds { needs_most: &[true], ..fencing(size, rings) }
}

const fn halves(rings: u8) -> Bounds {
    Bounds { is_halved: true, ..majority(4, rings) }
}

const fn wiping(bounds: Bounds) -> Bounds {
    Bounds { budget: Budget { wipes: 1, ..bounds.budget }, ..bounds }
}

const fn harming(harm: Harm, bounds: Bounds) -> Bounds {
    Bounds { harm, ..wiping(bounds) }
}

const fn consenting(bounds: Bounds, consents: u8) -> Bounds {
    Bounds { budget: Budget { consents, ..bounds.budget }, ..bounds }
}

/// Only watchdogs give proofs.
const fn with_watchdogs(bounds: Bounds, watchdogs: u8) -> Bounds {
    Bounds { budget: Budget { watchdogs, ..bounds.budget }, ..bounds }
}

/// The nodes come from a release without the register, and ask for the first record.
const fn upgrading(bounds: Bounds) -> Bounds {
    Bounds { start: Start::OldRelease, ..bounds }
}

/// A test for each world: it holds, and each of these bugs violates it.
macro_rules! worlds {
    ($($(#[$attribute:meta])* $name:ident: $bounds:expr $(, $bug:ident)*;)*) => {$(
        #[test]
        $(#[$attribute])*
        fn $name() {
            holds(&$bounds);
            finds(&$bounds, &[$(Bug::$bug),*]);
        }
    )*};
}

worlds! {
    #[ignore = "slow"]
    two_with_fencing: fencing(2, 4), HalfNeedsNoEvidence, CurrentSurvivesRestart, OldProofCounts,
        ProofLeavesDaemonRunning, VotersChangeInOneStep;
    two_with_a_witness: with_witness(2, 3), ProofReplacesWitness, ListedBeforeStored, LateClaimWins;
    #[ignore = "slow"]
    two_that_lose_their_list: losing_list(Start::Listed), LostListIsCreatedAgain;
    #[ignore = "slow"]
    two_with_a_late_list: losing_list(Start::Raced), ListIsNotNamed;
    #[ignore = "slow"]
    two_that_change_their_rule: changing_rule(3), TieRuleChangesInOneStep;
    two_with_watchdogs: with_watchdogs(majority(2, 3), 2), AnyWatchdogCounts, DisarmingKeepsCurrent;
    two_with_a_wipe: wiping(fencing(2, 3));
    two_with_consents: consenting(fencing(2, 3), 2), ConsentCoversLaterSwaps,
        ConsentNamesNoAncestor, GivenUpCopyReturns;
    two_with_a_wipe_and_a_consent: consenting(wiping(fencing(2, 2)), 1), EmptyEraReplacesNothing;
    two_with_damage: consenting(harming(Harm::Damage, fencing(2, 2)), 1), ConsentOnlyRepairs;
    two_with_a_stranger: harming(Harm::Foreign, fencing(2, 2));
    two_that_upgrade_with_a_stranger:
        consenting(harming(Harm::Foreign, upgrading(fencing(2, 2))), 1),
        AnyRecordIsAtHome;
    two_that_upgrade: wiping(upgrading(fencing(2, 3))), FoundingNeedsNotAll;
    three_with_a_majority: majority(3, 3), ProofsExcuseLessThanHalf, TermsCanFall;
    three_with_a_wipe: wiping(majority(3, 2)), WipedNodeKeepsId;
    #[ignore = "slow"]
    four_in_halves: halves(3), CurrentCountsBeforeProofs;
}

mod long {
    use super::*;

    worlds! {
        #[ignore = "slow"] two_with_fencing: fencing(2, 5);
        #[ignore = "slow"] two_with_a_witness: wiping(with_witness(2, 3));
        #[ignore = "slow"] two_that_stop_beside_a_witness:
            Bounds { needs_most: &[false], ..with_witness(2, 3) };
        #[ignore = "slow"] two_with_a_late_claim:
            Bounds { budget: Budget { rings: 3, pauses: 1, ..ONE_SWAP }, ..with_witness(2, 3) };
        #[ignore = "slow"] two_with_consents: consenting(wiping(fencing(2, 3)), 1);
        #[ignore = "slow"] two_whose_histories_meet: consenting(fencing(2, 4), 1), ForkIsForgotten;
        #[ignore = "slow"] two_with_a_late_backup: harming(Harm::Backup, fencing(2, 3));
        #[ignore = "slow"] two_with_a_witness_and_a_consent: consenting(with_witness(2, 2), 1);
        #[ignore = "slow"] three_that_shrink: fencing(3, 3);
        #[ignore = "slow"] three_with_a_witness: with_witness(3, 3);
        #[ignore = "slow"] three_with_a_wipe: wiping(majority(3, 3));
        #[ignore = "slow"] three_with_a_consent: consenting(majority(3, 3), 1);
        #[ignore = "slow"] two_with_a_stranger: harming(Harm::Foreign, fencing(2, 3));
        #[ignore = "slow"] three_with_damage: consenting(harming(Harm::Damage, majority(3, 2)), 1);
        #[ignore = "slow"] three_with_a_stranger: harming(Harm::Foreign, majority(3, 3));
        #[ignore = "slow"] three_that_upgrade: upgrading(majority(3, 3));
        #[ignore = "slow"] four_with_watchdogs: with_watchdogs(halves(2), 4);
        #[ignore = "slow"] four_with_fencing: majority(4, 2);
    }
}
