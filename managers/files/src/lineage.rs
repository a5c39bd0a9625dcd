//! The ancestry of the installed version: which versions it descends from, and which of them has
//! last changed or removed each file. Removed files stay in the list as tombstones.
//!
//! Numbers cannot tell a successor from a diverged version, because any quorate partition counts
//! on, even one whose hosts were away, wiped or restored from a copy. So a version is identified by
//! its number together with its files. Nothing depends on a counter that a host could repeat.
//!
//! A first version that is made while nodes are absent begins a *provisional* history: the present
//! nodes may all be wiped. If it meets an unrelated history, the older one wins.
//!
//! The lineage is independent of the [`history`](crate::history), which may be trimmed or off.

mod merge;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prost::{Enumeration, Message};

use crate::entry::Entry;

use crate::manifest::Manifest;

pub(crate) use self::merge::{Side, Successor};

/// Number of versions whose ancestry and removals are remembered.
const MAX_VERSIONS: usize = 100_000;

/// Identifies a version among all histories. The default is the empty state before the first one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Message)]
pub(crate) struct Stamp {
    #[prost(uint64, tag = "1")]
    number: u64,
    #[prost(fixed64, tag = "2")]
    checksum: u64,
}

impl Stamp {
    pub(crate) fn of(number: u64, manifest: &Manifest) -> Self {
        Self { number, checksum: if number == 0 { 0 } else { manifest.checksum() } }
    }
}

/// One item of a [`Lineage`]. Also the format on disk and on the network.
#[derive(Clone, PartialEq, Eq, Hash, Message)]
pub(crate) struct Fact {
    #[prost(enumeration = "Field", tag = "1")]
    field: i32,
    #[prost(message, required, tag = "2")]
    stamp: Stamp,
    #[prost(bytes = "vec", tag = "3")]
    path: Vec<u8>,
    /// Only for [`Field::Merged`].
    #[prost(uint64, tag = "4")]
    merge: u64,
}

/// The field of [`Lineage`] that a fact belongs to.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Enumeration)]
#[repr(i32)]
enum Field {
    Version = 0,
    Horizon = 1,
    Origin = 2,
    Change = 3,
    Contested = 4,
    Excluded = 5,
    Provisional = 6,
    Gap = 7,
    Merged = 8,
}

impl Fact {
    fn new(field: Field, stamp: Stamp, path: &[u8]) -> Self {
        Self { field: field.into(), stamp, path: path.to_vec(), merge: 0 }
    }

    pub(crate) fn excluded(version: Stamp, path: &[u8]) -> Self {
        Self::new(Field::Excluded, version, path)
    }

    /// See [`Lineage::contested`].
    fn contested(merge: u64, entry: &Entry) -> Self {
        Self::new(
            Field::Contested,
            Stamp { number: merge, checksum: entry.checksum() },
            &entry.path,
        )
    }

    /// See [`Lineage::merged`].
    fn merged(merge: u64, version: Stamp) -> Self {
        Self { merge, ..Self::new(Field::Merged, version, b"") }
    }

    /// See [`Lineage::provisional_since`].
    pub(crate) fn provisional(since: u64) -> Self {
        Self::new(Field::Provisional, Stamp { number: since, checksum: 0 }, b"")
    }

    pub(crate) fn is_version(&self) -> bool {
        self.field == i32::from(Field::Version)
    }

    fn horizon(number: u64) -> Self {
        Self::new(Field::Horizon, Stamp { number, checksum: 0 }, b"")
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Lineage {
    /// The installed version, which is the last one, and its ancestors.
    versions: BTreeSet<Stamp>,
    /// Versions up to this number count as ancestors. They are too old to be listed, or an older
    /// release has installed them without a history.
    horizon: u64,
    /// The first version. Existing files that are not in `changes` come from it.
    origin: Stamp,
    /// Versions whose log an older release has lost. Their ancestors are unknown, and may have
    /// changed any path.
    gaps: BTreeSet<Stamp>,
    /// Unix time of the first version if nodes were absent then and at every push since, or 0.
    provisional_since: u64,
    /// The version that has last written or removed each path.
    changes: BTreeMap<Arc<[u8]>, Stamp>,
    /// Files that a merge has left out, with the number of the merge and the checksum of the entry.
    /// No user has replaced them, so their nodes keep them. The version of the change would not
    /// identify them, because nodes with different logs date it differently.
    contested: BTreeSet<(Vec<u8>, Stamp)>,
    /// The number of each such merge, with the versions that only its losing side had. An equal
    /// entry from another ancestor is not the one that was left out.
    merged: BTreeSet<(u64, Stamp)>,
    /// Changes that have taken an excluded path out of the version. They have removed no file.
    excluded: BTreeSet<(Vec<u8>, Stamp)>,
}

impl Lineage {
    /// Whether a version is the installed one or one of its ancestors.
    pub(crate) fn has(&self, version: Stamp) -> bool {
        version.number <= self.horizon || self.versions.contains(&version)
    }

    /// Like [`Lineage::has`], without the assumption about the horizon.
    pub(crate) fn lists(&self, version: Stamp) -> bool {
        version.number == 0 || self.versions.contains(&version)
    }

    /// Whether all ancestors are listed.
    pub(crate) fn is_complete(&self) -> bool {
        self.horizon == 0 && self.origin.number <= 1 && self.gaps.is_empty()
    }

    /// Whether this history is provisional, and `other` is an unrelated one that is older or is
    /// not provisional. So clocks decide only between two provisional histories.
    fn yields_to(&self, other: &Self) -> bool {
        self.provisional_since > other.provisional_since
            && self.origin != other.origin
            && !self.versions.contains(&other.origin)
    }

    /// Whether the facts of a [`Successor`] begin or replace the history of this node.
    pub(crate) fn is_replaced_by(&self, facts: &[Fact]) -> bool {
        facts.iter().any(|it| it.field == i32::from(Field::Origin) && it.stamp != self.origin)
    }

    /// The fact that a push at this Unix time adds to its [step](Lineage::step).
    pub(crate) fn attendance(&self, time: i64, has_all_nodes: bool) -> Option<Fact> {
        if has_all_nodes {
            (self.provisional_since > 0).then(|| Fact::provisional(0))
        } else {
            self.versions.is_empty().then(|| Fact::provisional(time.unsigned_abs().max(1)))
        }
    }

    pub(crate) fn head(&self) -> Stamp {
        self.versions.last().copied().unwrap_or_default()
    }

    /// The last version that is known to have changed a path of the installed `manifest`. A missing
    /// file without a record may have been removed in a gap.
    fn last_change(&self, manifest: &Manifest, path: &[u8]) -> Stamp {
        let origin = || manifest.get(path).map(|_| self.origin);
        let known = self.changes.get(path).copied().or_else(origin);
        known.or_else(|| self.gaps.last().copied()).unwrap_or_default()
    }

    fn was_excluded(&self, path: &[u8]) -> bool {
        self.changes.get(path).is_some_and(|it| self.excluded.contains(&(path.to_vec(), *it)))
    }

    /// The tombstones: paths that a user has removed in an ancestor of the installed `manifest`.
    pub(crate) fn removed<'a>(&'a self, manifest: &'a Manifest) -> impl Iterator<Item = &'a [u8]> {
        let paths = self.changes.keys().map(|path| &path[..]);
        paths.filter(|path| manifest.get(path).is_none() && !self.was_excluded(path))
    }

    pub(crate) fn facts(&self) -> impl Iterator<Item = Fact> {
        let versions = self.versions.iter().map(|it| Fact::new(Field::Version, *it, b""));
        let changes = self.changes.iter().map(|(path, it)| Fact::new(Field::Change, *it, path));
        let contested =
            self.contested.iter().map(|(path, it)| Fact::new(Field::Contested, *it, path));
        let excluded = self.excluded.iter().map(|(path, it)| Fact::excluded(*it, path));
        let start = [Fact::horizon(self.horizon), Fact::new(Field::Origin, self.origin, b"")];
        let start = start.into_iter().chain([Fact::provisional(self.provisional_since)]);
        let gaps = self.gaps.iter().map(|it| Fact::new(Field::Gap, *it, b""));
        let merged = self.merged.iter().map(|(merge, it)| Fact::merged(*merge, *it));
        let contested = contested.chain(merged);
        start.chain(gaps).chain(versions).chain(changes).chain(contested).chain(excluded)
    }

    /// The facts of a `version` that follows the number `previous`, and changes these paths.
    pub(crate) fn step<'p>(
        previous: u64,
        version: Stamp,
        paths: impl Iterator<Item = &'p [u8]>,
    ) -> Vec<Fact> {
        let mut facts = vec![Fact::new(Field::Version, version, b"")];
        if previous == 0 {
            facts.push(Fact::new(Field::Origin, version, b""));
        } else {
            facts.extend(paths.map(|path| Fact::new(Field::Change, version, path)));
        }
        facts.extend((version.number > previous + 1).then(|| Fact::horizon(version.number - 1)));
        facts
    }

    /// The facts of a first `version` whose ancestors are unknown.
    pub(crate) fn gap(version: Stamp) -> Vec<Fact> {
        [Field::Version, Field::Origin, Field::Gap]
            .map(|field| Fact::new(field, version, b""))
            .into()
    }

    /// Selects among the lineages that several nodes have for one version. One that was derived
    /// from stored logs may lead to versions that never existed, and is right if it leads to a
    /// version of this lineage. Logs do not show that a history is provisional, so a lineage with
    /// that fact has precedence.
    pub(crate) fn closest(&self, traced: impl Iterator<Item = Self>) -> Self {
        let shared = |other: &Self| other.versions.intersection(&self.versions).last().copied();
        traced
            .max_by_key(|it| {
                (shared(it), it.provisional_since, it.is_complete(), Reverse(it.horizon))
            })
            .unwrap_or_default()
    }

    /// Forgets the oldest versions above the limit, with their tombstones.
    pub(crate) fn trim(&mut self, manifest: &Manifest) {
        let Some(newest) = self.versions.iter().nth_back(MAX_VERSIONS) else { return };
        let horizon = self.horizon.max(newest.number);
        self.versions.retain(|it| it.number > horizon);
        self.gaps.retain(|it| it.number > horizon);
        self.changes.retain(|path, it| it.number > horizon || manifest.get(path).is_some());
        self.contested.retain(|(_, it)| it.number > horizon);
        self.merged.retain(|(merge, _)| *merge > horizon);
        self.excluded.retain(|(_, it)| it.number > horizon);
        self.horizon = horizon;
    }
}

impl<'f> Extend<&'f Fact> for Lineage {
    fn extend<T: IntoIterator<Item = &'f Fact>>(&mut self, facts: T) {
        for Fact { field, stamp, path, merge } in facts {
            match Field::try_from(*field) {
                Ok(Field::Version) => drop(self.versions.insert(*stamp)),
                Ok(Field::Horizon) => self.horizon = self.horizon.max(stamp.number),
                Ok(Field::Origin) => self.origin = *stamp,
                Ok(Field::Gap) => drop(self.gaps.insert(*stamp)),
                Ok(Field::Change) => drop(self.changes.insert(path[..].into(), *stamp)),
                Ok(Field::Contested) => drop(self.contested.insert((path.clone(), *stamp))),
                Ok(Field::Merged) => drop(self.merged.insert((*merge, *stamp))),
                Ok(Field::Excluded) => drop(self.excluded.insert((path.clone(), *stamp))),
                Ok(Field::Provisional) => self.provisional_since = stamp.number,
                // A newer release has written it.
                Err(_) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests;
