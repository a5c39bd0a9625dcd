//! Retires the record of a clone that has a key in the register.
//!
//! A retired record is tentative, so a manager of release 0.5 promotes nothing by it after a
//! downgrade. That manager drops the mark when it records a primary, which voids the key.

use std::collections::BTreeMap;

use client::register::Era;
use serde::{Deserialize, Serialize};

use super::LastPrimary;
use super::agent::Legacy;
use crate::promotion::Past;

/// More ticks than any primary makes, so that no record without a mark covers a retired one.
const RETIRED_TICKS: u64 = 1 << 32;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Mark {
    /// The first era of the register that had the key.
    origin: u64,
    /// The last primary, once the clone is removed.
    pub(super) heir: Option<u32>,
}

impl LastPrimary {
    /// Adds the promotions of this record to those that a key knows.
    pub(crate) fn extend(&self, base: &mut BTreeMap<u32, u64>) {
        for (node, count) in &self.promotions {
            let known = base.entry(*node).or_default();
            *known = (*known).max(*count);
        }
    }
}

impl Legacy {
    /// Retires the record for a key that knows these promotions. Returns `false` if it has others.
    pub(crate) fn retire(&mut self, name: &str, origin: u64, base: &BTreeMap<u32, u64>) -> bool {
        let record = self.records.entry(name.to_owned()).or_default();
        if record.mark.is_none() {
            if record.promotions.iter().any(|(node, count)| base.get(node) < Some(count)) {
                return false;
            }
            record.before = Some(Box::new(record.settled().clone()));
            (record.tick, record.is_in_sync) = (record.tick.saturating_add(RETIRED_TICKS), false);
        }
        record.mark = Some(Mark { origin, heir: None });
        true
    }

    /// Notes the last primary of a clone that was removed.
    pub(crate) fn set_heir(&mut self, name: &str, node: u32) {
        if let Some(mark) = self.records.get_mut(name).and_then(|it| it.mark.as_mut()) {
            mark.heir = Some(node);
        }
    }

    /// Lets the old rule apply again, because a manager of release 0.5 is a member.
    pub(crate) fn unmark(&mut self) {
        self.records.values_mut().for_each(|record| record.mark = None);
    }

    /// What this node has stored about a key. That of another register names no heir.
    pub(crate) fn past(&self, name: &str, present: Option<&Era>) -> Past {
        let Some(mark) = self.records.get(name).and_then(|it| it.mark) else { return Past::None };
        match present {
            Some(era) if era.origin == mark.origin => mark.heir.map_or(Past::Key, Past::Removed),
            Some(era) if era.ancestors.contains(&mark.origin) => Past::GivenUp,
            Some(_) | None => Past::Key,
        }
    }
}
