//! Second step of an installation: replaces the files of this host by a prepared version.
//!
//! Users keep working in the meantime. So each file is compared again right before it is replaced,
//! and once more after the exchange. A file that has changed, or cannot be replaced, is kept.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::sync::Arc;

use runtime::planted;
use rustix::fs::{Mode, RenameFlags, fchmod};
use rustix::io::Errno;

use super::hold::Hold;
use super::journal::{Action, BEGUN, Journal, PREPARED, Step};
use super::state::Exceptions;
use super::{CHANGED, Changed, INDEX, Store};
use crate::disk::{self, Unsynced};
use crate::entry::{Entry, Kind, as_path};
use crate::lineage::Fact;
use crate::manifest::Manifest;
use crate::metadata;
use crate::place::{Place, Stat, optional, split};
use crate::scan::Reader;

/// Installs the steps of a journal.
struct Installer<'a> {
    store: &'a Store,
    journal: &'a Journal,
    agreed: Manifest,
    reader: Reader<'a>,
    /// An earlier attempt may have done some of the steps.
    is_resumed: bool,
    /// Local paths of removed directories that stay for their excluded files.
    stayed: BTreeSet<Vec<u8>>,
    unsynced: Unsynced,
}

impl Store {
    /// Installs the prepared version. Can be repeated after an error or a crash.
    ///
    /// # Errors
    /// The state cannot be stored. The version stays prepared.
    pub(crate) fn commit(&mut self) -> io::Result<()> {
        let Some(mut journal) = self.journal.take() else { return Ok(()) };
        if let Err(why) = self.install(&mut journal) {
            self.journal = Some(journal);
            return Err(why);
        }
        // New files have changed the times of their directories.
        for step in journal.steps.iter().filter(|step| step.entry.kind() == Kind::Directory) {
            let place = self.scope.tree.place(&self.scope.local(&step.entry.path));
            // Times are not compared.
            let _ = place.and_then(|it| metadata::restore_time(&it.open()?, &step.entry));
        }
        let mut touched = journal.entries;
        if touched.len() <= super::MAX_PATHS {
            touched.extend(journal.steps.into_iter().map(|step| step.entry));
            touched.sort_by(|one, other| one.path.cmp(&other.path));
        }
        self.rescan_entries(&touched);
        Ok(())
    }

    fn install(&mut self, journal: &mut Journal) -> io::Result<()> {
        let (is_resumed, begun) = (journal.has_begun, self.directory.join(BEGUN));
        if !is_resumed {
            disk::rename(&self.directory.join(PREPARED), &begun)?;
            journal.has_begun = true;
        }
        if !is_resumed || self.state.change != journal.head.id {
            disk::sync_directory_of(&begun)?;
            self.index.store_mounts(&self.directory.join(INDEX))?;
            let mut index = std::mem::take(&mut self.index);
            let installer = Installer {
                store: self,
                journal,
                agreed: self.base().manifest.with(&journal.entries),
                reader: Reader::new(&mut index, self.accounts()),
                is_resumed,
                stayed: BTreeSet::new(),
                unsynced: Unsynced::default(),
            };
            let failed = installer.run();
            self.index = index;
            self.record(journal, failed?, is_resumed)?;
        }
        self.clean(&journal.head)?;
        disk::remove(&begun)
    }

    /// Stores the files for the actions, the history, and the new version.
    fn record(
        &mut self,
        journal: &Journal,
        mut kept: BTreeMap<Vec<u8>, String>,
        is_resumed: bool,
    ) -> io::Result<()> {
        let done = journal.steps.iter().filter(|it| it.action != Action::Parent);
        let done: Vec<&Entry> =
            done.map(|it| &*it.entry).filter(|it| !kept.contains_key(&it.path)).collect();
        let is_lost = is_resumed && planted!(LostActions);
        if !self.options.has_no_actions && !is_lost {
            let is_local = journal.head.is_own && !self.options.has_no_local_actions;
            self.add_changed(&done, if is_local { &journal.entries } else { &[] })?;
        }
        kept.extend(journal.held.iter().map(|held| (held.path.clone(), held.why.clone())));
        let agreed = self.base().manifest.with(&journal.entries);
        let origins = kept.keys().map(|path| self.base().origin(path)).collect();
        let leftovers = self.leftovers(journal, &agreed, &kept);
        let settled = done.iter().filter(|it| self.base().kept.contains_key(&it.path));
        let settled = settled.map(|it| it.path.clone()).collect();
        self.history.commit(journal.head.number);
        let is_repair = journal.head.number == self.base().number;
        let missing = journal.entries.iter().filter(|it| it.is_missing()).map(|it| &it.path);
        let excluded = missing.filter(|it| !self.scope.includes(&self.scope.local(it)));
        let excluded = excluded.cloned().collect();
        let exceptions = Exceptions { kept: origins, settled, leftovers, excluded };
        self.state.install(journal, exceptions)?;
        for (path, why) in kept {
            let before = self.missed.get(&path).filter(|_| is_repair);
            let number = before.map_or(journal.head.number, |(number, _)| *number);
            self.missed.insert(path, (number, why));
        }
        Ok(())
    }

    /// The [leftovers](Store::is_leftover) of an installation.
    fn leftovers(
        &self,
        journal: &Journal,
        agreed: &Manifest,
        kept: &BTreeMap<Vec<u8>, String>,
    ) -> Vec<Entry> {
        let is_first = self.base().number == 0 && journal.facts.iter().any(Fact::is_version);
        let is_joining = is_first && !self.options.is_own_host;
        let before = self.scan.manifest.entries().take_while(|_| is_joining);
        let adds_trees =
            self.base().number > 0 && !journal.head.is_own && !self.options.is_own_host;
        let trees = journal.entries.iter().filter(|it| {
            adds_trees && it.kind() == Kind::Directory && self.is_in_new_tree(&it.path)
        });
        let tops = trees.filter(|it| !agreed.is_directory(split(&it.path).0));
        let included = tops.flat_map(|it| self.scan.manifest.below(&it.path)).map(AsRef::as_ref);
        let has_stayed = |entry: &&Entry| {
            entry.kind() == Kind::Directory
                && self.scope.tree.directory(&self.scope.local(&entry.path)).is_ok()
        };
        let replaced = journal.steps.iter().filter_map(|it| it.present.as_deref());
        let stayed = replaced.filter(|it| has_stayed(it) && !kept.contains_key(&it.path));
        let still = kept.keys().filter_map(|path| self.state.leftovers.get(path));
        let found = before.chain(included).chain(stayed).chain(still);
        let found =
            found.filter(|it| agreed.get(&it.path).is_none() || kept.contains_key(&it.path));
        found.cloned().collect()
    }

    /// Files with pending actions, also from before a restart.
    #[must_use]
    pub(crate) const fn changed(&self) -> &Changed {
        &self.changed
    }

    /// Forgets files whose actions have run. A file that has changed again since stays.
    ///
    /// # Errors
    /// The state cannot be stored.
    pub(crate) fn clear_changed(&mut self, done: &Changed) -> io::Result<()> {
        for (list, done) in [
            (&mut self.changed.installed, &done.installed),
            (&mut self.changed.distributed, &done.distributed),
        ] {
            if list.starts_with(done) {
                *list = list.split_off(done.len());
                continue;
            }
            let mut counts: BTreeMap<&[u8], usize> = BTreeMap::new();
            done.iter().for_each(|path| *counts.entry(path).or_default() += 1);
            list.retain(|path| {
                let count = counts.get_mut(&path[..]).filter(|count| **count > 0);
                count.map(|count| *count -= 1).is_none()
            });
        }
        // The actions must not be repeated because the disk is full.
        if self.changed.is_empty() {
            disk::remove(&self.directory.join(CHANGED))
        } else {
            self.store_changed()
        }
    }

    /// Adds files to those with pending actions.
    fn add_changed(&mut self, installed: &[&Entry], distributed: &[Arc<Entry>]) -> io::Result<()> {
        if installed.is_empty() && distributed.is_empty() {
            return Ok(());
        }
        let before = (self.changed.installed.len(), self.changed.distributed.len());
        self.changed.installed.extend(installed.iter().map(|it| self.scope.local(&it.path)));
        self.changed.distributed.extend(distributed.iter().map(|it| self.scope.local(&it.path)));
        self.store_changed().inspect_err(|_| {
            self.changed.installed.truncate(before.0);
            self.changed.distributed.truncate(before.1);
        })
    }

    pub(super) fn store_changed(&self) -> io::Result<()> {
        disk::replace_with(&self.directory.join(CHANGED), |file| {
            let lists = (1..).zip([&self.changed.installed, &self.changed.distributed]);
            let mut paths = lists.flat_map(|(tag, list)| list.iter().map(move |it| (tag, it)));
            paths.try_for_each(|(tag, path)| disk::put_bytes(file, tag, path))
        })
    }
}

fn edited() -> io::Error {
    io::Error::other(Hold::Edited.to_string())
}

impl Installer<'_> {
    /// Returns the files that are kept, with the reason.
    fn run(mut self) -> io::Result<BTreeMap<Vec<u8>, String>> {
        let of_kind = |wanted: fn(Kind) -> bool| {
            self.journal.steps.iter().filter(move |it| wanted(it.entry.kind()))
        };
        // Files are removed before their directory, and created after it. Links need their file.
        let removals = of_kind(|kind| kind == Kind::Missing).rev();
        let files = of_kind(|kind| !matches!(kind, Kind::Missing | Kind::Hardlink));
        let steps = removals.chain(files).chain(of_kind(|kind| kind == Kind::Hardlink));
        let mut kept = BTreeMap::new();
        for step in steps.take(if planted!(HalfInstallation) { 1 } else { usize::MAX }) {
            match self.step(step) {
                Err(why) if step.action != Action::Parent => {
                    kept.insert(step.entry.path.clone(), why.to_string());
                }
                // The files below a directory that cannot be created fail too.
                Err(_) | Ok(()) => {}
            }
        }
        self.unsynced.sync()?;
        Ok(kept)
    }

    /// The present version of a file. A hard link is described as a file.
    fn examine(&mut self, place: &Place, step: &Step) -> io::Result<Option<(Arc<Entry>, Stat)>> {
        let Some(stat) = place.stat()? else { return Ok(None) };
        let likely = [step.present.as_ref(), Some(&step.entry)];
        let entry = self.reader.read(place, stat, &step.entry.path, likely)?;
        Ok(Some((entry.ok_or_else(edited)?, stat)))
    }

    fn step(&mut self, step: &Step) -> io::Result<()> {
        let (scope, entry) = (&self.store.scope, &*step.entry);
        let staged = optional(self.store.staged(&self.journal.head, step))?;
        let staged =
            staged.ok_or_else(|| io::Error::other("its directory was removed or unmounted"))?;
        let local = scope.local(&entry.path);
        let target = match optional(scope.tree.place(&local))? {
            Some(target) => target,
            None if entry.is_missing() => return Ok(()),
            None => return Err(io::Error::other("its directory is missing")),
        };
        self.unsynced.add(&target.directory)?;
        let found = self.examine(&target, step)?;
        let accounts = &mut self.reader.accounts;
        let is_new =
            found.as_ref().map_or(entry.is_missing(), |(it, _)| accounts.is_same(it, entry));
        let is_expected = match (&found, &step.present) {
            (Some((found, _)), Some(present)) => {
                // A crash may have interrupted the adjustment.
                let is_similar = (found.kind, &found.content) == (present.kind, &present.content);
                accounts.is_same(found, present)
                    || (is_similar && self.is_resumed && step.action == Action::Adjust)
            }
            // A directory is removed before its successor gets the name.
            (None, Some(present)) => {
                self.is_resumed
                    && present.kind() == Kind::Directory
                    && entry.kind() != Kind::Directory
            }
            (found, None) => found.is_none(),
        };
        let stat = found.map(|(_, stat)| stat);
        if self.is_resumed && !is_expected {
            self.rescue(step, &staged, &local)?;
        }
        let is_linked = entry.kind() == Kind::Hardlink && self.link(step, &staged, stat)?;
        // The file may have its new version, but share it with names that it has to leave.
        let is_shared = is_expected && !self.is_resumed && stat.is_some_and(|it| it.has_links());
        if (is_new && !is_shared) || is_linked {
            return Ok(());
        } else if !is_expected && !planted!(OverwriteLateEdit) {
            return Err(edited());
        } else if step.action == Action::Adjust {
            return self.adjust(step, &target, stat);
        }
        match stat {
            Some(stat) => self.replace(step, [&staged, &target], &stat, &local)?,
            None => rename(&staged, &target)?,
        }
        if let Some(stat) = target.stat()?.filter(|_| entry.kind() == Kind::File) {
            self.reader.installed(&stat, entry);
        }
        Ok(())
    }

    /// Saves an edit that an exchange has taken away right before a crash.
    fn rescue(&mut self, step: &Step, staged: &Place, local: &[u8]) -> io::Result<()> {
        let Some((found, _)) = self.examine(staged, step)? else { return Ok(()) };
        let new = self.agreed.inode(&step.entry.path);
        let is_known = step.present.iter().chain([&new]).any(|it| it.content == found.content);
        if is_known {
            Ok(())
        } else {
            self.store.backups.save(staged, as_path(local), None, &mut self.unsynced)
        }
    }

    /// Stages a further name of a file. Returns whether the target is that file already.
    fn link(&mut self, step: &Step, staged: &Place, target: Option<Stat>) -> io::Result<bool> {
        let (scope, path) = (&self.store.scope, &step.entry.content);
        let (first, agreed) =
            (scope.tree.place(&scope.local(path))?, self.agreed.version_shared(path));
        let stat = first.stat()?.ok_or(ErrorKind::NotFound)?;
        if target.is_some_and(|it| (it.device, it.inode) == (stat.device, stat.inode)) {
            return Ok(true);
        }
        let found = self.reader.read(&first, stat, path, [Some(&agreed), None])?;
        if !found.is_some_and(|found| Arc::ptr_eq(&found, &agreed)) {
            return Err(io::Error::other(format!(
                "{} has another version",
                self.store.display(path)
            )));
        }
        staged.remove()?;
        first.link(staged).map(|()| false)
    }

    fn adjust(&mut self, step: &Step, target: &Place, stat: Option<Stat>) -> io::Result<()> {
        crate::interruption::step()?;
        let file = target.open()?;
        let now = Stat::of(&file)?;
        if stat.is_none_or(|it| it.inode != now.inode || (it != now && now.is_file()))
            || now.has_links()
        {
            return Err(edited());
        }
        // The new owner must not have the old permissions for a moment.
        fchmod(&file, Mode::from_raw_mode(now.mode & step.entry.mode))?;
        metadata::restore(&file, &step.entry, &self.reader.accounts.resolve(&step.entry))?;
        self.unsynced.add(&file)
    }

    /// Removes or replaces the existing file `target`.
    fn replace(
        &mut self,
        step: &Step,
        [staged, target]: [&Place; 2],
        stat: &Stat,
        local: &[u8],
    ) -> io::Result<()> {
        let is_removal = step.entry.is_missing();
        if step.needs_backup {
            let copy = self.store.reserve().join(step.number.to_string());
            let saved =
                self.store.backups.save(target, as_path(local), Some(&copy), &mut self.unsynced);
            saved.map_err(|why| io::Error::other(format!("no backup: {why}")))?;
        }
        if stat.is_directory() {
            crate::interruption::step()?;
            let flags = rustix::fs::AtFlags::REMOVEDIR;
            return match rustix::fs::unlinkat(&target.directory, &target.name[..], flags) {
                // It has files that do not belong to the group, or that were kept.
                Err(Errno::NOTEMPTY) if is_removal && !self.has_files(target, local)? => {
                    self.stayed.insert(local.to_vec());
                    Ok(())
                }
                Err(why) => Err(why.into()),
                Ok(()) if is_removal => Ok(()),
                Ok(()) => rename(staged, target),
            };
        }
        let flags = if is_removal { RenameFlags::empty() } else { RenameFlags::EXCHANGE };
        let swapped =
            if is_removal { target.rename(staged, flags) } else { staged.rename(target, flags) };
        if is_unsupported(&swapped) {
            if step.entry.kind() == Kind::Directory {
                target.remove()?;
            }
            return staged.rename(target, RenameFlags::empty());
        }
        let is_unchanged =
            |place: &Place| io::Result::Ok(place.stat()?.is_some_and(|it| it.is_unchanged(stat)));
        if swapped.is_ok() && (is_unchanged(staged)? || planted!(OverwriteLateEdit)) {
            return Ok(());
        }
        self.store.backups.unlink(as_path(local), stat);
        swapped?;
        let restored =
            if is_removal { rename(staged, target) } else { staged.rename(target, flags) };
        self.rescue(step, staged, local)?;
        restored.and(Err(edited()))
    }

    /// Whether a directory has files of the group, other than directories that stay for their
    /// excluded files.
    fn has_files(&self, directory: &Place, local: &[u8]) -> io::Result<bool> {
        let (scope, names) = (&self.store.scope, crate::place::names(directory.open()?)?);
        let mut paths = names.iter().map(|name| crate::place::join(local, name));
        Ok(paths.any(|path| scope.includes(&path) && !self.stayed.contains(&path)))
    }
}

/// Whether a file system lacks the flags of renameat2(2).
fn is_unsupported(result: &io::Result<()>) -> bool {
    result.as_ref().is_err_and(|why| Errno::from_io_error(why) == Some(Errno::INVAL))
}

/// Renames a file unless the new name exists.
fn rename(from: &Place, to: &Place) -> io::Result<()> {
    match from.rename(to, RenameFlags::NOREPLACE) {
        result if is_unsupported(&result) && to.stat()?.is_none() => {
            from.rename(to, RenameFlags::empty())
        }
        Err(why) if why.kind() == ErrorKind::AlreadyExists => Err(edited()),
        result => result,
    }
}
