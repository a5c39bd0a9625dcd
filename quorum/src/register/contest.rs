//! Decides whether a side may continue a record, and collects the evidence that exactly half of
//! the voters need (rules 3 to 5).

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;

use super::list::{Answer, Purpose};
use super::record::{Record, Set};
use super::round::Side;
use super::{Copies, Nodes};

/// What a side still lacks before it may write.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Contest {
    pub(super) record: Arc<Record>,
    /// No evidence can help.
    pub(super) is_lost: bool,
    /// The requests to the witness that it has not answered as needed, each with its list.
    pub(super) claims: Vec<(Purpose, u64)>,
    /// The voters that are not proven stopped yet.
    pub(super) proofs: Nodes,
    /// For each set that proofs decide, its present voters. One that has been current must send
    /// `Open` after the last proof.
    pub(super) openers: BTreeSet<Nodes>,
}

impl Contest {
    pub(super) fn new(record: Arc<Record>, side: &Side) -> Self {
        let (claims, proofs, openers) = Default::default();
        let mut contest = Self { record, is_lost: false, claims, proofs, openers };
        for set in &Arc::clone(&contest.record).sets {
            match set.share(&side.copies) {
                Ordering::Greater => {}
                Ordering::Equal if bug!(HalfNeedsNoEvidence) => {}
                Ordering::Less if !bug!(ProofsExcuseLessThanHalf) => contest.is_lost = true,
                Ordering::Equal | Ordering::Less => contest.break_tie(set, side),
            }
        }
        contest.claims.dedup();
        contest
    }

    fn break_tie(&mut self, set: &Set, side: &Side) {
        let present: Nodes = set.among(&side.copies).collect();
        let era = Some(self.record.era.id);
        let has_opener = present.iter().any(|node| side.reports[node].current_in == era);
        let ignores_list = bug!(ProofReplacesWitness) && has_opener && present.contains(&1);
        if let Some(list) = set.list.filter(|_| !ignores_list) {
            return self.claims.push((Purpose::Reduce, list));
        }
        // A node that is here with another copy, or with a damaged one, has ended its old daemon.
        let is_away = |node: &u32| !side.copies.contains_key(node) && !side.damaged.contains(node);
        self.proofs.extend(set.voters.keys().copied().filter(is_away));
        self.is_lost |= !has_opener;
        if !bug!(CurrentCountsBeforeProofs) {
            self.openers.insert(present);
        }
    }

    pub(super) fn on_verdict(&mut self, purpose: Purpose, list: u64, answer: Answer) {
        if self.claims.first() == Some(&(purpose, list)) {
            let needed = if purpose == Purpose::Look { Answer::Missing } else { Answer::Granted };
            self.is_lost |= answer != needed;
            self.claims.remove(0);
        }
    }

    pub(super) fn on_open(&mut self, from: u32) {
        if self.proofs.is_empty() {
            self.openers.retain(|voters| !voters.contains(&from));
        }
    }

    pub(super) fn is_won(&self) -> bool {
        !self.is_lost && self.claims.is_empty() && self.proofs.is_empty() && self.openers.is_empty()
    }

    /// The nodes whose voters are not among these copies.
    pub(super) fn missing(&self, copies: &Copies) -> Nodes {
        let voters = self.record.sets.iter().flat_map(|set| &set.voters);
        voters
            .filter(|(node, copy)| copies.get(node) != Some(copy))
            .map(|(node, _)| *node)
            .collect()
    }

    /// The watchdog that a voter had in its last round.
    pub(super) fn watchdog(&self, node: u32) -> Option<u64> {
        self.record.members.get(&node)?.watchdog
    }
}
