//! First step of an installation: everything that can fail is done before a file changes.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use super::compare::Contest;
use super::hold::Hold;
use super::journal::{Head, Held, Journal, PREPARED};
use super::stage::{Stage, Staging};
use super::{Source, Store};
use crate::disk::Unsynced;
use crate::entry::{Entry, Kind, display};
use crate::history::VersionLog;
use crate::lineage::Fact;
use crate::manifest::{Format, Manifest};

/// Maximum number of files in each list of a refusal.
const MAX_CONFLICTS: usize = 100;

/// A new version, as its differences to the installed one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Change {
    /// Identifies the change among all nodes. Becomes part of file names.
    pub id: String,
    /// Number of the new version.
    pub number: u64,
    pub entries: Vec<Entry>,
    /// The new files come from this host.
    pub is_own: bool,
}

/// Like [`Change`], with shared entries and everything else that a preparation needs.
#[derive(Clone, Debug)]
pub(crate) struct Update {
    /// Id, number and author of the version.
    pub(crate) record: VersionLog,
    /// In the order of their paths.
    pub(crate) entries: Vec<Arc<Entry>>,
    pub(crate) format: Format,
    pub(crate) is_own: bool,
    pub(crate) mode: Mode,
    pub(crate) contest: Contest,
    /// The user has agreed that lists of accounts may change numbers.
    pub(crate) may_renumber: bool,
    /// A refusal lists obstacles as conflicts, which the next attempt leaves out.
    pub(crate) is_automatic: bool,
    /// See [`Successor`](crate::lineage::Successor).
    pub(crate) contested: BTreeSet<Vec<u8>>,
    pub(crate) facts: Vec<Fact>,
}

impl Update {
    pub(crate) fn new(
        record: VersionLog,
        entries: Vec<Arc<Entry>>,
        mode: Mode,
        digest: &str,
    ) -> Self {
        let (format, contest) = (Format::of(digest), Contest::default());
        Self {
            record,
            entries,
            format,
            is_own: false,
            mode,
            contest,
            may_renumber: mode == Mode::Adopt,
            is_automatic: false,
            contested: BTreeSet::new(),
            facts: Vec::new(),
        }
    }

    /// The refusal for files that cannot be replaced.
    pub(super) fn refusal(&self, why: String, paths: BTreeSet<Vec<u8>>) -> Refusal {
        if self.is_automatic { Refusal::conflicts(why, paths) } else { why.into() }
    }
}

/// Treatment of files that were edited on this host.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    /// They are conflicts, and the change is refused.
    Refuse,
    /// They are replaced. Backups keep them.
    Replace,
    /// They stay, and so do files whose new content no node has any more.
    Keep,
    /// They are replaced. Files whose new content no node has any more stay.
    Adopt,
}

impl Mode {
    /// Whether the version is agreed already, so that a file that cannot be replaced stays.
    pub(super) fn keeps_obstacles(self) -> bool {
        matches!(self, Self::Keep | Self::Adopt) && !runtime::planted!(StuckOnObstacle)
    }
}

/// Why a change cannot be installed.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Refusal {
    /// For the user.
    pub why: String,
    /// Paths that were edited on this host.
    pub conflicts: Vec<Vec<u8>>,
    /// Paths whose new content is not available, with the reason. It changes all the time, for
    /// example.
    pub unavailable: BTreeMap<Vec<u8>, String>,
}

impl From<String> for Refusal {
    fn from(why: String) -> Self {
        Self { why, ..Self::default() }
    }
}

impl From<io::Error> for Refusal {
    fn from(why: io::Error) -> Self {
        why.to_string().into()
    }
}

impl Refusal {
    pub(super) fn unavailable(files: BTreeMap<Vec<u8>, String>) -> Self {
        let files: BTreeMap<_, _> = files.into_iter().take(MAX_CONFLICTS).collect();
        let first = files.first_key_value();
        let why = first.map(|(path, why)| format!("{}: {why}", display(path)));
        Self { why: why.unwrap_or_default(), unavailable: files, conflicts: Vec::new() }
    }

    pub(super) fn conflicts(why: String, files: BTreeSet<Vec<u8>>) -> Self {
        Self { why, conflicts: files.into_iter().take(MAX_CONFLICTS).collect(), ..Self::default() }
    }
}

impl Store {
    /// Writes everything that [`Store::commit`] needs. Files of the group do not change yet.
    /// Returns paths that keep their present version without an edit, with the reason.
    ///
    /// # Errors
    /// Files were edited here or cannot be replaced, a content is not available, or a disk is full.
    /// Nothing is left behind then.
    pub fn prepare(
        &mut self,
        change: Change,
        mode: Mode,
        source: &mut impl Source,
    ) -> Result<BTreeMap<Vec<u8>, String>, Refusal> {
        let Change { id, number, entries, is_own } = change;
        let record = VersionLog { id, number, ..VersionLog::default() };
        let entries = entries.into_iter().map(Arc::new).collect();
        self.rescan();
        self.prepare_update(Update { is_own, ..Update::new(record, entries, mode, "") }, source)
    }

    pub(crate) fn prepare_update(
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
        // A kept file does not have the diverged version, and the owner of a copy has its original.
        update
            .contested
            .retain(|it| !self.base().kept.contains_key(it) && !self.options.is_private);
        let agreed = self.base().manifest.with_shared(&update.entries);
        let compared = self.compare(&update, &agreed)?;
        let VersionLog { id, number, .. } = update.record.clone();
        let digest = agreed.digest_as(update.format);
        let mut head = Head { id, number, digest, is_own: update.is_own, anchors: Vec::new() };
        let mut stage = Stage::new(self, &update, &agreed, compared.held);
        let written = stage.plan(compared.steps, source, &mut head).and_then(|()| {
            stage.write(source, &head)?;
            let (steps, held, mut unsynced) = stage.finish();
            let blocked = held.iter().filter(|(path, why)| {
                **why != Hold::Edited && self.scope.includes(&self.scope.local(path))
            });
            let obstacles: BTreeMap<_, _> =
                blocked.map(|(path, why)| (path.clone(), why.to_string())).collect();
            let held = held.into_iter().map(|(path, why)| {
                let is_contested = update.contested.contains(&path);
                Held { path, why: why.to_string(), is_contested }
            });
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
