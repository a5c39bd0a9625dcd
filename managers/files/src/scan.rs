//! Finds the files of a group on this host, all of them or those below some paths.
//!
//! Unreadable files are [unknown](Scan::unknown), which is not the same as missing: a file system
//! that is not mounted, or a disk with errors, must not look like deleted files.

mod mappings;
mod reader;

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::{fs, io};

use runtime::planted;

use crate::entry::{Entry, Kind, as_path};
use crate::index::Identity;
use crate::manifest::{Base, Manifest};
use crate::mounts::{self, Mounts};
use crate::place::{Place, Stat, Tree, join, names, optional, parents, split};
use crate::protected::Protected;
use crate::rules::{LastMatch, Rules, TEMPORARY, is_below};

pub(crate) use self::reader::Reader;

/// The files of a group on this host.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Scan {
    pub(crate) manifest: Manifest,
    /// Paths that could not be read, with the reason. The state of files below them is unknown.
    pub(crate) unknown: BTreeMap<Vec<u8>, String>,
}

impl Scan {
    /// Versions of this host that differ from the installed one. Unknown files do not.
    pub(crate) fn edits(&self, base: &Base, rules: &Rules) -> Vec<Arc<Entry>> {
        let mut edits = base.manifest.differences(&self.manifest);
        edits.retain(|entry| self.reason(&entry.path).is_none());
        for edit in edits.iter_mut().filter(|edit| edit.is_missing()) {
            Arc::make_mut(edit).since = removal_time(&rules.prefixes().to_local(&edit.path));
        }
        edits
    }

    /// Why the state of a file is unknown; `None` if it could be read, or is missing.
    #[must_use]
    pub(crate) fn reason(&self, path: &[u8]) -> Option<&str> {
        self.unknown.first_key_value()?;
        let mut paths = std::iter::once(path).chain(parents(path));
        paths.find_map(|path| self.unknown.get(path)).map(String::as_str)
    }
}

/// Unix time of the last change of the directory that a file is missing from; 0 if unknown.
fn removal_time(path: &[u8]) -> i64 {
    let parent = parents(path).find_map(|parent| fs::metadata(as_path(parent)).ok());
    parent.map_or(0, |parent| parent.mtime())
}

/// Which files of this host belong to a group.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scope {
    pub(crate) rules: Rules,
    pub(crate) tree: Tree,
    pub(crate) protected: Protected,
}

impl Scope {
    pub(crate) fn new(rules: Rules, protected: Protected) -> Self {
        Self { tree: Tree::new(&rules), rules, protected }
    }

    pub(crate) fn local(&self, common: &[u8]) -> Vec<u8> {
        self.rules.prefixes().to_local(common)
    }

    pub(crate) fn common(&self, local: &[u8]) -> Vec<u8> {
        self.rules.prefixes().to_common(local)
    }

    /// Whether the file with this local path is distributed.
    pub(crate) fn includes(&self, local: &[u8]) -> bool {
        crate::place::is_plain(local)
            && self.rules.includes(local)
            && self.protected.reason(local).is_none()
    }

    /// Whether a selection of local paths can contain files of the group. An empty one selects all.
    pub(crate) fn overlaps(&self, selected: &[Vec<u8>]) -> bool {
        let has_root = |path: &[u8]| self.tree.roots().iter().any(|root| is_below(root, path));
        let overlaps = |it: &Vec<u8>| has_root(it) || self.rules.may_contain(it);
        selected.is_empty() || selected.iter().any(overlaps)
    }

    /// Common paths that lead to all entries below a local path. There are several if a prefix
    /// is inside of it.
    fn starts(&self, manifest: &Manifest, local: &[u8]) -> Vec<Vec<u8>> {
        let is_inside = |name: &&[u8]| {
            let path = self.local(name);
            path != local && is_below(&path, local)
        };
        let inner = manifest.prefixes().into_iter().filter(is_inside).map(<[u8]>::to_vec);
        inner.chain([self.common(local)]).collect()
    }

    /// The entries at and below a local path.
    pub(crate) fn below(&self, manifest: &Manifest, local: &[u8]) -> Vec<Arc<Entry>> {
        let starts = self.starts(manifest, local);
        starts.iter().flat_map(|start| manifest.below(start)).cloned().collect()
    }
}

/// What scans have seen besides the files of the group, as local paths.
#[derive(Clone, Debug, Default)]
pub(crate) struct Found {
    /// Directories where files of the group are or can be created.
    pub(crate) directories: BTreeSet<Vec<u8>>,
    /// Directories that were visited since the owner has last taken them.
    pub(crate) visited: BTreeSet<Vec<u8>>,
    /// Files with several names.
    linked: BTreeSet<Vec<u8>>,
    /// Files that the patterns include, and that are never distributed.
    pub(crate) protected: BTreeSet<Vec<u8>>,
    /// Temporary files and directories.
    pub(crate) temporary: BTreeSet<Vec<u8>>,
    /// Paths that are on another file system than the recorded one.
    pub(crate) moved: BTreeSet<Vec<u8>>,
}

/// One scan. It updates the previous result.
pub(crate) struct Scanner<'a> {
    scope: &'a Scope,
    reader: Reader<'a>,
    known: &'a Manifest,
    result: &'a mut Scan,
    found: &'a mut Found,
    entries: Vec<Arc<Entry>>,
    mounts: Mounts,
    /// Common paths of all names of each file with several names, by device and inode.
    links: BTreeMap<(u64, u64), Vec<Vec<u8>>>,
}

impl<'a> Scanner<'a> {
    pub(crate) fn new(
        scope: &'a Scope,
        reader: Reader<'a>,
        known: &'a Manifest,
        result: &'a mut Scan,
        found: &'a mut Found,
    ) -> Self {
        let (entries, mounts, links) = Default::default();
        Self { scope, reader, known, result, found, entries, mounts, links }
    }

    /// Scans all files. While a change is prepared, no other file system is accepted.
    pub(crate) fn all(mut self, is_changing: bool) {
        let visited = std::mem::take(&mut self.found.visited);
        *self.found = Found { visited, ..Found::default() };
        self.result.unknown.clear();
        for root in self.scope.tree.roots() {
            self.visit(root);
        }
        self.read_links();
        let entries = std::mem::take(&mut self.entries);
        let manifest: Manifest = entries.into_iter().collect();
        self.result.manifest = manifest;
        for path in self.scope.protected.paths() {
            let agreed = self.scope.below(self.known, path);
            agreed.iter().for_each(|entry| self.result.manifest.set_shared(entry));
        }
        let changes = self.known.differences(&self.result.manifest);
        // Shared chunks make later comparisons quick.
        if changes.len() < self.known.len() {
            self.result.manifest = self.known.with(&changes);
        }
        self.check_mounts(is_changing);
        self.check_links();
        self.reader.finish_all();
    }

    /// Scans the files at and below a local path, and the directories above it. Returns `false` if
    /// hard links or a changed mount need a scan of all files.
    pub(crate) fn below(&mut self, path: &[u8]) -> bool {
        let scope = self.scope;
        let Some(root) = scope.tree.root_of(path) else {
            let mut roots = scope.tree.roots().iter().filter(|root| is_below(root, path));
            return roots.all(|root| self.below(root));
        };
        if scope.protected.reason(path).is_some() {
            return true;
        }
        let above: Vec<&[u8]> = parents(path).take_while(|it| is_below(it, root)).collect();
        // Everything below a directory that has come or gone has changed.
        let mut start = path;
        for parent in &above {
            let stat = scope.tree.place(parent).and_then(|place| place.stat());
            let is_directory = stat.is_ok_and(|it| it.is_some_and(|it| it.is_directory()));
            let is_unknown = self.result.reason(&scope.common(parent)).is_some();
            if !is_directory || is_unknown || !self.found.directories.contains(*parent) {
                start = parent;
            }
        }
        let mut old = scope.below(&self.result.manifest, start);
        old.retain(|it| scope.protected.reason(&scope.local(&it.path)).is_none());
        self.result.unknown.retain(|it, _| !is_below(&scope.local(it), start));
        for directory in take_below(&mut self.found.directories, start) {
            self.found.visited.remove(&directory);
        }
        take_below(&mut self.found.protected, start);
        for parent in above.into_iter().filter(|it| it.len() < start.len()) {
            self.visit_one(parent);
        }
        self.visit(start);
        let is_related = |it: &[u8]| is_below(it, start) || is_below(start, it);
        let recorded = self.reader.mounts().iter().filter(|(it, _)| is_related(it));
        let has_same_mounts = recorded.eq(&std::mem::take(&mut self.mounts));
        let had_links = !take_below(&mut self.found.linked, start).is_empty();
        if !has_same_mounts || had_links || !self.links.is_empty() {
            return false;
        }
        let new: Manifest = std::mem::take(&mut self.entries).into_iter().collect();
        let removed = old.iter().filter(|it| new.get(&it.path).is_none());
        removed.for_each(|it| self.result.manifest.set(Entry::missing(&it.path, 0)));
        for entry in new.shared() {
            let present = self.result.manifest.get_shared(&entry.path);
            if present.is_none_or(|present| !Arc::ptr_eq(present, entry)) {
                self.result.manifest.set_shared(entry);
            }
        }
        true
    }

    /// The match of the directory of a path; `None` if the patterns do not lead there.
    fn last_match(&self, path: &[u8]) -> Option<LastMatch> {
        let rules = &self.scope.rules;
        let above: Vec<&[u8]> = parents(path).filter(|it| it.len() > 1).collect();
        above.into_iter().rev().try_fold(rules.root_match(), |last, parent| {
            let decision = rules.decide(last, parent);
            decision.descend.then_some(decision.last_match)
        })
    }

    /// Visits a path without the files below it. Returns its match if they have to be visited.
    fn visit_one(&mut self, path: &[u8]) -> Option<LastMatch> {
        if self.scope.tree.roots().iter().any(|root| root == path) {
            self.record_mount(path);
            // The root may be created there.
            if let Some(parent) = parents(path).find(|it| as_path(it).is_dir()) {
                self.add_directory(parent);
            }
        }
        let last_match = self.last_match(path)?;
        let opened = self.scope.tree.place(path).and_then(|it| Ok((Stat::of(&it.directory)?, it)));
        let (parent, place) = self.check(path, opened)?;
        self.visit_place(last_match, &parent, &place, path)
    }

    /// Visits a file or a directory with everything below it. Directories are not on the stack of
    /// the program, however deep they are.
    fn visit(&mut self, path: &[u8]) {
        let mut pending = Vec::from_iter(self.visit_one(path).map(|it| (it, path.to_vec())));
        while let Some((last_match, path)) = pending.pop() {
            let listed = self.scope.tree.directory(&path);
            let listed = listed.and_then(|it| Ok((Stat::of(&it)?, names(&it)?, it)));
            let Some((stat, mut names, directory)) = self.check(&path, listed) else { continue };
            // Neighbours in the manifest are in the cache of the processor.
            names.sort_unstable();
            self.add_directory(&path);
            for name in names {
                let (path, place) = (join(&path, &name), Place::new(&directory, name));
                let below = self.visit_place(last_match, &stat, &place, &path);
                pending.extend(below.map(|it| (it, path)));
            }
        }
    }

    fn add_directory(&mut self, path: &[u8]) {
        self.found.directories.insert(path.to_vec());
        self.found.visited.insert(path.to_vec());
    }

    fn visit_place(
        &mut self,
        last_match: LastMatch,
        parent: &Stat,
        place: &Place,
        path: &[u8],
    ) -> Option<LastMatch> {
        if split(path).1.starts_with(TEMPORARY.as_bytes()) {
            self.found.temporary.insert(path.to_vec());
        }
        let decision = self.scope.rules.decide(last_match, path);
        if !decision.included && !decision.descend {
            return None;
        }
        let stat = self.check(path, Stat::at(&place.directory, &place.name))?;
        if self.scope.protected.reason(path).is_some() {
            self.found.protected.extend(decision.included.then(|| path.to_vec()));
            return None;
        }
        if stat.mount != parent.mount {
            self.record_mount(path);
        }
        if decision.included && stat.has_links() {
            self.found.linked.insert(path.to_vec());
            self.links.entry((stat.device, stat.inode)).or_default().push(self.scope.common(path));
        } else if decision.included {
            let entry = self.read(place, stat, &self.scope.common(path));
            let entry = self.check(path, entry).flatten();
            self.entries.extend(entry);
        }
        (stat.is_directory() && decision.descend).then_some(decision.last_match)
    }

    fn read(&mut self, place: &Place, stat: Stat, path: &[u8]) -> io::Result<Option<Arc<Entry>>> {
        let likely = [self.known.get_shared(path), self.result.manifest.get_shared(path)];
        self.reader.inherit_names(self.known, &stat);
        self.reader.read(place, stat, path, likely)
    }

    fn record_mount(&mut self, path: &[u8]) {
        let identity = self.check(path, mounts::identity(&self.scope.tree, path));
        self.mounts.extend(identity.map(|identity| (path.to_vec(), identity)));
    }

    /// Makes a path unknown after an error. A file that is removed during the scan is missing.
    fn check<T>(&mut self, path: &[u8], result: io::Result<T>) -> Option<T> {
        optional(result).map_err(|why| self.set_unknown(path, &why.to_string())).ok()?
    }

    fn set_unknown(&mut self, path: &[u8], why: &str) {
        let starts = self.scope.starts(self.known, path).into_iter();
        self.result.unknown.extend(starts.map(|start| (start, why.to_owned())));
    }

    /// Describes the files with several names. The first name in the order of paths has the
    /// content, and the others refer to it, so the scan order of a host does not matter.
    fn read_links(&mut self) {
        for mut names in std::mem::take(&mut self.links).into_values() {
            names.sort();
            let place = self.scope.tree.place(&self.scope.local(&names[0]));
            let first = place.and_then(|place| {
                let first =
                    self.read(&place, Stat::at(&place.directory, &place.name)?, &names[0])?;
                let first = first.filter(|it| it.kind() == Kind::File);
                first.ok_or_else(|| io::Error::other("it changes while it is being read"))
            });
            let first = match first {
                Ok(first) => first,
                Err(why) => {
                    self.result.unknown.extend(names.into_iter().map(|it| (it, why.to_string())));
                    continue;
                }
            };
            for path in names.split_off(1) {
                let (kind, content) = (Kind::Hardlink.into(), first.path.clone());
                let link = Entry { path, kind, content, size: 0, ..Entry::clone(&first) };
                let known = self.known.get_shared(&link.path);
                let known = known.filter(|it| self.reader.accounts.is_same(it, &link));
                self.entries.push(known.map_or_else(|| Arc::new(link), Arc::clone));
            }
            self.entries.push(first);
        }
    }

    /// A hard link has the content of its first name, so it is unknown together with that.
    fn check_links(&mut self) {
        for link in self.found.linked.iter().filter(|_| !planted!(HiddenLink)) {
            let Some(link) = self.result.manifest.get(&self.scope.common(link)) else { continue };
            let why = self.result.reason(&link.content).filter(|_| link.kind() == Kind::Hardlink);
            if let Some(why) = why.map(str::to_owned) {
                self.result.unknown.entry(link.path.clone()).or_insert(why);
            }
        }
    }

    /// Whether a path is on the recorded file system. A record of release 0.4 may be a device
    /// number, so it counts only if some of the agreed files are there.
    fn has_identity(&self, path: &[u8], recorded: Identity) -> bool {
        let is_there = |agreed: &Arc<Entry>| {
            agreed.kind() != Kind::Directory && self.result.manifest.get(&agreed.path).is_some()
        };
        mounts::identity(&self.scope.tree, path).is_ok_and(|it| it == recorded)
            || (mounts::former_identity(&self.scope.tree, path).is_ok_and(|it| it == recorded)
                && self.scope.below(self.known, path).iter().any(is_there))
    }

    /// Compares the file systems with the recorded ones, see [`mounts`].
    fn check_mounts(&mut self, is_changing: bool) {
        let (scope, recorded) = (self.scope, self.reader.mounts().clone());
        let mut accepted = self.mounts.clone();
        for path in recorded.keys().chain(self.mounts.clone().keys()) {
            let has_moved = match recorded.get(path) {
                Some(before) => !self.has_identity(path, *before),
                None => scope.tree.root_of(path).is_some_and(|root| recorded.contains_key(root)),
            };
            let differs = |agreed: &Arc<Entry>| {
                let (local, present) = (scope.local(&agreed.path), &self.result.manifest);
                let is_same = present.get(&agreed.path).is_some_and(|it| it.is_same(agreed));
                !is_same && scope.includes(&local)
            };
            if has_moved
                && (is_changing || scope.below(self.known, path).iter().any(differs))
                && !planted!(UnmountedIsRemoved)
            {
                self.set_unknown(path, &mounts::reason(path));
                self.found.moved.insert(path.clone());
            }
        }
        let is_moved = |path: &[u8]| self.found.moved.iter().any(|it| is_below(path, it));
        accepted.retain(|path, _| !is_moved(path));
        accepted.extend(recorded.into_iter().filter(|(path, _)| is_moved(path)));
        self.reader.set_mounts(accepted);
    }
}

/// Removes a path and those below it from a set, and returns them.
fn take_below(set: &mut BTreeSet<Vec<u8>>, path: &[u8]) -> Vec<Vec<u8>> {
    let similar = set.range(path.to_vec()..).take_while(|it| it.starts_with(path));
    let below: Vec<Vec<u8>> = similar.filter(|it| is_below(it, path)).cloned().collect();
    below.iter().for_each(|it| drop(set.take(it)));
    below
}

#[cfg(test)]
mod tests;
