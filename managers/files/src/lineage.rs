//! The ancestry of the installed version: which versions it descends from, and which of them has
//! last changed or removed each file. Removed files stay in the list as tombstones.
//!
//! A number alone cannot show an ancestor, because a consent gives versions up, and their numbers
//! are used again. So a version is identified by its number together with its files.
//!
//! The lineage is independent of the [`history`](crate::history), which may be trimmed or off.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use prost::{Enumeration, Message};
use runtime::planted;
use serde::{Deserialize, Serialize};

use crate::entry::Entry;
use crate::manifest::Manifest;

/// Number of versions whose ancestry and removals are remembered.
const MAX_VERSIONS: usize = 100_000;

/// Identifies a version among all histories. The default is the empty state before the first one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Message, Serialize, Deserialize)]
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
}

/// The field of [`Lineage`] that a fact belongs to. Release 0.5 has stored facts about merges with
/// the other numbers up to 8.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Enumeration)]
#[repr(i32)]
enum Field {
    Version = 0,
    Horizon = 1,
    Change = 3,
    Excluded = 5,
}

impl Fact {
    fn new(field: Field, stamp: Stamp, path: &[u8]) -> Self {
        Self { field: field.into(), stamp, path: path.to_vec() }
    }

    pub(crate) fn version(version: Stamp) -> Self {
        Self::new(Field::Version, version, b"")
    }

    pub(crate) fn excluded(version: Stamp, path: &[u8]) -> Self {
        Self::new(Field::Excluded, version, path)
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
    /// The version that has last written or removed each path, except for the first version.
    changes: BTreeMap<Arc<[u8]>, Stamp>,
    /// Changes that have taken an excluded path out of the version. They have removed no file.
    excluded: BTreeSet<(Vec<u8>, Stamp)>,
}

/// The steps from a version to one of its descendants.
#[derive(Clone, Debug)]
pub(crate) struct FastForward {
    /// The paths that were changed in between, even if they were changed back.
    pub(crate) entries: Vec<Arc<Entry>>,
    /// Additions to the lineage.
    pub(crate) facts: Vec<Fact>,
}

impl Lineage {
    /// Whether a version is the installed one or one of its ancestors.
    pub(crate) fn has(&self, version: Stamp) -> bool {
        version.number <= self.horizon || self.versions.contains(&version) || planted!(AnyAncestor)
    }

    /// Like [`Lineage::has`], without the assumption about the horizon.
    pub(crate) fn lists(&self, version: Stamp) -> bool {
        version.number == 0 || self.versions.contains(&version)
    }

    pub(crate) const fn horizon(&self) -> u64 {
        self.horizon
    }

    pub(crate) fn head(&self) -> Stamp {
        self.versions.last().copied().unwrap_or_default()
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
        let versions = self.versions.iter().copied().map(Fact::version);
        let changes = self.changes.iter().map(|(path, it)| Fact::new(Field::Change, *it, path));
        let excluded = self.excluded.iter().map(|(path, it)| Fact::excluded(*it, path));
        [Fact::horizon(self.horizon)].into_iter().chain(versions).chain(changes).chain(excluded)
    }

    /// The facts of a `version` that follows the number `previous`, and changes these paths.
    pub(crate) fn step<'p>(
        previous: u64,
        version: Stamp,
        paths: impl Iterator<Item = &'p [u8]>,
    ) -> Vec<Fact> {
        let mut facts = vec![Fact::version(version)];
        if previous > 0 {
            facts.extend(paths.map(|path| Fact::new(Field::Change, version, path)));
        }
        facts.extend((version.number > previous + 1).then(|| Fact::horizon(version.number - 1)));
        facts
    }

    /// The steps from the version with this lineage and the files `own` to a descendant, which has
    /// the lineage `agreed` and these `files`.
    pub(crate) fn follow(&self, own: &Manifest, agreed: &Self, files: &Manifest) -> FastForward {
        let (head, differences) = (agreed.head(), own.differences(files));
        let differing: BTreeSet<&[u8]> = differences.iter().map(|it| &it.path[..]).collect();
        let unseen = agreed.changes.iter().filter(|(_, it)| !self.has(**it));
        let unseen = unseen.map(|(path, _)| &path[..]).filter(|_| !planted!(NoTombstones));
        let paths: BTreeSet<&[u8]> = unseen.chain(differing.iter().copied()).collect();
        let mut facts = vec![Fact::horizon(agreed.horizon), Fact::version(head)];
        facts.extend(agreed.versions.difference(&self.versions).copied().map(Fact::version));
        let excluded = agreed.excluded.difference(&self.excluded);
        facts.extend(excluded.map(|(path, it)| Fact::excluded(*it, path)));
        let mut entries = Vec::new();
        for path in paths {
            // The logs of an older release may not reach back to a change.
            let assumed = (!self.versions.is_empty()).then_some(head);
            let change = agreed.changes.get(path).copied().or(assumed);
            facts.extend(change.map(|it| Fact::new(Field::Change, it, path)));
            if differing.contains(path) || !agreed.was_excluded(path) {
                entries.push(files.version_shared(path));
            }
        }
        FastForward { entries, facts }
    }

    /// Forgets the oldest versions above the limit, with their tombstones.
    pub(crate) fn trim(&mut self, manifest: &Manifest) {
        let Some(newest) = self.versions.iter().nth_back(MAX_VERSIONS) else { return };
        let horizon = self.horizon.max(newest.number);
        self.versions.retain(|it| it.number > horizon);
        self.changes.retain(|path, it| it.number > horizon || manifest.get(path).is_some());
        self.excluded.retain(|(_, it)| it.number > horizon);
        self.horizon = horizon;
    }
}

impl<'f> Extend<&'f Fact> for Lineage {
    fn extend<T: IntoIterator<Item = &'f Fact>>(&mut self, facts: T) {
        for Fact { field, stamp, path } in facts {
            match Field::try_from(*field) {
                Ok(Field::Version) => drop(self.versions.insert(*stamp)),
                Ok(Field::Horizon) => self.horizon = self.horizon.max(stamp.number),
                Ok(Field::Change) => drop(self.changes.insert(path[..].into(), *stamp)),
                Ok(Field::Excluded) => drop(self.excluded.insert((path.clone(), *stamp))),
                // Another release has written it.
                Err(_) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests;
