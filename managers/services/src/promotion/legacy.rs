//! The rule of release 0.5 for promotions. It decides while a manager of that release is a member,
//! and until the first primary after the upgrade has a key in the register.
//!
//! A node cannot tell from its own disk that it has missed a primary. An instance therefore needs
//! one of these proofs, or else the consent of an operator:
//!
//! - **Its node has watched.** The manager has been a quorate member since the instance was the
//!   primary, and no other one was promoted. Or the instance ran beside the primary, and has not
//!   stopped since. This is [`Report::is_current`], and allows a failover. The replicated state can
//!   show a primary that has stopped, so only its own manager can confirm that it ran beside one.
//! - **All nodes agree.** Its node was the last primary according to its own [`LastPrimary`], and
//!   every other node is there and has no later one. This allows a restart of all nodes.
//! - **The witness lists it.** Its node has seen no primary that it has missed, and the record of
//!   the witness has its copy. This is [`Report::is_listed`], and allows a restart without absent
//!   nodes. In return, a promotion waits until no copy that misses it can use this proof, unless it
//!   only restarts the last primary under a manager that has watched it run.
//!
//! A node stores a new record before it promotes its instance, and the others copy it. The record
//! also advances while the primary runs, so that a disk restored from a backup has an older one.

pub(crate) mod agent;
pub(crate) mod ballot;
pub(crate) mod link;
mod marks;
mod rename;
mod witness;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use runtime::planted;
use serde::{Deserialize, Serialize};

use self::marks::Mark;
use super::{Evidence, Obstacle, Presence, Report};
use crate::policy::Claim;

/// Number of promotions whose ids a record keeps.
const MAX_TERMS: usize = 64;

/// The last primary of a clone, as a node has it on disk.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct LastPrimary {
    pub(crate) primary: u32,
    /// Version vector: the number of promotions on each node. Empty if there never was one.
    promotions: BTreeMap<u32, u64>,
    /// Ids of the promotions that this record knows, ending with its own. The numbers alone are
    /// ambiguous, because a node uses them again after it was wiped or restored.
    #[serde(default)]
    terms: Vec<u64>,
    /// Orders the records with the same promotions.
    tick: u64,
    /// Nodes that had an instance.
    pub(crate) nodes: BTreeSet<u32>,
    /// Nodes whose instances ran beside the primary.
    pub(crate) secondaries: BTreeSet<u32>,
    /// The record before a promotion of a secondary or with consent, until that has succeeded.
    #[serde(default)]
    pub(crate) before: Option<Box<Self>>,
    /// The local instance has been current under a witness, and its node has seen no primary
    /// without it since. Other nodes do not copy this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_in_sync: bool,
    /// The claims of the instance, which identify the clone after a rename. They are not reported.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) claims: BTreeSet<Claim>,
    /// Set once the clone has a key. It is not reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    mark: Option<Mark>,
}

impl LastPrimary {
    /// The record for the other nodes.
    pub(crate) fn for_report(&self) -> Self {
        let before = self.before.as_ref().map(|it| Box::new(it.for_report()));
        Self { before, claims: BTreeSet::new(), mark: None, ..self.clone() }
    }

    pub(crate) fn is_blank(&self) -> bool {
        self.promotions.is_empty()
    }

    /// Whether this node knows of no primary, under either rule.
    fn is_unused(&self) -> bool {
        self.is_blank() && self.mark.is_none()
    }

    /// Whether this record equals the other one, or is a successor of it.
    pub(crate) fn covers(&self, other: &Self) -> bool {
        if !self.knows_term_of(other) {
            return false;
        }
        if self.promotions == other.promotions {
            let is_older = self.tick < other.tick;
            return self.primary == other.primary && !is_older;
        }
        other.promotions.iter().all(|(node, count)| self.promotions.get(node) >= Some(count))
    }

    fn knows_term_of(&self, other: &Self) -> bool {
        other.terms.last().is_none_or(|id| self.terms.contains(id))
    }

    /// Whether the primary has yet to be seen running. It gets no rights from this record.
    #[must_use]
    pub const fn is_tentative(&self) -> bool {
        self.before.is_some()
    }

    /// The record without an unfinished promotion.
    pub(crate) fn settled(&self) -> &Self {
        self.before.as_deref().unwrap_or(self)
    }

    /// Becomes a successor of itself and of the other records.
    pub(crate) fn advance<'r>(&mut self, others: impl Iterator<Item = &'r Self>) {
        let others: Vec<&Self> = others.collect();
        if !others.iter().all(|it| self.knows_term_of(it)) {
            self.terms = self.merged_terms(&others);
        }
        for other in others {
            for (node, count) in &other.promotions {
                let own = self.promotions.entry(*node).or_default();
                *own = (*own).max(*count);
            }
            self.tick = self.tick.max(other.tick);
        }
        self.tick = self.tick.saturating_add(1);
    }

    /// Takes the ids from the ends of all records in turn, so that the limit drops only old ones.
    fn merged_terms(&self, others: &[&Self]) -> Vec<u64> {
        let records = || std::iter::once(self).chain(others.iter().copied());
        let of_age = |age| records().filter_map(move |it| it.terms.iter().nth_back(age).copied());
        let mut seen = BTreeSet::new();
        let unique = (0..MAX_TERMS).flat_map(of_age).filter(|id| seen.insert(*id));
        let mut terms: Vec<u64> = unique.take(MAX_TERMS).collect();
        terms.reverse();
        terms
    }

    /// Sets the id of the last promotion: its time by the clock of its node, in microseconds. Only
    /// the advice for an operator relies on the order of these times.
    pub(crate) fn identify(&mut self, id: u64) {
        self.terms.push(id);
        self.terms.drain(..self.terms.len().saturating_sub(MAX_TERMS));
    }

    pub(crate) fn promote(&mut self, node: u32) {
        let count = self.promotions.entry(node).or_default();
        (*count, self.primary) = (count.saturating_add(1), node);
        self.before = None;
    }
}

impl Evidence {
    /// Why the instance on `node` may not be promoted. `nodes` are those that have an instance.
    pub(super) fn legacy_obstacle(
        &self,
        node: u32,
        nodes: &BTreeSet<u32>,
        presence: impl Fn(u32) -> Presence,
    ) -> Option<Obstacle> {
        let Some(Report { record, is_current, veto, is_listed, .. }) = self.reports.get(&node)
        else {
            return Some(Obstacle::Pending);
        };
        if self.consent == Some(node) {
            return None;
        }
        if let Some(reason) = veto {
            return Some(Obstacle::Veto(reason.clone()));
        }
        if *is_current {
            return None;
        }
        // Half of the nodes include one of any majority that was promoted without the witness.
        let is_listed = *is_listed
            && record.is_in_sync
            && 2 * nodes.iter().filter(|id| self.reports.contains_key(id)).count() >= nodes.len();
        let is_heir = is_listed && presence(record.primary) == Presence::Absent;
        if !record.is_blank() && record.primary != node && !is_heir && !planted!(AnyRecordCounts) {
            return Some(Obstacle::NotLast(record.primary));
        }
        if record.is_tentative() {
            return Some(Obstacle::Unfinished);
        }
        if let Some((id, it)) = self.reports.iter().find(|(_, it)| !record.covers(&it.record)) {
            let kind =
                if it.record.covers(record) { Obstacle::Outdated } else { Obstacle::Diverged };
            return Some(kind(*id));
        }
        let doubt = |&id: &u32| match (self.reports.get(&id), presence(id)) {
            (Some(other), _) => {
                let is_lost = other.record.settled().is_blank() && record.nodes.contains(&id);
                is_lost.then_some(Obstacle::Blank(id))
            }
            (None, Presence::Present) => Some(Obstacle::Pending),
            _ if self.is_new && record.is_blank() || planted!(AbsentIsOlder) => None,
            (None, Presence::Absent) => (!is_listed).then_some(Obstacle::Absent(id)),
        };
        nodes.union(&record.nodes).find_map(doubt)
    }

    /// The node among these that most probably has the newest data.
    pub(super) fn legacy_best(&self, nodes: impl Iterator<Item = u32>) -> Option<u32> {
        let rank = |node: u32| {
            let Report { record, veto, .. } = self.reports.get(&node)?;
            // A secondary whose promotion has failed may have been down unnoticed.
            let has_failed = record.is_tentative() && record.primary == node;
            let record = record.settled();
            let records = self.reports.values().map(|it| it.record.settled());
            let later = records.filter(|it| it.covers(record) && !record.covers(it)).count();
            let has_followed = record.secondaries.contains(&node);
            let doubts = Reverse((has_followed, has_failed, veto.is_some()));
            Some((
                record.primary == node || has_followed,
                Reverse(later),
                record.terms.last(),
                doubts,
            ))
        };
        nodes.min_by_key(|node| Reverse(rank(*node)))
    }
}

#[cfg(test)]
mod tests;
