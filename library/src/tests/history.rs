//! Records operations on a map and a lock, and checks them with the linearizability checker of
//! `todc-utils` (Wing, Gong and Lowe). The simulation and the test with real processes share it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use todc_utils::{Action, History, Specification, WGLChecker};

/// An operation on one key, or on the lock. Each value is written once, and 0 stands for none.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Operation {
    Get(u64),
    Put(u64),
    /// A compare-and-set from one value to another.
    Swap(u64, u64),
    /// A compare-and-set that did not find this value.
    Conflict(u64),
    Acquire(u64),
    /// The leader with this token has found itself valid.
    Act(u64),
    /// `try_lead` has failed because of the holder with this token.
    Taken(u64),
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) key: u32,
    pub(crate) operation: Operation,
    pub(crate) call: u64,
    /// `None` if the outcome is unknown.
    pub(crate) reply: Option<u64>,
}

/// The key under which the lock is recorded.
pub(crate) const LOCK: u32 = u32::MAX;

/// A register. For the lock, it contains the last token.
struct Model;

impl Specification for Model {
    type State = u64;
    /// The operation, and whether its outcome is known.
    type Operation = (Operation, bool);

    fn init() -> u64 {
        0
    }

    fn apply(operation: &Self::Operation, &state: &u64) -> (bool, u64) {
        match operation.0 {
            Operation::Get(value) | Operation::Act(value) => (value == state, state),
            Operation::Put(value) => (true, value),
            Operation::Swap(old, new) if old == state => (true, new),
            Operation::Swap(..) => (!operation.1, state),
            Operation::Conflict(old) => (old != state, state),
            Operation::Acquire(token) => (token > state, token),
            // A grant whose caller has left is not in the history.
            Operation::Taken(token) => (token >= state, state),
        }
    }
}

/// Returns the first key whose history is not linearizable.
pub(crate) fn check(records: &[Record]) -> Result<(), String> {
    let mut keys: BTreeMap<u32, Vec<Record>> = BTreeMap::new();
    records.iter().for_each(|record| keys.entry(record.key).or_default().push(*record));
    for (key, records) in keys {
        let mut actions = Vec::new();
        for (process, record) in relevant(&records).into_iter().enumerate() {
            let operation = (record.operation, record.reply.is_some());
            actions.push((record.call, process, Action::Call(operation)));
            actions.push((record.reply.unwrap_or(u64::MAX), process, Action::Response(operation)));
        }
        actions.sort_by_key(|(time, ..)| *time);
        let actions: Vec<_> = actions.into_iter().map(|(_, process, it)| (process, it)).collect();
        if !actions.is_empty()
            && !WGLChecker::<Model>::is_linearizable(History::from_actions(actions))
        {
            return Err(format!("the history of key {key} is not linearizable: {records:?}"));
        }
    }
    Ok(())
}

/// Leaves out the writes with an unknown outcome that nobody has read, because each doubles the
/// search. They may explain later conflicts, which are left out, too.
fn relevant(records: &[Record]) -> Vec<Record> {
    let written = |record: &Record| {
        let (Operation::Put(value) | Operation::Swap(_, value)) = record.operation else {
            return None;
        };
        Some(value)
    };
    let read = |record: &Record| {
        let (Operation::Get(value) | Operation::Swap(value, _)) = record.operation else {
            return None;
        };
        Some(value)
    };
    let read: BTreeSet<u64> = records.iter().filter_map(read).collect();
    let is_unseen =
        |it: &Record| it.reply.is_none() && written(it).is_some_and(|value| !read.contains(&value));
    let first = records.iter().filter(|it| is_unseen(it)).map(|record| record.call).min();
    let is_explained = |it: &Record| {
        matches!(it.operation, Operation::Conflict(_)) && first.is_some() && first <= it.reply
    };
    records.iter().filter(|it| !is_unseen(it) && !is_explained(it)).copied().collect()
}
