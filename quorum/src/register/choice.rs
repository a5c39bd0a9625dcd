//! Chooses the record that a side continues, and makes the first record of an era (rules 2, 9 and
//! 10).

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::Nodes;
use super::message::Report;
use super::record::{Era, Record, Set};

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
}

impl Histories {
    pub(super) fn of(reports: &Reports, configured: &Nodes) -> Self {
        let newest = newest_by_era(reports);
        let is_head = |it: &&Arc<Record>| !newest.values().any(|other| replaces(other, it));
        let mut heads: Vec<_> = newest.values().filter(is_head).cloned().collect();
        let of_origin = |origin| holders(reports, |era| era.origin == origin);
        let mut origins = heads.iter().map(|it| it.era.origin);
        let mut strangers = Nodes::new();
        if let Some(ours) = origins.find(|it| 2 * of_origin(*it).len() > configured.len()) {
            // Another origin may also stem from a consent without a record, which gave up ours.
            let is_foreign = |era: &Era| era.origin != ours && era.consented_at.is_none();
            for foreign in heads.extract_if(.., |it| is_foreign(&it.era)) {
                strangers.extend(holders(reports, |era| era.id == foreign.era.id));
            }
        }
        Self { heads, strangers }
    }

    /// The record that a consent on this node keeps: that of its own history, if it has one.
    pub(super) fn kept_by(&self, node: u32, reports: &Reports) -> Option<&Arc<Record>> {
        let own = reports.get(&node).and_then(|it| it.disk.record()).map(|it| it.era.id);
        self.heads.iter().max_by_key(|head| {
            let era = &head.era;
            let is_given_up = self.heads.iter().any(|it| it.era.ancestors.contains_key(&era.id));
            let has_own = own.is_some_and(|own| era.ancestors.contains_key(&own));
            let holders = holders(reports, |it| it.id == era.id).len();
            (own == Some(era.id), has_own, !is_given_up, holders)
        })
    }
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
    given_up_at.is_some_and(|at| old.changed_at <= *at || bug!(ConsentCoversLaterSwaps))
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
        era.founders.clone_from(&kept.era.founders);
    }
    let entries = kept.map(|it| it.entries.clone()).unwrap_or_default();
    Record { era, changed_at: at, entries, sets: [set].into(), ..Record::default() }
}
