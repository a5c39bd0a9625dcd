//! First step of an installation: everything that can fail is done before a file changes.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use super::hold::Hold;
use super::journal::{Head, Held, Journal, PREPARED};
use super::stage::{Stage, Staging};
use super::update::{Refusal, Update};
use super::{Source, Store};
use crate::disk::Unsynced;
use crate::entry::{Entry, Kind};
use crate::history::VersionLog;
use crate::manifest::Manifest;
use crate::place::{optional, parents};

impl Store {
    /// Writes everything that [`Store::commit`] needs. Files of the group do not change yet.
    /// Returns paths that keep their present version without an edit, with the reason.
    ///
    /// # Errors
    /// Files were edited here or cannot be replaced, a content is not available, or a disk is full.
    /// Nothing is left behind then.
    pub(crate) fn prepare(
        &mut self,
        mut update: Update,
        source: &mut dyn Source,
    ) -> Result<BTreeMap<Vec<u8>, String>, Refusal> {
        if self.journal.as_ref().is_some_and(|journal| journal.has_begun) {
            return Err("another version is being installed".to_owned().into());
        }
        self.discard()?;
        if !update.entries.is_sorted_by(|one, other| one.path <= other.path) {
            update.entries.sort_by(|one, other| one.path.cmp(&other.path));
        }
        self.rescan_entries(&update.entries);
        let agreed = self.base().manifest.with(&update.entries);
        let compared = self.compare(&update, &agreed)?;
        let VersionLog { id, number, .. } = update.record.clone();
        let digest = agreed.digest_as(update.format);
        let mut head = Head { id, number, digest, is_own: update.is_own, anchors: Vec::new() };
        let mut stage = Stage::new(self, &update, &agreed, compared.held);
        let written = stage.plan(compared.steps, source, &mut head).and_then(|()| {
            stage.write(source, &head)?;
            let (steps, held, mut unsynced) = stage.finish();
            // The state will count the files without a step as installed too, such as all of the
            // source. After a loss of power, their old contents would look like edits.
            let staged: BTreeSet<&[u8]> = steps.iter().map(|it| &it.entry.path[..]).collect();
            for Entry { path, .. } in update.entries.iter().map(Arc::as_ref) {
                if !staged.contains(&path[..]) && !held.contains_key(path) {
                    self.add_unsynced(path, &mut unsynced)?;
                }
            }
            let blocked = held.iter().filter(|(path, why)| {
                **why != Hold::Edited && self.scope.includes(&self.scope.local(path))
            });
            let obstacles: BTreeMap<_, _> =
                blocked.map(|(path, why)| (path.clone(), why.to_string())).collect();
            let held = held.into_iter().map(|(path, why)| Held { path, why: why.to_string() });
            let (held, facts) = (held.collect(), update.facts.clone());
            let (head, entries) = (head.clone(), update.entries.clone());
            let journal = Journal { head, entries, steps, held, facts, has_begun: false };
            self.record_history(&update.record, &journal, &agreed, &mut unsynced);
            // Before other nodes learn that everything is here.
            unsynced.sync()?;
            journal.write(&self.directory.join(PREPARED))?;
            Ok((journal, obstacles))
        });
        let (journal, obstacles) = written.inspect_err(|_| {
            // A scan or the next start removes the rest.
            let _ = crate::disk::remove(&self.directory.join(PREPARED))
                .and_then(|()| self.clean(&head));
        })?;
        self.journal = Some(journal);
        Ok(obstacles)
    }

    /// Adds a scanned file and its name. The absence of one is in the nearest directory above it.
    pub(super) fn add_unsynced(&self, path: &[u8], unsynced: &mut Unsynced) -> io::Result<()> {
        let (tree, local) = (&self.scope.tree, self.scope.local(path));
        let kind = self.scan.manifest.get(path).map(Entry::kind);
        // A file that has gone since the scan is an edit.
        if kind.is_some_and(|it| it != Kind::Symlink)
            && let Some(file) = optional(tree.place(&local).and_then(|it| it.open()))?
        {
            unsynced.add(file)?;
        }
        let directory = parents(&local).find_map(|it| tree.directory(it).ok());
        directory.map_or(Ok(()), |it| unsynced.add(it))
    }

    /// Prepares the record of a version, and its old and new contents. A content that has only
    /// another name or other permissions now is not stored. The history is no condition of a push.
    fn record_history(
        &self,
        record: &VersionLog,
        journal: &Journal,
        agreed: &Manifest,
        unsynced: &mut Unsynced,
    ) {
        let base = &self.base().manifest;
        if record.number == self.base().number {
            return;
        }
        let record = VersionLog { previous: self.base().number, ..record.clone() };
        let Ok(mut writer) = self.history.begin(&record, base, &journal.entries) else { return };
        let contents = |manifest: &'_ Manifest| -> Vec<Arc<Entry>> {
            let entries = journal.entries.iter().filter_map(|it| manifest.get_shared(&it.path));
            entries.filter(|it| it.kind() == Kind::File).cloned().collect()
        };
        let (old, new) = (contents(base), contents(agreed));
        let digests: BTreeSet<&[u8]> = old.iter().map(|it| &it.content[..]).collect();
        let moved: BTreeSet<&[u8]> =
            new.iter().filter_map(|it| digests.get(&it.content[..])).copied().collect();
        let local = |entry: &Entry| self.scope.tree.open_file(&self.scope.local(&entry.path));
        for entry in old.iter().filter(|it| !moved.contains(&it.content[..])) {
            writer.add(entry, || local(entry));
        }
        let mut staging = Staging::default();
        for step in journal.steps.iter().filter(|it| it.entry.kind() == Kind::File) {
            if !moved.contains(&step.entry.content[..]) {
                writer.add(&step.entry, || staging.place(self, &journal.head, step)?.open());
            }
        }
        for entry in new.iter().filter(|it| !moved.contains(&it.content[..])) {
            writer.add(entry, || local(entry));
        }
        writer.finish(unsynced);
    }
}
