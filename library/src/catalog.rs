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
//! | `deleted map NAME`, `forgotten KIND NAME` | it is retired, and may begin empty |
//! | `emptied REVISION map NAME` | the revision of that deletion |
//! | `closed NODE KIND NAME` | the program on that node does not use it |
//! | `history ID KIND NAME` | in memory: the id of its last first start |
//! | `lost KIND NAME` | that id has changed, and nobody has confirmed the loss |
//! | `raised revisions` | a new map may have the name of a lost one |
//! | `voters VERSION ID=HOST…` | the [list of voters](crate::voter_list) after a change |
//!
//! A disk that is replaced has another seat, so its earlier records no longer count.

use std::collections::{BTreeMap, BTreeSet};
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

pub(crate) const RAISED: &str = "raised revisions";

fn record(fact: &str, group: &str) -> String {
    format!("{fact} {}", short_name(group).replace('/', " "))
}

pub(crate) fn retirement(group: &str) -> String {
    record("retired", group)
}

pub(crate) fn deletion(group: &str) -> String {
    record("deleted", group)
}

pub(crate) fn forgetting(group: &str) -> String {
    record("forgotten", group)
}

pub(crate) fn loss(group: &str) -> String {
    record("lost", group)
}

pub(crate) fn closure(node: u32, group: &str) -> String {
    record(&format!("closed {node}"), group)
}

fn copy(node: u32, seat: u64, group: &str) -> String {
    record(&format!("copy {node} {seat:x}"), group)
}

/// The records `FACT VALUE KIND NAME` of a group, each with its value.
fn values<'a>(
    records: &'a Records,
    fact: &str,
    group: &str,
) -> impl Iterator<Item = (&'a String, &'a str)> + use<'a> {
    let name = short_name(group).replace('/', " ");
    records.range(format!("{fact} ")..format!("{fact}!")).filter_map(move |record| {
        let (value, rest) = record.split_once(' ')?.1.split_once(' ')?;
        (rest == name).then_some((record, value))
    })
}

/// The records of the first starts of a group in memory.
pub(crate) fn histories<'a>(
    records: &'a Records,
    group: &str,
) -> impl Iterator<Item = &'a String> + use<'a> {
    values(records, "history", group).map(|(record, _)| record)
}

/// The revision at which a map was deleted, unless it was written again.
pub(crate) fn deleted_at(records: &Records, group: &str) -> Option<u64> {
    values(records, "emptied", group).filter_map(|(_, value)| value.parse().ok()).max()
}

/// The next change that records the first start of a group in memory, and the loss of another one.
fn correct_history(records: &Records, group: &str, id: u64) -> Option<Correction> {
    let own = record(&format!("history {id:x}"), group);
    let Some(other) = histories(records, group).find(|it| **it != own) else {
        return (!records.contains(&own)).then_some(Correction::Add(own));
    };
    let is_known = records.contains(&retirement(group)) || records.contains(&loss(group));
    Some(if is_known { Correction::Remove(other.clone()) } else { Correction::Add(loss(group)) })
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
    /// The maps whose last write has deleted them, with its revision. An open one does not revive
    /// its name.
    deleted: BTreeMap<String, u64>,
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

    /// Whether a name was deleted or forgotten, and has not been written since.
    pub(crate) fn is_given_up(&self, group: &str) -> bool {
        let Facts { records, is_current, .. } = &*lock(&self.0);
        *is_current && (records.contains(&deletion(group)) || records.contains(&forgetting(group)))
    }

    /// Whether the program on a node is not expected to open a group: the name is new or retired,
    /// or is closed there. A replica that is loading or has failed does not count.
    pub(crate) fn is_unused_on(&self, node: u32, group: &str) -> bool {
        let Facts { started, records, is_current, .. } = &*lock(&self.0);
        // A node can be cut off before it has the record of a name that has begun.
        let has_begun = records.contains(group) || started.contains(group);
        let is_needed = has_begun && !records.contains(&retirement(group));
        *is_current && (!is_needed || records.contains(&closure(node, group)))
    }

    /// A problem of this node for each group that was lost from memory.
    pub(crate) fn losses(&self, node: u32) -> Vec<Problem> {
        let lost = self.needed_groups().into_iter().filter(|it| self.is_recorded(&loss(it)));
        let name = |group: String| short_name(&group).to_owned();
        lost.map(|it| Problem { node, replica: name(it), condition: Condition::Lost }).collect()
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
    pub(crate) fn set_deleted(&self, group: &str, revision: Option<u64>) -> bool {
        let deleted = &mut lock(&self.0).deleted;
        let before = deleted.remove(group);
        deleted.extend(revision.map(|it| (group.to_owned(), it)));
        before != revision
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

    /// The next change of the records. `seat` is that of this node, if it has a disk. `open` has
    /// the history of each ready replica, and `partial` those that some voter lacks.
    pub(crate) fn correction(
        &self,
        node: u32,
        seat: Option<u64>,
        open: &BTreeMap<String, u64>,
        partial: &BTreeSet<String>,
    ) -> Option<Correction> {
        let Facts { started, deleted, records, .. } = &*lock(&self.0);
        let copies: Records = started.iter().filter_map(|it| Some(copy(node, seat?, it))).collect();
        let (gone, live): (Vec<_>, Vec<_>) = open.keys().partition(|it| deleted.contains_key(*it));
        // A caller waits for the retirement, so that is added and removed last.
        let emptied = |group: &String| record(&format!("emptied {}", deleted[group]), group);
        let retired = gone.into_iter().flat_map(|it| [emptied(it), deletion(it), retirement(it)]);
        let retired: Vec<_> = retired.collect();
        if let Some(missing) =
            started.iter().chain(&copies).chain(&retired).find(|it| !records.contains(*it))
        {
            return Some(Correction::Add(missing.clone()));
        }
        let mut in_memory = open.iter().filter(|_| seat.is_none());
        if let Some(change) = in_memory.find_map(|(it, id)| correct_history(records, it, *id)) {
            return Some(change);
        }
        let own = format!("copy {node} ");
        let outdated = records.iter().filter(|it| it.starts_with(&own) && !copies.contains(*it));
        // In memory, the consent to a loss lasts until all voters have the name open again.
        let is_dropped = |group: &String| {
            let is_given_up =
                records.contains(&forgetting(group)) && !records.contains(&deletion(group));
            seat.is_none() && is_given_up && partial.contains(group)
        };
        let marks = live.into_iter().filter(|it| !is_dropped(it)).flat_map(|it| {
            let revisions = values(records, "emptied", it).map(|(record, _)| record.clone());
            revisions.chain([forgetting(it), deletion(it), retirement(it)])
        });
        let revived = marks.filter(|it| records.contains(it));
        outdated.cloned().chain(revived).next().map(Correction::Remove)
    }
}
