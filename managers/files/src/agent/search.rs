//! Exhaustive search (model checking) of the table, and of the decisions that ship: those of the
//! agent, the proposer, the import, the consent, the owner of a state, and the lineage.
//!
//! It tries every order of pushes, steps of the nodes, one consent, and faults: stops, a loss of
//! power of all hosts, partitions, wiped and restored hosts, and hosts of another cluster. It
//! starts in a running cluster, or after an upgrade. [`host`] stands for the store.
//!
//! The register is one value with compare-and-swap, and weaker than the real one: every partition
//! may swap, views are old for any time, and the swap of a push arrives at any later time, without
//! a reply. A node reports each of its steps at once; the simulation has old reports.

mod host;
mod world;

use std::collections::{BTreeMap, BTreeSet};

use runtime::planted;

use self::world::{Move, World};

const GROUP: &str = "g";

/// Numbers of nodes, pushes and faults.
type Bounds = (u32, u8, u8);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Start {
    Running,
    /// The register lacks the group, and the first node has a newer version than the others.
    Upgraded,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Violation {
    /// A node has replaced a file by an older one, or a removed file has returned.
    Rollback,
    /// A node has replaced a file by one whose author has not seen it.
    Dropped,
    /// A node has installed a version that the register has never had.
    Uncommitted,
    /// The register got a version that a node has confirmed and then discarded.
    Discarded,
    /// A proposer has reported success for a version that was not committed, or the reverse.
    WrongStatus,
    /// The import has given up a version without a consent.
    WrongImport,
    /// The agreed version has a file of another cluster.
    Foreign,
    /// All nodes are together and idle, with different or uninstalled versions.
    Stuck,
    /// A node has a file that the version has replaced or removed, and may push it.
    Outdated,
    /// A node reports a conflict although no state was lost.
    FalseConflict,
}

#[derive(Default)]
struct Search {
    seen: BTreeSet<u64>,
    /// Number of states that [`World::check_end`] has checked.
    ends: usize,
    path: Vec<Move>,
    /// The shortest known path to each violation.
    found: BTreeMap<Violation, Vec<Move>>,
    /// The search ends at this violation.
    goal: Option<Violation>,
}

impl Search {
    fn run(start: Start, bounds: Bounds, goal: Option<Violation>) -> Self {
        let mut search = Self { goal, ..Self::default() };
        search.visit(&World::new(start, bounds));
        println!("{start:?} {bounds:?}: {} states, {} at rest", search.seen.len(), search.ends);
        search
    }

    fn visit(&mut self, world: &World) {
        if self.goal.is_some_and(|it| self.found.contains_key(&it))
            || !self.seen.insert(world.key())
        {
            return;
        }
        let steps = world.steps();
        if steps.is_empty() && world.is_united() {
            self.ends += 1;
            self.note(world.check_end());
        }
        for step in steps.into_iter().chain(world.events()) {
            let mut next = world.clone();
            self.path.push(step);
            match next.apply(step) {
                Ok(()) => self.visit(&next),
                failure => self.note(failure),
            }
            self.path.pop();
        }
    }

    fn note(&mut self, result: Result<(), Violation>) {
        let Err(violation) = result else { return };
        if self.found.get(&violation).is_none_or(|known| known.len() > self.path.len()) {
            self.found.insert(violation, self.path.clone());
        }
    }
}

fn check(start: Start, bounds: Bounds) {
    let search = Search::run(start, bounds, None);
    assert!(search.found.is_empty() && search.ends > 0, "{bounds:?}: {:?}", search.found);
}

#[test]
#[ignore = "slow"]
fn no_order_of_faults_loses_a_change_and_the_nodes_converge() {
    [(2, 1, 1), (2, 2, 0), (3, 1, 0)].into_iter().for_each(|it| check(Start::Running, it));
    [(2, 0, 2), (2, 1, 0), (3, 0, 1)].into_iter().for_each(|it| check(Start::Upgraded, it));
}

#[test]
#[ignore = "slow"]
fn the_search_finds_planted_bugs() {
    for (bug, start, bounds, goal) in [
        ("AnyAncestor", Start::Running, (2, 1, 1), Violation::Rollback),
        ("EarlyImport", Start::Upgraded, (2, 0, 0), Violation::WrongImport),
        ("EarlyInstallation", Start::Running, (2, 1, 0), Violation::Uncommitted),
        ("ForeignState", Start::Upgraded, (2, 0, 1), Violation::Foreign),
        ("LastVersionOnly", Start::Running, (2, 2, 1), Violation::WrongStatus),
        ("NoRevocation", Start::Running, (2, 1, 1), Violation::Discarded),
        ("NoTombstones", Start::Running, (2, 1, 1), Violation::Outdated),
    ] {
        planted::plant(Some(bug));
        let found = Search::run(start, bounds, Some(goal)).found;
        assert!(found.contains_key(&goal), "{bug}: {found:?}");
    }
}

mod long {
    use super::{Start, check};

    #[test]
    #[ignore = "slow"]
    fn two_nodes_with_two_pushes_lose_no_change_and_converge() {
        check(Start::Running, (2, 2, 1));
    }

    #[test]
    #[ignore = "slow"]
    fn two_nodes_with_two_faults_lose_no_change_and_converge() {
        check(Start::Running, (2, 1, 2));
        check(Start::Upgraded, (2, 1, 1));
    }

    #[test]
    #[ignore = "slow"]
    fn three_nodes_lose_no_change_and_converge() {
        check(Start::Running, (3, 1, 1));
    }
}
