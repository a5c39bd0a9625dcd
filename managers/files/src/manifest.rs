//! The files of a group in one version, and what was changed on a node since.
//!
//! All nodes agree on numbered versions. Each stores the manifest of the version that it has
//! installed, so it can tell its own edits from changes that it has missed.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use std::sync::{Arc, OnceLock};

use sha2::{Digest, Sha256};

use crate::entry::{Entry, Kind};
use crate::place::join;

/// A chunk with more entries is split.
const MAX_CHUNK: usize = 512;

/// Beginning of a digest of the format [`Format::Sum`].
const SUM: &str = "sum-";

/// How the digest of a version is computed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) enum Format {
    /// SHA-256 of all entries.
    #[default]
    List,
    /// The sum of the digests of the entries. A change updates it without the others.
    Sum,
}

impl Format {
    pub(crate) fn of(digest: &str) -> Self {
        Self::new(digest.starts_with(SUM))
    }

    pub(crate) const fn new(is_sum: bool) -> Self {
        if is_sum { Self::Sum } else { Self::List }
    }
}

/// Entries by path. Copies share their memory, because a group can have many files, and a change
/// copies only one chunk.
#[derive(Clone, Debug, Default)]
pub(crate) struct Manifest {
    /// In the order of the paths. No chunk is empty.
    chunks: Vec<Arc<Vec<Arc<Entry>>>>,
    /// First and further name of each hard link.
    links: Arc<BTreeSet<(Vec<u8>, Vec<u8>)>>,
    /// The digests, once they were computed.
    list: Arc<OnceLock<String>>,
    sum: OnceLock<[u128; 2]>,
}

impl PartialEq for Manifest {
    fn eq(&self, other: &Self) -> bool {
        self.entries().eq(other.entries())
    }
}

impl Eq for Manifest {}

impl Manifest {
    /// The chunk that a path belongs into, and its position there.
    fn find(&self, path: &[u8]) -> (usize, Result<usize, usize>) {
        let chunk = self.chunks.partition_point(|it| &it[0].path[..] <= path).saturating_sub(1);
        let entries = self.chunks.get(chunk);
        (chunk, entries.map_or(Err(0), |it| it.binary_search_by(|it| it.path[..].cmp(path))))
    }

    /// The version of a path, unless there is no such file.
    #[must_use]
    pub(crate) fn get(&self, path: &[u8]) -> Option<&Entry> {
        self.get_shared(path).map(|entry| &**entry)
    }

    pub(crate) fn get_shared(&self, path: &[u8]) -> Option<&Arc<Entry>> {
        let (chunk, index) = self.find(path);
        Some(&self.chunks.get(chunk)?[index.ok()?])
    }

    /// The version of a path; a missing one if there is no such file.
    #[must_use]
    pub(crate) fn version(&self, path: &[u8]) -> Entry {
        self.get(path).cloned().unwrap_or_else(|| Entry::missing(path, 0))
    }

    /// The shared version of a path; a missing one if there is no such file.
    pub(crate) fn version_shared(&self, path: &[u8]) -> Arc<Entry> {
        self.get_shared(path).map_or_else(|| Arc::new(Entry::missing(path, 0)), Arc::clone)
    }

    /// The version of a path. A hard link is described as a file with its content.
    pub(crate) fn inode(&self, path: &[u8]) -> Arc<Entry> {
        let entry = self.version_shared(path);
        match self.get(&entry.content) {
            Some(first) if entry.kind() == Kind::Hardlink => {
                Arc::new(Entry { path: path.to_vec(), ..first.clone() })
            }
            _ => entry,
        }
    }

    pub(crate) fn is_directory(&self, path: &[u8]) -> bool {
        self.get(path).is_some_and(|entry| entry.kind() == Kind::Directory)
    }

    /// Sets the version of a path.
    pub(crate) fn set(&mut self, entry: Entry) {
        self.set_shared(&Arc::new(entry));
    }

    pub(crate) fn set_shared(&mut self, entry: &Arc<Entry>) {
        let (chunk, index) = self.find(&entry.path);
        if index.is_err() && entry.is_missing() {
            return;
        }
        if self.chunks.is_empty() {
            self.chunks.push(Arc::default());
        }
        let entries = Arc::make_mut(&mut self.chunks[chunk]);
        let old = index.ok().map(|index| entries.remove(index));
        if !entry.is_missing() {
            entries.insert(index.unwrap_or_else(|index| index), Arc::clone(entry));
        }
        if entries.is_empty() {
            self.chunks.remove(chunk);
        } else if entries.len() > MAX_CHUNK {
            let half = entries.split_off(MAX_CHUNK / 2);
            entries.shrink_to_fit();
            self.chunks.insert(chunk + 1, Arc::new(half));
        }
        self.list = Arc::default();
        if let Some(old) = old {
            self.count(&old, false);
        }
        if !entry.is_missing() {
            self.count(entry, true);
        }
    }

    /// Updates the sum and the links for an entry that was added or removed.
    fn count(&mut self, entry: &Entry, is_added: bool) {
        if let Some(sum) = self.sum.get_mut() {
            add(sum, entry, if is_added { u128::wrapping_add } else { u128::wrapping_sub });
        }
        if entry.kind() == Kind::Hardlink {
            let (links, link) = (Arc::make_mut(&mut self.links), link(entry));
            let _ = if is_added { links.insert(link) } else { links.remove(&link) };
        }
    }

    pub(crate) fn with(&self, changes: &[Arc<Entry>]) -> Self {
        let mut result = self.clone();
        changes.iter().for_each(|change| result.set_shared(change));
        result
    }

    pub(crate) fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.shared().map(|entry| &**entry)
    }

    pub(crate) fn shared(&self) -> impl Iterator<Item = &Arc<Entry>> {
        self.chunks.iter().flat_map(|chunk| chunk.iter())
    }

    /// The entries whose paths are not less than `path`.
    fn starting_at(&self, path: &[u8]) -> impl Iterator<Item = &Arc<Entry>> + use<'_> {
        let (chunk, index) = self.find(path);
        let entries = self.chunks.iter().skip(chunk).flat_map(|chunk| chunk.iter());
        entries.skip(index.unwrap_or_else(|index| index))
    }

    /// The entry of a path, and those below it.
    pub(crate) fn below(&self, path: &[u8]) -> impl Iterator<Item = &Arc<Entry>> + use<'_> {
        let start = join(path, b"");
        let own = self.get_shared(path).filter(|_| start != path);
        let inner = self.starting_at(&start).take_while(move |it| it.path.starts_with(&start));
        own.into_iter().chain(inner)
    }

    /// The prefixes, such as `%home%`, that paths begin with.
    pub(crate) fn prefixes(&self) -> Vec<&[u8]> {
        let (mut found, mut next) = (Vec::new(), b"%".to_vec());
        while let Some(entry) = self.starting_at(&next).next().filter(|it| it.path[0] == b'%') {
            let name = entry.path.split(|byte| *byte == b'/').next().unwrap_or_default();
            found.push(name);
            // The next byte after the slash.
            next = [name, b"0"].concat();
        }
        found
    }

    /// The further names of a file.
    pub(crate) fn links_to<'m>(&'m self, first: &'m [u8]) -> impl Iterator<Item = &'m [u8]> {
        let links = self.links.range((first.to_vec(), Vec::new())..);
        links.take_while(move |(it, _)| it == first).map(|(_, name)| &name[..])
    }

    #[must_use]
    pub(crate) fn len(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.len()).sum()
    }

    #[must_use]
    pub(crate) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// Entries of `other` that differ from this manifest, in the order of their paths. Files that
    /// `other` does not have are [`Kind::Missing`]. Skips shared chunks.
    pub(crate) fn differences(&self, other: &Self) -> Vec<Arc<Entry>> {
        let unshared = |own: &'_ Self, other: &Self| -> Vec<usize> {
            let shared: BTreeSet<_> = other.chunks.iter().map(Arc::as_ptr).collect();
            (0..own.chunks.len())
                .filter(|it| !shared.contains(&Arc::as_ptr(&own.chunks[*it])))
                .collect()
        };
        let mut old = unshared(self, other).into_iter().flat_map(|it| &*self.chunks[it]).peekable();
        let mut new =
            unshared(other, self).into_iter().flat_map(|it| &*other.chunks[it]).peekable();
        let mut changes = Vec::new();
        loop {
            let order = match (old.peek(), new.peek()) {
                (None, None) => return changes,
                (Some(one), Some(other)) if Arc::ptr_eq(one, other) => Ordering::Equal,
                (Some(one), Some(other)) => one.path.cmp(&other.path),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
            };
            match (old.next_if(|_| order.is_le()), new.next_if(|_| order.is_ge())) {
                (Some(one), Some(other)) if Arc::ptr_eq(one, other) || one.is_same(other) => {}
                (_, Some(other)) => changes.push(Arc::clone(other)),
                (one, None) => changes.extend(one.map(|it| Arc::new(Entry::missing(&it.path, 0)))),
            }
        }
    }

    /// Digest of all entries as hexadecimal digits, without their times.
    #[must_use]
    pub(crate) fn digest(&self) -> String {
        let compute = || {
            let mut digest = Sha256::new();
            self.entries().for_each(|entry| entry.hash(&mut digest));
            const_hex::encode(digest.finalize())
        };
        self.list.get_or_init(compute).clone()
    }

    pub(crate) fn digest_as(&self, format: Format) -> String {
        if format == Format::List {
            return self.digest();
        }
        let [high, low] = self.sum();
        format!("{SUM}{high:032x}{low:032x}")
    }

    /// A short digest that does not depend on the format of the version.
    pub(crate) fn checksum(&self) -> u64 {
        u64::try_from(self.sum()[0] >> 64).unwrap_or_default()
    }

    fn sum(&self) -> [u128; 2] {
        *self.sum.get_or_init(|| {
            let mut sum = [0; 2];
            self.entries().for_each(|entry| add(&mut sum, entry, u128::wrapping_add));
            sum
        })
    }
}

fn link(entry: &Entry) -> (Vec<u8>, Vec<u8>) {
    (entry.content.clone(), entry.path.clone())
}

fn add(sum: &mut [u128; 2], entry: &Entry, operation: fn(u128, u128) -> u128) {
    let mut digest = Sha256::new();
    entry.hash(&mut digest);
    for (sum, half) in sum.iter_mut().zip(digest.finalize().as_chunks().0) {
        *sum = operation(*sum, u128::from_be_bytes(*half));
    }
}

impl FromIterator<Arc<Entry>> for Manifest {
    fn from_iter<T: IntoIterator<Item = Arc<Entry>>>(entries: T) -> Self {
        let mut entries: Vec<_> = entries.into_iter().filter(|entry| !entry.is_missing()).collect();
        // The last entry of a path counts.
        entries.reverse();
        entries.sort_by(|one, other| one.path.cmp(&other.path));
        entries.dedup_by(|one, other| one.path == other.path);
        let links = entries.iter().filter(|it| it.kind() == Kind::Hardlink).map(|it| link(it));
        let chunks = entries.chunks(MAX_CHUNK / 2).map(|chunk| Arc::new(chunk.to_vec()));
        Self { chunks: chunks.collect(), links: Arc::new(links.collect()), ..Self::default() }
    }
}

impl FromIterator<Entry> for Manifest {
    fn from_iter<T: IntoIterator<Item = Entry>>(entries: T) -> Self {
        entries.into_iter().map(Arc::new).collect()
    }
}

/// The installed version, with the origin of local edits.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Base {
    pub(crate) number: u64,
    pub(crate) manifest: Manifest,
    /// Older versions that edits of this node are based on, where newer ones were not installed
    /// because of the edit.
    pub(crate) kept: BTreeMap<Vec<u8>, Entry>,
}

impl Base {
    /// The version that the file of this node is based on.
    #[must_use]
    pub(crate) fn origin(&self, path: &[u8]) -> Entry {
        self.kept.get(path).cloned().unwrap_or_else(|| self.manifest.version(path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(path: &str, content: &str) -> Entry {
        let (path, content) = (path.as_bytes().to_vec(), content.as_bytes().to_vec());
        Entry { path, content, kind: Kind::File.into(), ..Entry::default() }
    }

    #[test]
    fn changes_lead_from_one_manifest_to_the_other() {
        let one: Manifest =
            [file("/a", "1"), file("/b", "1"), file("/c", "1")].into_iter().collect();
        let other: Manifest =
            [file("/a", "1"), file("/b", "2"), file("/d", "1")].into_iter().collect();
        let changes = one.differences(&other);
        assert_eq!(
            changes,
            [file("/b", "2"), Entry::missing(b"/c", 0), file("/d", "1")].map(Arc::new)
        );
        assert_eq!(one.with(&changes), other);
        assert_ne!(one.digest(), other.digest());
    }

    #[test]
    fn a_manifest_behaves_like_a_sorted_map() {
        let mut random = fastrand::Rng::with_seed(1);
        let (mut manifest, mut model) = (Manifest::default(), BTreeMap::new());
        for _ in 0..10 {
            let before = manifest.clone();
            for _ in 0..random.usize(1..2000) {
                let path = format!(
                    "/{}{}{}",
                    random.u8(..9),
                    ["/", "-"][random.usize(..2)],
                    random.u8(..)
                );
                if random.u8(..3) == 0 {
                    manifest.set(Entry::missing(path.as_bytes(), 0));
                    model.remove(&path);
                } else {
                    let entry = file(&path, &random.u8(..).to_string());
                    manifest.set(entry.clone());
                    model.insert(path, entry);
                }
            }
            let fresh: Manifest = model.values().cloned().collect();
            assert!(manifest.entries().eq(model.values()));
            assert_eq!(manifest.digest_as(Format::Sum), fresh.digest_as(Format::Sum));
            assert_eq!(before.with(&before.differences(&manifest)), fresh);
            let below = model.keys().filter(|path| path.starts_with("/3/"));
            assert_eq!(manifest.below(b"/3").count(), below.count());
        }
    }

    #[test]
    fn a_kept_file_is_based_on_its_older_version() {
        let kept = BTreeMap::from([(b"/a".to_vec(), file("/a", "0"))]);
        let base = Base { number: 3, manifest: [file("/a", "1")].into_iter().collect(), kept };
        assert_eq!(base.origin(b"/a"), file("/a", "0"));
        assert!(base.origin(b"/b").is_missing());
    }
}
