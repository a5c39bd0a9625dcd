//! Exhaustive search (model checking) of the shipped election, epoch and lease table.
//!
//! The search is breadth-first, so a failure prints a shortest history. [`model`] has the steps and
//! the properties, and [`fingerprint`] decides which states are equivalent.

mod connections;
mod fingerprint;
mod model;
mod properties;
mod reads;
mod register;
mod traffic;

use std::collections::BTreeSet;

pub(super) use self::fingerprint::Digest;
use self::model::{Fault, Model, Step};
use self::register::Service;
use self::traffic::{Network, Tear};
use crate::planted::{Bug, PLANTED};

/// The bounds of a search.
#[derive(Clone, Copy, Debug)]
struct Scope {
    /// Number of running nodes. Those that are not voters list themselves.
    nodes: u32,
    /// Number of voters at the first start. Their programs keep that list.
    founders: u32,
    /// Number of voters when the search begins; 0 if it begins before the first start.
    voters: u32,
    is_durable: bool,
    /// Whether the programs forbid a first start after the real one.
    is_join_only: bool,
    /// Maximum number of changes of the voters, of disk faults, and of torn rings.
    changes: u8,
    disks: u8,
    tears: u8,
    /// Maximum number of faults of the witness; `None` without a witness.
    witness: Option<u8>,
    /// Whether the operator may recover from one node. The old disks of the others can return.
    recovers: bool,
    /// Whether the disk faults are restarts and old copies. Such a node first meets all others.
    rolls_back: bool,
    /// Whether each node reads after each step. A loss would make a read outdated.
    reads: bool,
    /// Whether the replicas have direct connections.
    is_direct: bool,
    /// The kinds of message at which a ring can tear.
    tear_at: &'static [Tear],
    /// Maximum number of steps.
    depth: usize,
}

const THREE: Scope = Scope {
    nodes: 3,
    founders: 3,
    voters: 3,
    is_durable: true,
    is_join_only: true,
    changes: 0,
    disks: 0,
    tears: 0,
    witness: None,
    recovers: false,
    rolls_back: false,
    reads: false,
    is_direct: false,
    tear_at: &[Tear::Promise, Tear::Force, Tear::Seat, Tear::Request, Tear::Ack],
    depth: 0,
};

/// A request is cut off, and a node in memory restarts.
const RESTART: Scope =
    Scope { is_durable: false, disks: 1, tears: 1, tear_at: &[Tear::Request], depth: 4, ..THREE };
/// The founder of a cluster that has grown loses its disk.
const GROWN: Scope = Scope { founders: 1, disks: 1, depth: 3, ..THREE };
const GROWN_MAY_FOUND: Scope = Scope { is_join_only: false, ..GROWN };
/// A node runs with another disk, and then with its own again.
const STANDBY: Scope = Scope { disks: 2, depth: 4, ..THREE };
/// Two voters are added to three in memory.
const ADDED: Scope = Scope { nodes: 5, is_durable: false, changes: 2, depth: 4, ..THREE };
/// A node that was never added is running.
const STRANGER: Scope = Scope { nodes: 4, depth: 1, ..THREE };
/// Two voters and a witness.
const PAIR: Scope =
    Scope { nodes: 2, founders: 2, voters: 2, disks: 1, tears: 1, witness: Some(1), ..THREE };

impl Scope {
    /// Every partition, with each of its nodes as the first one.
    fn rings(&self) -> Vec<Vec<u32>> {
        let subset = |bits: u32| (1..=self.nodes).filter(|id| bits >> (id - 1) & 1 == 1).collect();
        let rotations = |ring: Vec<u32>| {
            (0..ring.len()).map(move |first| [&ring[first..], &ring[..first]].concat())
        };
        (1..1 << self.nodes).map(subset).flat_map(rotations).collect()
    }

    fn steps(&self) -> Vec<Step> {
        let mut steps = Vec::new();
        for node in 1..=self.nodes {
            if self.rolls_back {
                steps.extend([Fault::Restart, Fault::RollBack].map(|it| Step::Disk(node, it)));
                continue;
            }
            steps.push(Step::Disk(node, Fault::Wipe));
            steps.extend(self.is_durable.then_some(Step::Disk(node, Fault::Swap)));
            steps.extend(self.recovers.then_some(Step::Recover(node)));
        }
        if self.witness.is_some() {
            steps.extend([Step::Arrive, Step::Empty]);
            steps.extend((1..=self.nodes).map(Step::Probe));
            let restart = |node| Step::Disk(node, Fault::Restart);
            steps.extend((1..=self.nodes).filter(|_| self.is_durable).map(restart));
            for service in [Service::Gone, Service::LateWrite, Service::LostReply] {
                steps.extend(self.rings().into_iter().map(|ring| Step::Faulty(ring, service)));
            }
        }
        for ring in self.rings() {
            steps.push(Step::Ring(ring.clone()));
            steps.push(Step::LateViews(ring.clone()));
            for &at in self.tear_at {
                let reached = BTreeSet::from([1, ring.len() - 1]).into_iter();
                let reached = reached.filter(|count| (1..ring.len()).contains(count));
                steps.extend(reached.map(|count| Step::Torn(ring.clone(), at, count)));
            }
            if self.is_direct {
                let resets = self.tear_at.iter().map(|at| Network::Reset(*at));
                let faults = resets.chain([Network::Firewall]).filter(|_| ring.len() > 1);
                let faults = faults.chain([Network::Stalled]);
                steps.extend(faults.map(|fault| Step::Network(ring.clone(), fault)));
            }
            if ring.is_sorted() {
                let absent = (1..=self.nodes).filter(|node| !ring.contains(node));
                steps.extend(absent.map(|node| Step::Change(ring.clone(), node)));
            }
        }
        steps
    }

    /// Returns the number of states, or a violation with its history.
    fn search(self) -> Result<usize, String> {
        let (steps, first) = (self.steps(), Model::new(self)?);
        let mut seen = BTreeSet::from([first.fingerprint()]);
        let mut level = vec![(first, Vec::new())];
        for depth in 1..=self.depth {
            let is_last = depth == self.depth;
            for (model, history) in std::mem::take(&mut level) {
                for step in steps.iter().filter(|step| model.allows(step)) {
                    let (mut next, history) = (model.clone(), [&history[..], &[step]].concat());
                    next.take(step).map_err(|why| format!("{why} after {history:?}"))?;
                    // Without a write, this was a `Step::Ring` that has used up a fault.
                    let is_redundant =
                        matches!(next.service, Service::LateWrite | Service::LostReply);
                    if !is_redundant && seen.insert(next.fingerprint()) && !is_last {
                        level.push((next, history));
                    }
                }
            }
        }
        Ok(seen.len())
    }

    fn expect_safety(self) {
        let states = self.search().unwrap_or_else(|why| panic!("{why}\nin {self:?}"));
        println!("{states} states in {self:?}");
        assert!(states > self.depth, "the model does not move");
    }

    /// Requires that the search finds a violation with this text if a bug is planted.
    fn expect_violation(self, bug: Bug, text: &str) {
        PLANTED.set(Some(bug));
        let result = self.search();
        PLANTED.set(None);
        println!("{bug:?}: {result:?}");
        assert!(result.as_ref().is_err_and(|why| why.contains(text)), "{bug:?}: {result:?}");
    }
}

#[test]
#[ignore = "slow"]
fn a_request_from_before_a_loss_grants_nothing() {
    RESTART.expect_violation(Bug::InheritedReplyCounts, "two leaders");
    RESTART.expect_safety();
}

#[test]
fn a_founder_without_its_disk_does_not_replace_the_cluster() {
    GROWN.expect_violation(Bug::AlwaysFounds, "a second cluster");
    GROWN.expect_safety();
    GROWN_MAY_FOUND.expect_violation(Bug::NewestHistoryWins, "does not work");
    GROWN_MAY_FOUND.expect_safety();
}

#[test]
#[ignore = "slow"]
fn a_disk_that_returns_revives_no_history() {
    STANDBY.expect_violation(Bug::DisksTolerateLoss, "token");
    STANDBY.expect_safety();
}

const OLD_COPY: Scope = Scope { rolls_back: true, disks: 2, depth: 4, ..THREE };

#[test]
#[ignore = "slow"]
fn an_old_copy_of_a_disk_loses_nothing_beside_the_other_voters() {
    OLD_COPY.expect_violation(Bug::TrustsOldDisk, "RollBack");
    OLD_COPY.expect_safety();
}

#[test]
#[ignore = "slow"]
fn a_recovery_raises_the_tokens_and_an_old_disk_revives_no_cluster() {
    let scope = Scope { recovers: true, disks: 1, depth: 4, ..THREE };
    scope.expect_safety();
}

#[test]
#[ignore = "slow"]
fn seats_that_ignore_the_added_voters_are_found() {
    ADDED.expect_violation(Bug::SeatsIgnoreConfiguration, "token");
}

#[test]
#[ignore = "slow"]
fn a_node_that_was_never_added_takes_no_part() {
    STRANGER.expect_violation(Bug::RefusedNodesTakePart, "is not a voter");
    STRANGER.expect_safety();
}

#[test]
fn replicas_state_only_what_they_have_stored() {
    let scope = Scope { depth: 1, ..THREE };
    scope.expect_violation(Bug::PromisesBeforeWrite, "has not stored");
    scope.expect_violation(Bug::AcksEarlierEpoch, "has not stored");
}

#[test]
fn one_of_two_voters_continues_only_with_all_entries() {
    let scope = Scope { depth: 2, ..PAIR };
    scope.expect_violation(Bug::AloneWithoutGrant, "token");
    scope.expect_violation(Bug::GrantOutlastsReturn, "at risk");
    scope.expect_safety();
}

#[test]
fn an_old_claim_of_both_voters_does_not_replace_a_grant() {
    let scope = Scope { disks: 0, tears: 0, depth: 4, ..PAIR };
    scope.expect_violation(Bug::PairOverwritesRecord, "token");
}

#[test]
#[ignore = "slow"]
fn no_read_returns_an_old_token() {
    let three = Scope { reads: true, changes: 1, tears: 1, depth: 2, ..THREE };
    for scope in [three, Scope { reads: true, depth: 2, ..PAIR }] {
        scope.expect_violation(Bug::ReadsWithoutMajority, "reads the old token");
        scope.expect_safety();
    }
}

/// The replicas are connected.
const DIRECT: Scope = Scope { is_direct: true, reads: true, tears: 1, ..THREE };

#[test]
fn direct_ballots_and_the_ring_take_turns() {
    let scope = Scope { tear_at: &[Tear::Request], depth: 2, ..DIRECT };
    Scope { reads: false, ..scope }.expect_violation(Bug::BallotOutlastsConnection, "two leaders");
    scope.expect_violation(Bug::NoFallback, "does not work");
    scope.expect_violation(Bug::PromisesBeforeWrite, "has not stored");
    scope.expect_violation(Bug::ReadsWithoutMajority, "reads the old token");
    Scope { depth: 1, ..DIRECT }.expect_safety();
}

const ALL_FAULTS: Scope = Scope { changes: 2, disks: 2, tears: 1, ..THREE };

#[test]
#[ignore = "slow"]
fn all_faults_together() {
    Scope { voters: 0, depth: 2, ..ALL_FAULTS }.expect_safety();
}

#[test]
#[ignore = "slow"]
fn one_permission_founds_one_cluster() {
    let scope = Scope { voters: 0, changes: 1, disks: 1, tears: 1, depth: 3, ..THREE };
    Scope { tear_at: &[Tear::Force], ..scope }.expect_safety();
}

/// Larger scopes. They need the optimised build of `tests/campaign`.
mod long {
    use super::{ADDED, ALL_FAULTS, DIRECT, OLD_COPY, PAIR, Scope};

    const IN_MEMORY: Scope = Scope { is_durable: false, is_join_only: false, ..ALL_FAULTS };

    #[test]
    #[ignore = "slow"]
    fn added_voters_form_no_second_majority() {
        ADDED.expect_safety();
    }

    #[test]
    #[ignore = "slow"]
    fn three_connected_nodes_change_their_path() {
        Scope { depth: 3, ..DIRECT }.expect_safety();
    }

    #[test]
    #[ignore = "slow"]
    fn connected_nodes_lose_disks_and_change_the_voters() {
        Scope { nodes: 4, changes: 1, disks: 1, depth: 2, ..DIRECT }.expect_safety();
        Scope { is_direct: true, depth: 2, ..IN_MEMORY }.expect_safety();
        Scope { is_direct: true, reads: true, depth: 3, ..PAIR }.expect_safety();
    }

    #[test]
    #[ignore = "slow"]
    fn two_voters_have_a_witness() {
        let scope = Scope { disks: 2, witness: Some(2), depth: 4, ..PAIR };
        scope.expect_safety();
        Scope { voters: 0, ..scope }.expect_safety();
    }

    #[test]
    #[ignore = "slow"]
    fn two_voters_with_a_witness_change() {
        Scope { nodes: 3, changes: 2, depth: 3, ..PAIR }.expect_safety();
    }

    #[test]
    #[ignore = "slow"]
    fn three_nodes_start_in_any_order() {
        Scope { voters: 0, depth: 4, ..ALL_FAULTS }.expect_safety();
        Scope { voters: 0, depth: 4, ..IN_MEMORY }.expect_safety();
    }

    #[test]
    #[ignore = "slow"]
    fn a_cluster_is_recovered_between_faults_and_changes() {
        Scope { recovers: true, disks: 1, changes: 1, depth: 4, ..ALL_FAULTS }.expect_safety();
    }

    #[test]
    #[ignore = "slow"]
    fn old_copies_of_disks_return() {
        Scope { disks: 3, depth: 6, ..OLD_COPY }.expect_safety();
    }

    #[test]
    #[ignore = "slow"]
    fn three_nodes_have_one_founder() {
        Scope { founders: 1, is_join_only: false, depth: 4, ..ALL_FAULTS }.expect_safety();
    }

    #[test]
    #[ignore = "slow"]
    fn three_voters_grow_to_five() {
        Scope { nodes: 5, tears: 0, depth: 4, ..ALL_FAULTS }.expect_safety();
    }

    #[test]
    #[ignore = "slow"]
    fn three_voters_in_memory_grow_to_five() {
        Scope { nodes: 5, tears: 0, depth: 4, ..IN_MEMORY }.expect_safety();
    }
}
