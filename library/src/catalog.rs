//! The maps and machines of a cluster, and the voters that have a copy of each.
//!
//! A replica runs only while the program has it open, so these facts are records in the lease
//! table:
//!
//! | record | meaning |
//! |---|---|
//! | the name of a group | it has had its first start |
//! | `copy NODE ID KIND NAME` | the disk of that node has it; `ID` is the seat in the lease table |
//! | `retired KIND NAME` | the program no longer needs it |
//! | `voters VERSION ID=HOST…` | the [list of voters](crate::voter_list) after a change |
//!
//! A disk that is replaced has another seat, so its earlier records no longer count.

use std::collections::BTreeSet;
use std::sync::Mutex;

use crate::group::short_name;
use crate::replication::wire::Seats;
use crate::{Condition, Problem, lock};

/// The records of the lease table.
pub(crate) type Records = BTreeSet<String>;

/// The groups that have had a first start. No other record has a slash.
pub(crate) fn groups(records: &Records) -> impl Iterator<Item = &String> {
    records.iter().filter(|record| record.contains('/'))
}

pub(crate) fn retirement(group: &str) -> String {
    format!("retired {}", short_name(group).replace('/', " "))
}

fn copy(node: u32, seat: u64, group: &str) -> String {
    format!("copy {node} {seat:x} {}", short_name(group).replace('/', " "))
}

/// Whether any voter has reported a copy on its disk.
pub(crate) fn has_copies(records: &Records) -> bool {
    records.iter().any(|record| record.starts_with("copy "))
}

/// The nodes that have reported a copy of a group, with one of these seats.
pub(crate) fn holders(records: &Records, seats: &Seats, group: &str) -> Vec<u32> {
    let has_copy = |(node, seat): &(&u32, &u64)| records.contains(&copy(**node, **seat, group));
    seats.iter().filter(has_copy).map(|(node, _)| *node).collect()
}

/// A change that makes the records agree with this node.
pub(crate) enum Correction {
    Add(String),
    Remove(String),
}

#[derive(Debug, Default)]
pub(crate) struct Catalog(Mutex<Facts>);

#[derive(Debug, Default)]
struct Facts {
    /// The maps and machines that have been ready on this node, or have a state on its disk.
    started: BTreeSet<String>,
    /// The maps whose last write has deleted them. An open one does not revive its name.
    deleted: BTreeSet<String>,
    /// The records in the local lease table, and whether it has been ready.
    records: Records,
    is_current: bool,
}

impl Catalog {
    pub(crate) fn is_recorded(&self, group: &str) -> bool {
        lock(&self.0).records.contains(group)
    }

    /// Whether the cluster has never had a group.
    pub(crate) fn is_new(&self, group: &str) -> bool {
        let facts = lock(&self.0);
        facts.is_current && !facts.records.contains(group)
    }

    /// The maps and machines that have had a first start, and are not retired.
    pub(crate) fn needed_groups(&self) -> Vec<String> {
        let records = &lock(&self.0).records;
        groups(records).filter(|it| !records.contains(&retirement(it))).cloned().collect()
    }

    /// The groups that this node has had, also if their records are still to be written.
    pub(crate) fn started_groups(&self) -> BTreeSet<String> {
        lock(&self.0).started.clone()
    }

    /// A problem for each seat of the lease table that lacks a copy of a closed group.
    pub(crate) fn missing_copies(
        &self,
        seats: &Seats,
        is_open: impl Fn(&str) -> bool,
    ) -> Vec<Problem> {
        let mut problems = Vec::new();
        for group in self.needed_groups().iter().filter(|group| !is_open(group)) {
            let lacks =
                |(node, seat): &(&u32, &u64)| !self.is_recorded(&copy(**node, **seat, group));
            problems.extend(seats.iter().filter(lacks).map(|(&node, _)| Problem {
                node,
                replica: short_name(group).to_owned(),
                condition: Condition::Closed,
            }));
        }
        problems
    }

    /// Returns whether that is a change.
    pub(crate) fn set_deleted(&self, group: &str, is_deleted: bool) -> bool {
        let deleted = &mut lock(&self.0).deleted;
        if is_deleted { deleted.insert(group.to_owned()) } else { deleted.remove(group) }
    }

    pub(crate) fn on_started(&self, groups: impl IntoIterator<Item = String>) {
        lock(&self.0).started.extend(groups);
    }

    /// Takes the records of the lease table.
    pub(crate) fn on_records(&self, records: Records, is_ready: bool) {
        let facts = &mut *lock(&self.0);
        facts.records = records;
        facts.is_current |= is_ready;
    }

    /// The next change of the records. `seat` is that of this node, if it has a disk.
    pub(crate) fn correction(
        &self,
        node: u32,
        seat: Option<u64>,
        open: &[String],
    ) -> Option<Correction> {
        let Facts { started, deleted, records, .. } = &*lock(&self.0);
        let copies: Records = started.iter().filter_map(|it| Some(copy(node, seat?, it))).collect();
        let (gone, open): (Vec<_>, Vec<_>) = open.iter().partition(|it| deleted.contains(*it));
        let retired: Records = gone.into_iter().map(|it| retirement(it)).collect();
        if let Some(missing) =
            started.iter().chain(&copies).chain(&retired).find(|it| !records.contains(*it))
        {
            return Some(Correction::Add(missing.clone()));
        }
        let own = format!("copy {node} ");
        let outdated = records.iter().filter(|it| it.starts_with(&own) && !copies.contains(*it));
        let revived = open.iter().map(|it| retirement(it)).filter(|it| records.contains(it));
        outdated.cloned().chain(revived).next().map(Correction::Remove)
    }
}
