//! Decides which instance of a promotable clone may become the primary, so that a standby with old
//! data is not promoted. The module does no I/O.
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

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use runtime::copies::Ballot;
use runtime::planted;
use serde::{Deserialize, Serialize};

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
}

impl LastPrimary {
    /// The record for the other nodes.
    pub(crate) fn for_report(&self) -> Self {
        let before = self.before.as_ref().map(|it| Box::new(it.for_report()));
        Self { before, claims: BTreeSet::new(), ..self.clone() }
    }

    pub(crate) fn is_blank(&self) -> bool {
        self.promotions.is_empty()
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

/// The evidence of one node.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    pub(crate) record: LastPrimary,
    /// Whether the node has observed that its instance has missed no primary.
    pub(crate) is_current: bool,
    /// Why the agent forbids a promotion.
    pub(crate) veto: Option<String>,
    /// Identifies the uninterrupted run of the local instance: its start, by the clock of the node.
    pub(crate) run: Option<Duration>,
    /// On the node of the primary: the runs of other nodes that it has seen beside the primary.
    pub(crate) confirmed: BTreeMap<u32, Duration>,
    /// `None` without a witness.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) ballot: Option<Ballot>,
    /// Whether the last record of the witness has this copy. Only a grant proves that it still has.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_listed: bool,
}

/// The evidence of all nodes about one clone, and the decisions of operators.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Evidence {
    pub(crate) reports: BTreeMap<u32, Report>,
    /// The node that an operator allows to be promoted once.
    pub(crate) consent: Option<u32>,
    /// Whether an operator has just added the clone, so that absent nodes never ran it.
    pub(crate) is_new: bool,
}

/// The state of the manager of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Presence {
    Absent,
    Present,
}

/// Why an instance may not be promoted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Obstacle {
    /// The report of a member is on its way.
    Pending,
    Veto(String),
    /// This other node was the last primary.
    NotLast(u32),
    /// This node is absent, and may have been the primary since.
    Absent(u32),
    /// This node has no record, and may have been the primary since.
    Blank(u32),
    /// This node has a later record.
    Outdated(u32),
    /// Neither this node nor the other one has the later record.
    Diverged(u32),
    /// The last promotion on this node has not succeeded.
    Unfinished,
}

impl Evidence {
    /// Why the instance on `node` may not be promoted. `nodes` are those that have an instance.
    pub(crate) fn obstacle(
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
    pub(crate) fn best(&self, nodes: impl Iterator<Item = u32>) -> Option<u32> {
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

impl Obstacle {
    /// Text for operators, to be printed after the name of the node.
    pub(crate) fn text(&self, name: impl Fn(u32) -> String) -> String {
        match self {
            Self::Pending => health::services::STILL_CHECKING.to_owned(),
            Self::Veto(reason) => format!("its agent forbids a promotion: {reason}"),
            Self::NotLast(id) => format!("it may have missed writes of {}", name(*id)),
            Self::Absent(id) => format!("{} is absent, and may have newer data", name(*id)),
            Self::Blank(id) => format!("{} has no record, and may have been primary", name(*id)),
            Self::Outdated(id) => format!("{} has a later record of the primary", name(*id)),
            Self::Diverged(id) => format!("{} has a conflicting record of the primary", name(*id)),
            Self::Unfinished => "its promotion failed, and it may have missed writes".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests;
