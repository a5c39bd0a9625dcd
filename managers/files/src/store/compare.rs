//! Compares a new version with the files of this host: which files are replaced, which stay, and
//! which are conflicts. It changes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use runtime::planted;

use super::Store;
use super::hold::Hold;
use super::update::{Mode, Refusal, Update};
use crate::accounts::Accounts;
use crate::entry::{Entry, Kind};
use crate::manifest::Manifest;
use crate::place::split;

/// Result of the comparison.
pub(super) struct Compared {
    /// Files to replace, create or remove.
    pub(super) steps: Vec<Arc<Entry>>,
    /// Files that stay, with the reason.
    pub(super) held: BTreeMap<Vec<u8>, Hold>,
}

struct Comparison<'a> {
    store: &'a Store,
    update: &'a Update,
    accounts: Accounts,
    /// The new version.
    agreed: &'a Manifest,
    /// The files of this host after the steps so far.
    future: Manifest,
    held: BTreeMap<Vec<u8>, Hold>,
    conflicts: BTreeSet<Vec<u8>>,
    /// Files that keep the version from being installed, with the reason.
    failures: BTreeMap<Vec<u8>, String>,
}

impl Store {
    pub(super) fn compare(&self, update: &Update, agreed: &Manifest) -> Result<Compared, Refusal> {
        let mut comparison = Comparison {
            store: self,
            update,
            accounts: self.accounts(),
            agreed,
            future: self.scan.manifest.clone(),
            held: BTreeMap::new(),
            conflicts: BTreeSet::new(),
            failures: BTreeMap::new(),
        };
        for entry in &update.entries {
            comparison.decide(entry);
        }
        // A hard link has the content of its first name, even if the link itself is unchanged.
        for link in update.entries.iter().filter(|it| it.kind() == Kind::Hardlink) {
            if !update.is_own {
                comparison.add_links(link);
            } else if !comparison.decide(&agreed.version_shared(&link.content)) {
                comparison.hold(&link.path, Hold::Changed);
            }
        }
        if update.is_own {
            let changed = comparison.held.into_iter().filter(|(_, why)| *why == Hold::Changed);
            let changed: BTreeMap<_, _> =
                changed.map(|(path, why)| (path, why.to_string())).collect();
            let none = Compared { steps: Vec::new(), held: BTreeMap::new() };
            return if changed.is_empty() { Ok(none) } else { Err(Refusal::unavailable(changed)) };
        }
        comparison.steps().iter().for_each(|entry| comparison.add_links(entry));
        comparison.steps().iter().rev().for_each(|entry| comparison.empty_directory(entry));
        for entry in comparison.steps() {
            comparison.add_parents(&entry);
        }
        let mut steps = comparison.steps();
        // A hard link that is unchanged needs the new inode of its first name.
        let files = steps.iter().filter(|it| it.kind() == Kind::File);
        let links = files.flat_map(|it| comparison.future.links_to(&it.path));
        let links = links.filter(|it| !comparison.held.contains_key(*it) && !planted!(StaleLinks));
        let links: Vec<_> = links.filter_map(|it| agreed.get_shared(it)).cloned().collect();
        steps.extend(links.into_iter().filter(|it| it.kind() == Kind::Hardlink));
        steps.sort_by(|one, other| one.path.cmp(&other.path));
        steps.dedup_by(|one, other| one.path == other.path);
        match (comparison.failures.values().next().cloned(), comparison.conflicts.first()) {
            (Some(why), _) => Err(update.refusal(why, comparison.failures.into_keys().collect())),
            (None, Some(first)) => {
                let why = format!("{} was changed there", self.display(first));
                Err(Refusal::conflicts(why, comparison.conflicts))
            }
            (None, None) => Ok(Compared { steps, held: comparison.held }),
        }
    }
}

impl Comparison<'_> {
    fn steps(&self) -> Vec<Arc<Entry>> {
        self.store.scan.manifest.differences(&self.future)
    }

    /// Plans to give a file a version. Returns whether it will have it.
    fn decide(&mut self, entry: &Arc<Entry>) -> bool {
        let (store, path, mode) = (self.store, &entry.path[..], self.update.mode);
        let local = store.scope.local(path);
        if self.held.contains_key(path) {
            return false;
        } else if !store.scope.includes(&local) {
            let why = "does not belong to the group on this node: its configuration differs";
            let is_protected = store.scope.protected.reason(&local).is_some();
            if !entry.is_missing() && !is_protected && !mode.keeps_obstacles() {
                self.failures.insert(path.to_vec(), format!("{} {why}", store.display(path)));
            }
            return self.hold(path, Hold::Obstacle(why.to_owned()));
        }
        let unknown = store.scan.reason(path);
        let present = self.future.version_shared(path);
        if unknown.is_none() && self.accounts.is_same(&present, entry) {
            return true;
        } else if self.update.is_own {
            return self.hold(path, Hold::Changed);
        } else if let Some(why) = unknown {
            if !mode.keeps_obstacles() {
                let why = format!("{} cannot be read: {why}", store.display(path));
                self.failures.insert(path.to_vec(), why);
            }
            return self.hold(path, Hold::Obstacle(why.to_owned()));
        }
        let is_replaced = matches!(mode, Mode::Replace | Mode::Adopt)
            || self.accounts.is_same(&present, &store.base().origin(path))
            || self.update.contest.wins(entry, &present);
        if is_replaced {
            self.future.set_shared(entry);
            return true;
        } else if mode == Mode::Refuse {
            self.conflicts.insert(path.to_vec());
        }
        self.hold(path, Hold::Edited)
    }

    /// Leaves a file as it is. Returns `false`.
    fn hold(&mut self, path: &[u8], why: Hold) -> bool {
        self.future.set_shared(&self.store.scan.manifest.version_shared(path));
        self.held.entry(path.to_vec()).or_insert(why);
        false
    }

    fn hold_for(&mut self, path: &[u8], obstacle: &[u8]) -> bool {
        let why = format!("{} was changed on this node", self.store.display(obstacle));
        self.hold(path, Hold::Obstacle(why))
    }

    /// All names of a file change together.
    fn add_links(&mut self, entry: &Entry) {
        let agreed = self.agreed;
        if entry.kind() == Kind::Hardlink && !self.decide(&agreed.version_shared(&entry.content)) {
            self.hold_for(&entry.path, &entry.content);
        }
        let first = if entry.kind() == Kind::Hardlink { &entry.content } else { &entry.path };
        let is_replaced = !self
            .store
            .scan
            .manifest
            .version_shared(first)
            .is_same(&self.future.version_shared(first));
        for link in agreed.links_to(first).filter(|_| is_replaced) {
            self.decide(&agreed.version_shared(link));
        }
    }

    /// A directory is removed or replaced together with all its files.
    fn empty_directory(&mut self, entry: &Entry) {
        let Store { scope, scan, .. } = self.store;
        if entry.kind() == Kind::Directory || !scan.manifest.is_directory(&entry.path) {
            return;
        }
        for inner in scope.below(&self.future, &scope.local(&entry.path)) {
            // A stored version can have a file without its directory.
            let (is_agreed, missing) =
                (self.agreed.get(&inner.path).is_some(), Entry::missing(&inner.path, 0));
            if inner.path != entry.path && (is_agreed || !self.decide(&Arc::new(missing))) {
                self.hold_for(&entry.path, &inner.path);
            }
        }
    }

    /// A file needs its directory. Returns whether it can be installed.
    fn add_parents(&mut self, entry: &Entry) -> bool {
        let scope = &self.store.scope;
        let parent = scope.common(split(&scope.local(&entry.path)).0);
        if entry.is_missing() || parent == entry.path || self.future.is_directory(&parent) {
            return true;
        }
        // Other directories are created when the files are staged.
        let Some(agreed) = self.agreed.get_shared(&parent) else { return true };
        if !scope.includes(&scope.local(&parent)) {
            return true;
        }
        let has_it =
            agreed.kind() == Kind::Directory && self.decide(agreed) && self.add_parents(agreed);
        has_it || self.hold_for(&entry.path, &parent)
    }
}
