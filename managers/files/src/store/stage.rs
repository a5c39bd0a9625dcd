//! Writes the new files into hidden directories, and checks that their targets can be replaced.
//!
//! Each step has an *anchor*: the nearest directory above its target that exists and stays. Its
//! hidden directory is on the file system of the target, and only root can enter it.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Seek};
use std::sync::Arc;

use runtime::planted;

use super::hold::Hold;
use super::journal::{Action, Head, Step, open_staging, remove_staging};
use super::update::{Refusal, Update};
use super::{FetchError, Source, Store};
use crate::accounts::{Accounts, parse_list, renumbering};
use crate::disk::Unsynced;
use crate::entry::{Entry, Kind, as_path, display};
use crate::manifest::Manifest;
use crate::metadata;
use crate::place::{Place, Stat, join, names, optional, parents};
use crate::rules::TEMPORARY;

/// Number of files that are announced to the source together.
const BATCH: usize = 128;

/// Why a step is impossible.
enum Failure {
    /// Concerns only this file.
    Obstacle(String),
    Fetch(FetchError),
}

impl From<io::Error> for Failure {
    fn from(why: io::Error) -> Self {
        Self::Fetch(why.into())
    }
}

fn obstacle<T>(why: impl Into<String>) -> Result<T, Failure> {
    Err(Failure::Obstacle(why.into()))
}

pub(super) struct Stage<'a> {
    store: &'a Store,
    update: &'a Update,
    agreed: &'a Manifest,
    accounts: Accounts,
    steps: Vec<Step>,
    held: BTreeMap<Vec<u8>, Hold>,
    unavailable: BTreeMap<Vec<u8>, String>,
    /// Index of the anchor and its mount, for directories that exist and stay, and for those that
    /// steps create. By local path.
    anchors: BTreeMap<Vec<u8>, (u32, u64)>,
    staging: Staging,
    unsynced: Unsynced,
}

impl<'a> Stage<'a> {
    pub(super) fn new(
        store: &'a Store,
        update: &'a Update,
        agreed: &'a Manifest,
        held: BTreeMap<Vec<u8>, Hold>,
    ) -> Self {
        let (steps, unavailable, anchors, staging, unsynced) = Default::default();
        let accounts = store.accounts();
        Self {
            store,
            update,
            agreed,
            accounts,
            steps,
            held,
            unavailable,
            anchors,
            staging,
            unsynced,
        }
    }

    pub(super) fn finish(mut self) -> (Vec<Step>, BTreeMap<Vec<u8>, Hold>, Unsynced) {
        let unavailable = std::mem::take(&mut self.unavailable).into_iter();
        self.held.extend(unavailable.map(|(path, why)| (path, Hold::Obstacle(why))));
        self.steps.retain(|step| !self.held.contains_key(&step.entry.path));
        (self.steps, self.held, self.unsynced)
    }

    /// Refuses the version, or leaves the file as it is.
    fn fail(&mut self, path: &[u8], failure: Failure) -> Result<(), Refusal> {
        match failure {
            Failure::Fetch(FetchError::Changed(why)) => {
                self.unavailable.insert(path.to_vec(), why);
            }
            Failure::Obstacle(why) if self.update.mode.keeps_obstacles() => {
                self.held.insert(path.to_vec(), Hold::Obstacle(why));
            }
            Failure::Obstacle(why) => {
                let why = format!("{}: {why}", self.store.display(path));
                return Err(self.update.refusal(why, [path.to_vec()].into()));
            }
            Failure::Fetch(FetchError::Failed(why)) => {
                return Err(format!("{}: {why}", self.store.display(path)).into());
            }
        }
        Ok(())
    }

    /// Finds the anchor and the action of each entry, and creates the hidden directories.
    pub(super) fn plan(
        &mut self,
        mut entries: Vec<Arc<Entry>>,
        source: &mut dyn Source,
        head: &mut Head,
    ) -> Result<(), Refusal> {
        let scope = &self.store.scope;
        if !entries.iter().map(|it| scope.local(&it.path)).is_sorted() {
            entries.sort_by_cached_key(|it| scope.local(&it.path));
        }
        for entry in &entries {
            if let Err(failure) = self.plan_step(entry, source, head) {
                self.fail(&entry.path, failure)?;
            }
        }
        self.store.announce(head)?;
        let name = self.store.staging_name(head);
        for (index, anchor) in (0..).zip(&head.anchors) {
            let created = scope.tree.directory(anchor).and_then(|directory| {
                let place = Place::new(&directory, name.clone());
                remove_staging(&place)?;
                self.unsynced.add(place.create_directory()?)?;
                self.unsynced.add(directory)
            });
            if let Err(why) = created {
                let steps = self.steps.iter().filter(|step| step.anchor == index);
                for entry in steps.map(|step| Arc::clone(&step.entry)).collect::<Vec<_>>() {
                    let why = format!("no file can be created in {}: {why}", display(anchor));
                    self.fail(&entry.path, Failure::Obstacle(why))?;
                }
            }
        }
        Ok(())
    }

    fn plan_step(
        &mut self,
        entry: &Arc<Entry>,
        source: &mut dyn Source,
        head: &mut Head,
    ) -> Result<(), Failure> {
        let (store, local) = (self.store, self.store.scope.local(&entry.path));
        let present = Some(store.scan.manifest.inode(&entry.path)).filter(|it| !it.is_missing());
        let (anchor, mount) = self.anchor(&local, source, head)?;
        let place = optional(store.scope.tree.place(&local))?;
        let stat = place.as_ref().map(Place::stat).transpose()?.flatten();
        let is_adjusted = present.as_ref().is_some_and(|it| {
            (it.kind, &it.content) == (entry.kind, &entry.content)
                && it.kind() != Kind::Symlink
                && !stat.is_some_and(|stat| stat.has_links())
        });
        match (stat, place) {
            (Some(stat), _) if stat.is_locked && !planted!(UncheckedLock) => {
                return obstacle("it is immutable or append-only");
            }
            (Some(stat), _) if stat.mount != mount && !is_adjusted && !planted!(UncheckedMount) => {
                return obstacle("it is a mount point");
            }
            (Some(_), _) if present.is_none() => return obstacle("another kind of file is there"),
            (Some(stat), Some(place))
                if stat.is_directory() && !is_adjusted && !entry.is_missing() =>
            {
                let is_foreign = |name: &Vec<u8>| {
                    let path = store.scope.common(&join(&local, name));
                    store.scan.manifest.get(&path).is_none()
                        && !name.starts_with(TEMPORARY.as_bytes())
                };
                if let Some(name) = names(place.open()?)?.into_iter().find(is_foreign) {
                    let why = "it is a directory here, with files that do not belong to the group";
                    return obstacle(format!("{why}: {}", display(&name)));
                }
            }
            _ => {}
        }
        if entry.kind() == Kind::Hardlink {
            self.check_link(&store.scope.local(&entry.content), mount)?;
        }
        let was_directory = present.as_ref().is_some_and(|it| it.kind() == Kind::Directory);
        if was_directory != (entry.kind() == Kind::Directory) {
            self.anchors.insert(local, (anchor, mount));
        }
        let action = if is_adjusted { Action::Adjust } else { Action::Replace };
        self.push(Arc::clone(entry), present, action, anchor);
        Ok(())
    }

    /// Checks that the local path `first` can get a further name on this mount.
    fn check_link(&self, first: &[u8], mount: u64) -> Result<(), Failure> {
        let tree = &self.store.scope.tree;
        // The file may be new, and so may its directories.
        let mut paths = std::iter::once(first).chain(parents(first));
        let nearest = paths.find_map(|path| {
            let stat = if path == first && !planted!(UncheckedLink) {
                tree.place(path).and_then(|place| place.stat()).ok()?
            } else {
                tree.directory(path).and_then(Stat::of).ok()
            };
            Some((path, stat?))
        });
        let why = match nearest {
            Some((_, stat)) if stat.mount != mount => "is on another file system or mount",
            Some((path, stat)) if path == first && stat.is_locked => "is immutable or append-only",
            _ => return Ok(()),
        };
        obstacle(format!("it is a hard link to {}, which {why}", display(first)))
    }

    fn push(
        &mut self,
        entry: Arc<Entry>,
        present: Option<Arc<Entry>>,
        action: Action,
        anchor: u32,
    ) {
        let number = u32::try_from(self.steps.len()).unwrap_or(u32::MAX);
        let needs_backup = present.is_some() && action == Action::Replace;
        self.steps.push(Step { entry, present, action, anchor, number, needs_backup });
    }

    /// The anchor for a local path, with its mount. Adds steps for missing directories, which get
    /// the owner and permissions that they have at the source.
    fn anchor(
        &mut self,
        local: &[u8],
        source: &mut dyn Source,
        head: &mut Head,
    ) -> Result<(u32, u64), Failure> {
        let (scope, parent) = (&self.store.scope, parents(local).next().unwrap_or(b"/"));
        if let Some(anchor) = self.anchors.get(parent) {
            return Ok(*anchor);
        }
        let common = scope.common(parent);
        let anchor = if let Some(directory) = optional(scope.tree.directory(parent)).ok().flatten()
        {
            head.anchors.push(parent.to_vec());
            let index = u32::try_from(head.anchors.len() - 1).unwrap_or(u32::MAX);
            (index, Stat::of(directory)?.mount)
        } else if as_path(parent).symlink_metadata().is_ok() || self.agreed.get(&common).is_some() {
            return obstacle(format!("{} is no directory here", display(parent)));
        } else {
            let anchor = self.anchor(parent, source, head)?;
            // The source has another directory above a prefix.
            let is_shared = common.starts_with(b"%") == scope.common(local).starts_with(b"%");
            let original = if is_shared && !self.store.options.is_private && !planted!(OpenParents)
            {
                source.directory(&common).map_err(Failure::Fetch)?
            } else {
                None
            };
            let (uid, gid) =
                (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
            let entry = original.unwrap_or(Entry { mode: 0o755, uid, gid, ..Entry::default() });
            self.accounts.check(&entry).or_else(|why| obstacle(why.to_string()))?;
            let entry = Entry { path: common, kind: Kind::Directory.into(), ..entry };
            self.push(Arc::new(entry), None, Action::Parent, anchor.0);
            anchor
        };
        self.anchors.insert(parent.to_vec(), anchor);
        Ok(anchor)
    }

    /// Writes the new files, and copies those that they replace to the file system of the backups.
    pub(super) fn write(&mut self, source: &mut dyn Source, head: &Head) -> Result<(), Refusal> {
        let mut steps = std::mem::take(&mut self.steps);
        steps.retain(|step| !self.held.contains_key(&step.entry.path));
        // New lists of accounts decide about the owners of the other files.
        let mut lists = Vec::new();
        for (class, path) in &self.store.options.account_files {
            let path = self.store.scope.common(path);
            let step =
                steps.iter().find(|it| it.entry.path == path && it.action == Action::Replace);
            let Some(step) = step else { continue };
            lists.push(step.number);
            if let Err(failure) = self.write_list(*class, step, source, head) {
                self.fail(&path, failure)?;
            }
        }
        let presents = steps.iter().filter_map(|step| step.present.as_ref());
        let copies: BTreeMap<Vec<u8>, Arc<Entry>> = presents
            .filter(|it| it.kind() == Kind::File)
            .map(|it| (it.content.clone(), Arc::clone(it)))
            .collect();
        let mut moved = std::collections::BTreeSet::new();
        for batch in steps.chunks(BATCH) {
            let batch: Vec<&Step> = batch.iter().filter(|it| !lists.contains(&it.number)).collect();
            let fetched = batch.iter().map(|step| &*step.entry);
            let fetched =
                fetched.filter(|it| it.kind() == Kind::File && !copies.contains_key(&it.content));
            source.expect(&fetched.collect::<Vec<_>>());
            for step in batch {
                let copy = copies.get(&step.entry.content).map(|it| &**it);
                match self.write_step(step, copy, source, head) {
                    Ok(()) => moved.extend(copy.map(|it| &it.content)),
                    Err(failure) => self.fail(&step.entry.path, failure)?,
                }
            }
        }
        if !self.unavailable.is_empty() && !self.update.mode.keeps_obstacles() {
            return Err(Refusal::unavailable(std::mem::take(&mut self.unavailable)));
        }
        for step in &mut steps {
            let Some(present) = step.present.as_ref().filter(|_| step.needs_backup) else {
                continue;
            };
            let is_agreed = self.store.base().manifest.inode(&present.path).is_same(present);
            let is_moved = step.entry.is_missing() || step.entry.content == present.content;
            step.needs_backup = !(is_agreed && is_moved && moved.contains(&present.content));
            if step.needs_backup && !self.held.contains_key(&present.path) {
                let reserved = self.reserve_backup(step);
                reserved.map_err(|why| {
                    format!("no backup of {}: {why}", self.store.display(&present.path))
                })?;
            }
        }
        self.steps = steps;
        Ok(())
    }

    fn reserve_backup(&mut self, step: &Step) -> io::Result<()> {
        let (store, local) = (self.store, self.store.scope.local(&step.entry.path));
        let Some(place) = optional(store.scope.tree.place(&local))? else { return Ok(()) };
        let copy = store.reserve().join(step.number.to_string());
        store.backups.reserve(&place, as_path(&local), &copy, &mut self.unsynced)
    }

    /// Writes a new list of users or groups.
    fn write_list(
        &mut self,
        class: crate::accounts::Class,
        step: &Step,
        source: &mut dyn Source,
        head: &Head,
    ) -> Result<(), Failure> {
        self.write_step(step, None, source, head)?;
        let read = |file: io::Result<File>| {
            let mut text = Vec::new();
            file?.read_to_end(&mut text).map(|_| parse_list(&text))
        };
        let old = optional(read(File::open(as_path(&self.store.scope.local(&step.entry.path)))))?;
        if step.entry.kind() != Kind::File {
            let why = "it would no longer be a file. To do that: --allow-renumbering";
            return if self.update.may_renumber || old.is_none() { Ok(()) } else { obstacle(why) };
        }
        let new = read(self.store.staged(head, step)?.open())?;
        match renumbering(class, &old.unwrap_or_default(), &new) {
            Some(why) if !self.update.may_renumber => obstacle(format!(
                "{why}, and existing files would have another owner. Give the accounts the same \
                 numbers on all nodes, or push with --allow-renumbering and correct the owners"
            )),
            _ => {
                self.accounts.add(class, &new);
                Ok(())
            }
        }
    }

    /// Writes the new file of a step. `copy` is a file of this host with the same content.
    fn write_step(
        &mut self,
        step: &Step,
        copy: Option<&Entry>,
        source: &mut dyn Source,
        head: &Head,
    ) -> Result<(), Failure> {
        let (store, entry) = (self.store, &*step.entry);
        if !entry.is_missing() {
            self.accounts.check(entry).or_else(|why| obstacle(why.to_string()))?;
        }
        if step.action == Action::Adjust || matches!(entry.kind(), Kind::Missing | Kind::Hardlink) {
            return Ok(());
        }
        let (place, access) =
            (self.staging.place(store, head, step)?, self.accounts.resolve(entry));
        let copy_labels = || {
            let old = step.present.as_ref().map(|it| store.scope.local(&it.path));
            let old = old.and_then(|it| store.scope.tree.place(&it).ok());
            old.map_or(Ok(()), |old| metadata::copy_labels(&old, &place))
        };
        if entry.kind() == Kind::Symlink {
            return Ok(metadata::create_link(&place, entry, &access).and_then(|()| copy_labels())?);
        }
        let open = |entry: &Entry| store.scope.tree.open_file(&store.scope.local(&entry.path));
        let mut file =
            if entry.kind() == Kind::File { place.create()? } else { place.create_directory()? };
        if entry.kind() == Kind::File {
            let is_copied = copy.and_then(|it| open(it).ok()).is_some_and(|from| {
                metadata::copy_content(&from, entry.size, &mut file).is_ok()
                    && metadata::digest(&file, entry.size).is_ok_and(|it| it == entry.content)
            });
            if !is_copied {
                if copy.is_some() {
                    clear(&mut file)?;
                }
                fetch(entry, as_path(&store.scope.local(&entry.path)), &mut file, source)
                    .map_err(Failure::Fetch)?;
            }
            copy_labels()?;
        }
        metadata::restore(&file, entry, &access).or_else(|why| obstacle(why.to_string()))?;
        Ok(self.unsynced.add(&file)?)
    }
}

/// The hidden directory that was used last. Consecutive steps mostly have the same one.
#[derive(Default)]
pub(super) struct Staging(Option<(u32, Place)>);

impl Staging {
    /// Like [`Store::staged`], but does not check again where an open directory is.
    pub(super) fn place(&mut self, store: &Store, head: &Head, step: &Step) -> io::Result<Place> {
        let (_, last) = match self.0.take().filter(|(anchor, _)| *anchor == step.anchor) {
            Some(open) => self.0.insert(open),
            None => self.0.insert((step.anchor, store.staged(head, step)?)),
        };
        Ok(Place::new(&last.directory, step.number.to_string()))
    }
}

impl Store {
    /// The place of the new file of a step.
    pub(super) fn staged(&self, head: &Head, step: &Step) -> io::Result<Place> {
        let anchor = usize::try_from(step.anchor).ok().and_then(|it| head.anchors.get(it));
        let directory = self.scope.tree.directory(anchor.ok_or(io::ErrorKind::InvalidData)?)?;
        let staging = open_staging(&Place::new(&directory, self.staging_name(head)))?;
        Ok(Place::new(&staging, step.number.to_string()))
    }
}

fn clear(file: &mut File) -> io::Result<()> {
    file.set_len(0)?;
    file.rewind()
}

/// Writes a content from the first origin that has it.
pub(crate) fn fetch(
    entry: &Entry,
    old: &std::path::Path,
    file: &mut File,
    source: &mut dyn Source,
) -> Result<(), FetchError> {
    for failures in 1.. {
        let fetched = source.fetch(entry, old, file).and_then(|()| {
            let is_right = metadata::digest(file, entry.size)? == entry.content;
            if is_right { Ok(()) } else { Err(FetchError::Changed(Hold::Changed.to_string())) }
        });
        match fetched {
            Ok(()) => break,
            Err(why) if !source.switch(failures) => return Err(why),
            Err(_) => clear(file)?,
        }
    }
    Ok(())
}
