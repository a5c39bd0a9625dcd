//! The rule for catching up: a node installs only a version that descends from its own.
//!
//! If the agreed version does (a fast-forward), the node installs it. Otherwise it makes a new
//! version that descends from both (a merge). Each file comes from the side that has seen the last
//! change of the other one. If neither has, the file is *contested*: the version gets that of the
//! agreed side, and the nodes of the other side keep theirs as a conflict.
//!
//! A provisional history that [yields](Lineage::yields_to) adds no file to a merge. Its nodes are
//! treated like new ones.

use std::collections::BTreeSet;
use std::sync::Arc;

use runtime::planted;

use super::{Fact, Field, Lineage, Stamp};
use crate::entry::{Entry, Kind};
use crate::manifest::Manifest;
use crate::place::split;

/// A version with its ancestry.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Side<'a> {
    pub(crate) number: u64,
    pub(crate) manifest: &'a Manifest,
    pub(crate) lineage: &'a Lineage,
}

/// The version that a node installs to catch up.
#[derive(Clone, Debug)]
pub(crate) struct Successor {
    /// The agreed number, or the next one after a merge.
    pub(crate) number: u64,
    pub(crate) manifest: Manifest,
    /// The paths that were changed since the own version, even if they were changed back.
    pub(crate) entries: Vec<Arc<Entry>>,
    /// Those of them that this node keeps as conflicts.
    pub(crate) contested: BTreeSet<Vec<u8>>,
    /// Additions to the own lineage.
    pub(crate) facts: Vec<Fact>,
}

impl Side<'_> {
    fn last_change(&self, path: &[u8]) -> Stamp {
        self.lineage.last_change(self.manifest, path)
    }

    /// Whether this side descends from every version that may have made the file of `other`.
    fn has_seen(&self, other: &Self, path: &[u8]) -> bool {
        self.lineage.has(other.last_change(path))
            && other.lineage.gaps.iter().all(|it| self.lineage.has(*it))
    }

    /// The merge of `agreed` that has left out the file of this side. There is none if a user has
    /// pushed the same file again after that merge, or had replaced it on the winning side.
    fn left_out_by(&self, agreed: &Self, path: &[u8]) -> Option<u64> {
        let (change, checksum) =
            (self.last_change(path), || self.manifest.version(path).checksum());
        let records = agreed.lineage.contested.range((path.to_vec(), Stamp::default())..);
        let record = records.take_while(|it| it.0 == path).find(|record| {
            let merge = record.1.number;
            (change.number < merge || !self.lineage.contested.contains(record))
                && (agreed.lineage.merged.contains(&(merge, change)) || !agreed.lineage.has(change))
                && record.1.checksum == checksum()
        });
        record.filter(|_| change != Stamp::default()).map(|it| it.1.number)
    }

    /// The facts of a merge in which this side loses files to `winner`.
    fn lose_to(&self, winner: &Self, merge: u64) -> impl Iterator<Item = Fact> {
        let is_unrelated = self.lineage.yields_to(winner.lineage);
        let versions = self.lineage.versions.iter().copied();
        let unseen = versions.filter(move |it| is_unrelated || !winner.lineage.has(*it));
        unseen.map(move |it| Fact::merged(merge, it))
    }

    fn is_ahead(&self, other: &Self, path: &[u8]) -> bool {
        self.has_seen(other, path) && !other.has_seen(self, path)
    }

    /// The successor of this version and of `agreed`, whose number is not lower.
    pub(crate) fn follow(&self, agreed: &Self) -> Successor {
        let (head, yields) = (self.lineage.head(), self.lineage.yields_to(agreed.lineage));
        let is_ancestor =
            if yields { agreed.lineage.lists(head) } else { agreed.lineage.has(head) };
        let is_merge = !is_ancestor && !planted!(HighestWins);
        let prevails = is_merge && self.number > 0 && agreed.lineage.yields_to(self.lineage);
        let differences = self.manifest.differences(agreed.manifest);
        let differing: BTreeSet<&[u8]> = differences.iter().map(|it| &it.path[..]).collect();
        let mut own = differing.clone();
        own.retain(|path| prevails || (is_merge && !yields && self.is_ahead(agreed, path)));
        let manifest = self.combine(agreed, &mut own, &differing);
        let number = agreed.number + u64::from(is_merge);
        let stamp = Stamp::of(number, &manifest);
        let mut facts = self.news(agreed);
        facts.push(Fact::new(Field::Version, stamp, b""));
        let overruled = own.iter().filter(|it| prevails && agreed.last_change(it).number > 0);
        facts.extend(overruled.map(|it| Fact::contested(number, &agreed.manifest.version(it))));
        let (mut entries, mut contested) = (Vec::new(), BTreeSet::new());
        let unseen = agreed.lineage.changes.iter().filter(|(_, it)| !self.lineage.has(**it));
        let paths: BTreeSet<&[u8]> =
            unseen.map(|(path, _)| &path[..]).chain(differing.iter().copied()).collect();
        for path in paths.difference(&own) {
            let (before, mut after) = (self.last_change(path), agreed.last_change(path));
            let is_left_out = is_merge
                && if yields { before != Stamp::default() } else { !agreed.is_ahead(self, path) };
            let merge = is_left_out.then_some(number).or_else(|| self.left_out_by(agreed, path));
            if let Some(merge) = merge.filter(|_| differing.contains(path)) {
                contested.insert(path.to_vec());
                facts.push(Fact::merged(merge, before));
                facts.extend(
                    is_merge.then(|| Fact::contested(number, &self.manifest.version(path))),
                );
            } else if after == Stamp::default() {
                // The logs of an older release do not reach back to this removal.
                after = stamp;
            }
            if self.number > 0 || agreed.lineage.changes.contains_key(*path) {
                facts.push(Fact::new(Field::Change, after, path));
            }
            if differing.contains(path) || !agreed.lineage.was_excluded(path) {
                entries.push(manifest.version_shared(path));
            }
        }
        if prevails {
            facts.extend(agreed.lose_to(self, number));
        } else if is_merge && !contested.is_empty() {
            facts.extend(self.lose_to(agreed, number));
        }
        Successor { number, manifest, entries, contested, facts }
    }

    /// The successor that skips the version `lost`, which no node has any more.
    pub(crate) fn replace(&self, lost: u64) -> Successor {
        let (number, manifest) = (lost + 1, self.manifest.clone());
        let facts = vec![Fact::new(Field::Version, Stamp::of(number, &manifest), b"")];
        Successor { number, manifest, entries: Vec::new(), contested: BTreeSet::new(), facts }
    }

    /// The facts of `agreed` that this side lacks, except for the changes of paths.
    fn news(&self, agreed: &Self) -> Vec<Fact> {
        let (own, other) = (self.lineage, agreed.lineage);
        let versions = other.versions.difference(&own.versions);
        let contested = other.contested.difference(&own.contested);
        let excluded = other.excluded.difference(&own.excluded);
        let mut facts = vec![Fact::horizon(other.horizon)];
        facts.extend(other.gaps.difference(&own.gaps).map(|it| Fact::new(Field::Gap, *it, b"")));
        if self.number == 0 || own.yields_to(other) {
            facts.push(Fact::new(Field::Origin, other.origin, b""));
        }
        if self.number == 0 || other.provisional_since < own.provisional_since {
            facts.push(Fact::provisional(other.provisional_since));
        }
        facts.extend(versions.map(|it| Fact::new(Field::Version, *it, b"")));
        facts.extend(contested.map(|(path, it)| Fact::new(Field::Contested, *it, path)));
        facts.extend(other.merged.difference(&own.merged).map(|it| Fact::merged(it.0, it.1)));
        facts.extend(excluded.map(|(path, it)| Fact::excluded(*it, path)));
        facts
    }

    /// The agreed files with the `own` paths of this side. Removes the paths from `own` that do not
    /// fit: a file needs its directory, and all names of a hard link come from one side.
    fn combine<'p>(
        &self,
        agreed: &Self,
        own: &mut BTreeSet<&'p [u8]>,
        differing: &BTreeSet<&'p [u8]>,
    ) -> Manifest {
        let sides = [self.manifest, agreed.manifest];
        loop {
            let entries: Vec<_> = own.iter().map(|it| self.manifest.version_shared(it)).collect();
            let result = agreed.manifest.with(&entries);
            let is_theirs = |path: &[u8]| differing.contains(path) && !own.contains(path);
            let is_misfit = |entry: &&Arc<Entry>| {
                let (path, parent) = (&entry.path[..], split(&entry.path).0);
                let links = sides.iter().filter_map(|it| it.get(path));
                let links = links.filter(|it| it.kind() == Kind::Hardlink);
                let is_split = |first: &[u8]| {
                    is_theirs(first) || sides.iter().any(|it| it.links_to(first).any(is_theirs))
                };
                (!entry.is_missing() && is_theirs(parent) && !result.is_directory(parent))
                    || (!result.is_directory(path) && result.below(path).any(|it| it.path != path))
                    || links.map(|it| &it.content[..]).chain([path]).any(is_split)
            };
            let misfits: Vec<_> = entries.iter().filter(is_misfit).collect();
            if misfits.is_empty() {
                return result;
            }
            for entry in misfits {
                own.remove(&entry.path[..]);
            }
        }
    }
}
