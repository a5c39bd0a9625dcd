//! The files of one group on this host. A new version is installed completely or not at all, and
//! local edits are detected by comparison with the installed version.
//!
//! A new version is first [prepared](Store::prepare): the new files are written to hidden
//! directories beside their targets, and a journal lists them. After that, [`Store::commit`] only
//! renames files, and continues after a crash where it was. [`Store::discard`] removes everything
//! again.
//!
//! A file that cannot be replaced after all is *kept*: the store records the older version that it
//! is based on. If a user has edited it, it is a conflict. Otherwise it is *pending*, and is
//! installed as soon as that is possible.

mod aside;
mod commit;
mod compare;
pub(crate) mod fuzz;
mod hold;
mod journal;
pub(crate) mod migrate;
mod prepare;
mod stage;
mod state;
mod update;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use prost::Message;
use runtime::planted;
use sha2::{Digest, Sha256};
use thiserror::Error;

use self::journal::Journal;
use self::state::State;
use crate::accounts::{Accounts, Class};
use crate::agent::Prepared;
use crate::backup::Backups;
use crate::disk::Unsynced;
use crate::entry::{Entry, display};
use crate::history::History;
use crate::index::Index;
use crate::lineage::Lineage;
use crate::manifest::Base;
use crate::place::parents;
use crate::protected::Protected;
use crate::rules::{Rules, TEMPORARY, is_below};
use crate::scan::{Found, Reader, Scan, Scanner, Scope};
use crate::version::Version;

pub(crate) use self::aside::{HeldBack, mark_unused, set_aside_unopened};
pub(crate) use self::stage::fetch;
pub(crate) use self::update::{Contest, Mode, Refusal, Update};

/// Files in the directory of a group.
const INDEX: &str = "index";
const CHANGED: &str = "changed";
const HISTORY: &str = "history";

/// With more paths than this, all files are scanned.
pub(crate) const MAX_PATHS: usize = 1000;

/// Provides the contents of files, for example from another node.
pub(crate) trait Source {
    /// Writes the content of `entry` to the empty file `target`. `old` is the present file of this
    /// host, which may have most of it. The caller checks the content.
    ///
    /// # Errors
    /// The content is not available.
    fn fetch(&mut self, entry: &Entry, old: &Path, target: &mut File) -> Result<(), FetchError>;

    /// Uses another origin after this many failures for one file. Returns `false` if there is none.
    fn switch(&mut self, _failures: usize) -> bool {
        false
    }

    /// Announces the next entries that will be fetched, in their order.
    fn expect(&mut self, _entries: &[&Entry]) {}

    /// The directory with this common path at the origin, if the origin can describe it.
    ///
    /// # Errors
    /// The origin has no such directory, or cannot be reached.
    fn directory(&mut self, _path: &[u8]) -> Result<Option<Entry>, FetchError> {
        Ok(None)
    }
}

/// Why a content is not available, for the user.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub(crate) enum FetchError {
    /// The origin has another version of this file.
    #[error("{0}")]
    Changed(String),
    /// The connection or a disk has failed, which concerns all files.
    #[error("{0}")]
    Failed(String),
}

impl From<io::Error> for FetchError {
    fn from(why: io::Error) -> Self {
        Self::Failed(why.to_string())
    }
}

/// Settings of a store besides its patterns and backups.
#[derive(Clone, Debug, Default)]
pub(crate) struct Options {
    pub(crate) protected: Protected,
    /// The patterns of all groups of this host, including this one.
    pub(crate) groups: Arc<[Rules]>,
    /// Accounts that have precedence over those of the system.
    pub(crate) accounts: Accounts,
    /// Local paths of the lists of users and groups.
    pub(crate) account_files: Vec<(Class, Vec<u8>)>,
    /// The files are copies that only root can reach, in directories of its own.
    pub(crate) is_private: bool,
    /// The files belong to this host alone, so none of them is a [leftover](Store::is_leftover).
    pub(crate) is_own_host: bool,
    /// The group has no actions, so changed files need not be recorded.
    pub(crate) has_no_actions: bool,
    /// No action runs on the node that distributes the files.
    pub(crate) has_no_local_actions: bool,
    /// In bytes.
    pub(crate) history_size: u64,
}

/// The files of a group on this host.
#[derive(Debug)]
pub(crate) struct Store {
    /// Directory for the state of this group.
    directory: PathBuf,
    /// Beginning of the names of the temporary files of this store.
    tag: String,
    scope: Arc<Scope>,
    backups: Backups,
    options: Options,
    state: State,
    history: Arc<History>,
    index: Index,
    scan: Scan,
    found: Found,
    /// All files were scanned with the present patterns.
    is_scanned: bool,
    journal: Option<Journal>,
    changed: Changed,
    /// For files that were kept since the start: the version that they have missed, and why.
    missed: BTreeMap<Vec<u8>, (u64, String)>,
}

/// Files with pending actions, as local paths. Also the format on disk.
#[derive(Clone, PartialEq, Eq, Message)]
pub(crate) struct Changed {
    /// Files that were installed or removed on this host.
    #[prost(bytes = "vec", repeated, tag = "1")]
    pub(crate) installed: Vec<Vec<u8>>,
    /// Files of this host that were distributed to the others.
    #[prost(bytes = "vec", repeated, tag = "2")]
    pub(crate) distributed: Vec<Vec<u8>>,
}

impl Changed {
    #[must_use]
    pub(crate) const fn is_empty(&self) -> bool {
        self.installed.is_empty() && self.distributed.is_empty()
    }
}

/// A file that does not have the agreed version, though this host has installed its number.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Kept<'s> {
    pub(crate) path: &'s [u8],
    /// No user has edited the file.
    pub(crate) is_pending: bool,
    /// The newest version that it may have missed.
    pub(crate) missed: u64,
    pub(crate) why: Option<&'s str>,
}

impl Store {
    /// Reads the state of a group from `directory`, which is created if necessary.
    ///
    /// # Errors
    /// The directory cannot be used, or its state is damaged.
    pub(crate) fn open(
        directory: &Path,
        rules: Rules,
        backups: Backups,
        options: Options,
    ) -> io::Result<Self> {
        fs::create_dir_all(directory)?;
        let damaged = |why: io::Error| {
            if why.kind() != io::ErrorKind::InvalidData {
                return why;
            }
            let text = format!(
                "{} is damaged ({why}): remove its directory and restart cluster-files. No file of \
                 the group is changed by that",
                directory.join("*").display()
            );
            io::Error::new(why.kind(), text)
        };
        let changed = crate::place::optional(fs::read(directory.join(CHANGED)))?;
        let changed = Changed::decode(&changed.unwrap_or_default()[..]);
        let tag = const_hex::encode(&Sha256::digest(directory.as_os_str().as_encoded_bytes())[..4]);
        let mut store = Self {
            directory: directory.to_owned(),
            tag: format!("{TEMPORARY}{tag}"),
            scope: Arc::new(Scope::new(rules, options.protected.clone())),
            backups,
            state: State::load(directory).map_err(damaged)?,
            history: Arc::new(History::open(directory.join(HISTORY), options.history_size)),
            options,
            index: Index::load(&directory.join(INDEX)),
            scan: Scan::default(),
            found: Found::default(),
            is_scanned: false,
            journal: None,
            changed: changed.map_err(|why| damaged(why.into()))?,
            missed: BTreeMap::new(),
        };
        store.migrate().and_then(|()| store.recover()).map_err(damaged)?;
        Ok(store)
    }

    /// Uses other patterns from now on.
    pub(crate) fn configure(&mut self, rules: Rules, backups: Backups, options: Options) {
        self.scope = Arc::new(Scope::new(rules, options.protected.clone()));
        self.history.set_limit(options.history_size);
        (self.backups, self.options, self.is_scanned) = (backups, options, false);
    }

    fn scanner(&mut self) -> Scanner<'_> {
        let reader = Reader::new(&mut self.index, self.options.accounts.clone());
        let known = &self.state.base.manifest;
        Scanner::new(&self.scope, reader, known, &mut self.scan, &mut self.found)
    }

    /// Searches for changed files.
    pub(crate) fn rescan(&mut self) -> &Scan {
        let is_changing = self.journal.is_some();
        self.scanner().all(is_changing);
        // Without the index, files are read again. An installation needs its mounts, and retries.
        let _ = self.index.store_changes(&self.directory.join(INDEX));
        self.is_scanned = true;
        self.after_scan();
        &self.scan
    }

    /// Searches for changed files at and below these local paths.
    pub(crate) fn rescan_paths(&mut self, paths: &[Vec<u8>]) {
        let is_possible = self.is_scanned && paths.len() <= MAX_PATHS;
        let mut scanner = self.scanner();
        let mut last: Option<&[u8]> = None;
        let is_done = is_possible
            && paths.iter().all(|path| {
                last.is_some_and(|last| is_below(path, last)) || scanner.below(last.insert(path))
            });
        if is_done {
            self.after_scan();
        } else {
            self.rescan();
        }
    }

    fn rescan_entries(&mut self, entries: &[Arc<Entry>]) {
        let paths = entries.iter().take(MAX_PATHS + 1).map(|it| self.scope.local(&it.path));
        self.rescan_paths(&paths.collect::<Vec<_>>());
    }

    /// Forgets kept files that have the agreed version now, and removes abandoned temporary files.
    fn after_scan(&mut self) {
        let Base { manifest, kept, .. } = &self.state.base;
        let is_settled = |path: &&Vec<u8>| {
            self.scan.reason(path).is_none()
                && self.scan.manifest.version_shared(path).is_same(&manifest.version_shared(path))
                && (manifest.get(path).is_none() || self.scope.includes(&self.scope.local(path)))
        };
        let mut settled: Vec<Vec<u8>> = kept.keys().filter(is_settled).cloned().collect();
        // The scan says nothing about an excluded file, which later patterns may include again.
        let is_included = |path: &[u8]| self.scope.includes(&self.scope.local(path));
        let excluded = settled.iter().filter(|it| !is_included(it));
        let staying = excluded.filter_map(|it| self.state.leftovers.get(it)).cloned().collect();
        let is_gone = |path: &&Vec<u8>| {
            // The mark of a removal lasts while the version has the file, and the host does not.
            let is_removal =
                self.state.leftovers[*path].is_missing() && manifest.get(path).is_some();
            self.scan.reason(path).is_none()
                && self.scan.manifest.get(path).is_none() != is_removal
                && is_included(path)
        };
        let gone = self.state.leftovers.keys().filter(|it| is_gone(it) && !kept.contains_key(*it));
        settled.extend(gone.cloned());
        if !settled.is_empty() && self.journal.as_ref().is_none_or(|it| !it.has_begun) {
            let mut unsynced = Unsynced::default();
            let added = settled.iter().try_for_each(|it| self.add_unsynced(it, &mut unsynced));
            // The next scan tries again.
            let _ = added
                .and_then(|()| unsynced.sync())
                .and_then(|()| self.state.settle(&settled, staying));
        }
        self.missed.retain(|path, _| self.state.base.kept.contains_key(path));
        self.remove_abandoned();
    }

    pub(crate) const fn is_scanned(&self) -> bool {
        self.is_scanned
    }

    /// The result of the last [`Store::rescan`].
    #[must_use]
    pub(crate) const fn scan(&self) -> &Scan {
        &self.scan
    }

    pub(crate) const fn scope(&self) -> &Arc<Scope> {
        &self.scope
    }

    pub(crate) const fn history(&self) -> &Arc<History> {
        &self.history
    }

    pub(crate) const fn lineage(&self) -> &Arc<Lineage> {
        &self.state.lineage
    }

    /// Whether a file differs from the version without the work of a user: this host had it before
    /// it joined the group or before the group included its directory, it came with another file
    /// system, or it is a removed directory that stays for its excluded files. Only another content
    /// ends that, because the names of owners change without a user.
    ///
    /// A file that a further group includes counts too: that group may have installed it.
    pub(crate) fn is_leftover(&self, edit: &Entry) -> bool {
        let (base, groups) = (self.base(), &self.options.groups);
        let mark = self.state.leftovers.get(&edit.path);
        mark.is_some_and(|it| (it.kind, &it.content) == (edit.kind, &edit.content))
            || groups.len() > 1
                && base.number > 0
                && aside::is_shared(groups, &self.scope.local(&edit.path))
    }

    /// Whether the installed version has neither this common path nor a directory above it.
    pub(crate) fn is_in_new_tree(&self, path: &[u8]) -> bool {
        parents(path).chain([path]).all(|it| self.base().manifest.get(it).is_none())
    }

    pub(crate) fn accounts(&self) -> Accounts {
        self.options.accounts.clone()
    }

    pub(crate) const fn found(&self) -> &Found {
        &self.found
    }

    /// Directories that scans have visited since the last call.
    pub(crate) fn take_visited(&mut self) -> BTreeSet<Vec<u8>> {
        std::mem::take(&mut self.found.visited)
    }

    /// Where this host keeps replaced files.
    #[must_use]
    pub(crate) const fn backups(&self) -> &Backups {
        &self.backups
    }

    /// The installed version with its files.
    #[must_use]
    pub(crate) const fn base(&self) -> &Base {
        &self.state.base
    }

    /// Files of this host that differ from the installed version, as of the last scan.
    /// Pending files are not among them.
    pub(crate) fn user_edits(&self) -> Vec<Arc<Entry>> {
        if !self.is_scanned() {
            return Vec::new();
        }
        let (mut edits, mut accounts) =
            (self.scan.edits(self.base(), &self.scope.rules), self.accounts());
        edits.retain(|edit| {
            let origin = self.base().kept.get(&edit.path);
            origin.is_none_or(|it| !accounts.is_same(it, edit)) || planted!(PendingIsEdit)
        });
        edits
    }

    /// The kept files of the group, as of the last scan.
    pub(crate) fn kept(&self) -> impl Iterator<Item = Kept<'_>> {
        let mut accounts = self.accounts();
        let kept = self.base().kept.iter().filter(|_| self.is_scanned());
        let kept = kept.filter(|(path, _)| self.scope.includes(&self.scope.local(path)));
        kept.map(move |(path, origin)| {
            let (unknown, missed) = (self.scan.reason(path), self.missed.get(path));
            let present = self.scan.manifest.version_shared(path);
            Kept {
                path,
                is_pending: unknown.is_some() || accounts.is_same(origin, &present),
                missed: missed.map_or(self.base().number, |(number, _)| *number),
                why: unknown.or(missed.map(|(_, why)| &why[..])),
            }
        })
    }

    /// Gives the files of this host precedence: a push from here may replace versions that this
    /// host has never had.
    ///
    /// # Errors
    /// The state cannot be stored.
    pub(crate) fn forget_kept(&mut self) -> io::Result<()> {
        self.state.settle(&self.base().kept.keys().cloned().collect::<Vec<_>>(), Vec::new())
    }

    /// Accepts the present file system at a local path. Its missing files become pending, and
    /// its other files are treated like those of a new node. Returns whether another file system
    /// was recorded there.
    pub(crate) fn refill(&mut self, path: &[u8]) -> io::Result<bool> {
        self.rescan();
        if !self.found.moved.contains(path) {
            return Ok(false);
        } else if self.journal.is_some() {
            return Err(io::Error::other("a change is being installed: try again in a minute"));
        }
        let agreed = self.scope.below(&self.base().manifest, path);
        let origin = |agreed: &Arc<Entry>| match self.scan.manifest.get_shared(&agreed.path) {
            Some(present) if self.scan.manifest.is_directory(&agreed.path) => Entry::clone(present),
            _ => Entry::missing(&agreed.path, 0),
        };
        let mut kept: Vec<Entry> = agreed.iter().map(origin).collect();
        let (base, mut leftovers) = (&self.base().manifest, Vec::new());
        let removed: BTreeSet<&[u8]> = self.lineage().removed(base).collect();
        for present in self.scope.below(&self.scan.manifest, path) {
            if removed.contains(&present.path[..]) {
                kept.push(Entry::missing(&present.path, 0));
            }
            if !base.version_shared(&present.path).is_same(&present) {
                leftovers.push(Entry::clone(&present));
            }
        }
        self.state.set_foreign(kept, leftovers)?;
        let mut mounts = self.index.mounts().clone();
        let root = self.scope.tree.root_of(path) == Some(path);
        mounts.retain(|it, _| !is_below(it, path));
        // Without a record of the root, the scan accepts all file systems below it.
        if !root {
            mounts.insert(path.to_vec(), crate::mounts::identity(&self.scope.tree, path)?);
        }
        self.index.set_mounts(mounts);
        self.rescan();
        Ok(true)
    }

    /// Files that [`Store::commit`] will replace, create or remove.
    #[must_use]
    pub(crate) fn replaced(&self) -> BTreeSet<Vec<u8>> {
        let steps = self.journal.iter().flat_map(|journal| &journal.steps);
        steps.map(|step| step.entry.path.clone()).collect()
    }

    /// The change that is prepared here.
    #[must_use]
    pub(crate) fn prepared(&self) -> Option<Prepared> {
        let Journal { head, has_begun, .. } = self.journal.as_ref()?;
        let version = Version { number: head.number, digest: head.digest.clone() };
        Some(Prepared { id: head.id.clone(), version, has_begun: *has_begun })
    }

    /// The version that is installed here.
    #[must_use]
    pub(crate) fn installed(&self) -> Version {
        let State { base, format, .. } = &self.state;
        match base.number {
            0 => Version::default(),
            number => Version { number, digest: base.manifest.digest_as(*format) },
        }
    }

    /// A common path as it is on this host, for messages.
    pub(crate) fn display(&self, path: &[u8]) -> String {
        display(&self.scope.local(path))
    }
}

#[cfg(test)]
mod tests;
