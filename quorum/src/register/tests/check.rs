//! The properties that the search checks.
//!
//! The register has one key. Each swap appends its time to the value, so a value is a history.

use std::collections::{BTreeMap, BTreeSet};
use std::vec::Vec;

use super::super::{Copies, Record, Stamp};

pub(super) const KEY: &str = "key";

/// The value in the register of another cluster.
pub(super) const FOREIGN: u8 = u8::MAX;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Violation {
    /// The committed values of an era are not one chain.
    LostWrite,
    /// An era has begun beside another one without a consent.
    SecondFounding,
    /// A consent has kept other values than it has shown.
    OtherLoss,
    /// A node has replaced an era by an older one.
    Returned,
    /// A node has given up a committed swap that came after the consent.
    LostAfterConsent,
    /// A copy that was absent from a consent takes part in its era.
    GivenUpCopy,
    /// The record of another cluster is continued without a consent, or holds up this one.
    Foreign,
    /// A copy continues its era without a consent, although it has met another one.
    ForgottenRival,
    /// One loss needs a second consent.
    SecondConsent,
    /// All nodes are together with all their state, and wait.
    Stuck,
}

/// What has happened, as no node knows it.
#[derive(Clone, Hash, Default)]
pub(super) struct History {
    /// Counts swaps and consents, and serves as their Unix time.
    pub(super) time: u8,
    /// The value that each consent has shown, by its time.
    pub(super) consents: BTreeMap<i64, Vec<u8>>,
    /// The copies that each consent has given up.
    pub(super) given_up: BTreeMap<i64, Copies>,
    /// The time and the era of the last swap.
    pub(super) last_swap: Option<(u8, u64)>,
    /// The copies that have waited beside another history, each with its era.
    pub(super) forked: BTreeSet<(u64, u64)>,
    /// The highest committed stamp of each era, with its value.
    committed: BTreeMap<u64, (Stamp, Vec<u8>)>,
    has_founding: bool,
}

pub(super) fn value(record: &Record) -> Vec<u8> {
    record.entries.get(KEY).map(|it| it.value.to_vec()).unwrap_or_default()
}

impl History {
    pub(super) fn on_commit(&mut self, record: &Record) -> Result<(), Violation> {
        let new = (record.stamp(), value(record));
        let mut given_up = record.era.consented_at.iter().flat_map(|at| &self.given_up[at]);
        if given_up.any(|(node, copy)| record.members.get(node).is_some_and(|it| it.copy == *copy))
        {
            return Err(Violation::GivenUpCopy);
        } else if record.era.consented_at.is_none() && new.1.contains(&FOREIGN) {
            return Err(Violation::Foreign);
        }
        let Some(old) = self.committed.get_mut(&record.era.id) else {
            let shown = record.era.consented_at.map(|at| &self.consents[&at]);
            if shown.is_some_and(|it| *it != new.1) {
                return Err(Violation::OtherLoss);
            } else if shown.is_none() && core::mem::replace(&mut self.has_founding, true) {
                return Err(Violation::SecondFounding);
            }
            self.committed.insert(record.era.id, new);
            return Ok(());
        };
        let (earlier, later) = if *old < new { (old.clone(), new) } else { (new, old.clone()) };
        if !later.1.starts_with(&earlier.1) {
            return Err(Violation::LostWrite);
        }
        *old = later;
        Ok(())
    }

    /// A node overwrites its record.
    pub(super) fn on_replaced(&self, old: &Record, new: &Record) -> Result<(), Violation> {
        let Some((_, committed)) = self.committed.get(&old.era.id) else { return Ok(()) };
        let is_later = |time: &u8| Some(i64::from(*time)) > new.era.consented_at;
        if old.era.id == new.era.id {
            Ok(())
        } else if new.era.consented_at <= old.era.consented_at {
            Err(Violation::Returned)
        } else if value(old).iter().any(|it| is_later(it) && committed.contains(it)) {
            Err(Violation::LostAfterConsent)
        } else {
            Ok(())
        }
    }

    /// Whether all nodes together may need another consent. `first` is the era before the consents.
    pub(super) fn may_diverge(&self, first: Option<u64>) -> bool {
        let continued = |at: &i64| {
            self.last_swap.is_some_and(|(time, era)| i64::from(time) > *at && Some(era) == first)
        };
        self.consents.len() > 1 || self.consents.keys().any(continued)
    }
}
