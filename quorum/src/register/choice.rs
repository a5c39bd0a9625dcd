//! Chooses the record that a side continues, and makes the first record of an era (rules 2 and 9
//! to 11).

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::Nodes;
use super::message::{Inputs, Report};
use super::record::{Era, Fork, Record, Set};

/// Maximum number of ancestors of an era. An older one needs a consent if it returns.
const MAX_ANCESTORS: usize = 64;

pub(super) type Reports = BTreeMap<u32, Report>;

/// The histories that the nodes of a side have.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Histories {
    /// The newest record of each era that no other one replaces.
    pub(super) heads: Vec<Arc<Record>>,
    /// Nodes with the record of another cluster. They set it aside, and become new copies.
    pub(super) strangers: Nodes,
    /// The eras of the heads that may be of another cluster with this name.
    doubted: Vec<u64>,
}

impl Histories {
    pub(super) fn of(reports: &Reports, policy: &Inputs) -> Self {
        let newest = newest_by_era(reports);
        let is_head = |it: &&Arc<Record>| {
            !newest.values().any(|other| replaces(other, it) || outdates(other, it, reports))
        };
        let mut heads: Vec<_> = newest.values().filter(is_head).cloned().collect();
        if heads.is_empty() {
            // Wrong clocks can make eras replace each other.
            heads.extend(newest.values().cloned());
        }
        let doubted = heads.iter().filter(|it| !is_at_home(it, reports, policy));
        let doubted: Vec<u64> = doubted.map(|it| it.era.id).collect();
        let at_home = heads.iter().filter(|it| !doubted.contains(&it.era.id));
        let origins: BTreeSet<u64> = at_home.map(|it| it.era.origin).collect();
        let is_ours = |origin: &&u64| {
            let holders = holders(reports, |era| era.origin == **origin);
            origins.len() == 1 || 2 * holders.len() > policy.configured.len()
        };
        let mut strangers = Nodes::new();
        if let Some(&ours) = origins.iter().find(is_ours) {
            // A consent may have chosen another origin, or have begun one without a record.
            let has_given_up_ours = |era: &Era| {
                let is_named = |it: &Arc<Record>| era.ancestors.contains_key(&it.era.id);
                !era.is_assumed || newest.values().any(|it| it.era.origin == ours && is_named(it))
            };
            let is_foreign = |era: &Era| era.origin != ours && !has_given_up_ours(era);
            for foreign in heads.extract_if(.., |it| is_foreign(&it.era)) {
                strangers.extend(holders(reports, |era| era.id == foreign.era.id));
            }
        }
        Self { heads, strangers, doubted }
    }

    /// The record that the side continues, if it needs no consent to choose one.
    pub(super) fn only(&self) -> Option<&Arc<Record>> {
        let [head] = self.heads.as_slice() else { return None };
        (!self.doubted.contains(&head.era.id)).then_some(head)
    }

    /// The meeting of this era with another history, now or as one of its nodes has stored it.
    pub(super) fn fork(&self, own: &Era, reports: &Reports) -> Fork {
        let is_rival = |era: &Era| {
            let is_head = self.heads.iter().any(|it| it.era.id == era.id);
            is_head && era.id != own.id && era.origin == own.origin
        };
        let (ours, mut rivals) =
            (holders(reports, |it| it.id == own.id), holders(reports, is_rival));
        let version = |nodes: &Nodes| nodes.iter().map(|it| reports[it].version).max();
        let mut replaced_version = version(&ours).filter(|it| Some(*it) < version(&rivals));
        let stored = ours.iter().map(|it| &reports[it].disk.fork);
        for fork in stored.filter(|it| !it.rivals.is_empty()) {
            rivals.extend(&fork.rivals);
            replaced_version = fork.replaced_version.or(replaced_version);
        }
        Fork { rivals, replaced_version }
    }

    /// The record that a consent on this node keeps: that of its own history, if it has one.
    pub(super) fn kept_by(&self, node: u32, reports: &Reports) -> Option<&Arc<Record>> {
        let own = reports.get(&node).and_then(|it| it.disk.record()).map(|it| &it.era);
        let may_be_kept = |head: &&Arc<Record>| {
            !self.doubted.contains(&head.era.id)
                || own.is_some_and(|it| it.origin == head.era.origin)
        };
        let own = own.map(|it| it.id);
        self.heads.iter().filter(may_be_kept).max_by_key(|head| {
            let era = &head.era;
            let is_given_up = self.heads.iter().any(|it| it.era.ancestors.contains_key(&era.id));
            let has_own = own.is_some_and(|own| era.ancestors.contains_key(&own));
            let holders = holders(reports, |it| it.id == era.id).len();
            (own == Some(era.id), has_own, !is_given_up, holders)
        })
    }
}

/// Whether a record is known to be of the configured cluster (rule 11).
fn is_at_home(record: &Record, reports: &Reports, policy: &Inputs) -> bool {
    let holders = holders(reports, |era| era.origin == record.era.origin);
    let is_known = |(node, name): &(&u32, &u64)| {
        holders.contains(node) || record.names.get(node) == Some(name)
    };
    policy.names.is_empty()
        || 2 * policy.names.iter().filter(is_known).count() > policy.names.len()
        || reports.values().any(|it| it.current_in == Some(record.era.id))
        || bug!(AnyRecordIsAtHome)
}

fn newest_by_era(reports: &Reports) -> BTreeMap<u64, Arc<Record>> {
    let mut records: Vec<_> = reports.values().filter_map(|it| it.disk.record.clone()).collect();
    records.sort_by_key(|it| it.stamp());
    let mut newest = BTreeMap::new();
    for record in records {
        newest.insert(record.era.id, record);
    }
    newest
}

/// Whether a consent has given up `old`, and no swap has happened there since.
fn replaces(new: &Record, old: &Record) -> bool {
    let given_up_at = new.era.ancestors.get(&old.era.id);
    let is_unrelated =
        old.era.origin != new.era.origin && !old.era.ancestors.contains_key(&new.era.id);
    let emptied_at = new.era.emptied_at.filter(|_| is_unrelated && !bug!(EmptyEraReplacesNothing));
    given_up_at.is_some_and(|at| old.changed_at <= *at || bug!(ConsentCoversLaterSwaps))
        || emptied_at.is_some_and(|at| old.changed_at < at)
}

/// Whether a consent has given up the hosts of `old` without knowing its era, which another consent
/// had begun. Only clocks show that, so two eras at rest wait for a consent.
fn outdates(new: &Record, old: &Record, reports: &Reports) -> bool {
    old.era.origin == new.era.origin
        && reports.values().any(|it| it.current_in == Some(new.era.id))
        && !old.era.ancestors.contains_key(&new.era.id)
        && new.era.consented_at.is_some_and(|at| old.changed_at < at)
        && !bug!(ConsentNamesNoAncestor)
}

/// The nodes that have a record of such an era.
pub(super) fn holders(reports: &Reports, is_meant: impl Fn(&Era) -> bool) -> Nodes {
    let has = |report: &Report| report.disk.record().is_some_and(|it| is_meant(&it.era));
    reports.iter().filter(|(_, report)| has(report)).map(|(node, _)| *node).collect()
}

/// The first record of an era, which replaces all eras of the side. Without `kept` it is empty.
pub(super) fn begin_era(
    mut era: Era,
    kept: Option<&Record>,
    set: Set,
    reports: &Reports,
) -> Record {
    let at = era.consented_at.unwrap_or_default();
    let mut ancestors = BTreeMap::new();
    for record in newest_by_era(reports).values().filter(|_| !bug!(ConsentNamesNoAncestor)) {
        // The clock of the last writer may have been ahead.
        let own = (&record.era.id, &at.max(record.changed_at));
        for (id, at) in record.era.ancestors.iter().chain([own]) {
            ancestors.entry(*id).and_modify(|it: &mut i64| *it = (*it).max(*at)).or_insert(*at);
        }
    }
    let mut ancestors = Vec::from_iter(ancestors);
    ancestors.sort_by_key(|(_, at)| Reverse(*at));
    era.ancestors = ancestors.into_iter().take(MAX_ANCESTORS).collect();
    if let Some(kept) = kept {
        (era.origin, era.base) = (kept.era.origin, kept.stamp());
        (era.emptied_at, era.is_assumed) = (kept.era.emptied_at, kept.era.is_assumed);
        era.founders.clone_from(&kept.era.founders);
    }
    let entries = kept.map(|it| it.entries.clone()).unwrap_or_default();
    Record { era, changed_at: at, entries, sets: [set].into(), ..Record::default() }
}
